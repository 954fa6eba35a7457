/** A node that stops hands its seat over: to whom, for how long it stays, and what is left on its disk. */
import assert from 'node:assert/strict';
import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { test } from 'node:test';
import { setTimeout as delay } from 'node:timers/promises';
import { localBucket } from '../../../kv/bucket/local.ts';
import { Cluster, createMemoryStorage, PaxosKV, Register, type QuorateOptions } from '../../../kv/index.ts';
import { simulate, type TestCluster, type TestNode } from '../../../kv/testing/index.ts';
import { isSoak, unlessSoak } from '../../kit/soak.ts';
import { eventually, withInside } from '../kit/cluster-inside.ts';
import { reasonMessages } from '../../kit/log.ts';

const ALONE = { clusterSize: 1, founders: ['n1@127.0.0.1'] } satisfies Partial<QuorateOptions>;

test('the seat goes to a node that runs the same buckets', () =>
  withInside(async (cluster) => {
    const old = await cluster.start(1, { ...ALONE, buckets: ['jobs'] });
    const others = [await cluster.start(2, ALONE), await cluster.start(3, { ...ALONE, buckets: ['jobs'] })] as const;
    for (const node of [old, ...others]) await node.ready();
    await old.registers.set('key', 1, { bucket: 'jobs' });
    await old.stop();
    assert.equal(await others[1].registers.get('key', { bucket: 'jobs' }), 1);
  }));

test('the seat does not go to a node that does not answer', () =>
  simulate({ nodes: 3, clusterSize: 1, storage: 'memory' }, async (cluster) => {
    await cluster.node('n1').run(() => Register.set('key', 1));
    cluster.cut('n2');
    await cluster.stop(cluster.node('n1'));
    assert.equal(await cluster.node('n3').run(() => Register.get('key')), 1);
  }));

test('a node stays for as long as its heir gets on', () =>
  simulate({ nodes: 2, clusterSize: 1, latencyMs: [220, 220], locks: false, storage: 'memory' }, async (cluster) => {
    const value = 'x'.repeat(500_000);
    for (let i = 0; i < 220; i++) await cluster.node('n1').run(() => Register.set(i, value));
    const beganMs = cluster.now.getTime();
    await cluster.stop(cluster.node('n1'));
    assert.ok(cluster.now.getTime() - beganMs > 50_000, `it took only ${cluster.now.getTime() - beganMs} ms`);
    assert.ok((await cluster.node('n2').run(() => Register.get(0, { noQuorum: 'retry' }))) === value);
  }));

/** Three members with values that take seconds to merge, and n4 without a seat; all that any says that it waits for. */
function withHeir(body: (cluster: TestCluster, waits: Set<string>) => Promise<void>, nodes = 4): Promise<void> {
  return simulate(
    { nodes, clusterSize: 3, latencyMs: [100, 120], locks: false, storage: 'memory' },
    async (cluster) => {
      for (let key = 0; key < 60; key++) await cluster.node('n1').run(() => Register.set(key, 'x'.repeat(100_000)));
      const waits = new Set<string>();
      for (const { quorate } of cluster.nodes)
        quorate.on('status', (status) => status.waits.forEach((one) => waits.add(one)));
      await body(cluster, waits);
    },
  );
}

test('one of three stays until its heir votes, so that the next may be lost at once; nobody raises an alarm', () =>
  withHeir(async (cluster, waits) => {
    await cluster.stop(cluster.node('n1'));
    assert.doesNotMatch([...waits].join('\n'), /nothing is answered/);
    cluster.crash('n2');
    const found = await cluster.node('n3').run(() => Register.get<string>(0, { noQuorum: 'retry' }));
    assert.equal(found?.length, 100_000);
  }));

test('two that stop shortly after each other hand over in turn, and a quorum votes all the while', () =>
  withHeir(async (cluster, waits) => {
    const first = cluster.stop(cluster.node('n1'));
    await cluster.advance(300);
    await Promise.all([first, cluster.stop(cluster.node('n2'))]);
    assert.doesNotMatch([...waits].join('\n'), /nothing is answered/);
    cluster.crash('n3');
    const found = await cluster.node('n4').run(() => Register.get<string>(0, { noQuorum: 'retry' }));
    assert.equal(found?.length, 100_000);
  }, 5));

test('a node that starts while another takes a seat says that it is ready only when the next may be lost', () =>
  withHeir(async (cluster) => {
    cluster.crash('n1');
    cluster.crash('n5');
    const back = cluster.restart('n5', { withinMs: 120_000 });
    await cluster.advance(5000);
    await cluster.until(() => cluster.node('n5').quorate.health().ready);
    cluster.crash('n2');
    assert.equal((await cluster.node('n3').run(() => Register.get<string>(0)))?.length, 100_000);
    await back;
  }, 5));

test('the others name a member that cannot save its record', () =>
  withInside(async (cluster) => {
    const kept = createMemoryStorage();
    let isFull = false;
    const save: typeof kept.save = (record) => (isFull ? Promise.reject(new Error('ENOSPC')) : kept.save(record));
    const nodes = await Promise.all([
      cluster.start(1),
      cluster.start(2),
      cluster.start(3, { recordStorage: { ...kept, save } }),
    ]);
    await Promise.all(nodes.map((node) => node.ready()));
    const isNamed = (): boolean => /n3\S* cannot write to the data directory/.test(reasonMessages(nodes[0]));
    isFull = true;
    await cluster.crash(nodes[1]);
    const back = await cluster.start(2);
    await eventually(isNamed);
    isFull = false;
    await eventually(() => !isNamed());
    await back.ready();
  }));

test('one that was killed before that is named when it is waited for, though it has no seat', () =>
  withHeir(async (cluster, waits) => {
    const said = (): string => reasonMessages(cluster.node('n3').quorate);
    const nameOf = (node: string): string => cluster.node(node).quorate.node.name;
    void cluster.node('n4').run(() => Cluster.replaceMember(nameOf('n1'), nameOf('n4')).catch(() => undefined));
    await cluster.until(() => [...waits].some((one) => /n4\S* \([1-9]\d %\)/.test(one)));
    cluster.crash('n1');
    cluster.crash('n2');
    await cluster.until(() => /n1\S* and n2\S* may be needed/.test(said()));
    const back = cluster.restart('n2', { withinMs: 120_000 });
    await cluster.advance(60_000);
    assert.match(said(), /it waits for n1/);
    await Promise.all([back, cluster.restart('n1')]);
  }));

test('a node that has handed over what was on its disk alone starts again', () =>
  simulate({ nodes: 2, clusterSize: 1, storage: 'disk' }, async (cluster) => {
    const old = cluster.node('n1');
    await old.run(() => Register.set('key', 1));
    await cluster.stop(old);
    await cluster.restart(old);
    await cluster.advance(5000);
    assert.equal(await old.run(() => Register.get('key')), 1);
  }));

test('what a node had on its disk is given up with its seat, and it says when a bucket was not taken over', async (t) => {
  const dataDir = mkdtempSync(join(tmpdir(), 'quorate-heirs-'));
  t.after(() => rmSync(dataDir, { recursive: true, force: true }));
  await withInside(async (cluster) => {
    const onDisk = { dataDir, storage: 'disk', recordStorage: undefined as never } as const;
    const old = await cluster.start(1, { ...ALONE, ...onDisk, buckets: ['not there'] });
    const heir = await cluster.start(2, ALONE);
    await Promise.all([old.ready(), heir.ready()]);
    const boot = (): number => localBucket(old.node.scheduler, 'PaxosKV')?.table.core?.me.boot ?? 0;
    const before = boot();
    await heir.node.run(() => Cluster.replaceMember(old.node.name, heir.node.name));
    await eventually(() => boot() > before);
    await cluster.crash(heir);
    await old.stop();
    assert.match(cluster.log.join('\n'), /bucket not there was not taken over/);
  });
});

const SEATS = [5, 3, 3, 2, 1];
const LATENCIES = [
  [100, 200],
  [0.1, 5],
  [5, 120],
] as const;

test('members that stop at about the same time all hand over, however long they wait for their turn', async () => {
  for (let seed = 0; seed < (isSoak ? 10 : 1); seed++) {
    const seats = SEATS[seed % SEATS.length] ?? 0;
    const [latencyMs = LATENCIES[0], storage] = [LATENCIES[seed % 3], seed % 2 === 0 ? 'memory' : 'disk'] as const;
    await simulate(
      { seed, nodes: 2 * seats, clusterSize: seats, storage, latencyMs, locks: false },
      async (cluster) => {
        for (let i = 0; i < 20; i++) await cluster.node('n1').run(() => Register.set(i, 'x'.repeat(100_000)));
        await cluster.advance(3000);
        const stop = (node: TestNode): Promise<void> =>
          cluster.advance(cluster.random() * seed * 20).then(() => cluster.stop(node));
        await Promise.all(cluster.nodes.slice(0, seats).map(stop));
        const found = await cluster.node(`n${seats + 1}`).run(() => Register.get<string>(0, { noQuorum: 'retry' }));
        assert.equal(found?.length, 100_000);
      },
    );
  }
});

test('members that all stop, while one of them merges, do not merge from each other first', () =>
  withHeir(async (cluster) => {
    cluster.crash('n3');
    cluster.restart('n3').catch(() => undefined);
    await cluster.advance(2500);
    const beganMs = cluster.now.getTime();
    await Promise.all(cluster.nodes.map((node) => cluster.stop(node)));
    assert.ok(cluster.now.getTime() - beganMs < 2200, `it took ${cluster.now.getTime() - beganMs} ms`);
  }, 3));

test('but two that stop keep the values for a third that is just connecting', () =>
  simulate({ seed: 1, latencyMs: [100, 120], locks: false, storage: 'memory' }, async (cluster) => {
    await cluster.node('n1').run(() => Register.set('key', 1));
    await cluster.stop('n3');
    await cluster.advance(500);
    const back = cluster.restart('n3');
    await Promise.all([cluster.stop('n1'), cluster.stop('n2')]);
    await Promise.all([cluster.restart('n1'), cluster.restart('n2'), back]);
    assert.equal(await cluster.node('n3').run(() => Register.get('key')), 1);
  }));

test('two that stop as the third comes back do not take each other for heirs', async () => {
  for (const backMs of [30, 50, 80]) {
    await simulate({ seed: 1, buckets: ['jobs'], locks: false, storage: 'memory' }, async (cluster) => {
      await cluster.node('n1').run(() => Register.set('key', 1, { bucket: 'jobs' }));
      cluster.crash('n3');
      await cluster.advance(500);
      const back = cluster.restart('n3');
      await cluster.advance(backMs);
      const beganMs = cluster.now.getTime();
      await Promise.all([cluster.stop('n1'), cluster.advance(10).then(() => cluster.stop('n2'))]);
      assert.ok(cluster.now.getTime() - beganMs < 2200, `it took ${cluster.now.getTime() - beganMs} ms`);
      await Promise.all([cluster.restart('n1'), cluster.restart('n2'), back]);
      assert.equal(await cluster.node('n3').run(() => Register.get('key', { bucket: 'jobs' })), 1);
    });
  }
});

test('a watch outlasts the restart of the acceptor on a node that loses its seat', () =>
  simulate({ nodes: 4, clusterSize: 3, storage: 'memory' }, async (cluster) => {
    const [old, heir] = [cluster.node('n1'), cluster.node('n4')];
    const watch = await old.run(() => PaxosKV.watch('key'));
    const seen = old.run(async () => {
      for await (const event of watch) if (event.kind === 'value') return event.value;
      return 'it ended';
    });
    await heir.run(() => Cluster.replaceMember(old.quorate.node.name, heir.quorate.node.name));
    await cluster.advance(2000);
    await heir.run(() => Register.set('key', 1));
    assert.equal(await seen, 1);
  }));

test('a node whose disk hangs stops without a hand-over, and says so', { skip: unlessSoak }, () =>
  withInside(async (cluster) => {
    const kept = createMemoryStorage();
    let hanging = Promise.resolve();
    const save: typeof kept.save = (record) => hanging.then(() => kept.save(record));
    const old = await cluster.start(1, { ...ALONE, recordStorage: { ...kept, save } });
    await Promise.all([old.ready(), (await cluster.start(2, ALONE)).ready()]);
    // The store reports the failed handoff itself if it can, and the node does so otherwise.
    const isReported = (): boolean =>
      cluster.logged.has('handoff_skipped') || cluster.logged.has('cluster_error', { detail: /without a hand-over/ });
    hanging = new Promise((resolve) => old.on('log', () => isReported() && resolve()));
    await old.stop();
    assert.ok(isReported(), cluster.logged.describe());
  }),
);

test('a node says so when the others do not agree on its heir in time', { skip: unlessSoak }, () =>
  withInside(async (cluster) => {
    let isFull = false;
    const filling = (kept = createMemoryStorage()): Partial<QuorateOptions> => ({
      recordStorage: { ...kept, save: (record) => (isFull ? Promise.reject(new Error('ENOSPC')) : kept.save(record)) },
    });
    const members = await Promise.all([cluster.start(1), cluster.start(2, filling()), cluster.start(3, filling())]);
    for (const node of [...members, await cluster.start(4)]) await node.ready();
    isFull = true;
    await members[0].stop();
    isFull = false;
    assert.match(cluster.log.join('\n'), /stops without a hand-over: .* to n4@/);
  }),
);

test('a bucket that a deploy has left behind is no quorum in the log, and is blamed until a reset by force', () =>
  withInside(async (cluster) => {
    const buckets = ['jobs'];
    const old = await cluster.start(1, {
      ...ALONE,
      locks: false,
      globalNames: false,
      buckets: ['PaxosKV', ...buckets],
    });
    const plain = { ...ALONE, locks: false, globalNames: false } as const;
    const heir = await cluster.start(2, plain);
    await Promise.all([old.ready(), heir.ready()]);
    await heir.registers.set('key', 1);
    await old.stop();
    const back = await cluster.start(3, { ...plain, join: [heir.node.name], buckets: ['PaxosKV', ...buckets] });
    await eventually(() => /n1@\S+ left the cluster .*force-reset/.test(back.status?.waits.join() ?? ''));
    await back.registers.get('key', { noQuorum: 'retry' });
    await assert.rejects(back.ready({ timeoutMs: 1000 }), /jobs/);
    await heir.stop();
    const { logged } = cluster;
    await eventually(() => logged.has('cluster_changed', { node: back.node.name, hasQuorum: false }), logged.describe);
    assert.equal(logged.has('quorum_reached', { node: back.node.name }), false);
    await back.node.run(() => Cluster.forceReset({ cluster: back.status?.cluster ?? '', members: [back.node.name] }));
    await back.ready();
    assert.equal(await back.registers.get('key'), 1);
  }));

test('a reset by force is refused that would delete the only values within reach', () =>
  simulate({ nodes: 4, clusterSize: 3, storage: 'memory' }, async (cluster) => {
    const [member, client] = [cluster.node('n1'), cluster.node('n4')];
    await member.run(() => Register.set('key', 1));
    await cluster.advance(1000);
    for (const name of ['n2', 'n3']) cluster.crash(name);
    await cluster.advance(1000);
    const resetTo = (...nodes: TestNode[]): Promise<unknown> =>
      client.run(() =>
        Cluster.forceReset({
          cluster: client.quorate.status?.cluster ?? '',
          members: nodes.map(({ quorate }) => quorate.node.name),
        }),
      );
    await assert.rejects(resetTo(client), /bucket PaxosKV are on n1@\S+ only/);
    await resetTo(member, client);
    assert.equal(await client.run(() => Register.get('key', { noQuorum: 'retry' })), 1);
  }));

test('a founder that comes back with an empty folder waits for its lookup, and joins', () =>
  withInside(async (cluster) => {
    const [blue, green] = [await cluster.start(1, ALONE), await cluster.start(2, ALONE)];
    await green.ready();
    await blue.stop();
    await green.kv.put('colour', 'green');
    cluster.loseDirectory(1);
    const again = await cluster.start(1, { ...ALONE, join: () => delay(100, [green.node.name]) });
    await again.ready();
    assert.deepEqual(await again.kv.put('colour', 'blue'), { ok: true, value: 'green' });
  }));
