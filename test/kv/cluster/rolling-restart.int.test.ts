/**
 * Programs that are restarted one after the other, as the README says: each when the one before is ready. They keep
 * values in memory only, so that every step counts on the member before.
 */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { ClusterProgram, type NodeProgram } from '../kit/cluster-program.ts';
import { unlessSoak } from '../../kit/soak.ts';

/** For a machine that does much else. */
const READY_MS = 300_000;
const NOTHING_MISSING = { missing: 0, example: null };

interface Roll {
  readonly signal: 'SIGKILL' | 'SIGTERM';
  readonly wait: 'wholeReady' | 'ready';
  readonly keys: number;
}

async function roll({ signal, wait, keys }: Roll): Promise<void> {
  const cluster = await ClusterProgram.create({ storage: 'memory' });
  try {
    const nodes = [await cluster.start(1), await cluster.start(2), await cluster.start(3)];
    const founders = [1, 2, 3].map((n) => cluster.name(n));
    for (const node of nodes) assert.deepEqual(await node.ask('wholeReady', READY_MS), { role: 'member' });
    const client = await cluster.start(4, { founders, join: founders });
    assert.deepEqual(await client.ask('wholeReady', READY_MS), { role: 'client' });
    await client.ask('load', 'k', keys, 256);
    await client.ask('putUntilTold', 'acknowledged');
    for (const [index, node] of nodes.entries()) {
      node.signal(signal);
      await node.ended;
      const again = await cluster.start(index + 1);
      await again.ask(wait, READY_MS);
      assert.deepEqual(await again.ask('put', `first of ${index}`, 1), { ok: true, value: 1 });
      if (wait === 'wholeReady') assert.equal(await again.ask('useName', `name ${index}`), true);
      nodes[index] = again;
    }
    const acknowledged = (await client.ask('told')) as string[];
    assert.ok(acknowledged.length > 10, `${acknowledged.length} keys were put meanwhile`);
    assert.deepEqual(await client.ask('missing', 'k', keys), NOTHING_MISSING);
    await assertKept(nodes[0] as NodeProgram, acknowledged);
  } finally {
    await cluster.end();
  }
}

async function assertKept(node: NodeProgram, acknowledged: readonly string[]): Promise<void> {
  for (const key of acknowledged) {
    const value = Number(key.replace('acknowledged', ''));
    assert.deepEqual(await node.ask('get', key), { ok: true, value }, key);
  }
}

test('three programs killed and started again one after the other, each when the one before is ready, lose nothing', () =>
  roll({ signal: 'SIGKILL', wait: 'wholeReady', keys: 300 }));

test('three programs stopped and started again one after the other lose nothing', { skip: unlessSoak }, () =>
  roll({ signal: 'SIGTERM', wait: 'wholeReady', keys: 300 }),
);

test('waiting for the bucket is enough to lose none of its values, with many of them too', { skip: unlessSoak }, () =>
  roll({ signal: 'SIGKILL', wait: 'ready', keys: 100_000 }),
);

test(
  'programs with new names take over one by one, each started before an old one stops, and lose nothing',
  { skip: unlessSoak },
  async () => {
    const cluster = await ClusterProgram.create({ storage: 'memory' });
    try {
      const founders = [1, 2, 3].map((n) => cluster.name(n));
      const old = await Promise.all([1, 2, 3].map((n) => cluster.start(n)));
      for (const node of old) await node.ask('wholeReady', READY_MS);
      const [first] = old as [NodeProgram];
      await first.ask('load', 'k', 2000, 256);
      const next: NodeProgram[] = [];
      for (const [index, node] of old.entries()) {
        const fresh = await cluster.start(index + 4, {
          founders,
          join: next.length > 0 ? [cluster.name(4)] : founders,
        });
        await fresh.ask('wholeReady', READY_MS);
        if (index === 0) await fresh.ask('putUntilTold', 'acknowledged');
        next.push(fresh);
        await node.stop();
      }
      const [client, other] = next as [NodeProgram, NodeProgram];
      const { members } = await other.status();
      assert.deepEqual(
        [...members].sort(),
        [4, 5, 6].map((n) => cluster.name(n)),
      );
      const acknowledged = (await client.ask('told')) as string[];
      assert.deepEqual(await other.ask('missing', 'k', 2000), NOTHING_MISSING);
      await assertKept(other, acknowledged);
    } finally {
      await cluster.end();
    }
  },
);
