/**
 * Tests operations while the store is unavailable: results are never guessed, abandoned work stops, and callers cannot
 * starve the event loop.
 */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { Cluster, kv, PaxosKV, startQuorate, waitForBucket, withLock, type Quorate } from '../../../../kv/index.ts';
import { within } from '../../../../kv/waiting.ts';
import { proposerName } from '../../../../kv/bucket/names.ts';
import { simulate } from '../../../../kv/tools/testing/index.ts';
import { realEnv } from '../../../../runtime/env.ts';
import { resume, suspend } from '../../../../supervisors/index.ts';
import { freePort } from '../../../kit/ports.ts';
import { LONG_LEASE, withCluster, type InProcessCluster } from '../../kit/in-process-cluster.ts';

async function alone(cluster: InProcessCluster): Promise<Quorate> {
  const quorate = await cluster.start(1, { ...LONG_LEASE, clusterSize: 1 });
  await quorate.ready();
  return quorate;
}

/** Calls `ask` in a loop, and returns how many calls settled before the next event loop turn. */
async function answersInTurn(ask: () => Promise<unknown>): Promise<number> {
  const turn = { isOver: false };
  setImmediate(() => (turn.isOver = true));
  let count = 0;
  for (; !turn.isOver && count < 20_000; count++) await ask().catch(() => undefined);
  return count;
}

const OPERATIONS = [
  () => PaxosKV.put('k', 1),
  () => PaxosKV.get('k', { noQuorum: 'retry', timeoutMs: 20 }),
  () => kv.update('r', () => 1),
];

test('a retry loop without a quorum yields to the event loop on every call', () =>
  withCluster(async (cluster) => {
    const { node } = await cluster.start(1);
    const refused = [() => withLock('l', { ifAvailable: true }, () => 1), () => PaxosKV.get('k', { bucket: 'none' })];
    for (const ask of [...OPERATIONS, ...refused])
      assert.equal(await node.run(() => answersInTurn(ask)), 1, String(ask));
    await cluster.end();
    assert.equal(await answersInTurn(() => PaxosKV.put('k', 1)), 1);
  }));

test('a loop of operations that need no other node yields to the event loop periodically', () =>
  withCluster(async (cluster) => {
    const { node } = await alone(cluster);
    for (const ask of OPERATIONS) assert.ok((await node.run(() => answersInTurn(ask))) < 10_000, String(ask));
  }));

test('a result that is deferred to the next event loop turn is not overtaken by later results', () =>
  withCluster(async (cluster) => {
    const { node } = await alone(cluster);
    let last = 0;
    const count = async (isPausing: boolean): Promise<void> => {
      while (last < 20_000) {
        assert.equal(await kv.update<number>('n', (n) => (n ?? 0) + 1), ++last);
        if (isPausing) await new Promise(setImmediate);
      }
    };
    await node.run(() => Promise.all([true, false, false].map(count)));
  }));

test('timeouts and abort signals work while the proposer on another thread is unresponsive', async (t) => {
  const epmd = { port: await freePort() };
  const own = { clusterSize: 1, dataDir: null, bootstrap: 'new', threads: 1, logger: false } as const;
  const quorate = await startQuorate({ name: 'n1@127.0.0.1', cookie: 'still', epmd, ...own });
  t.after(() => quorate.stop());
  await quorate.node.run(async (self) => {
    const proposer = self.whereis(proposerName('PaxosKV')) ?? assert.fail();
    await suspend(proposer);
    const signal = AbortSignal.timeout(50);
    const all = Promise.all([
      PaxosKV.put('k', 1, { timeoutMs: 50 }).then((result) => assert.equal(!result.ok && result.error, 'unknown')),
      assert.rejects(waitForBucket('PaxosKV', { timeoutMs: 50 }), /unresponsive/),
      assert.rejects(waitForBucket('PaxosKV', { signal }), { code: 'aborted' }),
      assert.rejects(PaxosKV.scan({ signal }).next(), { code: 'aborted' }),
    ]);
    // This limit is shorter than the default timeout of a call.
    const inTime = await within(all, realEnv, 4500);
    await resume(proposer);
    assert.notEqual(inTime, null);
  });
});

test('a prefix watch that is aborted without a quorum stops sending requests', () =>
  simulate({ nodes: 3, seeds: 1 }, async (cluster) => {
    const [n1] = cluster.nodes;
    cluster.crash('n2');
    cluster.crash('n3');
    await cluster.advance(10_000);
    const { exits } = n1.quorate.node.scheduler;
    const helpersInMinute = async (): Promise<number> => {
      const before = exits.clean;
      await cluster.advance(60_000);
      return exits.clean - before;
    };
    const idle = await helpersInMinute();
    const stop = new AbortController();
    const watching = n1.run(async () => {
      for await (const event of PaxosKV.watch({ prefix: 'a' }, { signal: stop.signal })) assert.fail(event.kind);
    });
    await cluster.advance(1000);
    await n1.run(() => stop.abort());
    await watching;
    assert.ok((await helpersInMinute()) < idle + 20);
  }));

test('replaceMember times out if the new member crashes before it votes', () =>
  simulate({ nodes: 4, clusterSize: 3, seeds: 3, latencyMs: [5, 20] }, async (cluster) => {
    const [n1, , n3] = cluster.nodes;
    const { name } = cluster.node('n4').quorate.node;
    const replace = (): Promise<void> =>
      n1.run(() => Cluster.replaceMember(n3.quorate.node.name, name, { timeoutMs: 10_000 }));
    const refused = assert.rejects(replace(), { code: 'timeout' });
    await cluster.until(() => n1.quorate.status?.members.includes(name) === true);
    cluster.crash('n4');
    await refused;
    await cluster.restart('n4');
    await replace();
  }));
