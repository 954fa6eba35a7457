/** A process exits while it holds a lock. It runs no `finally` then, so the work that it started needs the signal. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { cron, leader, Paxtor, withLock, type Hold, type StoreError } from '../../../../kv/index.ts';
import { simulate, type TestCluster } from '../../../../kv/tools/testing/index.ts';
import { Exit, isDown, type Self } from '../../../../runtime/index.ts';
import { currentSelf } from '../../../../runtime/internal.ts';
import { Agent, GenServer, Task } from '../../../../supervisors/index.ts';
import { never, sleep } from '../../kit/lock-requests.ts';

const awaitFailingTask = (): Promise<unknown> => Task.await(Task.async(() => Promise.reject(new Error('of the task'))));

function testOnNode(name: string, fn: (self: Self) => Promise<void>): void {
  test(name, () => simulate({ nodes: 1 }, ({ nodes: [n1] }) => n1.run(fn)));
}

const ACQUISITIONS: Readonly<Record<string, () => Promise<Hold>>> = {
  'a leader': async () => (await leader.campaign('leader', null)).hold,
  'a lock': () => Paxtor.lock('lock'),
};

for (const [what, take] of Object.entries(ACQUISITIONS))
  testOnNode(`the signal of ${what} aborts when its process crashes, but not when it is released`, async (self) => {
    let first: Hold | undefined;
    const pid = self.spawn(async () => {
      first = await take();
      await awaitFailingTask();
    });
    await self.receive(isDown(self.monitor(pid)));
    const second = await take();
    assert.equal(first?.signal.aborted, true);
    await second.release();
    assert.equal(second.signal.aborted, false);
  });

testOnNode('the signal of a singleton has aborted when its successor runs', async (self) => {
  const name = Paxtor.name('one', (own) => Agent.startLink(() => null, { self: own }));
  const holds: (Hold | undefined)[] = [];
  for (let i = 0; i < 2; i++) {
    const pid = await Paxtor.whereis(name);
    await Agent.get(pid, () => holds.push(Paxtor.hold()));
    assert.equal(holds[0]?.signal.aborted, i === 1);
    self.exit(pid, Exit.kill);
    await self.receive(isDown(self.monitor(pid)));
  }
});

const ENDS = [
  ['crashes with its task', awaitFailingTask, /of the task/],
  ['is killed', (own = currentSelf()) => own?.exit(own.pid, Exit.kill), /killed/],
] as const;

for (const [how, end, reason] of ENDS)
  testOnNode(`a cron job that ${how} counts as failed, and is not repeated as after a node failure`, async () => {
    let runs = 0;
    cron(how, 1e9, () => ++runs === 1 && end(), { onDeath: 'again' });
    const { outcome, error } = await cron.run(how);
    assert.deepEqual([outcome, runs], ['failed', 1]);
    assert.match(error ?? '', reason);
  });

for (const reason of [Exit.kill, Exit.shutdown])
  testOnNode(`withLock releases and withdraws when its process gets the signal ${reason.name}`, async (self) => {
    const holds: Hold[] = [];
    const work = (own: Self): Promise<unknown> => withLock('job', (hold) => (holds.push(hold), own.receive()));
    const [holder, waiter] = [self.spawn(work), self.spawn(work)];
    await sleep(500);
    for (const pid of [waiter, holder]) self.exit(pid, reason);
    await withLock('job', { timeoutMs: 200 }, () => undefined);
    assert.deepEqual(
      holds.map(({ signal }) => (signal.reason as StoreError).code),
      ['lock_lost'],
    );
    assert.deepEqual(await Paxtor.query(), []);
  });

/** Starts `work` under a lock in a process that returns after 500 ms, and reports the state after `afterMs`. */
async function leaveBehind(cluster: TestCluster, work: (self: Self) => unknown, afterMs = 7000): Promise<unknown> {
  const [n1] = cluster.nodes;
  const failures: string[] = [];
  const note = ({ code }: StoreError): number => failures.push(code);
  const leave = async (self: Self): Promise<void> => {
    self.receive().catch(note);
    withLock('key', () => work(self)).catch(note);
    await sleep(500);
  };
  await n1.run((self) => self.spawn(leave, { implicitSelf: true }));
  await cluster.advance(afterMs);
  return { failures, isFree: await isKeyFree(cluster) };
}

const isKeyFree = ({ nodes: [n1] }: TestCluster): Promise<boolean> =>
  n1.run(() => withLock('key', { ifAvailable: true }, Boolean));

test('a function that outlives its process keeps the lock until it is done', () =>
  simulate({ nodes: 1 }, async (cluster) => {
    assert.deepEqual(await leaveBehind(cluster, () => sleep(10_000)), { failures: [], isFree: false });
    await cluster.advance(4000);
    assert.equal(await isKeyFree(cluster), true);
  }));

test('a function loses the lock if it awaits a reply that its exited process cannot receive', () =>
  simulate({ nodes: 1 }, async (cluster) => {
    const left = await leaveBehind(cluster, (self) => GenServer.call(self.spawn(never), 1));
    assert.deepEqual(left, { failures: ['lock_lost'], isFree: true });
  }));

test('a function that continues after its process was ended keeps others out until it is done', () =>
  simulate({ nodes: 1 }, async (cluster) => {
    const left = await leaveBehind(cluster, (self) => (self.exit(self.pid, 'normal'), sleep(10_000)));
    assert.deepEqual(left, { failures: ['lock_lost'], isFree: false });
    await cluster.advance(4000);
    assert.equal(await isKeyFree(cluster), true);
  }));

test('a function that calls a server after its process was killed fails, and releases the lock', () =>
  simulate({ nodes: 1 }, async (cluster) => {
    const work = async (self: Self): Promise<unknown> => {
      const server = self.spawn(never);
      self.exit(self.pid, Exit.kill);
      await sleep(100);
      return GenServer.call(server, 1, { self });
    };
    assert.deepEqual(await leaveBehind(cluster, work), { failures: ['lock_lost'], isFree: true });
  }));
