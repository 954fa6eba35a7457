/** One member may be lost at any moment of a change of the members: the others go on, with all values. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { Joining } from '../../../kv/bucket/acceptor/joining.ts';
import { Cluster, PaxosKV } from '../../../kv/index.ts';
import { simulate, type TestCluster } from '../../../kv/testing/index.ts';
import { times } from '../../kit/soak.ts';

/** Each step is over by then. */
const STEP_MS = 1200;

type Act = (cluster: TestCluster) => Promise<unknown>;

const STEPS = {
  'is replaced': (cluster) => cluster.node('n1').run(() => Cluster.replaceMember('n3@127.0.0.1', 'n4@127.0.0.1')),
  'hands its seat over': (cluster) => cluster.stop('n3'),
  'is added': (cluster) => cluster.node('n1').run(() => Cluster.resizeCluster(4)),
} satisfies Record<string, Act>;

function loseSecond(storage: 'memory' | 'disk', step: Act, moment: Act): Promise<void> {
  return simulate({ nodes: 4, clusterSize: 3, storage, seed: 1, latencyMs: [40, 48] }, async (cluster) => {
    // so that it would show if n1 alone were left with its values
    cluster.cut('n1');
    await cluster.advance(17_000);
    assert.ok((await cluster.node('n2').run(() => PaxosKV.put('key', 'value'))).ok);
    cluster.heal();
    await cluster.advance(8000);
    step(cluster).catch(() => undefined);
    await moment(cluster);
    cluster.crash('n2');
    await cluster.advance(10_000);
    const found = await cluster.node('n1').run(() => PaxosKV.get('key'));
    assert.equal(found.ok ? found.value : found.error, 'value');
  });
}

for (const storage of ['memory', 'disk'] as const) {
  test(`a member is lost as soon as one that was replaced has dropped its values; ${storage}`, () =>
    loseSecond(storage, STEPS['is replaced'], (cluster) =>
      cluster.until(() => cluster.story.some((line) => /n3.*PaxosKV.*seat was given up/.test(line))),
    ));

  for (const [what, step] of Object.entries(STEPS))
    test(`a member is lost while another ${what}; ${storage}`, async () => {
      for (let i = 0.5; i < times(6); i++)
        await loseSecond(storage, step, (cluster) => cluster.advance((i * STEP_MS) / times(6)));
    });
}

for (const [stopping, silent, afterMs] of [
  [['n1', 'n2', 'n3'], 'n4', 900],
  [['n2', 'n3'], 'n1', 300],
] as const)
  test(`${stopping.join(', ')} stop together, and hand over although ${silent} goes silent`, () =>
    simulate(
      { nodes: 3 + stopping.length, clusterSize: 3, seed: 1, latencyMs: [40, 48], storage: 'memory' },
      async (cluster) => {
        await cluster.node('n5').run(() => PaxosKV.put('key', 'value'));
        await cluster.advance(500);
        const stopped = Promise.all(stopping.map((name) => cluster.stop(name)));
        await cluster.advance(afterMs);
        cluster.cut(silent);
        await stopped;
        await cluster.advance(5000);
        const found = await cluster.node('n5').run(() => PaxosKV.get('key'));
        assert.equal(found.ok ? found.value : found.error, 'value');
      },
    ));

for (const unseen of ['n3', 'n4'])
  test(`a member that does not see ${unseen} does not have n3 drop its values before n4 has them`, (t) =>
    simulate({ nodes: 4, clusterSize: 3, seeds: 1, storage: 'memory' }, async (cluster) => {
      cluster.cut('n2', unseen);
      await cluster.advance(25_000);
      await cluster.node(unseen).run(() => PaxosKV.put('key', 'value'));
      const merge = t.mock.method(Joining.prototype, 'take', () => undefined);
      STEPS['is replaced'](cluster).catch(() => undefined);
      await cluster.until(() => merge.mock.callCount() > 0);
      await cluster.advance(1000);
      cluster.crash('n1');
      merge.mock.restore();
      cluster.heal();
      await cluster.advance(20_000);
      assert.deepEqual(await cluster.node('n2').run(() => PaxosKV.get('key')), { ok: true, value: 'value' });
    }));
