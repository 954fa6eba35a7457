/** Tests applications that install the package from its tarball, in JavaScript and in TypeScript run by tsx. */
import assert from 'node:assert/strict';
import { cpSync, mkdtempSync } from 'node:fs';
import { join } from 'node:path';
import { after, before, test, type TestContext } from 'node:test';
import { installPackage, type Installed } from '../../kit/installed.ts';
import { freePort } from '../../kit/ports.ts';
import { startProgram, type Program } from '../../kit/programs.ts';
import { unlessSoak } from '../../kit/soak.ts';

/**
 * A server that depends on the identity of its class, its atoms and its process. None of them would be recognized by a
 * second copy of the library.
 */
const COUNTER = `
import { atom, self } from 'quorate/runtime';
import { GenServer, Next, type CallResult, type From, type InitResult } from 'quorate/supervisors';

const { [Symbol.for('quorate.copies')]: copies } = globalThis as unknown as Record<symbol, string[]>;

export class Counter extends GenServer<number> {
  static readonly module: string = import.meta.url;
  override init(start: number): InitResult<number> { return Next.ok(start); }
  override handleCall(request: unknown, _from: From, count: number): CallResult<number> {
    return Next.reply([request === atom('next'), self().pid === this.self.pid, count + 1, copies.length], count + 1);
  }
}
export const isRed = (colour: unknown): boolean => colour === atom('red');
`;

const APP = `
import { PaxosKV, startQuorate } from 'quorate';
import { atom } from 'quorate/runtime';
import { GenServer } from 'quorate/supervisors';
import { Counter } from './counter.ts';

async function main(): Promise<void> {
  const quorate = await startQuorate({ name: 'n1@127.0.0.1', cookie: 'secret', clusterSize: 1, dataDir: process.argv[2], logger: false });
  await PaxosKV.waitForBucket();
  await PaxosKV.put('apple', atom('red'));
  console.log('store', (await PaxosKV.get('apple')).value === atom('red'));
  for (const thread of [0, 1]) {
    const counter = await quorate.node.run(() => Counter.start(1, { thread }));
    console.log('server', thread, ...(await quorate.node.run(() => GenServer.call(counter, atom('next')))) as unknown[]);
  }
  console.log('offload', await quorate.node.offload(Counter.module, 'isRed', [atom('red')]));
  await quorate.stop();
  console.log('stopped');
}
void main();
`;

/** Uses every module that the library itself loads by URL on other threads. The package must have each at its URL. */
const THREAD_MODULES = `
import { isMainThread } from 'node:worker_threads';
import { PaxosKV, startQuorate } from 'quorate';
import { Registry, Task, TaskSupervisor } from 'quorate/supervisors';
export class Tasks extends TaskSupervisor { static module = import.meta.url; }
export const place = () => (isMainThread ? 'main' : 'worker');
if (isMainThread) {
  const quorate = await startQuorate({ name: 'n1@127.0.0.1', cookie: 'secret', clusterSize: 1, dataDir: process.argv[2], threads: 2, logger: false });
  await quorate.ready();
  console.log('store', (await PaxosKV.put('apple', 1)).ok);
  await quorate.node.run(async () => {
    const start = { module: import.meta.url, exported: 'place' };
    console.log('task', await Task.await(await Task.asyncPlaced(start, { thread: 2 })));
    await Registry.startLink({ name: 'names', keys: 'unique' });
    const name = Registry.via('names', 'tasks');
    await Tasks.startLink(undefined, { thread: 1, name });
    console.log('supervised task', await Task.await(await TaskSupervisor.async(name, start)));
  });
  await quorate.stop();
  console.log('stopped');
}
`;

/** An application that keeps running, as a service does. */
const WATCHED = `
import { LocalNode } from 'quorate/runtime';
const node: LocalNode = await LocalNode.start();
`;

const DONE = /^store true\nserver 0 true true 2 1\nserver 1 true true 2 1\noffload true\nstopped$/m;
const TSX = join('node_modules', 'tsx', 'dist', 'cli.mjs');
/** The timeout is generous because each thread compiles what it loads, and the machine may be busy. */
const TIMEOUT_MS = 120_000;

let application: Installed;
before(async () => {
  application = await installPackage(['tsx']);
  for (const type of ['module', 'commonjs']) {
    application.write(`${type}/package.json`, JSON.stringify(type === 'module' ? { type } : {}));
    application.write(`${type}/counter.ts`, COUNTER);
    application.write(`${type}/app.ts`, APP);
  }
});
after(() => application.remove());

async function start(t: TestContext, ...args: readonly string[]): Promise<Program> {
  const { directory } = application;
  const env = { ERL_EPMD_PORT: String(await freePort()) };
  return startProgram(t, process.execPath, [...args, mkdtempSync(join(directory, 'state-'))], env, directory);
}

test('a JavaScript application can use every module that the library loads on other threads', async (t) => {
  application.write('module/places.js', THREAD_MODULES);
  const done = /^store true\ntask worker\nsupervised task worker\nstopped$/m;
  await (await start(t, 'module/places.js')).printed(done, TIMEOUT_MS);
});

for (const type of ['module', 'commonjs']) {
  test(
    `tsx runs an application whose package type is ${type}`,
    { skip: type !== 'module' && unlessSoak },
    async (t) => {
      const program = await start(t, TSX, `${type}/app.ts`);
      await program.printed(DONE, TIMEOUT_MS);
      assert.doesNotMatch(program.output(), /QUORATE_COPIES/);
    },
  );
}

test('node --import tsx runs a TypeScript application', { skip: unlessSoak }, async (t) => {
  await (await start(t, '--import', 'tsx', 'module/app.ts')).printed(DONE, TIMEOUT_MS);
});

test(
  'an ES module that imports a CommonJS counter.ts gets a warning whose remedy works',
  { skip: unlessSoak },
  async (t) => {
    for (const type of ['module', 'commonjs']) application.write(`${type}/app.mts`, APP);
    const mixed = await start(t, '--import', 'tsx', 'commonjs/app.mts');
    await mixed.printed(/QUORATE_COPIES.*put "type": "module" into package\.json/, TIMEOUT_MS);
    await mixed.printed(/may be another copy.*put "type": "module"/, TIMEOUT_MS);
    await (await start(t, '--import', 'tsx', 'module/app.mts')).printed(DONE, TIMEOUT_MS);
  },
);

test('an example runs after it is copied out of the package', async (t) => {
  const { directory } = application;
  cpSync(join(directory, 'node_modules', 'quorate', 'examples'), join(directory, 'module', 'examples'), {
    recursive: true,
  });
  await (await start(t, TSX, 'module/examples/lock/main.ts')).printed(/^seat 1 sold by /m, TIMEOUT_MS);
});

test('tsx watch restarts a node when its source changes', { skip: unlessSoak }, async (t) => {
  const write = (word: string): string =>
    application.write('module/watched.ts', `${WATCHED}console.log('${word}', node.threads);`);
  const program = await start(t, TSX, 'watch', '--clear-screen=false', write('first'));
  try {
    await program.printed(/^first 1$/m, TIMEOUT_MS);
    write('second');
    await program.printed(/^second 1$/m, TIMEOUT_MS);
  } finally {
    // tsx stops its child process only on a graceful shutdown.
    program.kill('SIGTERM');
    await program.ended();
  }
});
