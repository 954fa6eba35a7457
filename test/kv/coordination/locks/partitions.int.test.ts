/** Locks of nodes that are lost, or do not reach each other. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { Paxtor, withLock, type Hold, type Quorate } from '../../../../kv/index.ts';
import { LOCK_TIMES } from '../../../../kv/locks/times.ts';
import { localBucket } from '../../../../kv/bucket/local.ts';
import type { Settle } from '../../../../kv/bucket/requests.ts';
import { LOCK_BUCKET } from '../../../../kv/locks/messages.ts';
import { hasCode } from '../../../../runtime/errors.ts';
import { beforeTimer } from '../../../kit/wait.ts';
import { eventually, settled, withInside, type InsideCluster } from '../../kit/cluster-inside.ts';

async function cutOff(cluster: InsideCluster, ...others: Quorate[]): Promise<void> {
  await Promise.all(others.map((node) => cluster.crash(node)));
}

test('work under a lock that is lost without a quorum rejects while there is still none', () =>
  withInside(async (cluster) => {
    const [first, ...others] = (await cluster.startSettled(1, 2, 3)) as [Quorate, Quorate, Quorate];
    let hold: Hold | null = null;
    const work = first.node.run(() =>
      withLock('a', async (held) => {
        hold = held;
        await cutOff(cluster, ...others);
        await new Promise(() => undefined);
      }),
    );
    await assert.rejects(work, (error) => hasCode(error, 'lock_lost'));
    assert.equal((hold as Hold | null)?.state, 'lost');
  }));

test('a lock that is given back without a quorum is over in time', () =>
  withInside(async (cluster) => {
    const [first, ...others] = (await cluster.startSettled(1, 2, 3)) as [Quorate, Quorate, Quorate];
    const result = await first.node.run(() =>
      withLock('a', async () => {
        await cutOff(cluster, ...others);
        return 'done';
      }),
    );
    assert.equal(result, 'done');
  }));

test('a node can stop while a process of it has a lock, and nothing is thrown afterwards', () =>
  withInside(async (cluster) => {
    const [{ node }] = (await cluster.startSettled(1, 2, 3)) as [Quorate, Quorate, Quorate];
    const held = new Promise<Hold>((resolve, reject) => {
      node.spawn(async (self) => {
        await Paxtor.lock('held').then(resolve, reject);
        await self.receive();
      });
    });
    const { signal } = await held;
    const thrown: unknown[] = [];
    const onThrown = (error: unknown): void => void thrown.push(error);
    process.on('uncaughtException', onThrown);
    await cluster.end();
    assert.ok(signal.aborted);
    await new Promise((resolve) => setTimeout(resolve, 2 * LOCK_TIMES.stopMs));
    process.off('uncaughtException', onThrown);
    assert.deepEqual(thrown, []);
  }));

test('a node that is lost while it waits leaves the queue, and the next one gets the lock', () =>
  withInside(async (cluster) => {
    const [first, second] = (await cluster.startSettled(1, 2, 3)) as [Quorate, Quorate, Quorate];
    const client = await cluster.start(4, { join: [cluster.name(1)] });
    await client.ready();
    const waiting = async (): Promise<string[]> =>
      (await first.node.run(() => Paxtor.query())).flatMap(({ waiters }) => waiters.map(({ node }) => node));
    const got = await first.node.run(() =>
      withLock('a', async () => {
        client.node.run(() => withLock('a', () => undefined)).catch(() => undefined);
        await eventually(async () => (await waiting()).length === 1);
        const next = second.node.run(() => withLock('a', () => 'next'));
        await eventually(async () => (await waiting()).length === 2);
        await cluster.crash(client);
        await eventually(async () => (await waiting()).join() === cluster.name(2));
        return [next] as const;
      }),
    );
    assert.equal(await got[0], 'next');
  }));

test('work that does not end when its node stops loses the lock, and has its time to stop before the next one begins', () =>
  withInside(async (cluster) => {
    const locks = { ...LOCK_TIMES, fenceMs: 600, stopMs: 300 };
    const nodes = await Promise.all([1, 2, 3].map((number) => cluster.start(number, { locks })));
    await settled(...nodes);
    const [first, second] = nodes as [Quorate, Quorate, Quorate];
    let lostMs = Infinity;
    const held = new Promise<void>((resolve) => {
      const work = first.node.run(() =>
        withLock('a', () => {
          resolve();
          return new Promise(() => undefined);
        }).catch(() => (lostMs = performance.now())),
      );
      work.catch(() => undefined);
    });
    await held;
    const next = second.node.run(() => withLock('a', () => performance.now()));
    await first.stop();
    const afterMs = (await next) - lostMs;
    assert.ok(afterMs >= locks.stopMs - 1, `after ${afterMs} ms`);
    assert.ok(afterMs < LOCK_TIMES.takeoverMs, `after ${afterMs} ms`);
  }));

test('a node that stops while it waits leaves the queue before it is gone', () =>
  withInside(async (cluster) => {
    const [first] = (await cluster.startSettled(1, 2, 3)) as [Quorate, Quorate, Quorate];
    const client = await cluster.start(4, { join: [cluster.name(1)] });
    await client.ready();
    const waiters = async (): Promise<number> =>
      (await first.node.run(() => Paxtor.query())).flatMap((lock) => lock.waiters).length;
    await first.node.run(() =>
      withLock('a', async () => {
        client.node.run(() => withLock('a', () => undefined)).catch(() => undefined);
        await eventually(async () => (await waiters()) === 1);
        await client.stop();
        assert.equal(await waiters(), 0);
      }),
    );
  }));

test('clients that reach the members and not each other hand a lock on, and take it from each other, at once', () =>
  withInside(async (cluster) => {
    const portOf = (name: string): number => 41_000 + Number(/\d+/.exec(name)?.[0]);
    const members = await Promise.all(
      [1, 2, 3].map((number) => cluster.start(number, { listen: { port: portOf(String(number)) } })),
    );
    await settled(...members);
    const resolve = (name: string): { host: string; port: number } | null =>
      portOf(name) <= 41_003 ? { host: '127.0.0.1', port: portOf(name) } : null;
    const [a, b] = await Promise.all(
      [4, 5].map((number) => cluster.start(number, { resolve, join: [cluster.name(1)] })),
    );
    assert.ok(a && b);
    await Promise.all([a.ready(), b.ready()]);
    const waiters = async (): Promise<number> =>
      (await a.node.run(() => Paxtor.query())).flatMap((lock) => lock.waiters).length;
    const next = await a.node.run(() =>
      withLock('a', async () => {
        const work = b.node.run(() => withLock('a', (hold) => [hold] as const));
        await eventually(async () => (await waiters()) === 1);
        return [work] as const;
      }),
    );
    await beforeTimer(2000, next[0]);
    assert.deepEqual(
      [a.node.nodes().includes(cluster.name(5)), b.node.nodes().includes(cluster.name(4))],
      [false, false],
    );
    const lost = a.node.run(() =>
      withLock('b', async () => {
        await b.node.run(() => withLock('b', { steal: true }, () => undefined));
        await new Promise(() => undefined);
      }),
    );
    await assert.rejects(beforeTimer(2000, lost), (error) => hasCode(error, 'lock_lost'));
  }));

test('who ends when he has released a lock has told the next one, also when others changed the queue meanwhile', () =>
  withInside(async (cluster) => {
    const [first] = (await cluster.startSettled(1, 2, 3)) as [Quorate, Quorate, Quorate];
    const client = await cluster.start(4, { join: [cluster.name(1)] });
    await client.ready();
    const waiters = async (): Promise<number> =>
      (await first.node.run(() => Paxtor.query())).flatMap((lock) => lock.waiters).length;
    const next = await client.node.run(() =>
      withLock('a', async () => {
        const work = first.node.run(() => withLock('a', () => 'next'));
        await eventually(async () => (await waiters()) === 1);
        overtakeChanges(client);
        return [work] as const;
      }),
    );
    await cluster.crash(client);
    assert.equal(await beforeTimer(3000, next[0]), 'next');
  }));

/** From now on each change of a lock by that node is answered as one that somebody has changed since. */
function overtakeChanges({ node }: Quorate): void {
  const engine = localBucket(node.scheduler, LOCK_BUCKET)?.proposer;
  assert.ok(engine);
  const run = engine.run.bind(engine);
  engine.run = (operation) => {
    const settle = operation.tag as Settle;
    const tag: Settle = (settled) =>
      settle(
        settled.kind === 'ok' && operation.kind === 'change' ? { kind: 'applied', result: settled.result } : settled,
      );
    run(Object.assign(operation, { tag }));
  };
}

test('work under a lock may finish when its node stops: then the next one has it, and who waits there is told', () =>
  withInside(async (cluster) => {
    const [first, second] = (await cluster.startSettled(1, 2, 3)) as [Quorate, Quorate];
    const told: string[] = [];
    const work = first.node.run(() =>
      withLock('a', async ({ signal }) => {
        await new Promise((resolve) => signal.addEventListener('abort', resolve));
        told.push((signal.reason as { code: string }).code);
        await new Promise((resolve) => setTimeout(resolve, 100));
        told.push('finished');
        return 'result';
      }),
    );
    await eventually(async () => (await second.node.run(() => Paxtor.query())).length === 1);
    const waiting = assert.rejects(
      first.node.run(() => withLock('a', () => undefined)),
      (error) => hasCode(error, 'stopped'),
    );
    const next = second.node.run(() => withLock('a', () => void told.push('next')));
    await eventually(async () => (await second.node.run(() => Paxtor.query()))[0]?.waiters.length === 2);
    await first.stop();
    assert.equal(await work, 'result');
    await waiting;
    await next;
    assert.deepEqual(told, ['stopped', 'finished', 'next']);
  }));
