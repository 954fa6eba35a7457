/** What an operator reads of background work: failures, groups, limits, running tasks and shards. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { channelAt } from '../../../../kv/actors/client/channel.ts';
import { listFailing, type FailingWork } from '../../../../kv/actors/messages/failing.ts';
import { currentScheduler } from '../../../../kv/calls/scheduler.ts';
import { Actor } from '../../../../kv/index.ts';
import { listGroups, listRunningTasks, typeStatus } from '../../../../kv/tools/admin/actor-types.ts';
import { inspectActor } from '../../../../kv/tools/admin/actors.ts';
import { repairActor } from '../../../../kv/tools/admin/repairs.ts';
import { pause } from '../../../../kv/waiting.ts';
import { currentEnv } from '../../../../runtime/internal.ts';
import { countByLetter, onOneNode, simulateActors, TYPE } from '../../actors/kit.ts';
import { sleep } from '../../coordination/singletons/kit.ts';

class Worker extends Actor {
  declare attempt: number;
  declare saveProgress: (progress: unknown) => Promise<void>;

  fail(times: number): void {
    if (this.attempt <= times) throw new Error(`failure ${this.attempt}`);
  }

  failAsTask(times: number): void {
    this.fail(times);
  }

  failLater(times: number): void {
    this.after('later', 0, 'fail', times);
  }

  remove(): void {
    this.destroy();
  }

  async work(ms: number): Promise<void> {
    await pause(currentEnv(), ms, this.signal);
  }

  async task(ms: number): Promise<void> {
    await this.saveProgress({ done: 3 });
    await this.work(ms);
  }
}

const readOnly = ['failAsTask', 'task'] as const;
const group = (key: string): string => key.split('/')[0] as string;

async function failing(): Promise<FailingWork[]> {
  const all: FailingWork[] = [];
  for await (const work of listFailing(channelAt(currentScheduler(), TYPE).committed)) all.push(work);
  return all;
}

for (const method of ['fail', 'failAsTask', 'failLater'] as const) {
  test(`${method}: failing work is listed from its first failure until it succeeds`, () =>
    onOneNode(Worker, { readOnly, retry: () => 5000 }, async (workers) => {
      await workers.send('a')[method](2);
      for (const attempts of [1, 2]) {
        await sleep(attempts === 1 ? 1000 : 5000);
        const [{ key, error, retryMs, ...work }, ...others] = (await failing()) as [FailingWork];
        assert.deepEqual([key, error, work.attempts, others], ['a', `failure ${attempts}`, attempts, []]);
        assert.ok(Math.abs(retryMs - Date.now() - 4000) < 500);
        const { inbox, timers } = await inspectActor(currentScheduler(), { type: TYPE, key });
        assert.deepEqual(
          [...inbox, ...timers].map((one) => one.error),
          [error],
        );
      }
      await sleep(5000);
      assert.deepEqual(await failing(), []);
    }));

  test(`${method}: work that is parked, discarded or erased is no longer failing`, () =>
    onOneNode(Worker, { readOnly, attemptsMax: 2, retry: () => 5000 }, async (workers) => {
      const at = currentScheduler();
      for (const key of ['discarded', 'erased', 'parked', ...(method === 'failLater' ? ['destroyed'] : [])])
        await workers.send(key)[method](99);
      await sleep(1000);
      const { id } = (await failing()).find(({ key }) => key === 'discarded') as FailingWork;
      if (method === 'failLater') await workers.get('destroyed').remove();
      await repairActor(at, { type: TYPE, key: 'discarded' }, { kind: 'discard', id, by: 'test' });
      await workers.erase('erased');
      assert.deepEqual(
        (await failing()).map(({ key }) => key),
        ['parked'],
      );
      await sleep(5000);
      const status = await typeStatus(at, TYPE);
      assert.deepEqual([status.failing.count, status.parked.count], [0, 1]);
    }));
}

test('the backlogs of groups count waiting and held messages, and name the limit that holds them back', () =>
  onOneNode(Worker, { group, groupRate: { limit: 1, perMs: 10_000 }, retry: () => 60_000 }, async (workers) => {
    for (const key of ['big/1', 'big/1', 'big/2', 'big/3', 'done/1']) await workers.send(key).fail(0);
    for (const times of [1, 0]) await workers.send('held/1').fail(times);
    await workers.send('/1').work(5000);
    await sleep(1000);
    assert.deepEqual(await listGroups(currentScheduler(), TYPE), [
      { group: 'big', messages: 3, tasks: 0, throttledBy: 'groupRate' },
      { group: 'held', messages: 2, tasks: 0, throttledBy: null },
      { group: '', messages: 1, tasks: 0, throttledBy: null },
    ]);
    const { throttledBy, waitingMessages } = await typeStatus(currentScheduler(), TYPE);
    assert.deepEqual([throttledBy, waitingMessages.count], [['groupRate'], 6]);
    await sleep(120_000);
    assert.deepEqual((await typeStatus(currentScheduler(), TYPE)).throttledBy, []);
    assert.equal((await countByLetter())['g'], undefined);
  }));

test('without limits, the actors without a group have a backlog too', () =>
  onOneNode(Worker, { group }, async (workers) => {
    await workers.send('/1').work(5000);
    await sleep(1000);
    assert.deepEqual(await listGroups(currentScheduler(), TYPE), [
      { group: '', messages: 1, tasks: 0, throttledBy: null },
    ]);
  }));

test('all hosts report their shards and running work, and a silent one is named', () =>
  simulateActors(Worker, { actors: { readOnly } }, async ({ cluster, subjects, byRole }) => {
    const [owner, other] = await byRole('a');
    const inspect = () => inspectActor(currentScheduler(), { type: TYPE, key: 'a' });
    await other.run(async () => {
      await subjects.send('a').task(20_000);
      for (const ms of [20_000, 0]) await subjects.send('a').work(ms);
      await sleep(1000);
      const { tasks } = await listRunningTasks(currentScheduler(), TYPE);
      assert.deepEqual(
        tasks.map(({ key, method, args, progress, attempt, node }) => [key, method, args, progress, attempt, node]),
        [['a', 'task', ['20000'], '{ done: 3 }', 1, `${owner.name}@127.0.0.1`]],
      );
      assert.deepEqual(
        (await inspect()).inbox.map(({ method, status, progress }) => [method, status, progress]),
        [
          ['task', 'running', { done: 3 }],
          ['work', 'running', undefined],
          ['work', 'waiting', undefined],
        ],
      );
      const { shards } = await typeStatus(currentScheduler(), TYPE);
      assert.deepEqual([Object.keys(shards).length, Object.values(shards).reduce((a, b) => a + b)], [3, 256]);
    });
    cluster.cut(owner);
    const { silentHosts, total } = await other.run(() => listRunningTasks(currentScheduler(), TYPE));
    assert.deepEqual([silentHosts, total], [[`${owner.name}@127.0.0.1`], 0]);
  }));
