/**
 * Tests garbage collection: all members purge erased keys, and they finish the rounds that dead proposers left
 * incomplete.
 */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { Bucket, PaxosKV, type Quorate } from '../../../kv/index.ts';
import { PurgeDelay } from '../../../kv/bucket/proposer/batches.ts';
import { localBucket } from '../../../kv/bucket/context.ts';
import type { Acceptor } from '../../../kv/paxos/acceptor.ts';
import { compareBallots, ZERO } from '../../../kv/paxos/ballot.ts';
import type { Ballot, Cell, Prepare } from '../../../kv/paxos/messages.ts';
import { termToText } from '../../../runtime/codec/terms.ts';
import { canonicalKey } from '../../../runtime/codec/canonical.ts';
import { VirtualEnv } from '../../runtime/dist/virtual-env.ts';
import { eventually, withCluster, type InProcessCluster } from '../kit/in-process-cluster.ts';
import { isSoak, unlessSoak } from '../../kit/soak.ts';
import { assertResult } from '../../kit/results.ts';

const MINE = { bucket: 'Mine' };
const NOT_FOUND = { ok: false, error: 'not_found', outcome: 'not-applied' };
const QUICK = { collectAfterMs: 100, settleAfterMs: 300 };

/** Starts three nodes with the bucket `Mine`, whose sweep has short delays. */
async function startedMine(cluster: InProcessCluster): Promise<Quorate[]> {
  const nodes = await cluster.startSettled(1, 2, 3);
  for (const node of nodes) await startMine(node);
  await PaxosKV.waitForBucket('Mine', { timeoutMs: 120_000 });
  await eventually(() =>
    nodes.every((node) => acceptorOf(node).config?.members.length === 3 && acceptorOf(node).active),
  );
  return nodes;
}

function startMine({ node }: Quorate): Promise<void> {
  return node.run(async (self) => self.unlink(await Bucket.startLink({ ...MINE, sweepTimes: QUICK }, { self })));
}

function acceptorOf(quorate: Quorate): Acceptor {
  const engine = localBucket(quorate.node.scheduler, 'Mine')?.acceptor;
  assert.ok(engine);
  return engine.core;
}

function sizes(nodes: readonly Quorate[]): string {
  return nodes.map((node) => acceptorOf(node).keys.size).join();
}

function isEmpty(nodes: readonly Quorate[]): boolean {
  return nodes.every((node) => acceptorOf(node).keys.size === 0);
}

/** Makes a member accept a fast value from a proposer that sends nothing further. */
function takeFast(quorate: Quorate, key: string, b: Ballot): void {
  const fast: Cell = {
    live: true,
    once: true,
    value: termToText('half'),
    created: b,
    bind: null,
    history: [],
    historyCut: ZERO,
  };
  const message: Prepare = { kind: 'prepare', epoch: b.epoch, key: canonicalKey(key), ballot: b, fast };
  localBucket(quorate.node.scheduler, 'Mine')?.acceptor?.handleLocal(message);
  assert.deepEqual(acceptorOf(quorate).keys.get(message.key)?.acceptedAt, b);
}

/** Each round creates and erases five thousand keys. */
const ROUNDS = isSoak ? 6 : 2;

test('thousands of erased keys leave no entry on any member', { skip: unlessSoak }, async () => {
  await withCluster(async (cluster) => {
    const nodes = await startedMine(cluster);
    const [a] = nodes as [Quorate];
    for (let round = 0; round < ROUNDS; round++) {
      const pid = a.node.spawn(async (self) => void (await self.receive()));
      for (let from = 0; from < 5000; from += 1000) {
        const puts = Array.from({ length: 1000 }, (_, i) =>
          PaxosKV.put(`${round} ${from + i}`, i, { ...MINE, pid, timeoutMs: 60_000 }),
        );
        assert.ok((await Promise.all(puts)).every(({ ok }) => ok));
      }
      a.node.send(pid, 'end');
      await eventually(
        () => isEmpty(nodes),
        () => `round ${round}: ${sizes(nodes)} entries are left`,
      );
    }
    assertResult(await PaxosKV.get('0 0', MINE), NOT_FOUND);
    for (const node of nodes) assert.equal(localBucket(node.node.scheduler, 'Mine')?.acceptor?.maintenance.size, 0);
  });
});

test('a purged key can be put again and gets a higher version', async () => {
  await withCluster(async (cluster) => {
    const nodes = await startedMine(cluster);
    const [a, b] = nodes as [Quorate, Quorate];
    const versions: Ballot[] = [];
    for (const node of [a, b, a, b]) {
      const pid = node.node.spawn(async (self) => void (await self.receive()));
      await node.node.run(() => PaxosKV.put('key', versions.length, { ...MINE, pid }));
      versions.push(acceptorOf(a).keys.get(canonicalKey('key'))?.cell?.created ?? ZERO);
      node.node.send(pid, 'end');
      await eventually(() => isEmpty(nodes));
    }
    for (let i = 1; i < versions.length; i++)
      assert.ok(compareBallots(versions[i] as Ballot, versions[i - 1] as Ballot) > 0);
  });
});

test(
  'a put of a new key never has an unknown outcome because other keys are being purged',
  { skip: unlessSoak },
  async () => {
    await withCluster(async (cluster) => {
      const nodes = await startedMine(cluster);
      const deadline = performance.now() + 2000;
      const churn = async ({ node }: Quorate, name: string): Promise<void> => {
        for (let i = 0; performance.now() < deadline; i++) {
          const pid = node.spawn(async (self) => void (await self.receive()));
          await node.run(() => PaxosKV.put(`${name} ${i}`, i, { ...MINE, pid }));
          node.send(pid, 'end');
        }
      };
      const fresh = async ({ node }: Quorate, name: string): Promise<void> => {
        for (let i = 0; performance.now() < deadline; i++)
          assertResult(await node.run(() => PaxosKV.put(`${name} ${i}`, i, MINE)), { ok: true, value: i });
      };
      const workers = nodes.flatMap((node, n) =>
        Array.from({ length: 10 }, (_, w) => [churn(node, `bound ${n} ${w}`), fresh(node, `fresh ${n} ${w}`)]).flat(),
      );
      await Promise.all(workers);
      await eventually(() => nodes.every((node) => [...acceptorOf(node).keys].every(([, e]) => e.cell?.live === true)));
    });
  },
);

test('purge requests are delayed by at least a second, and only the last one of a key is sent', async () => {
  const env = new VirtualEnv();
  const sent: number[] = [];
  const purgeDelay = new PurgeDelay(env, (messages) => {
    for (const { ballot: b } of messages) sent.push(b.round, env.now());
  });
  const add = (r: number, key = `key ${r}`): void => {
    const b = { epoch: 1, round: r, proposer: 1 };
    purgeDelay.add({ kind: 'purge', epoch: 1, key, ballot: b, lowWater: { epoch: 1, round: r + 1, proposer: 0 } });
  };
  const start = env.now();
  add(1);
  add(8, 'again');
  await env.advance(900);
  add(2);
  await env.advance(200);
  add(9, 'again');
  await env.advance(4000);
  assert.deepEqual(
    sent.map((value, i) => (i % 2 === 0 ? value : value - start)),
    [1, 2000, 2, 2000, 9, 3000],
  );
  add(3);
  purgeDelay.close();
  await env.advance(3000);
  assert.equal(sent.length, 6);
});

test('reads of missing keys leave no entries', async () => {
  await withCluster(async (cluster) => {
    const nodes = await startedMine(cluster);
    // An acceptance on one member forces the get to run a round of its own.
    const { epoch, clock } = acceptorOf(nodes[0] as Quorate);
    for (let i = 0; i < 50; i++)
      takeFast(nodes[0] as Quorate, `asked${i}`, { epoch, round: clock + 1 + i, proposer: 1 });
    for (let i = 0; i < 100; i++) assertResult(await PaxosKV.get(`asked${i}`, MINE), NOT_FOUND);
    await eventually(
      () => isEmpty(nodes),
      () => sizes(nodes),
    );
  });
});

test('a fast value of a dead proposer is marked as chosen if all members accepted it, and is removed otherwise', async () => {
  await withCluster(async (cluster) => {
    const nodes = await startedMine(cluster);
    const { epoch, clock } = acceptorOf(nodes[0] as Quorate);
    for (const node of nodes) takeFast(node, 'taken', { epoch, round: clock + 1, proposer: 1 });
    takeFast(nodes[1] as Quorate, 'lost', { epoch, round: clock + 2, proposer: 1 });
    await eventually(() => nodes.every((node) => acceptorOf(node).keys.get(canonicalKey('taken'))?.chosen === true));
    await eventually(() => nodes.every((node) => !acceptorOf(node).keys.has(canonicalKey('lost'))));
    assertResult(await PaxosKV.get('taken', MINE), { ok: true, value: 'half' });
    assertResult(await PaxosKV.get('lost', MINE), NOT_FOUND);
  });
});

test('a member that is down blocks purging but not erasing, and the keys are purged when it returns', async () => {
  await withCluster(async (cluster) => {
    const nodes = await startedMine(cluster);
    const [a, b, c] = nodes as [Quorate, Quorate, Quorate];
    const pid = a.node.spawn(async (self) => void (await self.receive()));
    await PaxosKV.put('key', 1, { ...MINE, pid });
    await PaxosKV.put('kept', 2, MINE);
    await c.node.stop();
    await eventually(() => a.status?.connected === 2 && b.status?.connected === 2);
    a.node.send(pid, 'end');
    await eventually(async () => JSON.stringify(await PaxosKV.get('key', MINE)) === JSON.stringify(NOT_FOUND));
    const sweeps = Date.now() + 3000;
    await eventually(() => {
      for (const node of [a, b]) assert.equal(acceptorOf(node).keys.get(canonicalKey('key'))?.cell?.live, false);
      return Date.now() > sweeps;
    });
    const back = await cluster.start(3);
    await startMine(back);
    await eventually(
      () => [a, b, back].every((node) => acceptorOf(node).active && acceptorOf(node).keys.size === 1),
      () => sizes([a, b, back]),
    );
    assertResult(await PaxosKV.get('kept', MINE), { ok: true, value: 2 });
  });
});

test('a tombstone whose proposer died is marked as chosen even while a member is down', async () => {
  await withCluster(async (cluster) => {
    const nodes = await startedMine(cluster);
    const [a, b, c] = nodes as [Quorate, Quorate, Quorate];
    await c.node.stop();
    await eventually(() => a.status?.connected === 2 && b.status?.connected === 2);
    const { epoch, clock } = acceptorOf(a);
    const ballot = { epoch, round: clock + 1, proposer: 1 };
    const cell: Cell = {
      live: false,
      once: false,
      value: null,
      created: ZERO,
      bind: null,
      history: [ballot],
      historyCut: ZERO,
    };
    for (const { node } of [a, b]) {
      const accept = {
        kind: 'accept',
        epoch,
        key: canonicalKey('erased'),
        ballot,
        cell,
        next: null,
      } as const;
      localBucket(node.scheduler, 'Mine')?.acceptor?.handleLocal(accept);
    }
    await eventually(() => [a, b].every((one) => acceptorOf(one).keys.get(canonicalKey('erased'))?.chosen === true));
  });
});
