/** Programs that are told to end by a signal. */
import assert from 'node:assert/strict';
import { test, type TestContext } from 'node:test';
import { freePort } from '../../kit/ports.ts';
import { startProgram } from '../../kit/programs.ts';

const KV = new URL('../../../kv/index.js', import.meta.url).href;

/** Work under a lock is told of the end only when the node stops in order. */
const program = (port: number, more: string): string => `
  import { Paxtor, startQuorate, withLock, withLocks } from '${KV}';
  const alone = { clusterSize: 1, dataDir: null, bootstrap: 'new', logger: false };
  const quorate = await startQuorate({ name: 'n1@127.0.0.1', cookie: 'secret', epmd: { port: ${port} }, ...alone });
  ${more}
  await withLock('job', async ({ signal }) => {
    console.log('works');
    await new Promise((resolve) => signal.addEventListener('abort', resolve));
    console.log('is told');
  });
  setInterval(() => undefined, 1000);
`;

async function end(t: TestContext, more: string): Promise<unknown[]> {
  const args = ['--input-type=module', '--eval', program(await freePort(), more)];
  const running = startProgram(t, process.execPath, args);
  await running.printed(/works/);
  running.kill('SIGTERM');
  return [await running.ended(), running.output()];
}

test('a program that does not listen to SIGTERM stops its node before it ends by it', async (t) => {
  assert.deepEqual(await end(t, ''), ['SIGTERM', 'works\nis told\n']);
});

test('one that does ends in its own way', async (t) => {
  assert.deepEqual(await end(t, `process.once('SIGTERM', () => process.exit(7));`), [7, 'works\n']);
});

test('the hooks of signal-exit, which leaves the end to others too, run when the node has stopped', async (t) => {
  const hook = `(await import('${import.meta.resolve('signal-exit')}')).onExit(() => console.log('hook'));`;
  assert.deepEqual(await end(t, hook), ['SIGTERM', 'works\nis told\nhook\n']);
});

for (const second of ['SIGTERM', 'SIGINT'])
  test(`${second} right after it, as from a parent that passes it on, does not cut the stop short`, async (t) => {
    const echo = `await new Promise((held) => withLock('other', async ({ signal }) => {
    held();
    await new Promise((resolve) => signal.addEventListener('abort', resolve));
    process.kill(process.pid, '${second}');
    await Paxtor.query();
    console.log('goes on');
  }));`;
    assert.match((await end(t, echo)).join(), /^SIGTERM,.*goes on/s);
  });

test('neither a wait for a lock nor an abort that nobody catches cuts the stop short', async (t) => {
  const careless = `
    const { setTimeout: delay } = await import('node:timers/promises');
    const { leader } = await import('${KV}');
    const leadership = await leader.campaign('office', 1);
    leadership.hold.signal.onabort = () => withLock('aborted', () => leadership.resign());
    leader.campaign('office', 2).catch(() => process.exit(1));
    await new Promise((held) => void withLock('aborted', ({ signal }) => delay(60_000, held(), { signal })));`;
  assert.deepEqual(await end(t, careless), ['SIGTERM', 'works\nis told\n']);
});

test('another error in that time is shown', async (t) => {
  const faulty = `await new Promise((held) => void withLock('other', ({ signal }) =>
    new Promise((_, reject) => held(signal.addEventListener('abort', () => reject(new Error('a bug')))))));`;
  assert.match((await end(t, faulty)).join(), /^SIGTERM,.*Error: a bug/s);
});

test('who has one of two locks, and is refused the other, hears so and gives it back', async (t) => {
  const half = `
    const { spawn } = await import('${new URL('../../../runtime/index.js', import.meta.url).href}');
    await new Promise((held) => spawn((self) => Paxtor.lock('b', { self }).then(held).then(() => self.receive())));
    await new Promise((held) => withLock('c', async ({ signal }) => {
      await new Promise((resolve) => held(signal.addEventListener('abort', resolve)));
      withLocks(['a', 'b'], () => undefined).catch(({ code }) => console.log(code));
      while (!(await Paxtor.query()).some(({ waiters }) => waiters.length > 0));
    }));`;
  assert.deepEqual(await end(t, half), ['SIGTERM', 'works\nis told\nstopped\n']);
});

test('a signal waits for the stop that the program has begun itself', async (t) => {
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

test('a program that stops its node at a signal, and raises that again, ends by it', async (t) => {
  const again = `process.once('SIGTERM', async () => {
    process.on('uncaughtException', () => undefined);
    await quorate.node.stop();
    process.kill(process.pid, 'SIGTERM');
  });`;
  assert.equal((await end(t, again))[0], 'SIGTERM');
});

test('the echo of a signal that the program handles once does not cut its stop short', async (t) => {
  const own = `process.once('SIGTERM', () => void quorate.stop());
  await new Promise((held) => withLock('other', async ({ signal }) => {
    held();
    await new Promise((resolve) => signal.addEventListener('abort', resolve));
    process.kill(process.pid, 'SIGTERM');
    await new Promise(setImmediate);
    console.log('goes on');
  }).catch(() => undefined));`;
  assert.match((await end(t, own)).join(), /^SIGTERM,.*goes on/s);
});

for (const [then, ended] of [
  ['process.exit(0)', /^0,works\nis told\nhas stopped\n$/],
  ['undefined', /^1,works\nis told\nhas stopped\n.*code: 'stopped'/s],
] as const)
  test(`what a stop of the program's own aborts does not cut that short; then: ${then}`, async (t) => {
    const own = `process.once('SIGTERM', () => quorate.stop().then(() => (console.log('has stopped'), ${then})));
    void (async () => { for (;;) await withLock('other', () => new Promise(setImmediate)); })();`;
    assert.match((await end(t, own)).join(), ended);
  });

test('an application stops the node, and ends with 0 in spite of an echo and of work that is aborted', async (t) => {
  const trees = `const { Application } = await import('${new URL('../../../supervisors/index.js', import.meta.url).href}');
    await Application.start([{ name: 'empty', children: [] }], { logger: false });
    const { setTimeout: delay } = await import('node:timers/promises');
    await new Promise((held) => void withLock('aborted', ({ signal }) => {
      signal.onabort = () => process.kill(process.pid, 'SIGTERM');
      return delay(60_000, held(), { signal });
    }));`;
  assert.deepEqual(await end(t, trees), [0, 'works\nis told\n']);
});

test('an exit during the stop of a node that has others is logged', async (t) => {
  const exits = `const { LocalNode } = await import('${new URL('../../../runtime/index.js', import.meta.url).href}');
    const resolve = () => ({ host: '127.0.0.1', port: quorate.node.port });
    const other = await LocalNode.start({ name: 'other@127.0.0.1', cookie: 'secret', threads: 0, resolve });
    await other.connect(quorate.node.name);
    while (quorate.node.nodes().length === 0) await new Promise(setImmediate);
    quorate.on('log', (_level, _text, { code }) => console.log(code));
    process.on('SIGTERM', () => (quorate.stop(), process.exit(0)));`;
  assert.match((await end(t, exits)).join(), /^0,.*handoff_interrupted/s);
});

const LOGS = `quorate.on('log', (level, _text, { code }) => level === 'warn' && console.log(code));`;

for (const handler of ['process.exit(0)', 'setImmediate(() => process.exit(0))', '(quorate.stop(), process.exit(0))'])
  test(`an exit after a signal without a graceful shutdown is logged: ${handler}`, async (t) => {
    assert.deepEqual(await end(t, `${LOGS} process.on('SIGTERM', () => ${handler});`), [
      0,
      'works\nshutdown_skipped\n',
    ]);
  });

test('an exit after a graceful shutdown is not logged, and neither is an exit without a signal', async (t) => {
  const stops = `${LOGS} process.on('SIGTERM', () => quorate.stop().then(() => process.exit(0)));`;
  assert.deepEqual(await end(t, stops), [0, 'works\nis told\n']);
  const args = ['--input-type=module', '--eval', program(await freePort(), `${LOGS} process.exit(0);`)];
  const script = startProgram(t, process.execPath, args);
  assert.deepEqual([await script.ended(), script.output()], [0, '']);
});

const application = (spec: string, options = ''): string => `
  const { Application } = await import('${new URL('../../../supervisors/index.js', import.meta.url).href}');
  await Application.start([{ name: 'tree', children: [], ${spec} }], { logger: false, ${options} });`;

test('an error while its trees drain ends the program after that', async (t) => {
  const fails = `prepareStop: () => new Promise((done) => { Promise.reject(new Error('a bug')); setImmediate(done); })`;
  assert.match((await end(t, application(fails))).join(), /^1,.*is told.*Error: a bug/s);
});

test('one in afterStop too, although that never ends, and an exit of the program is given 1', async (t) => {
  const hangs = `afterStop: () => new Promise(() => setImmediate(() => { throw new Error('a bug'); }))`;
  assert.match((await end(t, application('', hangs))).join(), /^1,.*Error: a bug.*is told/s);
  assert.equal((await end(t, application('', `${hangs}, exit: (code) => process.exit(10 + code)`)))[0], 11);
});

test('an echo is known as that after the thread was busy for longer than it may take', async (t) => {
  const busy = `prepareStop() {
    process.kill(process.pid, 'SIGTERM');
    Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, 1100);
  }`;
  assert.deepEqual(await end(t, application(busy)), [0, 'works\nis told\n']);
});

test('loops that ask again at once do not keep it from ending the program', async (t) => {
  const loops = `const { kv, PaxosKV } = await import('${KV}');
    const calls = [() => kv.update('key', () => 1), () => withLock('other', () => 1), () => PaxosKV.watch('key').next()];
    process.on('SIGTERM', () => calls.forEach(async (call) => { for (;;) await call().catch(() => undefined); }));`;
  assert.equal((await end(t, application('') + loops))[0], 0);
});
