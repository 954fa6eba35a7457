/**
 * The ways in which people load and run their programs, each with the real tool and its default options: a service
 * starts, takes a lock, and asks a singleton.
 */
import assert from 'node:assert/strict';
import { spawnSync } from 'node:child_process';
import { cpSync, mkdirSync, mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { after, before, describe, test, type TestContext } from 'node:test';
import { installPackage, NEXT, type Installed } from '../../kit/installed.ts';
import { freePort } from '../../kit/ports.ts';
import { startProgram, type Program } from '../../kit/programs.ts';
import { until } from '../../kit/wait.ts';

const START = `
const ALONE = { clusterSize: 1, dataDir: null, bootstrap: 'new', logger: false };
const start = () => startQuorate({ name: 'n1@127.0.0.1', cookie: 'secret', ...ALONE });
class Visits extends GenServer {
  init() { return Next.ok(0); }
  handleCall(add, _from, count) { return Next.reply(count + add, count + add); }
}
async function use() {
  const lock = await withLock('job', async ({ state }) => state);
  return lock + ' ' + (await GenServer.call(Paxtor.name('visits', Visits), 1));
}
`;
const IMPORTS = `
import { Paxtor, startQuorate, withLock } from 'quorate';
import { GenServer, Next } from 'quorate/supervisors';
`;
/** Starts, says what it got, and stops. */
const MAIN = `
async function main() {
  const quorate = await start();
  console.log(await use(), 'threads', quorate.node.threads);
  await quorate.stop();
  console.log('stopped');
}
void main();
`;
const REQUIRES = IMPORTS.replace(/import (.*) from (.*);/g, 'const $1 = require($2);');
/** For Vitest and Jest. */
const TEST = `
test('the service', async () => {
  const quorate = await start();
  expect(await use()).toBe('held 1');
  await quorate.stop();
});
`;
const ROUTE = `
export const dynamic = 'force-dynamic';
export async function GET() {
  await started;
  return new Response('WORD ' + (await use()));
}
`;
const PNPM = 'pnpm@10';
const DONE = /^held 1 threads 1\nstopped$/m;

/** Code of the program itself on the other threads. */
const PLACED = `
import { isMainThread } from 'node:worker_threads';
import { startQuorate } from 'quorate';
import { atom, createThreadEntry } from 'quorate/runtime';
import { GenServer, Next } from 'quorate/supervisors';
export class Counter extends GenServer {
  static module = import.meta.url;
  init(start) { return Next.ok(start); }
  handleCall(request, _from, count) { return Next.reply([request === atom('next'), isMainThread, count + 1], count + 1); }
}
export const isRed = (colour) => colour === atom('red');
export default createThreadEntry();
if (isMainThread) {
  const alone = { clusterSize: 1, dataDir: null, bootstrap: 'new', logger: false };
  const quorate = await startQuorate({ name: 'n1@127.0.0.1', cookie: 'x', threadEntry: import.meta.url, ...alone });
  await quorate.node.run(async () => {
    console.log('server', ...(await GenServer.call(await Counter.start(1, { thread: 1 }), atom('next'))));
  });
  console.log('offload', await quorate.node.offload(import.meta.url, 'isRed', [atom('red')]));
  await quorate.stop();
}
`;

describe('loaders', () => {
  let application: Installed;
  before(async () => {
    application = await installPackage(['esbuild', 'jest', 'vitest']);
    application.write('app/package.json', '{ "type": "module" }');
  });
  after(() => application.remove());

  async function start(t: TestContext, cwd: string, ...args: readonly string[]): Promise<Program> {
    return startProgram(t, process.execPath, args, { ERL_EPMD_PORT: String(await freePort()) }, cwd);
  }

  /** Bundles a program into one file in a folder where nothing else is. */
  function bundle(t: TestContext, text: string, format: 'esm' | 'cjs', ...more: readonly string[]): string {
    const folder = mkdtempSync(join(tmpdir(), 'quorate-one-file-'));
    t.after(() => rmSync(folder, { recursive: true }));
    const file = join(folder, format === 'esm' ? 'app.mjs' : 'app.cjs');
    const source = application.write('app/bundled.js', text);
    const options = ['--bundle', '--platform=node', `--format=${format}`, `--outfile=${file}`, ...more];
    const esbuild = join(application.folder, 'node_modules/esbuild/bin/esbuild');
    const { status, stderr } = spawnSync(esbuild, [source, ...options], { cwd: application.folder, encoding: 'utf8' });
    assert.equal(status, 0, stderr);
    return file;
  }

  for (const format of ['esm', 'cjs'] as const) {
    test(`one file made by esbuild (${format}), started from anywhere`, async (t) => {
      const file = bundle(t, IMPORTS + START + MAIN, format);
      const elsewhere = join(file, '..', 'elsewhere');
      mkdirSync(elsewhere);
      await (await start(t, elsewhere, file)).printed(DONE);
    });

    test(`two copies in such a file say so, and one does not (${format})`, async (t) => {
      const modules = join(application.folder, 'node_modules');
      cpSync(join(modules, 'quorate'), join(modules, 'another'), { recursive: true });
      for (const second of ['quorate', 'another']) {
        const text = `import * as a from 'quorate'; import * as b from '${second}'; globalThis.both = [a, b];`;
        const program = await start(t, tmpdir(), bundle(t, text, format));
        assert.equal(await program.ended(), 0, program.output());
        assert.equal(program.output().includes('QUORATE_COPIES'), second === 'another', program.output());
      }
    });
  }

  test('such a file that imports and requires one installation is told of that', async (t) => {
    const text = "import * as a from 'quorate'; globalThis.both = [a, require('quorate')];";
    const program = await start(t, tmpdir(), bundle(t, text, 'cjs'));
    assert.equal(await program.ended(), 0, program.output());
    assert.match(program.output(), /QUORATE_COPIES.*both imports and requires.*--external:quorate/);
  });

  test('one file made by esbuild whose own code runs on all threads', async (t) => {
    const program = await start(t, tmpdir(), bundle(t, PLACED, 'esm'));
    assert.equal(await program.ended(), 0, program.output());
    assert.equal(program.output(), 'server true false 2\noffload true\n');
  });

  test('a bundler that was told to leave out what threads need: the start says what to give it', async (t) => {
    const program = await start(t, tmpdir(), bundle(t, IMPORTS + START + MAIN, 'esm', '--conditions=production'));
    assert.notEqual(await program.ended(), 0);
    assert.match(program.output(), /LocalNode\.start: quorate was bundled without .*esbuild --conditions=module/);
  });

  test('require()', async (t) => {
    await (await start(t, tmpdir(), application.write('required/app.cjs', REQUIRES + START + MAIN))).printed(DONE);
  });

  test('node --watch runs a service again when it has changed', async (t) => {
    const write = (word: string): string =>
      application.write('app/watched.js', `${IMPORTS + START}await start();\nconsole.log('${word}', await use());`);
    const program = await start(t, application.folder, '--watch', write('first'));
    try {
      await program.printed(/^first held 1$/m, 20_000);
      write('second');
      await program.printed(/^second held 1$/m, 20_000);
    } finally {
      // It takes the service along only when it is asked to end.
      program.kill('SIGTERM');
      await program.ended();
    }
  });

  test('Vitest', async (t) => {
    application.write('app/service.test.js', `import { expect, test } from 'vitest';${IMPORTS + START + TEST}`);
    const program = await start(t, application.folder, 'node_modules/vitest/vitest.mjs', 'run', '--root=app');
    assert.equal(await program.ended(), 0, program.output());
  });

  test('Jest', async (t) => {
    application.write('required/service.test.js', REQUIRES + START + TEST);
    const program = await start(t, application.folder, 'node_modules/jest/bin/jest.js', '--rootDir=required');
    assert.equal(await program.ended(), 0, program.output());
  });

  test('imported and required where these are two copies', async (t) => {
    const code = `${IMPORTS} (await import('node:module')).createRequire(import.meta.url)('quorate');`;
    const flags = ['--no-experimental-require-module'].filter((flag) => process.allowedNodeEnvironmentFlags.has(flag));
    const program = await start(t, application.folder, ...flags, application.write('both/app.mjs', code));
    await program.printed(/QUORATE_COPIES.*both imported and required/);
  });

  test('installed by pnpm', async (t) => {
    const pnpm = await installPackage([], [PNPM], application.tarball);
    t.after(pnpm.remove);
    const file = pnpm.write('app/app.mjs', IMPORTS + START + MAIN);
    pnpm.write('app/package.json', '{ "private": true }');
    const cwd = join(file, '..');
    const adding = await start(t, cwd, join(pnpm.folder, 'node_modules/pnpm/bin/pnpm.cjs'), 'add', pnpm.tarball);
    assert.equal(await adding.ended(), 0, adding.output());
    await (await start(t, cwd, file)).printed(DONE);
  });

  test('Next.js in development: a module that is evaluated again goes on with the node and its processes', async (t) => {
    const next = await installPackage([], NEXT, application.tarball);
    t.after(next.remove);
    next.write('next.config.mjs', "export default { serverExternalPackages: ['quorate'] };");
    next.write('app/layout.js', 'export default ({ children }) => <html><body>{children}</body></html>;');
    const write = (word: string): string =>
      next.write('app/api/route.js', `${IMPORTS + START}const started = start();${ROUTE.replace('WORD', word)}`);
    write('first');
    const port = await freePort();
    const program = await start(t, next.folder, 'node_modules/next/dist/bin/next', 'dev', '--port', String(port));
    const ask = async (): Promise<string> => (await fetch(`http://127.0.0.1:${port}/api`)).text();
    try {
      await program.printed(/Ready in/, 60_000);
      assert.equal(await ask(), 'first held 1');
      write('second');
      await until(async () => (await ask()).startsWith('second'));
      assert.match(await ask(), /^second held [3-9]$/);
    } finally {
      program.kill('SIGTERM');
      await program.ended();
    }
  });
});
