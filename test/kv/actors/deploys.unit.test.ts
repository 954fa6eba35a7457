/** A deploy repeats no work: a graceful stop, an instance that joins, and a canary. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { shardOfActor } from '../../../kv/coordination/placement/choice.ts';
import { actors } from '../../../kv/index.ts';
import { simulate } from '../../../kv/tools/testing/index.ts';
import { sleep } from '../coordination/singletons/kit.ts';
import { Counter, keysUpTo, labels, recordRun, runs, simulateActors, TYPE } from './kit.ts';

class Mailer extends Counter {
  async mail(ms: number): Promise<void> {
    const onAbort = (): void => recordRun('aborted', '');
    const { signal, callId } = this;
    recordRun('started', callId);
    signal.addEventListener('abort', onAbort);
    await sleep(ms);
    signal.removeEventListener('abort', onAbort);
    recordRun('finished', callId);
  }

  async mailInTurn(ms: number): Promise<void> {
    await this.mail(ms);
  }

  mailLater(ms: number): void {
    this.after('mail', 0, 'mailInTurn', ms);
  }
}

const OPTIONS = { readOnly: ['mail'] } as const;
/** Another actor in the shard of `a`. */
const NEIGHBOR = keysUpTo(5000).find((key) => shardOfActor(key) === shardOfActor('a')) as string;

const count = (label: string): number => labels().filter((one) => one === label).length;

test('a graceful stop lets a running task finish and records that, and starts no further task', () =>
  simulateActors(Mailer, { nodes: 1, actors: { ...OPTIONS, concurrency: 1 } }, async ({ cluster, subjects }) => {
    const [n1] = cluster.nodes;
    await n1.run(() => Promise.all([subjects.send('a').mail(8000), subjects.send('a').mail(10)]));
    await cluster.until(() => runs.length === 1);
    await cluster.stop(n1);
    assert.deepEqual(labels(), ['started', 'finished']);
    await cluster.restart(n1);
    await cluster.advance(10_000);
    assert.deepEqual(labels(), ['started', 'finished', 'started', 'finished']);
    assert.notEqual(runs[2]?.callId, runs[0]?.callId);
  }));

test('a task that outlasts the shutdown is aborted, and runs again after the restart', () =>
  simulateActors(Mailer, { nodes: 1, actors: OPTIONS }, async ({ cluster, subjects }) => {
    const [n1] = cluster.nodes;
    await n1.run(() => subjects.send('a').mail(200_000));
    await cluster.until(() => runs.length === 1);
    await cluster.stop(n1);
    await cluster.restart(n1);
    await cluster.until(() => runs.length === 3, { withinMs: 20_000 });
    assert.deepEqual([labels(), runs[2]?.callId], [['started', 'aborted', 'started'], runs[0]?.callId]);
  }));

for (const kind of ['task', 'message', 'timer'] as const)
  test(`a ${kind} that outlasts many shutdowns counts neither as failed nor as crashed`, () =>
    simulateActors(Mailer, { nodes: 1, actors: { ...OPTIONS, attemptsMax: 1 } }, async ({ cluster, subjects }) => {
      const [[n1], keys] = [cluster.nodes, keysUpTo(20)];
      const method = ({ task: 'mail', message: 'mailInTurn', timer: 'mailLater' } as const)[kind];
      await n1.run(() => Promise.all(keys.map((key) => subjects.send(key)[method](200_000))));
      for (let starts = 1; starts <= 4; starts++) {
        // Suspects of a crash would run 16 at a time, and then alone.
        await cluster.advance(3000);
        assert.equal(count('started'), starts * keys.length);
        await cluster.stop(n1);
        await cluster.restart(n1);
      }
      assert.deepEqual(await n1.run(() => subjects.parked()), []);
    }));

test('a failed task whose method a rollback has removed waits for it, and holds up no message', () => {
  class Failing extends Counter {
    mail(): void {
      recordRun('mail', this.callId);
      if (runs.length === 1) throw new Error('The mail service is down.');
    }
  }
  return simulate({ nodes: 1 }, async (cluster) => {
    const [n1] = cluster.nodes;
    const deployNewer = () => n1.run(() => actors(TYPE, Failing, { ...OPTIONS, retryMs: 3000 }));
    const newer = await deployNewer();
    runs.length = 0;
    await n1.run(() => newer.send('a').mail());
    await cluster.until(() => runs.length === 1);
    await cluster.stop(n1);
    await cluster.restart(n1);
    const older = await n1.run(() => actors(TYPE, Counter));
    await cluster.advance(5000);
    await n1.run(() => older.send('a').add());
    await cluster.advance(1000);
    assert.deepEqual([await n1.run(() => older.get('a').read()), count('mail')], [1, 1]);
    await cluster.stop(n1);
    await cluster.restart(n1);
    await deployNewer();
    await cluster.until(() => count('mail') === 2, { withinMs: 20_000 });
  });
});

test('while a stopping host finishes a task, the other actors of its shard keep answering', () =>
  simulateActors(Mailer, { actors: OPTIONS }, async ({ cluster, subjects, on, byRole }) => {
    const [owner, other] = await byRole();
    await other.run(() => subjects.send('a').mail(4000));
    await cluster.until(() => runs.length === 1);
    const stopped = cluster.stop(owner);
    for (let calls = 1; calls <= 12; calls++, await cluster.advance(500))
      assert.equal(await on(other, NEIGHBOR, { timeoutMs: 1000 }).add(), calls);
    await stopped;
    assert.deepEqual([count('started'), count('finished'), count('aborted')], [1, 1, 0]);
  }));

test('an instance that joins aborts and doubles no task or message, and gets its actors afterward', () =>
  simulate({ nodes: 2, storage: 'memory' }, async (cluster) => {
    const [[n1, n2], keys] = [cluster.nodes, keysUpTo(12)];
    const mailers = await n1.run(() => actors(TYPE, Mailer, OPTIONS));
    const work = (key: string, i: number): Promise<void> => mailers.send(key)[i % 2 === 0 ? 'mail' : 'addSlowly'](4000);
    runs.length = 0;
    await n1.run(() => Promise.all(keys.map(work)));
    await n2.run(() => actors(TYPE, Mailer, OPTIONS));
    await cluster.advance(7000);
    assert.deepEqual(['started', 'finished', 'aborted', 'addSlowly'].map(count), [6, 6, 0, 6]);
    const pids = await n1.run(() => Promise.all(keys.map((key) => mailers.pid(key))));
    assert.equal(new Set(pids.map(({ node }) => node)).size, 2);
  }));

test('after a canary with a newer stateVersion has left, only the actors that it changed wait for it', () => {
  class Newer extends Counter {
    static readonly stateVersion = 2;
    static readonly migrations = { 2: (state: unknown): unknown => state };
  }
  return simulate({}, async (cluster) => {
    const [[n1, n2], keys] = [cluster.nodes, keysUpTo(12)];
    const counters = await n1.run(() => actors(TYPE, Counter));
    const addAll = (): Promise<unknown[]> =>
      n1.run(() =>
        Promise.all(
          keys.map((key) =>
            counters
              .get(key)
              .add()
              .catch(({ code }: { code: string }) => code),
          ),
        ),
      );
    const deployCanary = () => n2.run(() => actors(TYPE, Newer)).then(() => cluster.advance(2000));
    await addAll();
    await deployCanary();
    assert.deepEqual(new Set(await addAll()), new Set([2]));
    const pids = await n1.run(() => Promise.all(keys.map((key) => counters.pid(key))));
    const isChanged = pids.map((pid) => cluster.node(pid) === n2);
    const changed = keys[isChanged.indexOf(true)] as string;
    assert.equal(new Set(isChanged).size, 2);
    await cluster.stop(n2);
    assert.deepEqual(
      await addAll(),
      isChanged.map((is) => (is ? 'state_too_new' : 3)),
    );
    const neighbor = keysUpTo(5000).findLast((key) => shardOfActor(key) === shardOfActor(changed)) as string;
    assert.equal(await n1.run(() => counters.get(neighbor).add()), 1);
    await n1.run(() => counters.send(changed).add(10));
    await cluster.restart(n2);
    await deployCanary();
    await cluster.advance(5000);
    assert.equal(await n1.run(() => counters.get(changed).read()), 12);
  });
});
