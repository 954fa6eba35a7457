/** A call to another thread has its own bookkeeping, but it must behave like a monitor with an alias. */
import assert from 'node:assert/strict';
import { once } from 'node:events';
import { after, test } from 'node:test';
import { Exit, isDown, isExit, LocalNode, type Pid, type Self } from '../../../runtime/index.ts';
import { GenServer, type From } from '../../../supervisors/index.ts';

const MODULE = new URL('../../fixtures/manual-server.js', import.meta.url).href;

const node = await LocalNode.start({ threads: 2, logger: false });
after(() => node.stop());

const startServer = (self: Self, thread = 1): Promise<Pid> => self.spawn(MODULE, 'serve', [self.pid], { thread });
const call = (self: Self, server: Pid, request: unknown, timeoutMs = 30_000): Promise<unknown> =>
  GenServer.call(server, request, { self, timeoutMs });

/** Asserts that no monitor or message is left. The reply to `processInfo` arrives after all earlier signals. */
async function assertNothingLeft(self: Self, server: Pid): Promise<void> {
  assert.deepEqual((await self.processInfo(server))?.monitoredBy ?? [], []);
  const { monitors, messages } = self.processInfo();
  assert.deepEqual({ monitors, messages }, { monitors: [], messages: [] });
}

for (const request of ['reply', 'reply to the pid', 'reply and exit']) {
  test(`the monitor of a call is removed on both threads after "${request}"`, () =>
    node.run(async (self) => {
      const server = await startServer(self);
      assert.equal(await call(self, server, request), 'ok');
      await assertNothingLeft(self, server);
    }));
}

test('a pending call is visible on both threads, and a reply from another thread completes it', () =>
  node.run(async (self) => {
    const server = await startServer(self);
    const reply = call(self, server, 'hold');
    const from = (await self.receive()) as From;
    assert.deepEqual(self.processInfo().monitors, [server]);
    assert.deepEqual((await self.processInfo(server))?.monitoredBy, [self.pid]);
    GenServer.reply(from, 1, { self });
    GenServer.reply(from, 2, { self });
    assert.equal(await reply, 1);
    await assertNothingLeft(self, server);
  }));

test('a timeout, an unsendable request and the exit of the caller each remove the monitor', () =>
  node.run(async (self) => {
    const server = await startServer(self);
    await assert.rejects(call(self, server, 'hold', 1), { code: 'timeout' });
    await self.receive();
    await assert.rejects(call(self, server, Symbol('unsendable')), { code: 'not_sendable' });
    const caller = self.spawn((own) => call(own, server, 'hold'));
    await self.receive();
    self.exit(caller, Exit.kill);
    await assertNothingLeft(self, server);
  }));

test('a server that crashes on its reply fails the call, after the link and older monitors have fired', () =>
  node.run(async (self) => {
    const server = await startServer(self);
    self.trapExit(true);
    self.link(server);
    const ref = self.monitor(server);
    await assert.rejects(call(self, server, 'unsendable reply'), { code: 'exit' });
    const [first, second] = self.processInfo().messages;
    assert.ok(isExit(server)(first) && isDown(ref)(second));
    await assert.rejects(call(self, server, 'reply'), { code: 'noproc' });
  }));

test('a large batch of calls is sent to the other thread before the turn ends', () =>
  node.run(async (self) => {
    const channel = new BroadcastChannel('thread-calls');
    const shared = once(channel, 'message') as Promise<[{ data: Int32Array }]>;
    const server = await self.spawn(MODULE, 'count', [channel.name], { thread: 1 });
    const [{ data: counter }] = await shared;
    channel.close();
    const calls = Array.from({ length: 100 }, () => node.run((own) => call(own, server, 'count')));
    // This process starts in the same turn as the callers, and blocks the thread until the server has got a call.
    assert.notEqual(await node.run(() => Atomics.wait(counter, 0, 0, 10_000)), 'timed-out');
    assert.deepEqual(await Promise.all(calls), [...calls.keys()]);
  }));

test('the loss of a thread fails the calls to it and removes the calls from it', () =>
  node.run(async (self) => {
    const [survivor, lost] = [await startServer(self), await startServer(self, 2)];
    await self.spawn(MODULE, 'call', [survivor], { thread: 2 });
    await self.receive();
    const failed = assert.rejects(call(self, lost, 'hold'), { code: 'exit' });
    await self.receive();
    node.killThread(2);
    await failed;
    while ((await self.processInfo(survivor))?.monitoredBy.length !== 0)
      await self.receive({ timeoutMs: 1, otherwise: null });
    await assertNothingLeft(self, survivor);
  }));
