/**
 * Tests the package with real bundlers, test runners and package managers, using their default options. The application
 * starts a node, acquires a lock and calls a singleton.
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
/** Starts the node, prints the results and stops the node. */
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
/** The test file for Vitest and Jest. */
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

/** An application that runs its own code on worker threads. */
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

  /** Bundles an application into a single file in an otherwise empty directory. */
  function bundle(t: TestContext, text: string, format: 'esm' | 'cjs', ...more: readonly string[]): string {
    const directory = mkdtempSync(join(tmpdir(), 'quorate-one-file-'));
    t.after(() => rmSync(directory, { recursive: true }));
    const file = join(directory, format === 'esm' ? 'app.mjs' : 'app.cjs');
    const source = application.write('app/bundled.js', text);
    const options = ['--bundle', '--platform=node', `--format=${format}`, `--outfile=${file}`, ...more];
    const esbuild = join(application.directory, 'node_modules/esbuild/bin/esbuild');
    const { status, stderr } = spawnSync(esbuild, [source, ...options], {
      cwd: application.directory,
      encoding: 'utf8',
    });
    assert.equal(status, 0, stderr);
    return file;
  }

  for (const format of ['esm', 'cjs'] as const) {
    test(`an esbuild bundle runs from any working directory (${format})`, async (t) => {
      const file = bundle(t, IMPORTS + START + MAIN, format);
      const elsewhere = join(file, '..', 'elsewhere');
      mkdirSync(elsewhere);
      await (await start(t, elsewhere, file)).printed(DONE);
    });

    test(`a bundle emits the QUORATE_COPIES warning only if it contains two copies (${format})`, async (t) => {
      const modules = join(application.directory, 'node_modules');
      cpSync(join(modules, 'quorate'), join(modules, 'another'), { recursive: true });
      for (const second of ['quorate', 'another']) {
        const text = `import * as a from 'quorate'; import * as b from '${second}'; globalThis.both = [a, b];`;
        const program = await start(t, tmpdir(), bundle(t, text, format));
        assert.equal(await program.ended(), 0, program.output());
        assert.equal(program.output().includes('QUORATE_COPIES'), second === 'another', program.output());
      }
    });
  }

  test('a bundle that both imports and requires quorate gets a warning with that cause', async (t) => {
    const text = "import * as a from 'quorate'; globalThis.both = [a, require('quorate')];";
    const program = await start(t, tmpdir(), bundle(t, text, 'cjs'));
    assert.equal(await program.ended(), 0, program.output());
    assert.match(program.output(), /QUORATE_COPIES.*both imports and requires.*--external:quorate/);
  });

  test('an esbuild bundle can run its own code on all threads', async (t) => {
    const program = await start(t, tmpdir(), bundle(t, PLACED, 'esm'));
    assert.equal(await program.ended(), 0, program.output());
    assert.equal(program.output(), 'server true false 2\noffload true\n');
  });

  test('a bundle without the code for worker threads fails to start and names the bundler option', async (t) => {
    const program = await start(t, tmpdir(), bundle(t, IMPORTS + START + MAIN, 'esm', '--conditions=production'));
    assert.notEqual(await program.ended(), 0);
    assert.match(program.output(), /LocalNode\.start: quorate was bundled without .*esbuild --conditions=module/);
  });

  test('a CommonJS application can require the package', async (t) => {
    await (await start(t, tmpdir(), application.write('required/app.cjs', REQUIRES + START + MAIN))).printed(DONE);
  });

  test('node --watch restarts a service when its source changes', async (t) => {
    const write = (word: string): string =>
      application.write('app/watched.js', `${IMPORTS + START}await start();\nconsole.log('${word}', await use());`);
    const program = await start(t, application.directory, '--watch', write('first'));
    try {
      await program.printed(/^first held 1$/m, 20_000);
      write('second');
      await program.printed(/^second held 1$/m, 20_000);
    } finally {
      // The watcher stops its child process only on a graceful shutdown.
      program.kill('SIGTERM');
      await program.ended();
    }
  });

  test('a node runs in a Vitest test', async (t) => {
    application.write('app/service.test.js', `import { expect, test } from 'vitest';${IMPORTS + START + TEST}`);
    const program = await start(t, application.directory, 'node_modules/vitest/vitest.mjs', 'run', '--root=app');
    assert.equal(await program.ended(), 0, program.output());
  });

  test('a node runs in a Jest test', async (t) => {
    application.write('required/service.test.js', REQUIRES + START + TEST);
    const program = await start(t, application.directory, 'node_modules/jest/bin/jest.js', '--rootDir=required');
    assert.equal(await program.ended(), 0, program.output());
  });

  test('importing and requiring the package emits a warning if that loads two copies', async (t) => {
    const code = `${IMPORTS} (await import('node:module')).createRequire(import.meta.url)('quorate');`;
    const flags = ['--no-experimental-require-module'].filter((flag) => process.allowedNodeEnvironmentFlags.has(flag));
    const program = await start(t, application.directory, ...flags, application.write('both/app.mjs', code));
    await program.printed(/QUORATE_COPIES.*both imported and required/);
  });

  test('the package works when pnpm installs it', async (t) => {
    const pnpm = await installPackage([], [PNPM], application.tarball);
    t.after(pnpm.remove);
    const file = pnpm.write('app/app.mjs', IMPORTS + START + MAIN);
    pnpm.write('app/package.json', '{ "private": true }');
    const cwd = join(file, '..');
    const adding = await start(t, cwd, join(pnpm.directory, 'node_modules/pnpm/bin/pnpm.cjs'), 'add', pnpm.tarball);
    assert.equal(await adding.ended(), 0, adding.output());
    await (await start(t, cwd, file)).printed(DONE);
  });

  test('a module that next dev reloads keeps using the running node and its processes', async (t) => {
    const next = await installPackage([], NEXT, application.tarball);
    t.after(next.remove);
    next.write('next.config.mjs', "export default { serverExternalPackages: ['quorate'] };");
    next.write('app/layout.js', 'export default ({ children }) => <html><body>{children}</body></html>;');
    const write = (word: string): string =>
      next.write('app/api/route.js', `${IMPORTS + START}const started = start();${ROUTE.replace('WORD', word)}`);
    write('first');
    const port = await freePort();
    const program = await start(t, next.directory, 'node_modules/next/dist/bin/next', 'dev', '--port', String(port));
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
