/** `Paxtor.query`: who holds the locks of the cluster and who waits for them, asked on any node. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { Paxtor, withLock, type LockStatus, type WithLockOptions } from '../../../../kv/index.ts';
import { hasCode } from '../../../../runtime/errors.ts';
import { tuple } from '../../../../runtime/index.ts';
import { until } from '../../../kit/wait.ts';
import { ThreeNodes } from '../../kit/three-nodes.ts';

const cluster = new ThreeNodes();
const { on } = cluster;

/** Takes the lock on that node, and gives it back when what it returns is called. */
function keep(number: number, key: unknown, options: WithLockOptions = {}): () => Promise<void> {
  let free: () => void = () => undefined;
  const kept = new Promise<void>((resolve) => (free = resolve));
  const over = on(number, () => withLock(key, options, () => kept));
  return () => {
    free();
    return over;
  };
}

/** As node 3 sees it, when so many hold the lock and wait for it. */
async function seen(key: unknown, holders: number, waiters: number): Promise<LockStatus> {
  let found: LockStatus | undefined;
  await until(async () => {
    [found] = await on(3, () => Paxtor.query({ prefix: key }));
    return found?.holders.length === holders && found.waiters.length === waiters;
  });
  return found as LockStatus;
}

test('a lock is listed with its holder and those who wait, in their order', async () => {
  const startedMs = Date.now();
  const frees = [keep(1, 'a/b')];
  await seen('a/', 1, 0);
  frees.push(keep(2, 'a/b', { mode: 'shared' }));
  await seen('a/', 1, 1);
  frees.push(keep(1, 'a/b', { permits: 3 }));
  const { key, holders, waiters } = await seen('a/', 1, 2);
  assert.equal(key, 'a/b');
  assert.deepEqual(
    [...holders, ...waiters].map(({ node, permits }) => [node, permits]),
    [
      [cluster.name(1), 1],
      [cluster.name(2), null],
      [cluster.name(1), 3],
    ],
  );
  assert.match(holders[0]?.token ?? '', /^[0-9a-f]{42}$/);
  assert.deepEqual(
    waiters.map(({ token }) => token),
    [null, null],
  );
  for (const { sinceMs } of [...holders, ...waiters]) assert.ok(sinceMs >= startedMs && sinceMs <= Date.now());

  await frees[0]?.();
  const after = await seen('a/', 2, 0);
  assert.ok(after.holders.every(({ token }) => (token ?? '') > (holders[0]?.token ?? '')));
  await Promise.all(frees.map((free) => free()));
  await until(async () => (await on(2, () => Paxtor.query())).length === 0);
});

test('a lock of a process is listed with its pid, and only locks whose keys begin with the prefix are', async () => {
  await cluster.nodes[0].node.run(async (self) => {
    const holds = [await Paxtor.lock(tuple('job', 1)), await Paxtor.lock(tuple('work', 1))];
    const found = await Paxtor.query({ prefix: tuple('job') });
    assert.deepEqual(
      found.map(({ key, holders }) => [key, holders.map(({ pid, token }) => [pid.equals(self.pid), token])]),
      [[tuple('job', 1), [[true, holds[0]?.token]]]],
    );
    assert.equal((await Paxtor.query()).length, 2);
  });
});

test('bad options are refused, and without a quorum nothing is listed', async () => {
  const refused = (error: unknown): boolean => hasCode(error, 'invalid_value');
  for (const options of [{ prefix: 7 }, { timeoutMs: -1 }, { bucket: 'PaxosKV' }, { signal: {} }])
    await assert.rejects(
      on(1, () => Paxtor.query(options as never)),
      refused,
      JSON.stringify(options),
    );
  const signal = AbortSignal.abort();
  await assert.rejects(
    on(1, () => Paxtor.query({ signal })),
    (error) => hasCode(error, 'aborted'),
  );
  await cluster.crash(cluster.nodes[1]);
  await cluster.crash(cluster.nodes[2]);
  await assert.rejects(
    on(1, () => Paxtor.query()),
    (error) => hasCode(error, 'no_quorum'),
  );
});
