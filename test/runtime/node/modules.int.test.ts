/**
 * Tests how the modules of spawns and offloaded calls are resolved. Each test runs its own application outside this
 * repository.
 */
import assert from 'node:assert/strict';
import { mkdirSync, mkdtempSync, rmSync, symlinkSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { dirname, join } from 'node:path';
import { test, type TestContext } from 'node:test';
import { packageRoot } from '../../kit/package.ts';
import { startProgram } from '../../kit/programs.ts';
import { unlessSoak } from '../../kit/soak.ts';

/** Writes an application that has quorate installed, and returns its directory. */
function createApplication(t: TestContext, files: Readonly<Record<string, string>>): string {
  const directory = mkdtempSync(join(tmpdir(), 'application-'));
  t.after(() => rmSync(directory, { recursive: true }));
  const all = { 'package.json': '{ "name": "application", "type": "module" }', ...files };
  for (const [path, text] of Object.entries(all)) {
    mkdirSync(dirname(join(directory, path)), { recursive: true });
    writeFileSync(join(directory, path), text);
  }
  mkdirSync(join(directory, 'node_modules'), { recursive: true });
  symlinkSync(packageRoot, join(directory, 'node_modules/quorate'));
  return directory;
}

async function run(t: TestContext, directory: string, args: readonly string[]): Promise<string> {
  const program = startProgram(
    t,
    process.execPath,
    args.map((arg) => (arg.startsWith('./') ? join(directory, arg) : arg)),
  );
  await program.ended();
  return program.output();
}

const WORKER = `
export async function answer(self, owner, what) { self.send(owner, [what, self.pid.serial & 1023]); await self.receive(); }
export function double(n) { return 2 * n; }
`;

/** For each module, spawns `answer` on every kind of thread and offloads `double`, and prints the results. */
const MAIN = `
import { LocalNode } from 'quorate/runtime';
const [specifiers, ...more] = process.argv.slice(2);
const node = await LocalNode.start({ threads: 1, logger: false, ...JSON.parse(more[0] ?? '{}') });
for (const specifier of specifiers.split(' ')) {
  await node.run(async (self) => {
    for (const options of [{ thread: 0 }, { thread: 1 }, { isolated: true }]) {
      try {
        await self.spawn(specifier, 'answer', [self.pid, 'hello'], options);
        const [what, thread] = await self.receive({ timeoutMs: 10000 });
        console.log('thread', what, options.isolated && thread > 1 ? 'of its own' : thread);
      } catch (error) { console.log(error.code, error.message); }
    }
  });
  console.log('offload', await node.offload(specifier, 'double', [21]).catch((error) => error.code + ' ' + error.message));
}
await node.stop();
`;

const EVERYWHERE = /^thread hello 0\nthread hello 1\nthread hello of its own\noffload 42$/m;

const PACKAGE = {
  'main.js': MAIN,
  'package.json': '{ "name": "application", "type": "module", "exports": { "./workers/*": "./lib/*.js" } }',
  'lib/own.js': WORKER,
  'node_modules/old-style/package.json': '{ "name": "old-style", "type": "module" }',
  'node_modules/old-style/w.js': WORKER,
  'node_modules/@scope/many/package.json': JSON.stringify({
    name: '@scope/many',
    type: 'module',
    exports: {
      '.': { types: './no.d.ts', node: { require: './no.cjs', import: './src/w.js' }, default: './no.js' },
      './jobs/*': null,
      './jobs/inner/*.js': ['bad', './src/*.js'],
    },
  }),
  'node_modules/@scope/many/src/w.js': WORKER,
  'node_modules/esm-only/package.json':
    '{ "name": "esm-only", "type": "module", "exports": { "./worker": { "import": "./w.js" } } }',
  'node_modules/esm-only/w.js': WORKER,
};

const PACKAGES = [
  'esm-only/worker',
  'old-style/w.js',
  '@scope/many',
  '@scope/many/jobs/inner/w.js',
  'application/workers/own',
];

test('a module can be a file URL, an absolute path or an installed package', async (t) => {
  const directory = createApplication(t, { ...PACKAGE, 'worker.js': WORKER });
  const specifiers = [new URL(`file://${directory}/worker.js`).href, `${directory}/worker.js`, ...PACKAGES];
  const output = await run(t, directory, ['./main.js', specifiers.join(' ')]);
  assert.equal(output.match(new RegExp(EVERYWHERE, 'gm'))?.length, specifiers.length, output);
  assert.doesNotMatch(output, /Warning/);
  assert.match(await run(t, directory, ['./main.js', '@scope/many/jobs/other']), /^module_not_found /m);
});

test('resolveFrom sets where packages are looked up', async (t) => {
  const elsewhere = createApplication(t, PACKAGE);
  const directory = createApplication(t, { 'main.js': MAIN });
  const options = JSON.stringify({ resolveFrom: `file://${elsewhere}/` });
  assert.match(await run(t, directory, ['./main.js', 'esm-only/worker', options]), EVERYWHERE);
  assert.doesNotMatch(await run(t, directory, ['./main.js', 'esm-only/worker']), EVERYWHERE);
});

test(
  'the error for a missing or failing module names that module, on every thread',
  { skip: unlessSoak },
  async (t) => {
    const directory = createApplication(t, { 'main.js': MAIN, 'bad.js': 'throw new Error("broken module")' });
    const missing = await run(t, directory, ['./main.js', 'not-installed/worker']);
    assert.equal((missing.match(/^module_not_found .*cannot find not-installed\/worker/gm) ?? []).length, 3, missing);
    assert.match(missing, /^offload module_not_found offload: cannot find not-installed\/worker/m);
    const bad = await run(t, directory, ['./main.js', `${directory}/bad.js`]);
    assert.equal((bad.match(/^module_failed .*bad\.js: broken module/gm) ?? []).length, 3, bad);
    const relative = await run(t, directory, ['./main.js', './bad.js'.replace('./', '../')]);
    assert.equal((relative.match(/^badarg .*\.\.\/bad\.js/gm) ?? []).length, 3, relative);
  },
);

/** A minimal TypeScript loader that is used like tsx, with `node --import`. It strips only the annotation `: any`. */
const LOADER = {
  'loader.js': `import { register } from 'node:module'; register('./hooks.js', import.meta.url);`,
  'hooks.js': `
import { readFileSync } from 'node:fs';
import { fileURLToPath } from 'node:url';
export async function load(url, context, next) {
  if (!url.endsWith('.ts')) return next(url, context);
  const source = readFileSync(fileURLToPath(url), 'utf8').replaceAll(': any', '');
  return { format: 'module', shortCircuit: true, source };
}`,
};

test('threads load TypeScript through the loader that the application was started with', async (t) => {
  const typed = WORKER.replace('self, owner, what', 'self: any, owner: any, what: any').replace('(n)', '(n: any)');
  const directory = createApplication(t, {
    ...LOADER,
    'main.ts': MAIN.replace('async (self)', 'async (self: any)'),
    'worker.ts': typed,
  });
  const loader = `file://${directory}/loader.js`;
  assert.match(await run(t, directory, ['--import', loader, './main.ts', `${directory}/worker.ts`]), EVERYWHERE);
  // Newer versions of Node.js strip types by default.
  const plain = process.allowedNodeEnvironmentFlags.has('--strip-types') ? ['--no-strip-types'] : [];
  const without = await run(t, directory, [...plain, `${directory}/main.ts`, `${directory}/worker.ts`]);
  assert.doesNotMatch(without, EVERYWHERE);
});

test('a bundled application can supply a thread entry that registers modules by name', async (t) => {
  const directory = createApplication(t, {
    'worker.js': WORKER,
    'thread.js': `
import { createThreadEntry } from 'quorate/runtime';
import * as worker from './worker.js';
export default createThreadEntry({ modules: { worker } });`,
    'main.js': `
import * as worker from './worker.js';
${MAIN.replace("...JSON.parse(more[0] ?? '{}')", "threadEntry: new URL('./thread.js', import.meta.url), modules: { worker }")}`,
  });
  assert.match(
    await run(t, directory, ['./main.js', 'worker']),
    /^thread hello 0\nthread hello 1\nthread hello of its own\n/m,
  );
});

test('preloaded modules run before any process on each worker thread, and a failing one fails the start', async (t) => {
  const directory = createApplication(t, {
    'prepare.js': 'globalThis.prepared = "ready";',
    'bad.js': 'throw new Error("broken module")',
    'worker.js': WORKER.replace('[what,', '[globalThis.prepared ?? "not ready",'),
    'main.js': MAIN.replace('...JSON', 'preload: [new URL(process.argv.at(-1), import.meta.url)], ...JSON'),
  });
  const output = await run(t, directory, ['./main.js', `${directory}/worker.js`, '{}', 'prepare.js']);
  assert.match(output, /^thread not ready 0\nthread ready 1\nthread ready of its own$/m);
  assert.match(await run(t, directory, ['./main.js', `${directory}/worker.js`, '{}', 'bad.js']), /module_failed/);
});

test('a node fails to start, with the cause, if one of its threads cannot start', { skip: unlessSoak }, async (t) => {
  const directory = createApplication(t, {
    'throws.js': 'throw new Error("broken module")',
    'exits.js': 'process.exit(3)',
    'main.js': `
import { LocalNode } from 'quorate/runtime';
const url = new URL(process.argv[3], import.meta.url);
const node = await LocalNode.start({ threads: 2, [process.argv[2]]: process.argv[2] === 'preload' ? [url] : url }).catch((error) => error);
console.log(node.code, node.details.condition, node.details.why);`,
  });
  const start = (option: string, module: string): Promise<string> => run(t, directory, ['./main.js', option, module]);
  assert.match(await start('threadEntry', 'missing.js'), /^thread_ended thread_failed .*missing\.js/m);
  assert.match(await start('threadEntry', 'throws.js'), /^thread_ended thread_failed broken module/m);
  assert.match(await start('preload', 'exits.js'), /^thread_ended thread_failed .*code: 3/m);
});

test('a worker thread that loads the main module and would start a second node fails with an explanation', async (t) => {
  const directory = createApplication(t, {
    'main.js': `
import { LocalNode } from 'quorate/runtime';
export const double = (n) => 2 * n;
const node = await LocalNode.start({ threads: 1, logger: false });
await node.offload(import.meta.url, 'double', [21]).catch((error) => console.log(error.code, error.message));
await node.stop();`,
  });
  assert.match(await run(t, directory, ['./main.js']), /^module_failed .*main\.js: LocalNode\.start: .*isMainThread/m);
});

test(
  'a node fails to start, naming the modules, if a thread never finishes loading them',
  { skip: unlessSoak },
  async (t) => {
    const directory = createApplication(t, {
      'endless.js': 'for (;;);',
      'main.js': `
import { LocalNode } from 'quorate/runtime';
const preload = [new URL('./endless.js', import.meta.url)];
await LocalNode.start({ preload }).catch((error) => console.log(error.code, error.details.condition, error.details.modules));`,
    });
    const output = await run(t, directory, ['./main.js']);
    assert.match(output, /QUORATE_SLOW_START\] .*endless\.js/);
    assert.match(output, /^thread_ended thread_start_timeout .*endless\.js$/m);
  },
);
