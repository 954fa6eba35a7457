/** Calls, starts and stops of one process that JavaScript lets overlap: with each other, and with its receive. */
import assert from 'node:assert/strict';
import { EventEmitter, once } from 'node:events';
import { AsyncResource } from 'node:async_hooks';
import { test } from 'node:test';
import { atom, Exit, isDown, type Self } from '../../runtime/index.ts';
import { innerOf } from '../../runtime/process/inner.ts';
import { Agent, GenServer, Next, replyTo, type Call, type From } from '../../supervisors/index.ts';
import { createTestNode } from './kit.ts';
import { PlacedCounter } from './placed-counter.ts';

const node = createTestNode();

/** Answers when it has so many calls, the last first. */
class Gatherer extends GenServer<(readonly [From, number])[], Call<number, number>, never, unknown, number> {
  #count = 0;
  override init(count: number) {
    this.#count = count;
    return Next.ok([]);
  }
  override handleCall(request: number, from: From, calls: (readonly [From, number])[]) {
    if (calls.unshift([from, request]) < this.#count) return Next.noreply(calls);
    for (const [caller, asked] of calls) replyTo(this.self, caller, asked * 2);
    return Next.noreply([]);
  }
}

/** Runs `fn` as a handler of a socket would: in a process that waits for any message. Gives what that has got, too. */
async function besideReceive<T>(fn: (self: Self) => Promise<T>): Promise<readonly [T, unknown[]]> {
  const events = new EventEmitter();
  const got: unknown[] = [];
  void node
    .run(async (self) => {
      setImmediate(AsyncResource.bind(() => events.emit('begun', fn(self))));
      for (;;) got.push(await self.receive());
    })
    .catch(() => undefined);
  const [begun] = (await once(events, 'begun')) as [Promise<T>];
  const result = await begun;
  await node.run((self) => self.receive({ timeoutMs: 1, otherwise: null }));
  return [result, got];
}

test('calls that a process makes at once are all answered, in whatever order', () =>
  node.run(async (self) => {
    const server = await Gatherer.startLink(3);
    self.send(self.pid, 'mail');
    assert.deepEqual(await Promise.all([1, 2, 3].map((n) => GenServer.call(server, n))), [2, 4, 6]);
    assert.deepEqual(self.processInfo().messages, ['mail']);
    assert.deepEqual(self.processInfo().monitors, []);
  }));

test('a call that is not awaited makes way for a receive, and keeps its deadline', () =>
  node.run(async (self) => {
    const [two, never] = await Promise.all([Gatherer.startLink(2), Gatherer.startLink(9)]);
    const first = GenServer.call(two, 1);
    const mail = self.receive();
    assert.deepEqual([await GenServer.call(two, 2), await first], [4, 2]);
    self.send(self.pid, 'mail');
    assert.equal(await mail, 'mail');
    const late = GenServer.call(never, 1, { timeoutMs: 20 });
    void self.receive();
    await assert.rejects(late, { code: 'timeout' });
  }));

test('beside a receive calls, starts and stops end as they do elsewhere, and it gets none of their mail', async () => {
  const [codes, got] = await besideReceive(async () => {
    const agent = await Agent.start(() => 1);
    const count = await Agent.get(agent, (state) => state);
    await Agent.stop(agent);
    const never = await Gatherer.start(9);
    const failing = [
      Agent.get(agent, (state) => state),
      GenServer.call(never, 1, { timeoutMs: 1 }),
      Agent.start(() => Promise.reject(new Error('no'))),
      Agent.start(() => new Promise(() => undefined), { timeoutMs: 1 }),
    ];
    return [count, ...(await Promise.all(failing.map((one) => one.catch(({ code }: { code: string }) => code))))];
  });
  assert.deepEqual([codes, got], [[1, 'noproc', 'timeout', 'start_failed', 'timeout'], []]);
});

test('what cannot go beside a receive is refused before it has any effect', async () => {
  await besideReceive(async (self) => {
    const name = atom('not started');
    await assert.rejects(PlacedCounter.start(0, { thread: 0, name }), { code: 'receive_pending', message: /run\(/ });
    await new Promise(setImmediate);
    assert.equal(self.whereis(name), undefined);
  });
});

test('a process that ends while it waits for several replies leaves no timer', (t) =>
  node.run(async (self) => {
    const never = await Gatherer.startLink(9);
    const added = t.mock.method(innerOf(self).scheduler.timers, 'add');
    const running = (): number => added.mock.calls.filter(({ result }) => result?.fire !== null).length;
    const [caller, ref] = self.spawnMonitor(() => Promise.all([1, 2, 3].map((n) => GenServer.call(never, n))));
    await new Promise(setImmediate);
    assert.equal(running(), 3);
    self.exit(caller, Exit.kill);
    await self.receive(isDown(ref));
    assert.equal(running(), 0);
  }));
