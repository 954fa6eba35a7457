/** Work that waits costs nothing, and the metrics count it exactly. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { actorMetricsAt } from '../../../kv/actors/hosting/host.ts';
import { currentScheduler } from '../../../kv/calls/scheduler.ts';
import { MAILBOXES } from '../../../kv/shards/mailboxes.ts';
import { retainedMemory } from '../../kit/heap.ts';
import { never, sleep } from '../coordination/singletons/kit.ts';
import { Journal, keysUpTo, onOneNode, recordRun, runs, simulateActors } from './kit.ts';
import { APPLIED_MS, countWrites } from './registers.ts';

class Slow extends Journal {
  onActivate(): void {
    recordRun('activate', '');
  }

  async mail(): Promise<void> {
    await never();
  }

  async bounce(): Promise<void> {
    await sleep(1);
    throw new Error('bounced');
  }
}

const OPTIONS = { readOnly: ['mail', 'bounce'], retryMs: 200_000, idleMs: 500 } as const;

test('tasks that wait for a slot, and messages and tasks that wait for a retry, activate and write nothing', (t) =>
  onOneNode(Slow, { ...OPTIONS, concurrency: 2 }, async (subjects) => {
    await Promise.all([subjects.send('message').noteAfterFailures('flaky', 1), subjects.send('task').bounce()]);
    // This inbox is longer than the part of it that a host keeps in memory.
    await Promise.all(keysUpTo(300).map((item) => subjects.send('message').note(item)));
    await sleep(100);
    await Promise.all(keysUpTo(20).map((key) => subjects.send(key).mail()));
    await sleep(APPLIED_MS);
    const [writes, before] = [countWrites(t), runs.length];
    await sleep(30_000);
    const [{ activeActors, waitingTasks, waitingMessages } = {}] = actorMetricsAt(currentScheduler());
    assert.deepEqual([writes(), runs.length, activeActors, waitingTasks, waitingMessages], [0, before, 2, 21, 301]);
    await subjects.get('message').note('call');
    assert.deepEqual([writes(), runs.length], [1, before + 2]);
  }));

test('the counts of waiting messages and tasks are exact, also after a crash and a move', () =>
  simulateActors(Slow, { leaseMs: 2000, actors: OPTIONS }, async ({ cluster, subjects }) => {
    const [[n1, n2], keys] = [cluster.nodes, keysUpTo(8)];
    const assertCounts = async (afterMs: number): Promise<void> => {
      await cluster.advance(afterMs);
      const nodes = cluster.nodes.filter(({ isUp }) => isUp);
      const all = nodes.flatMap(({ quorate }) => actorMetricsAt(quorate.node.scheduler));
      const sums = (['backloggedActors', 'waitingMessages', 'waitingTasks'] as const).map((name) =>
        all.reduce((sum, one) => sum + one[name], 0),
      );
      assert.deepEqual(sums, [8, 8 * 2, 8]);
    };
    await n1.run(async () => {
      for (const key of keys) {
        const [now, later] = [subjects.send(key), subjects.send(key, { delayMs: 200_000 })];
        await Promise.all([now.bounce(), now.noteAfterFailures(key, 9), now.note('behind'), later.note('delayed')]);
      }
    });
    await assertCounts(200);
    cluster.crash(n2);
    await assertCounts(5000);
    await cluster.restart(n2);
    await assertCounts(2000);
  }));

test('sends whose transactions were rolled back are forgotten within seconds', (t) =>
  onOneNode(Journal, {}, async (subjects, { registers }) => {
    // A mock would retain the stack of each send, and with it the message.
    Object.assign(registers, { insertStatement: () => 'INSERT' });
    const usedBytes = ({ heapUsed, external } = retainedMemory()): number => heapUsed + external;
    const before = usedBytes();
    // The statement reports one row, which never appears.
    const sender = subjects.send('a', { transaction: () => Promise.resolve(1) });
    for (let i = 0; i < 50; i++) await sender.note('x'.repeat(200_000));
    await sleep(10_000);
    assert.ok(usedBytes() - before < 5e6);
    const { mock } = t.mock.method(registers, 'read');
    await sleep(20_000);
    assert.deepEqual(
      mock.calls.filter(({ arguments: [key] }) => key.includes(MAILBOXES)),
      [],
    );
  }));
