/** A lock that stays with a node behaves like any other lock for its callers. */
import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import { setTimeout as delay } from 'node:timers/promises';
import { lockKey, readQueue } from '../../../../kv/coordination/lock-server/queue.ts';
import { registersAt } from '../../../../kv/coordination/registers.ts';
import { currentScheduler } from '../../../../kv/calls/scheduler.ts';
import { locks, Paxtor, withLock } from '../../../../kv/index.ts';
import { simulate, type TestCluster, type TestNode } from '../../../../kv/tools/testing/index.ts';

const KEY = 'hot';

async function stayOf() {
  return readQueue(await registersAt(currentScheduler()).read(lockKey('test', 'lock', KEY)))[0]?.stay;
}

/** Takes the lock until it stays, and resolves to the tokens. */
async function heat(): Promise<number[]> {
  const tokens = [];
  for (let i = 0; i < 60; i++) tokens.push(await withLock(KEY, ({ token }) => token));
  assert.equal(await stayOf(), 'kept');
  return tokens;
}

const onTwoNodes = (fn: (a: TestNode, b: TestNode, cluster: TestCluster) => Promise<void>) =>
  simulate({ nodes: 3, latencyMs: [0.1, 0.3] }, (cluster) =>
    fn(cluster.nodes[0] as TestNode, cluster.nodes[1] as TestNode, cluster),
  );

describe('a lock that stays', () => {
  it('has increasing tokens, also when another node takes it', () =>
    onTwoNodes(async (a, b) => {
      const tokens = [...(await a.run(heat)), ...(await b.run(heat)), ...(await a.run(heat))];
      assert.deepEqual(
        tokens,
        [...new Set(tokens)].toSorted((x, y) => x - y),
      );
    }));

  it('is free for ifAvailable and in a query, on every node', () =>
    onTwoNodes(async (a, b) => {
      for (const asker of [a, b]) {
        await a.run(heat);
        assert.equal(await asker.run(() => withLock(KEY, { ifAvailable: true }, (hold) => hold !== null)), true);
        await a.run(heat);
        assert.deepEqual(await asker.run(() => Paxtor.query()), []);
      }
    }));

  it('shows its real holder, and can be stolen from it', () =>
    onTwoNodes(async (a, b) => {
      await a.run(heat);
      const onB = async (token: number) => {
        assert.equal(await withLock(KEY, { ifAvailable: true }, (hold) => hold), null);
        assert.equal((await Paxtor.query())[0]?.holders[0]?.token, token);
        assert.ok((await withLock(KEY, { steal: true }, (hold) => hold.token)) > token);
      };
      let checked: Promise<void> | undefined;
      const holding = a.run(() =>
        withLock(KEY, ({ token, signal }) => {
          checked = b.run(() => onB(token));
          return new Promise((resolve) => signal.addEventListener('abort', resolve));
        }),
      );
      await assert.rejects(holding, { code: 'lock_lost' });
      await checked;
    }));

  it('is not granted again by a partitioned node after a steal', () =>
    onTwoNodes(async (a, b, cluster) => {
      let [thief, late, isOver] = [Infinity, 0, false];
      const hold = async ({ token }: { readonly token: number }): Promise<void> => {
        if (token < thief && thief !== Infinity) late += 1;
        await delay(10);
      };
      const loop = a.run(async () => {
        while (!isOver) await withLock(KEY, { timeoutMs: 3000 }, hold).catch(() => undefined);
      });
      await cluster.advance(3000);
      assert.equal(await b.run(stayOf), 'kept');
      cluster.cut(a);
      await b.run(() => withLock(KEY, { steal: true }, ({ token }) => ((thief = token), delay(3000))));
      isOver = true;
      cluster.heal();
      await loop;
      assert.equal(late, 0);
    }));

  it('is left alone by a query for other locks', () =>
    onTwoNodes(async (a, b, cluster) => {
      await a.run(heat);
      cluster.cut(a);
      assert.deepEqual(await b.run(() => Paxtor.query({ prefix: 'other', timeoutMs: 1000 })), []);
    }));

  it('grants the Web Locks requests of one node in their order, in both modes', () =>
    onTwoNodes((a) =>
      a.run(async () => {
        await heat();
        const [order, numbers] = [[] as number[], Array.from({ length: 50 }, (_, i) => i)];
        const modeOf = (i: number) => (i % 20 === 19 ? 'shared' : 'exclusive');
        await Promise.all(numbers.map((i) => locks.request(KEY, { mode: modeOf(i) }, () => void order.push(i))));
        assert.deepEqual(order, numbers);
      }),
    ));

  it('goes to a waiter of another node although its own node keeps asking', () =>
    onTwoNodes(async (a, b) => {
      await a.run(heat);
      let isServed = false;
      const busy = a.run(async () => {
        const keepAsking = async () => {
          while (!isServed)
            await withLock(KEY, () => new Promise<void>((resolve) => void currentScheduler().env.setTimer(1, resolve)));
        };
        await Promise.all([keepAsking(), keepAsking()]);
      });
      await b.run(() => withLock(KEY, { timeoutMs: 100 }, () => undefined).finally(() => (isServed = true)));
      await busy;
    }));
});
