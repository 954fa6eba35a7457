/** In JavaScript, the calls, starts and stops of one process can overlap with each other and with its `receive`. */
import assert from 'node:assert/strict';
import { EventEmitter, once } from 'node:events';
import { AsyncResource } from 'node:async_hooks';
import { test } from 'node:test';
import { setImmediate as nextTurn } from 'node:timers/promises';
import { atom, Exit, isDown, isPid, type Pid, type Self } from '../../../runtime/index.ts';
import { innerOf } from '../../../runtime/process/internal-self.ts';
import type { Receiver } from '../../../runtime/process/receiver.ts';
import { Agent, GenServer, Next, Supervisor, Task, type Call, type From } from '../../../supervisors/index.ts';
import { replyTo } from '../../../supervisors/server/call.ts';
import { createTestNode } from '../kit.ts';
import { assertLinear, assertLinear8x } from '../linear.ts';
import { PlacedCounter } from '../placed-counter.ts';
import { badarg, errorWith } from '../../kit/errors.ts';
import { unlessSoak } from '../../kit/soak.ts';

const node = createTestNode();

/** Collects the given number of calls and then replies to them in reverse order. */
class Gatherer extends GenServer<(readonly [From, number])[], Call<number, number>, never, unknown, number> {
  #count = 0;
  override init(count: number) {
    this.#count = count;
    return Next.ok([]);
  }
  override handleCall(request: number, from: From, calls: (readonly [From, number])[]) {
    if (calls.push([from, request]) < this.#count) return Next.noreply(calls);
    for (const [caller, asked] of calls.reverse()) replyTo(this.self, caller, asked * 2);
    return Next.noreply([]);
  }
}

/**
 * Runs `fn` as a socket handler would run, in a process that is waiting for any message. Resolves to the result of `fn`
 * and the messages that the pending `receive` got.
 */
async function duringReceive<T>(fn: (self: Self) => Promise<T>): Promise<readonly [T, unknown[]]> {
  const events = new EventEmitter();
  const got: unknown[] = [];
  void node
    .run(async (self) => {
      self.trapExit(false);
      setImmediate(AsyncResource.bind(() => events.emit('begun', fn(self))));
      for (;;) got.push(await self.receive());
    })
    .catch(() => undefined);
  const [begun] = (await once(events, 'begun')) as [Promise<T>];
  const result = await begun;
  await node.run((self) => self.receive({ timeoutMs: 1, otherwise: null }));
  return [result, got];
}

test('concurrent calls from one process all get their replies, in any order', () =>
  node.run(async (self) => {
    const server = await Gatherer.startLink(3);
    self.send(self.pid, 'mail');
    assert.deepEqual(await Promise.all([1, 2, 3].map((n) => GenServer.call(server, n))), [2, 4, 6]);
    assert.deepEqual(self.processInfo().messages, ['mail']);
    assert.deepEqual(self.processInfo().monitors, []);
  }));

test('concurrent calls take linear time, even when the replies come in reverse order', () =>
  assertLinear(5000, (count) =>
    node.run(async () => {
      const server = await Gatherer.startLink(count);
      await Promise.all(Array.from({ length: count }, (_, n) => GenServer.call(server, n, { timeoutMs: Infinity })));
    }),
  ));

test('a pending call does not block a receive and keeps its timeout', () =>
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

test('calls, starts and stops work during a pending receive, which gets none of their messages', async () => {
  const [codes, got] = await duringReceive(async () => {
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

test('multiCall, requests, tasks and module starts work during a pending receive', async () => {
  const [results, got] = await duringReceive(async (self) => {
    const server = await Gatherer.start(1, { name: 'doubles' });
    const many = () => GenServer.multiCall('doubles', 1, { nodes: [self.node, self.node] });
    const begun = [
      Promise.all([many(), many()]).then((all) => all.map(({ replies }) => replies.length)),
      GenServer.receiveResponse(GenServer.sendRequest(server, 2)),
      Task.await(Task.async(() => 'done')),
      PlacedCounter.start(0, { thread: 0 }).then(isPid),
    ];
    return Promise.all(begun);
  });
  assert.deepEqual([results, got], [[[2, 2], { kind: 'reply', reply: 4 }, 'done', true], []]);
});

test('awaitMany, and a shutdown that returns a result, work during a pending receive', async () => {
  const [results, got] = await duringReceive(async () => {
    const many = await Task.awaitMany([1, 2, 3].map((n) => Task.async(() => n)));
    const slow = Task.async((own) => (own.trapExit(true), own.receive().then(() => 'partial')));
    return [many, (await Task.yield(slow, { timeoutMs: 1 })) ?? (await Task.shutdown(slow))];
  });
  assert.deepEqual([results, got], [[[1, 2, 3], { kind: 'ok', value: 'partial' }], []]);
});

test('a task that is being awaited can be shut down, even twice, and the wait rejects', async () => {
  const forever = { timeoutMs: Infinity };
  const cancel = async (): Promise<void> => {
    for (const wait of [(task: Task) => Task.await(task, forever), (task: Task) => Task.awaitMany([task], forever)]) {
      const task = Task.async((own) => own.receive());
      const rejected = assert.rejects(wait(task), { code: 'exit', message: /shutdown/ });
      const [first] = await Promise.all([Task.shutdown(task), Task.shutdown(task), rejected]);
      assert.equal(first, undefined);
    }
  };
  await node.run(cancel);
  assert.deepEqual((await duringReceive(cancel))[1], []);
});

test('all waiters on a task learn its outcome, or that it was abandoned', async () => {
  const forever = { timeoutMs: Infinity };
  const waits = [
    (task: Task) => Task.await(task, forever),
    (task: Task) => Task.awaitMany([task], forever).then(([value]) => value),
    (task: Task) => Task.yield(task, forever).then((end) => (end?.kind === 'ok' ? end.value : end?.reason)),
  ];
  const ends: (readonly [unknown, (task: Task, self: Self) => unknown])[] = [
    ['result', (task, self) => self.send(task.pid, 'result')],
    [Exit.shutdown, (task) => Task.shutdown(task)],
    [atom('abandoned'), (task) => Task.ignore(task)],
    [atom('abandoned'), (task) => assert.rejects(Task.await(task, { timeoutMs: 1 }), { code: 'timeout' })],
    [atom('abandoned'), (task) => assert.rejects(Task.awaitMany([task], { timeoutMs: 1 }), { code: 'timeout' })],
  ];
  const tryAll = async (self: Self): Promise<void> => {
    self.trapExit(false);
    for (const [expected, end] of ends)
      for (const some of waits.flatMap((one) => [[one], ...waits.map((other) => [one, other])])) {
        const task = Task.async((own) => own.receive());
        const outcomes = some.map((wait) => wait(task).catch(({ why }: { why: unknown }) => why));
        await end(task, self);
        for (const one of outcomes) assert.equal(await one, expected);
      }
    assert.deepEqual(self.processInfo().messages, []);
  };
  await node.run(tryAll);
  assert.deepEqual((await duringReceive(tryAll))[1], []);
});

test('when one waiter on a request times out, the others learn that it was abandoned', () =>
  node.run(async () => {
    const server = await Gatherer.startLink(9);
    const request = GenServer.sendRequest(server, 1);
    const outcomes = [Infinity, 1].map((timeoutMs) => GenServer.receiveResponse(request, { timeoutMs }));
    assert.deepEqual(await Promise.all(outcomes), [{ kind: 'failed', reason: atom('abandoned'), server }, undefined]);
  }));

test('awaiting a task a second time rejects instead of hanging, and other tasks keep their results', () =>
  node.run(async () => {
    const [kept, had] = [Task.async(() => 1), Task.async(() => 2)];
    await Task.await(had);
    await assert.rejects(Task.await(had, { timeoutMs: Infinity }), { code: 'receive_pending' });
    await assert.rejects(Task.awaitMany([kept, had], { timeoutMs: Infinity }), { code: 'receive_pending' });
    assert.equal(await Task.await(kept), 1);
  }));

test('concurrent starts take linear time, even when they finish in reverse order', { skip: unlessSoak }, () =>
  assertLinear8x(2000, (count) =>
    node.run(async () => {
      const server = await Gatherer.startLink(count);
      const init = () => GenServer.call(server, 1, { timeoutMs: Infinity });
      const agents = await Promise.all(Array.from({ length: count }, () => Agent.start(init)));
      await Promise.all(agents.map((agent) => Agent.stop(agent)));
    }),
  ),
);

test('awaiting a reply that a receive has already taken rejects instead of hanging', async () => {
  const [, got] = await duringReceive(async () => {
    const request = GenServer.sendRequest(await Gatherer.start(1), 1);
    const task = Task.async(() => 1);
    await nextTurn();
    await assert.rejects(Task.awaitMany([task]), { code: 'receive_pending' });
    await assert.rejects(
      GenServer.receiveResponse(request),
      errorWith('receive_pending', { condition: 'answer_taken' }),
    );
  });
  assert.equal(got.length, 2);
});

test('a receive that is delayed by backpressure does not take the reply to a later call', (t) =>
  node.run(async (self) => {
    const server = await Gatherer.startLink(1);
    const events = new EventEmitter();
    t.mock.method(innerOf(self).scheduler.outside, 'drained', () => once(events, 'drained'));
    (self as unknown as Receiver).heldBy = new Set([atom('slow@host')]);
    const [mail, call] = [self.receive(), GenServer.call(server, 1)];
    await nextTurn();
    self.send(self.pid, 'mail');
    events.emit('drained');
    assert.deepEqual([await mail, await call], ['mail', 2]);
  }));

test('a supervisor handles concurrent requests from one process in order', () =>
  node.run(async () => {
    const tree = await Supervisor.startLink({ children: [] });
    const child = Agent.childSpec(() => 0, { id: 'a' });
    await Promise.all([Supervisor.startChild(tree, child), Supervisor.terminateChild(tree, 'a')]);
  }));

test('an invalid timeout, server or task is rejected before anything is sent', () =>
  node.run(async (self) => {
    const agent = await Agent.startLink(() => 0);
    const wrong = { timeoutMs: '5000' as never };
    await assert.rejects(
      Agent.update(agent, () => 1, wrong),
      badarg({ operation: 'Agent', argument: 'timeoutMs' }),
    );
    await assert.rejects(Agent.stop(agent, Exit.normal, wrong), { code: 'badarg' });
    await assert.rejects(
      Agent.start(() => 0, { ...wrong, name: 'early' }),
      { code: 'badarg' },
    );
    assert.deepEqual([await Agent.get(agent, (state) => state), self.whereis('early')], [0, undefined]);
    const task = Task.async(() => 1);
    await assert.rejects(Task.shutdown(task, { timeoutMs: 1 } as never), { code: 'badarg' });
    await assert.rejects(
      Task.await(Promise.resolve(task) as never),
      badarg({ argument: 'task', received: 'a promise' }),
    );
    await assert.rejects(
      GenServer.call(Promise.resolve(agent) as unknown as Pid, 1),
      badarg({ argument: 'server', received: 'a promise' }),
    );
    await assert.rejects(GenServer.stop(Promise.resolve(agent) as unknown as Pid), { code: 'badarg' });
    for (const none of [undefined, null, { name: 'early' }])
      await assert.rejects(GenServer.call(none as unknown as Pid, 1), badarg({ argument: 'server' }));
  }));

test('a process that exits while it waits for several replies leaves no timers', (t) =>
  node.run(async (self) => {
    const never = await Gatherer.startLink(9);
    const added = t.mock.method(innerOf(self).scheduler.timers, 'add');
    const running = (): number => added.mock.calls.filter(({ result }) => result?.fire !== null).length;
    const [caller, ref] = self.spawnMonitor(() => Promise.all([1, 2, 3].map((n) => GenServer.call(never, n))));
    await nextTurn();
    assert.equal(running(), 3);
    self.exit(caller, Exit.kill);
    await self.receive(isDown(ref));
    assert.equal(running(), 0);
  }));
