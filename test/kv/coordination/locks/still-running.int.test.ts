/** Work that ignores its signal never runs beside the next holder, as far as its node can prevent that. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { cron, leader, locks, once, withLock, withLocks } from '../../../../kv/index.ts';
import { simulate, type TestNode } from '../../../../kv/tools/testing/index.ts';
import { currentSelf } from '../../../../runtime/internal.ts';
import { holding, never, request, sleep, TIMES } from '../../kit/lock-requests.ts';

const WORK_MS = 40_000;

/** Records when each piece of work starts and ends. */
class Work {
  readonly events: string[] = [];

  of(name: string, ms = 0): () => Promise<void> {
    return async () => {
      this.events.push(`${name} starts`);
      await sleep(ms);
      this.events.push(`${name} ends`);
    };
  }

  assertInSequence(): void {
    assert.deepEqual(this.events.slice(0, 3), ['first starts', 'first ends', 'second starts']);
  }
}

const start = (node: TestNode, fn: () => unknown): Promise<void> =>
  node.run(() => void Promise.resolve(fn()).catch(String));

const HOLDERS: Readonly<Record<string, (work: () => Promise<void>) => unknown>> = {
  lock: (work) => withLock('a', work),
  'Web Lock': (work) => locks.request('a', work),
  once: (work) => once('a', () => work().then(() => Promise.reject(new Error('the next caller retries')))),
  cron: (work) => cron('a', 500, work),
  leader: async (work) => {
    const { resign } = await leader.campaign('a', null);
    await work().finally(resign);
  },
};

for (const [kind, hold] of Object.entries(HOLDERS))
  test(`${kind}: stop() settles, and the node keeps the lock and stops when the work has ended`, () =>
    simulate({}, async (cluster) => {
      const [n1, n2] = cluster.nodes;
      const [work, { quorate }, lines] = [new Work(), n1, [] as string[]];
      quorate.on('log', (level, text) => level === 'warn' && lines.push(text));
      await start(n1, () => hold(work.of('first', WORK_MS)));
      await cluster.until(() => work.events.length > 0);
      await start(n2, () => hold(work.of('second')));
      void quorate.stop().then(() => lines.push('settled'));
      await cluster.until(() => lines.includes('settled'), { withinMs: 6000 });
      assert.match(lines[0] ?? '', /in use \(1\): \w+ "a"/);
      await cluster.until(() => work.events.length >= 3 && !quorate.health().live, { withinMs: WORK_MS });
      work.assertInSequence();
    }));

test('a leader leads through a shutdown until it resigns, and then its node stops', () =>
  simulate({}, async (cluster) => {
    const [{ quorate }] = cluster.nodes;
    const leadership = await cluster.node('n1').run(() => leader.campaign('a', null));
    void quorate.stop();
    await cluster.advance(40_000);
    assert.equal(leadership.hold.state, 'held');
    void leadership.resign();
    await cluster.until(() => !quorate.health().live, { withinMs: 3000 });
  }));

test('a process that leads and only waits for a message does not keep its node from stopping', () =>
  simulate({ nodes: 1 }, async (cluster) => {
    const [{ quorate }] = cluster.nodes;
    quorate.node.spawn((self) => leader.campaign('a', null).then(() => self.receive()));
    await cluster.advance(1000);
    void quorate.stop();
    await cluster.until(() => !quorate.health().live, { withinMs: 8000 });
  }));

for (const options of [{ timeoutMs: 100 }, { overlap: 'replace' }] as const)
  test(`no run starts beside a job that ignores ${Object.keys(options).join()}`, () =>
    simulate({ nodes: 1 }, async (cluster) => {
      const work = new Work();
      const job = (): Promise<void> => (work.events.length === 0 ? work.of('first', WORK_MS) : work.of('second'))();
      await start(cluster.node('n1'), () => cron('a', 2000, job, options));
      await cluster.until(() => work.events.length >= 3);
      work.assertInSequence();
    }));

test('a job that waits for a message is ended after its grace period', () =>
  simulate({ nodes: 1 }, ({ nodes: [n1] }) =>
    n1.run(async () => {
      cron('a', 1e9, () => withLock('inner', () => currentSelf()?.receive()), { timeoutMs: 100 });
      assert.equal((await cron.run('a')).outcome, 'failed');
      await withLock('inner', { timeoutMs: 1000 }, () => undefined);
    }),
  ));

for (const loss of ['a steal', 'a partition'])
  test(`a node starts no function beside one that has lost the lock by ${loss}, and blocks no other node`, () =>
    simulate({}, async (cluster) => {
      const [n1, n2] = cluster.nodes;
      const work = new Work();
      await start(n1, () => withLock('a', work.of('first', WORK_MS)));
      await start(n1, () => withLock('a', work.of('second')));
      await cluster.advance(500);
      if (loss === 'a steal') await n2.run(() => withLock('a', { steal: true }, () => undefined));
      else {
        cluster.cut(n1);
        await cluster.advance(2 * TIMES.leaseMs);
        cluster.heal();
      }
      await cluster.advance(TIMES.leaseMs);
      assert.equal(await n1.run(() => withLock('a', { ifAvailable: true }, Boolean)), false);
      await n1.run(() => assert.rejects(withLock('a', { timeoutMs: 500 }, never), { code: 'timeout' }));
      assert.equal(await n2.run(() => withLock('a', { ifAvailable: true }, Boolean)), true);
      assert.equal(await n1.run(() => withLock('a', { steal: true }, Boolean)), true);
      await cluster.until(() => work.events.length >= 3, { withinMs: WORK_MS });
      work.assertInSequence();
    }));

test('a function that loses one of its locks keeps the others until it ends', () =>
  simulate({}, async (cluster) => {
    const [n1, n2] = cluster.nodes;
    await start(n1, () => withLocks(['a', 'b'], () => sleep(10_000)));
    await cluster.advance(500);
    await holding(n2, 'a', { steal: true });
    const next = await request(n2, 'b');
    await cluster.advance(9000);
    assert.equal(next.hold, null);
    await cluster.until(() => next.hold !== null, { withinMs: 2000 });
  }));
