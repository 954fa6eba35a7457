/**
 * Graceful shutdown of applications that receive SIGTERM or SIGINT. An "echo" is a second copy of a signal, which
 * arrives when a parent forwards a signal that was sent to the whole process group.
 */
import assert from 'node:assert/strict';
import { test, type TestContext } from 'node:test';
import { freePort } from '../../kit/ports.ts';
import { startProgram } from '../../kit/programs.ts';
import { unlessSoak } from '../../kit/soak.ts';

const KV = new URL('../../../kv/index.js', import.meta.url).href;

/** A program that holds a lock. It prints "aborted" only if its node shuts down gracefully. */
const program = (port: number, more: string): string => `
  import { Paxtor, startQuorate, withLock, withLocks } from '${KV}';
  const alone = { clusterSize: 1, dataDir: null, bootstrap: 'new', logger: false };
  const quorate = await startQuorate({ name: 'n1@127.0.0.1', cookie: 'secret', epmd: { port: ${port} }, ...alone });
  ${more}
  await withLock('job', async ({ signal }) => {
    console.log('works');
    await new Promise((resolve) => signal.addEventListener('abort', resolve));
    console.log('aborted');
  });
  setInterval(() => undefined, 1000);
`;

async function terminate(t: TestContext, more: string): Promise<unknown[]> {
  const args = ['--input-type=module', '--eval', program(await freePort(), more)];
  const running = startProgram(t, process.execPath, args);
  await running.printed(/works/);
  running.kill('SIGTERM');
  return [await running.ended(), running.output()];
}

test('an application without a SIGTERM handler stops its node and then terminates by the signal', async (t) => {
  assert.deepEqual(await terminate(t, ''), ['SIGTERM', 'works\naborted\n']);
});

test('an application with a SIGTERM handler decides how it exits', async (t) => {
  assert.deepEqual(await terminate(t, `process.once('SIGTERM', () => process.exit(7));`), [7, 'works\n']);
});

test('the hooks of the package signal-exit run after the node has stopped', { skip: unlessSoak }, async (t) => {
  const hook = `(await import('${import.meta.resolve('signal-exit')}')).onExit(() => console.log('hook'));`;
  assert.deepEqual(await terminate(t, hook), ['SIGTERM', 'works\naborted\nhook\n']);
});

for (const second of ['SIGTERM', 'SIGINT'])
  test(
    `a ${second} that immediately follows SIGTERM does not interrupt the shutdown`,
    { skip: unlessSoak },
    async (t) => {
      const echo = `await new Promise((held) => withLock('other', async ({ signal }) => {
    held();
    await new Promise((resolve) => signal.addEventListener('abort', resolve));
    process.kill(process.pid, '${second}');
    await Paxtor.query();
    console.log('continues');
  }));`;
      assert.match((await terminate(t, echo)).join(), /^SIGTERM,.*continues/s);
    },
  );

test(
  'neither a pending lock request nor an uncaught abort interrupts the shutdown',
  { skip: unlessSoak },
  async (t) => {
    const careless = `
    const { setTimeout: delay } = await import('node:timers/promises');
    const { leader } = await import('${KV}');
    const leadership = await leader.campaign('office', 1);
    leadership.hold.signal.onabort = () => withLock('aborted', () => leadership.resign());
    leader.campaign('office', 2).catch(() => process.exit(1));
    await new Promise((held) => void withLock('aborted', ({ signal }) => delay(60_000, held(), { signal })));`;
    assert.deepEqual(await terminate(t, careless), ['SIGTERM', 'works\naborted\n']);
  },
);

test('an uncaught error that is not an abort is printed during the shutdown', { skip: unlessSoak }, async (t) => {
  const faulty = `await new Promise((held) => void withLock('other', ({ signal }) =>
    new Promise((_, reject) => held(signal.addEventListener('abort', () => reject(new Error('a bug')))))));`;
  assert.match((await terminate(t, faulty)).join(), /^SIGTERM,.*Error: a bug/s);
});

test(
  'withLocks rejects with stopped if a shutdown begins while it waits for its second lock',
  { skip: unlessSoak },
  async (t) => {
    const half = `
    const { spawn } = await import('${new URL('../../../runtime/index.js', import.meta.url).href}');
    await new Promise((held) => spawn((self) => Paxtor.lock('b', { self }).then(held).then(() => self.receive())));
    await new Promise((held) => withLock('c', async ({ signal }) => {
      await new Promise((resolve) => held(signal.addEventListener('abort', resolve)));
      withLocks(['a', 'b'], () => undefined).catch(({ code }) => console.log(code));
      while (!(await Paxtor.query()).some(({ waiters }) => waiters.length > 0));
    }));`;
    assert.deepEqual(await terminate(t, half), ['SIGTERM', 'works\naborted\nstopped\n']);
  },
);

test('a signal waits for a shutdown that the application has already begun', async (t) => {
  const stops = `await withLock('other', async () => {
    void quorate.stop();
    process.kill(process.pid, 'SIGTERM');
    await Paxtor.query();
    console.log(quorate.health().waits.map(({ code }) => code).join());
  });
  await new Promise(() => setInterval(() => undefined, 1000));`;
  const running = startProgram(t, process.execPath, [
    '--input-type=module',
    '--eval',
    program(await freePort(), stops),
  ]);
  assert.deepEqual([await running.ended(), running.output()], ['SIGTERM', 'node_stopping\n']);
});

test(
  'an application that stops its node and raises the signal again terminates by that signal',
  { skip: unlessSoak },
  async (t) => {
    const again = `process.once('SIGTERM', async () => {
    process.on('uncaughtException', () => undefined);
    await quorate.node.stop();
    process.kill(process.pid, 'SIGTERM');
  });`;
    assert.equal((await terminate(t, again))[0], 'SIGTERM');
  },
);

test(
  'the echo of a signal that the application handles once does not interrupt the shutdown',
  { skip: unlessSoak },
  async (t) => {
    const own = `process.once('SIGTERM', () => void quorate.stop());
  await new Promise((held) => withLock('other', async ({ signal }) => {
    held();
    await new Promise((resolve) => signal.addEventListener('abort', resolve));
    process.kill(process.pid, 'SIGTERM');
    await new Promise(setImmediate);
    console.log('continues');
  }).catch(() => undefined));`;
    assert.match((await terminate(t, own)).join(), /^SIGTERM,.*continues/s);
  },
);

for (const [then, ended] of [
  ['process.exit(0)', /^0,works\naborted\nhas stopped\n$/],
  ['undefined', /^1,works\naborted\nhas stopped\n.*code: 'stopped'/s],
] as const)
  test(
    `work that is aborted by quorate.stop() does not interrupt the shutdown (then: ${then})`,
    { skip: unlessSoak },
    async (t) => {
      const own = `process.once('SIGTERM', () => quorate.stop().then(() => (console.log('has stopped'), ${then})));
    void (async () => { for (;;) await withLock('other', () => new Promise(setImmediate)); })();`;
      assert.match((await terminate(t, own)).join(), ended);
    },
  );

test(
  'Application stops the node and exits with 0 despite an echo and aborted work',
  { skip: unlessSoak },
  async (t) => {
    const trees = `const { Application } = await import('${new URL('../../../supervisors/index.js', import.meta.url).href}');
    await Application.start([{ name: 'empty', children: [] }], { logger: false });
    const { setTimeout: delay } = await import('node:timers/promises');
    await new Promise((held) => void withLock('aborted', ({ signal }) => {
      signal.onabort = () => process.kill(process.pid, 'SIGTERM');
      return delay(60_000, held(), { signal });
    }));`;
    assert.deepEqual(await terminate(t, trees), [0, 'works\naborted\n']);
  },
);

test('an exit during the shutdown of a node with connected peers is logged', { skip: unlessSoak }, async (t) => {
  const exits = `const { LocalNode } = await import('${new URL('../../../runtime/index.js', import.meta.url).href}');
    const resolve = () => ({ host: '127.0.0.1', port: quorate.node.port });
    const other = await LocalNode.start({ name: 'other@127.0.0.1', cookie: 'secret', threads: 0, resolve });
    await other.connect(quorate.node.name);
    while (quorate.node.nodes().length === 0) await new Promise(setImmediate);
    quorate.on('log', (_level, _text, { code }) => console.log(code));
    process.on('SIGTERM', () => (quorate.stop(), process.exit(0)));`;
  assert.match((await terminate(t, exits)).join(), /^0,.*handoff_interrupted/s);
});

const LOGS = `quorate.on('log', (level, _text, { code }) => level === 'warn' && console.log(code));`;

for (const handler of ['process.exit(0)', 'setImmediate(() => process.exit(0))', '(quorate.stop(), process.exit(0))'])
  test(`an exit after a signal without a graceful shutdown is logged: ${handler}`, { skip: unlessSoak }, async (t) => {
    assert.deepEqual(await terminate(t, `${LOGS} process.on('SIGTERM', () => ${handler});`), [
      0,
      'works\nshutdown_skipped\n',
    ]);
  });

test(
  'an exit after a graceful shutdown is not logged, and neither is an exit without a signal',
  { skip: unlessSoak },
  async (t) => {
    const stops = `${LOGS} process.on('SIGTERM', () => quorate.stop().then(() => process.exit(0)));`;
    assert.deepEqual(await terminate(t, stops), [0, 'works\naborted\n']);
    const args = ['--input-type=module', '--eval', program(await freePort(), `${LOGS} process.exit(0);`)];
    const script = startProgram(t, process.execPath, args);
    assert.deepEqual([await script.ended(), script.output()], [0, '']);
  },
);

const application = (spec: string, options = ''): string => `
  const { Application } = await import('${new URL('../../../supervisors/index.js', import.meta.url).href}');
  await Application.start([{ name: 'tree', children: [], ${spec} }], { logger: false, ${options} });`;

test(
  'an uncaught error in prepareStop makes the application exit with 1 after the shutdown',
  { skip: unlessSoak },
  async (t) => {
    const fails = `prepareStop: () => new Promise((done) => { Promise.reject(new Error('a bug')); setImmediate(done); })`;
    assert.match((await terminate(t, application(fails))).join(), /^1,.*aborted.*Error: a bug/s);
  },
);

test(
  'an uncaught error in an afterStop that hangs gives exit code 1, also with a custom exit function',
  { skip: unlessSoak },
  async (t) => {
    const hangs = `afterStop: () => new Promise(() => setImmediate(() => { throw new Error('a bug'); }))`;
    assert.match((await terminate(t, application('', hangs))).join(), /^1,.*Error: a bug.*aborted/s);
    assert.equal((await terminate(t, application('', `${hangs}, exit: (code) => process.exit(10 + code)`)))[0], 11);
  },
);

test(
  'an echo is recognized even if the event loop was blocked for more than a second',
  { skip: unlessSoak },
  async (t) => {
    const busy = `prepareStop() {
    process.kill(process.pid, 'SIGTERM');
    Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, 1100);
  }`;
    assert.deepEqual(await terminate(t, application(busy)), [0, 'works\naborted\n']);
  },
);

test(
  'loops that retry immediately do not prevent the application from exiting on a signal',
  { skip: unlessSoak },
  async (t) => {
    const loops = `const { kv, PaxosKV } = await import('${KV}');
    const calls = [() => kv.update('key', () => 1), () => withLock('other', () => 1), () => PaxosKV.watch('key').next()];
    process.on('SIGTERM', () => calls.forEach(async (call) => { for (;;) await call().catch(() => undefined); }));`;
    assert.equal((await terminate(t, application('') + loops))[0], 0);
  },
);
