import assert from 'node:assert/strict';
import { test } from 'node:test';
import { Cluster, PaxosKV, startQuorate, type Quorate, type QuorateOptions } from '../../../kv/index.ts';
import { hasCode } from '../../../runtime/errors.ts';
import { eventually, settled, withInside } from '../kit/cluster-inside.ts';
import { assertAnswer } from '../../kit/answers.ts';
import { badarg } from '../../kit/errors.ts';
import { reasonMessages } from '../../kit/log.ts';

const NO_QUORUM = { ok: false, error: 'no_quorum' };

test('a cluster of one is founded by its node, whatever number the name ends in', async () => {
  await withInside(async (cluster) => {
    const quorate = await cluster.start(7, { clusterSize: 1 });
    assert.deepEqual(await quorate.ready({ timeoutMs: 10_000 }), { role: 'member' });
  });
});

test('a cluster of one needs nobody else', async () => {
  await withInside(async (cluster) => {
    const node = await cluster.start(1, { clusterSize: 1 });
    await PaxosKV.waitForBucket('PaxosKV', { timeoutMs: 5000 });
    await assert.rejects(
      PaxosKV.waitForBucket({ timeoutMs: 5000 } as never),
      (e) => hasCode(e, 'invalid_value') && /waitForBucket: .*bucket/.test(String(e)),
    );
    await settled(node);
    assertAnswer(await PaxosKV.put('key', 1), { ok: true, value: 1 });
    assertAnswer(await PaxosKV.put('key', 2), { ok: true, value: 1 });
    assert.equal(await Cluster.clusterSize(), 1);
  });
});

test('three of five found, the others fill their seats with what was decided, and any three go on', async () => {
  await withInside(async (cluster) => {
    const five: Partial<QuorateOptions> = { clusterSize: 5 };
    const [a, b, c] = await Promise.all([1, 2, 3].map((n) => cluster.start(n, five)));
    await PaxosKV.waitForBucket('PaxosKV', { timeoutMs: 5000 });
    for (let i = 0; i < 300; i++) await PaxosKV.put(`key ${i}`, i);
    const [d, e] = await Promise.all([4, 5].map((n) => cluster.start(n, five)));
    assert.ok(a && b && c && d && e);
    await settled(a, b, c, d, e);
    assert.equal(a.status?.connected, 5);
    await b.stop();
    await c.stop();
    await eventually(() => a.status?.connected === 3);
    for (let i = 0; i < 300; i += 7) {
      assertAnswer(await d.node.run(() => PaxosKV.get(`key ${i}`)), { ok: true, value: i });
      assertAnswer(await e.node.run(() => PaxosKV.put(`key ${i}`, 'other')), { ok: true, value: i });
    }
    await d.stop();
    await eventually(() => a.status?.hasQuorum === false);
    assertAnswer(await PaxosKV.get('key 1'), NO_QUORUM);
  });
});

test('a designated founder founds with the nodes that said hello, and a surplus node is a client', async () => {
  await withInside(async (cluster) => {
    const options: Partial<QuorateOptions> = { founders: [cluster.name(2)] };
    const nodes = await Promise.all([1, 2, 3].map((n) => cluster.start(n, options)));
    await settled(...nodes);
    const surplus = await cluster.start(7, options);
    await eventually(() => surplus.status?.waits.some((text) => text.includes('all 3 seats are taken')) === true);
    assertAnswer(await surplus.node.run(() => PaxosKV.put('key', 'from outside')), {
      ok: true,
      value: 'from outside',
    });
    assertAnswer(await PaxosKV.get('key'), { ok: true, value: 'from outside' });
  });
});

test('options that could not work are refused before anything starts', async () => {
  await withInside(async (cluster) => {
    const refused = (options: Partial<QuorateOptions>, details: Record<string, unknown>): Promise<void> =>
      assert.rejects(cluster.start(1, options), badarg(details));
    await refused({ clusterSize: 0 }, { argument: 'clusterSize' });
    await refused({ founders: ['n1@127.0.0.1', 'n1@127.0.0.1'] }, { argument: 'founders' });
    await refused({ founders: [] }, { argument: 'founders' });
    await refused({ name: 'one@127.0.0.1' }, { argument: 'name' });
    await refused({ threads: 1 }, { requires: 'threads: 0' });
    await refused({ founders: 'n1@127.0.0.1' as never }, { argument: 'founders' });
    await refused({ join: 'n2@127.0.0.1' as never }, { argument: 'join' });
    await refused({ name: undefined as never }, { condition: 'missing_name' });
    await refused({ clusterSise: 1 } as never, { condition: 'unknown_option', argument: 'clusterSise' });
    await refused({ port: 4000 } as never, { condition: 'misplaced_option', argument: 'port' });
    // taken for the other word it would found a second cluster
    await refused({ bootstrap: 'Join' as never }, { argument: 'bootstrap' });
    await refused({ founders: ['n1@127.0.0.1:7000'] }, { argument: 'founders' });
    await refused({ join: ['"n1@127.0.0.1"'] }, { argument: 'join' });
    await refused({ founders: ['n1'] }, { argument: 'founders' });
    await refused({ buckets: 'sessions' as never }, { argument: 'buckets' });
    await refused({ globalNames: 'no' as never }, { argument: 'globalNames' });
    await refused({ health: 9000 as never }, { argument: 'health' });
    await refused({ health: { prot: 1 } as never }, { condition: 'unknown_option', argument: 'prot' });
    await refused({ health: { port: '9000' as never } }, { argument: 'health.port' });
    await refused({ locks: 'slow' as never }, { argument: 'locks' });
    await refused({ founders: ['n1@[::1]'] }, { argument: 'founders' });
    await refused({ join: ['nä@127.0.0.1'] }, { argument: 'join' });
    await refused({ buckets: [null as never] }, { argument: 'buckets' });
    await refused({ preload: 'setup.js' as never }, { argument: 'preload' });
    await refused({ resolve: 5 as never }, { argument: 'resolve' });
    await refused({ dataDir: false as never, recordStorage: undefined as never }, { argument: 'dataDir' });
    // as it comes from a variable
    await refused({ silenceMs: '5' as never }, { argument: 'silenceMs', received: '"5"' });
    await assert.rejects(startQuorate(null as never), { code: 'badarg' });
    await refused({ locks: { fenceMs: 100 } as never }, {});
    await refused({ listen: { prot: 4000 } } as never, { condition: 'unknown_option', argument: 'prot' });
  });
});

test('nodes with other founders are refused, and the error shows both lists', async () => {
  await withInside(async (cluster) => {
    const a = await cluster.start(1, { founders: [cluster.name(1), cluster.name(2)] });
    await cluster.start(2, { founders: [cluster.name(2), cluster.name(3)] });
    await eventually(() => cluster.log.some((line) => line.includes('other founders')));
    const line = cluster.log.find((text) => text.includes('other founders')) ?? '';
    assert.match(line, /\[n1@127\.0\.0\.1, n2@127\.0\.0\.1\]/);
    assert.match(line, /\[n2@127\.0\.0\.1, n3@127\.0\.0\.1\]/);
    assert.equal(a.status?.hasQuorum, false);
    await eventually(() => a.status?.waits.join().includes('refused') === true);
    assert.doesNotMatch(a.status?.waits.join() ?? '', /start n2/);
    assertAnswer(await PaxosKV.put('key', 1), NO_QUORUM);
  });
});

test('two of three that are stopped at the same time and come back find every value', async () => {
  for (const [first, second] of [
    [0, 1],
    [2, 1],
  ] as const) {
    await withInside(async (cluster) => {
      const nodes = await cluster.startSettled(1, 2, 3);
      const [stays] = nodes.filter((_, i) => i !== first && i !== second) as [Quorate];
      for (let i = 0; i < 50; i++) assertAnswer(await stays.kv.put(`key ${i}`, i), { ok: true, value: i });
      await Promise.all([nodes[first]?.stop(), nodes[second]?.stop()]);
      const again = await Promise.all([cluster.start(first + 1), cluster.start(second + 1)]);
      await Promise.all(again.map((node) => node.ready()));
      for (let i = 0; i < 50; i++) assertAnswer(await stays.kv.get(`key ${i}`), { ok: true, value: i });
    });
  }
});

test('nodes that are to join others of another name found no cluster of their own meanwhile', () =>
  withInside(async (cluster) => {
    const starting = ['web1', 'web2', 'api'].map((name, n) =>
      cluster.start(10 + n, { name: `${name}@127.0.0.1`, join: [cluster.name(1)] }),
    );
    const [web] = (await Promise.all(starting)) as [Quorate, Quorate];
    await assert.rejects(web.waitForQuorum({ timeoutMs: 1000 }), /connected to none of n1@127.0.0.1 yet/);
    const first = await cluster.start(1);
    await eventually(() =>
      /connected to n1@127.0.0.1, where none is founded.*that is for its founders/.test(reasonMessages(web)),
    );
    await (await cluster.start(2)).waitForQuorum();
    await first.waitForQuorum();
    await eventually(() => /a seat is kept for the founder n3/.test(web.status?.waits.join() ?? ''));
    await eventually(() => /quorate replace n3@127.0.0.1 \S+@/.test(first.status?.waits.join() ?? ''));
    await eventually(() => cluster.log.join().includes('a seat is kept for the founder n3'));
    assert.doesNotMatch(cluster.log.join(), /other founders|another clusterSize/);
    assert.equal((await web.waitForQuorum()).cluster, first.status?.cluster);
  }));

test('a node that only joins need know neither the size nor which of its names are founders', () =>
  withInside(async (cluster) => {
    const founders = [cluster.name(1)];
    const join = [...founders, 'api@127.0.0.1'];
    const first = await cluster.start(1, { clusterSize: 2, founders });
    const web = await cluster.start(11, { name: 'web1@127.0.0.1', join, clusterSize: undefined as never });
    await Promise.all([first.waitForQuorum(), web.waitForQuorum()]);
    assert.doesNotMatch(cluster.log.join(), /other founders|another clusterSize|was started with clusterSize/);
  }));

test('one that others take for a founder is told that it is none by its own options', () =>
  withInside(async (cluster) => {
    await cluster.start(1, { founders: [cluster.name(1), 'web1@127.0.0.1', 'web2@127.0.0.1'] });
    const web = await cluster.start(11, { name: 'web1@127.0.0.1', join: [cluster.name(1)] });
    await eventually(() => reasonMessages(web).includes('waits for a cluster that it fits; refused: '));
    await eventually(() => cluster.log.join().includes('web1@127.0.0.1 was started with other founders'));
  }));

test('the same founders with another size are told that it is the size', () =>
  withInside(async (cluster) => {
    const founders = [1, 2, 3].map((n) => cluster.name(n));
    await cluster.start(1, { founders, clusterSize: 3 });
    await cluster.start(2, { founders, clusterSize: 5 });
    await eventually(() => cluster.log.join().includes('was started with another clusterSize'));
  }));

test('a node that has founded its own cluster by clusterSize 1 is named with that', () =>
  withInside(async (cluster) => {
    const founders = [1, 2, 3].map((n) => cluster.name(n));
    await Promise.all([1, 2].map(async (n) => (await cluster.start(n, { founders, clusterSize: 3 })).ready()));
    await cluster.start(3, { clusterSize: 1, founders: founders.slice(2) });
    await eventually(() => cluster.log.join().includes(`as long as ${cluster.name(3)} is started with clusterSize 1`));
  }));
