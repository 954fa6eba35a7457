/** Messages, tasks and timers that end their OS process, and timers that hang or keep failing. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import type { ParkedMessage } from '../../../kv/index.ts';
import { LOGS } from '../../../kv/shards/log-format.ts';
import type { TestCluster } from '../../../kv/tools/testing/index.ts';
import { never, sleep } from '../coordination/singletons/kit.ts';
import { Journal, keysUpTo, labels, onOneNode, runs, simulateActors, simulated } from './kit.ts';
import { countWrites } from './registers.ts';

const KINDS = ['message', 'task', 'timer'] as const;
type Kind = (typeof KINDS)[number];

let isDeadly = true;
let hasKilled = false;

class Worker extends Journal {
  /** Innocent work takes longer than the killer, so it is still running at the crash. */
  async work(): Promise<void> {
    await sleep(this.key === 'killer' ? 50 : 200);
    if (this.key === 'killer' && isDeadly) await ((hasKilled = true), never());
    await simulated<Worker>().send('done', { detached: true }).note(this.key);
  }

  async workAsTask(): Promise<void> {
    await this.work();
  }

  workLater(): void {
    this.after('work', 10, 'work');
  }

  ringLater(failures: number): void {
    this.after('ring', 10, 'noteAfterFailures', 'ring', failures);
  }

  hangLater(): void {
    this.after('hang', 10, 'noteSlowly', 'hang', 3_600_000);
  }

  idle(): void {}
}

const readOnly = ['workAsTask', 'idle'] as const;

function start(kind: Kind, key: string): Promise<void> {
  const method = ({ message: 'work', task: 'workAsTask', timer: 'workLater' } as const)[kind];
  return simulated<Worker>().send(key)[method]();
}

/** Restarts the only node whenever work has killed it, until it has lived for a while. Resolves to the crashes. */
async function supervise(cluster: TestCluster): Promise<number> {
  for (let crashes = 0; crashes < 20; crashes++) {
    const untilMs = cluster.now.getTime() + 12_000;
    await cluster.until(() => hasKilled || cluster.now.getTime() > untilMs);
    if (!hasKilled) return crashes;
    hasKilled = false;
    cluster.crash('n1');
    await cluster.restart('n1');
  }
  return Infinity;
}

const codeOf = ({ error }: ParkedMessage): unknown => (error as { code?: string }).code;

for (const kind of KINDS)
  test(`work that kills its node is parked, and the work that ran beside it is not: a ${kind}`, () =>
    // With one attempt, innocent work would be parked if any crash counted against it.
    simulateActors(Worker, { nodes: 1, actors: { readOnly, attemptsMax: 1 } }, async ({ cluster, subjects }) => {
      const [[n1], innocent] = [cluster.nodes, keysUpTo(2)];
      const done = (): Promise<unknown[]> => n1.run(async () => (await subjects.peek('done'))?.items.sort() ?? []);
      isDeadly = true;
      await n1.run(() => Promise.all(['killer', ...innocent].map((key) => start(kind, key))));
      assert.equal(await supervise(cluster), 4);
      const parked = await n1.run(() => subjects.parked());
      assert.deepEqual(
        parked.map((one) => [one.key, codeOf(one)]),
        [['killer', 'crashed']],
      );
      assert.deepEqual(await done(), innocent);
      isDeadly = false;
      assert.equal(await n1.run(() => subjects.retry(parked[0] as ParkedMessage)), true);
      await cluster.advance(2000);
      assert.deepEqual([await done(), await n1.run(() => subjects.parked())], [[...innocent, 'killer'], []]);
    }));

test('a message that has met one crash does not wait for long tasks that have met several', () => {
  class Slow extends Worker {
    override async idle(): Promise<void> {
      await sleep(20_000);
    }
  }
  return simulateActors(Slow, { nodes: 1, actors: { readOnly } }, async ({ cluster, subjects }) => {
    const [n1] = cluster.nodes;
    await n1.run(() => Promise.all(keysUpTo(3).map((key) => subjects.send(key).idle())));
    for (let crashes = 1; crashes <= 3; crashes++) {
      await cluster.advance(5000);
      if (crashes === 3) await n1.run(() => subjects.send('a').noteSlowly('first', 1000));
      if (crashes === 3) await n1.run(() => subjects.send('a').note('second'));
      cluster.crash(n1);
      await cluster.restart(n1);
    }
    await cluster.until(() => labels().includes('second'), { withinMs: 10_000 });
  });
});

test('each crash uses up one attempt of the message that has caused it', () =>
  simulateActors(Worker, { nodes: 1, actors: { attemptsMax: 6, retryMs: 10 } }, async ({ cluster, subjects }) => {
    isDeadly = true;
    await cluster.nodes[0].run(() => start('message', 'killer'));
    assert.equal(await supervise(cluster), 6);
    assert.equal((await cluster.nodes[0].run(() => subjects.parked()))[0]?.attempts, 6);
  }));

test('without a crash, no start of a message, a task or a timer is committed', (t) =>
  onOneNode(Worker, { readOnly }, async (subjects) => {
    await subjects.get('a').note('first');
    const writes = countWrites(t, [LOGS]);
    const commitsOf = async (work: () => Promise<void>): Promise<number> => {
      const before = writes();
      await work();
      await sleep(100);
      return writes() - before;
    };
    // One commit stores the work, and one stores its end. A task also moves from the inbox to the tasks.
    const message = await commitsOf(() => subjects.send('a').note('message'));
    const timer = await commitsOf(() => subjects.get('a').ringLater(0));
    const task = await commitsOf(() => subjects.send('a').idle());
    assert.deepEqual({ message, timer, task }, { message: 2, timer: 2, task: 3 });
  }));

test('a timer that keeps failing is listed as parked, is still retried, and leaves the list when it succeeds', () =>
  onOneNode(Worker, { attemptsMax: 2 }, async (subjects, { log }) => {
    await subjects.get('a').ringLater(3);
    await sleep(500);
    assert.deepEqual(await subjects.parked(), []);
    await sleep(3000);
    const [{ method, attempts, isBlocking }, ...others] = (await subjects.parked()) as [ParkedMessage];
    assert.deepEqual([method, attempts, isBlocking, others], ['noteAfterFailures', 3, false, []]);
    await sleep(4000);
    assert.deepEqual([await subjects.peek('a'), await subjects.parked()], [{ items: ['ring'] }, []]);
    assert.equal(log.all('actor_timer_parked', { timer: 'ring', isSuspended: false }).length, 1);
  }));

test('a timer that hangs is listed as parked, lets calls through, and can be retried', () =>
  onOneNode(Worker, {}, async (subjects) => {
    await subjects.get('a').hangLater();
    await sleep(305_000);
    await subjects.get('a', { timeoutMs: 100 }).note('call');
    const [parked] = (await subjects.parked()) as [ParkedMessage];
    assert.deepEqual([codeOf(parked), labels()], ['timeout', ['hang', 'call']]);
    await subjects.retry(parked);
    await sleep(100);
    assert.equal(runs.length, 3);
  }));

test('a parked timer can be discarded while its next attempt hangs', () => {
  class Flaky extends Worker {
    checkLater(): void {
      this.after('check', 10, 'check');
    }

    async check(): Promise<void> {
      this.noteAfterFailures('check', 1);
      await never();
    }
  }
  return onOneNode(Flaky, { attemptsMax: 1 }, async (subjects) => {
    await subjects.get('a').checkLater();
    await sleep(2000);
    assert.equal(await subjects.discard((await subjects.parked())[0] as ParkedMessage), true);
    await subjects.get('a', { timeoutMs: 100 }).note('call');
    await sleep(5000);
    assert.deepEqual([labels(), await subjects.parked()], [['check', 'check', 'call'], []]);
  });
});
