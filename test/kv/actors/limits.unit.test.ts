/** Rates and concurrencies for all instances together, the turns of groups, and pauses. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { Actor, actors, type Actors } from '../../../kv/index.ts';
import { pause } from '../../../kv/waiting.ts';
import { currentEnv } from '../../../runtime/internal.ts';
import { errorWith } from '../../kit/errors.ts';
import { hasReason } from '../../kit/log.ts';
import { isSoak } from '../../kit/soak.ts';
import { sleep } from '../coordination/singletons/kit.ts';
import { countByLetter, keysUpTo, labels, onOneNode, recordRun, runs, simulateActors } from './kit.ts';

const group = (key: string): string => key.split('/')[0] as string;
/** By group, and for all under the empty name. */
const [running, peaks] = [new Map<string, number>(), new Map<string, number>()];

function count(name: string, change: number): void {
  for (const one of ['', name]) {
    running.set(one, (running.get(one) ?? 0) + change);
    peaks.set(one, Math.max(peaks.get(one) ?? 0, running.get(one) as number));
  }
}

class Worker extends Actor {
  declare attempt: number;

  mark(): void {
    recordRun(group(this.key), String(this.attempt));
  }

  async work(ms: number): Promise<void> {
    if (runs.length === 0) for (const map of [running, peaks]) map.clear();
    const { signal } = this;
    this.mark();
    count(group(this.key), 1);
    await pause(currentEnv(), ms, signal);
    count(group(this.key), -1);
  }

  async task(ms: number): Promise<void> {
    await this.work(ms);
  }

  async idle(ms: number): Promise<void> {
    await sleep(ms);
  }

  note(): void {
    recordRun('note', '');
  }

  noteLater(): void {
    this.after('note', 100, 'note');
  }
}

const readOnly = ['task'] as const;

function sendAll(
  workers: Actors<Worker>,
  name: string,
  keys: number,
  each: number,
  send: 'mark' | 'work' | 'task',
  ms = 20,
): Promise<unknown> {
  const sendTo = (key: string): Promise<void>[] =>
    Array.from({ length: each }, () => workers.send(`${name}/${key}`)[send](ms));
  return Promise.all(keysUpTo(keys).flatMap(sendTo));
}

/** The most starts within any window. */
function busiest(perMs: number, name?: string): number {
  const times = runs.filter(({ label }) => (name ?? label) === label).map(({ atMs }) => atMs);
  return Math.max(...times.map((atMs) => times.filter((other) => other >= atMs && other < atMs + perMs).length));
}

for (const method of ['mark', 'work', 'task'] as const)
  for (const keys of isSoak ? [1, 40] : [method === 'work' ? 40 : 1])
    test(`a rate holds on three instances, and is reached, for ${method} on ${keys} actors`, () =>
      simulateActors(
        Worker,
        { actors: { readOnly, rate: { limit: 10, perMs: 1000 } } },
        async ({ cluster, subjects }) => {
          await cluster.nodes[0].run(() => sendAll(subjects, 'a', keys, 120 / keys, method));
          await cluster.until(() => runs.length === 120, { withinMs: 13_300 });
          assert.equal(busiest(1000), 10);
          assert.ok(runs.every(({ callId: attempt }) => attempt === '1'));
        },
      ));

for (const method of ['work', 'task'] as const) {
  test(`the concurrency of the type and of each group holds on three instances, for ${method}`, () =>
    simulateActors(
      Worker,
      { actors: { readOnly, group, globalConcurrency: 5, groupConcurrency: 3 } },
      async ({ cluster, subjects }) => {
        await cluster.nodes[0].run(() => sendAll(subjects, 'a', 20, 2, method, 200));
        await cluster.advance(500);
        await cluster.nodes[1].run(() => sendAll(subjects, 'b', 20, 2, method, 200));
        await cluster.until(() => runs.length === 80, { withinMs: 6000 });
        assert.deepEqual(Object.fromEntries(peaks), { '': 5, a: 3, b: 3 });
      },
    ));

  for (const [name, limits] of Object.entries({
    'a global concurrency': { globalConcurrency: 4 },
    'a rate': { rate: { limit: 40, perMs: 1000 } },
    'the slots of the instances': { concurrency: 2 },
    'the slots of the instances and a rate that is not reached': { concurrency: 2, rate: { limit: 1e6, perMs: 1000 } },
  }))
    test(`a small group overtakes the backlog of a large one, with ${name}, for ${method}`, () =>
      simulateActors(Worker, { actors: { readOnly, group, ...limits } }, async ({ cluster, subjects }) => {
        await cluster.nodes[0].run(() => sendAll(subjects, 'large', 100, 5, method, 100));
        await cluster.advance(2500);
        await cluster.nodes[1].run(() => sendAll(subjects, 'small', 1, 1, method));
        const before = runs.length;
        await cluster.until(() => labels().includes('small'), { withinMs: 2000 });
        assert.ok(before < 400 && runs.length - before <= 10, `${before} and then ${runs.length} have started`);
      }));
}

test('a group at its rate holds up no other group, loads no actor, and leaves no rows behind', () =>
  simulateActors(
    Worker,
    { actors: { group, groupRate: { limit: 2, perMs: 20_000 }, idleMs: 100 } },
    async ({ cluster, subjects }) => {
      const [n1] = cluster.nodes;
      await n1.run(() => sendAll(subjects, 'a', 6, 1, 'mark'));
      await n1.run(() => sendAll(subjects, 'b', 2, 1, 'mark'));
      await cluster.advance(10_000);
      assert.deepEqual(labels().sort(), ['a', 'a', 'b', 'b']);
      const metrics = await Promise.all(cluster.nodes.map((node) => node.run(() => node.quorate.metrics())));
      const sum = (name: 'activeActors' | 'waitingMessages' | 'backloggedActors'): number =>
        metrics.reduce((total, { actors: [type] }) => total + (type?.[name] ?? 0), 0);
      assert.deepEqual([sum('activeActors'), sum('waitingMessages'), sum('backloggedActors')], [0, 4, 4]);
      await cluster.advance(80_000);
      assert.deepEqual([runs.length, busiest(20_000, 'a')], [8, 2]);
      assert.deepEqual(Object.keys(await n1.run(countByLetter)), ['l']);
    },
  ));

test('the limits apply only to the methods in `limited`, and not to calls or timers', () =>
  onOneNode(Worker, { readOnly, globalConcurrency: 1, limited: ['task'] }, async (workers) => {
    await sendAll(workers, 'a', 2, 2, 'task', 60_000);
    await workers.send('a/k0').note();
    await workers.get('a/k1').noteLater();
    await sleep(1000);
    assert.deepEqual(labels().sort(), ['a', 'note', 'note']);
  }));

for (const tasks of [[], ['idle']] as const)
  test(`an unlimited ${tasks.length === 0 ? 'message' : 'task'} does not keep the permit of the work before it`, () =>
    onOneNode(
      Worker,
      { readOnly: [...tasks, 'task'], globalConcurrency: 1, limited: ['mark', 'task'] },
      async (workers) => {
        const sender = workers.send('a/k0');
        await Promise.all([tasks.length === 0 ? sender.mark() : sender.task(1), sender.idle(60_000)]);
        await sleep(100);
        await workers.send('b/k0').mark();
        await sleep(500);
        assert.deepEqual(labels(), ['a', 'b']);
      },
    ));

test('slow calls do not keep a permit from other actors, and do not starve the messages of their own', () =>
  onOneNode(Worker, { globalConcurrency: 1 }, async (workers) => {
    const calls = Promise.all(keysUpTo(10).map(() => workers.get('a/k0').idle(2000)));
    await workers.send('a/k0').mark();
    await sleep(50);
    await workers.send('b/k0').mark();
    await sleep(500);
    assert.deepEqual(labels(), ['b']);
    await sleep(15_000);
    assert.deepEqual(labels(), ['b', 'a']);
    await calls;
  }));

for (const end of isSoak ? (['crash', 'stop'] as const) : (['crash'] as const))
  test(`a long window survives the ${end} of each instance`, () =>
    simulateActors(Worker, { actors: { rate: { limit: 3, perMs: 200_000 } } }, async ({ cluster, subjects }) => {
      await cluster.nodes[0].run(() => sendAll(subjects, 'a', 6, 1, 'mark'));
      for (const node of cluster.nodes) {
        await cluster.advance(20_000);
        await cluster[end](node);
        await cluster.advance(20_000);
        await cluster.restart(node);
      }
      assert.equal(runs.length, 3);
      await cluster.until(() => runs.length === 6, { withinMs: 300_000 });
      assert.equal(busiest(200_000), 3);
    }));

test('the permits of an instance that has crashed come back', () =>
  simulateActors(Worker, { actors: { readOnly, globalConcurrency: 1 } }, async ({ cluster, subjects, byRole }) => {
    const [owner, other] = await byRole('a/k0');
    await other.run(() => sendAll(subjects, 'a', 1, 1, 'task', 5000));
    await cluster.until(() => runs.length === 1);
    await other.run(() => sendAll(subjects, 'b', 5, 1, 'task'));
    cluster.crash(owner);
    await cluster.until(() => runs.length === 7, { withinMs: 30_000 });
  }));

test('work that was stored before a limit was added is subject to it', () =>
  onOneNode(Worker, {}, async (workers) => {
    await workers.pause();
    await sendAll(workers, 'a', 10, 1, 'mark');
    await actors(workers.type, Worker, { group, groupRate: { limit: 2, perMs: 1000 } }).resume();
    await sleep(7000);
    assert.deepEqual([runs.length, busiest(1000)], [10, 2]);
  }));

test('a pause holds messages, tasks and timers on all instances, also after a restart', () =>
  simulateActors(Worker, { actors: { readOnly } }, async ({ cluster, subjects }) => {
    const [n1, n2] = cluster.nodes;
    await n1.run(() => subjects.pause());
    await n1.run(() => Promise.all([sendAll(subjects, 'a', 10, 1, 'mark'), sendAll(subjects, 'b', 10, 1, 'task')]));
    await n2.run(() => subjects.get('c').noteLater());
    await cluster.stop(n1);
    await cluster.restart(n1);
    await cluster.advance(10_000);
    assert.deepEqual([runs.length, hasReason(n1.quorate, 'actors_paused')], [0, true]);
    await n2.run(() => subjects.resume());
    await cluster.until(() => runs.length === 21, { withinMs: 500 });
  }));

test('a group function that fails is logged, and its actors share one group', () =>
  onOneNode(
    Worker,
    { group: (key) => (JSON.parse(key) as { tenant: string }).tenant, groupConcurrency: 1 },
    async (workers, { log }) => {
      await sendAll(workers, 'a', 3, 1, 'work');
      await sleep(1000);
      assert.deepEqual([runs.length, peaks.get(''), log.has('actor_option_failed', { option: 'group' })], [3, 1, true]);
    },
  ));

test('limits that make no sense are refused', () => {
  for (const [path, options] of [
    ['options.rate', { rate: 10 }],
    ['options.rate', { rate: { limit: 10 } }],
    ['options.rate', { rate: { max: 10, duration: 1000 } }],
    ['options.globalConcurrency', { globalConcurrency: 0 }],
    ['options.group', { groupConcurrency: 1 }],
    ['options.limited', { limited: ['mark'] }],
    ['options.limited', { globalConcurrency: 1, limited: ['missing'] }],
  ] as const)
    assert.throws(() => actors('refused', Worker, options as never), errorWith('invalid_value', { path }));
});
