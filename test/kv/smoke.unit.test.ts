/** A smoke test that runs a cluster as three OS processes, with real sockets and real files, as part of `npm test`. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { assertResult } from '../kit/results.ts';
import { until } from '../kit/wait.ts';
import { ClusterProgram, type NodeProgram } from './kit/cluster-program.ts';

const READY_MS = 120_000;

async function isDeleted(node: NodeProgram, key: string): Promise<boolean> {
  const result = (await node.ask('get', key)) as { readonly error?: string };
  return result.error === 'not_found';
}

test('three OS processes keep acknowledged writes through kill -9 of one node, and then of all', async (t) => {
  const cluster = await ClusterProgram.create();
  t.after(() => cluster.end());
  const startAll = async (): Promise<[NodeProgram, NodeProgram, NodeProgram]> => {
    const nodes = await Promise.all([cluster.start(1), cluster.start(2), cluster.start(3)]);
    await Promise.all(nodes.map((node) => node.ask('wholeReady', READY_MS)));
    return nodes;
  };

  const [n1, n2, n3] = await startAll();
  assertResult(await n1.ask('put', 'before', 'from n1'), { ok: true, value: 'from n1' });
  assertResult(await n2.ask('put', 'before', 'from n2'), { ok: true, value: 'from n1' });
  assertResult(await n3.ask('bind', 'ephemeral', 'on n3'), { ok: true, value: 'on n3' });

  await n3.kill();
  assertResult(await n2.ask('put', 'after', 'from n2'), { ok: true, value: 'from n2' });
  await until(() => isDeleted(n1, 'ephemeral'), 'the key that was bound to a process on n3 to be deleted');

  await n2.kill();
  await until(async () => !(await n1.status()).hasQuorum, 'n1 to lose its quorum');
  assertResult(await n1.ask('put', 'refused', 1), { ok: false, error: 'no_quorum' });

  await n1.kill();
  for (const node of await startAll()) {
    assertResult(await node.ask('get', 'before'), { ok: true, value: 'from n1' });
    assertResult(await node.ask('get', 'after'), { ok: true, value: 'from n2' });
    assert.equal(await isDeleted(node, 'refused'), true);
  }
});
