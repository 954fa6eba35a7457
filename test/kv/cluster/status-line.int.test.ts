import assert from 'node:assert/strict';
import { test } from 'node:test';
import { StatusLog, type Sight } from '../../../kv/cluster/status-line.ts';
import { STARTUP_MS } from '../../../kv/cluster/words/wait-log.ts';
import { isAnswered } from '../../../kv/membership/status.ts';
import { Cluster, createMemoryStorage } from '../../../kv/index.ts';
import type { ClusterStatus, MemberStatus, Quorate } from '../../../kv/index.ts';
import { eventually, PATIENT, settled, withInside } from '../kit/cluster-inside.ts';

/** As n1 sees a cluster of three with these others, and these clients. */
function sight(others: readonly number[], clients: readonly string[] = [], isStuck = false): Sight {
  const members = [1, 2, 3].map((number) => ({
    name: `n${number}`,
    state: (number === 1 || others.includes(number) ? 'active' : 'missing') as MemberStatus['state'],
  }));
  const connected = others.length + 1;
  const status: ClusterStatus = {
    node: 'n1',
    cluster: 'c',
    hasQuorum: connected >= 2,
    connected,
    clusterSize: 3,
    members: ['n1', 'n2', 'n3'],
    waits: [],
    configuration: { epoch: 1, seats: 3, quorum: 2, members },
    clients,
    buckets: [],
    resets: [],
  };
  return {
    status,
    works: status.hasQuorum && !isStuck,
    peers: [...others.map((number) => `n${number}`), ...clients],
    configuredSize: 3,
  };
}

/** The code, counts and changes of each line for these sights, which follow each other by 600 ms. */
function linesFrom(startMs: number, sights: readonly Sight[]): (string | null)[] {
  const log = new StatusLog();
  log.line(sight([]), 0);
  return sights.map((one, i) => {
    const event = log.line(one, startMs + 600 * i);
    if (event === null) return null;
    assert.ok('hasQuorum' in event);
    const changes = Object.entries(event).filter(([, value]) => Array.isArray(value) && value.length > 0);
    return [event.code, `${event.connected}/${event.clusterSize}`, ...changes.map((change) => change.join('='))].join(
      ' ',
    );
  });
}

const linesOf = (...sights: Sight[]): (string | null)[] => linesFrom(STARTUP_MS, sights);

test('the line names the nodes that joined and left', () => {
  assert.deepEqual(linesOf(sight([]), sight([2, 3]), sight([2]), sight([3]), sight([3])), [
    'cluster_changed 1/3',
    'quorum_reached 3/3 joined=n2,n3',
    'cluster_changed 2/3 left=n3',
    'cluster_changed 2/3 joined=n3 left=n2',
    null,
  ]);
});

test('a node that joins is reported once it votes, or after a second without a vote', () => {
  const [two, joined] = [sight([2]), sight([2], ['n3'])];
  assert.deepEqual(linesOf(two, joined, sight([2, 3])).slice(1), [null, 'cluster_changed 3/3 joined=n3']);
  assert.deepEqual(linesOf(two, joined, joined, joined).slice(1), [null, null, 'cluster_changed 2/3 joined=n3']);
});

test('during startup the steps towards a full cluster are not logged, but a lost quorum is', () => {
  assert.deepEqual(linesFrom(0, [sight([]), sight([2]), sight([2], ['n3']), sight([2, 3]), sight([])]), [
    null,
    'quorum_reached 2/3 joined=n2',
    null,
    'cluster_changed 3/3 joined=n3',
    'quorum_lost 1/3 left=n2,n3',
  ]);
});

test('and who took a seat or lost one, and a new size', () => {
  const before = sight([2, 3], ['n4']);
  const after = (changes: Partial<ClusterStatus>): unknown =>
    linesOf(before, { ...before, status: { ...before.status, ...changes } })[1];
  assert.equal(after({ members: ['n1', 'n3', 'n4'] }), 'cluster_changed 3/3 promoted=n4 demoted=n2');
  assert.equal(after({ clusterSize: 5 }), 'cluster_changed 3/5');
});

test('a count that changes at the founding, or with a seat that is taken again, has its name too', () => {
  const all = sight([2, 3]);
  const seen = (changes: Partial<ClusterStatus>): Sight => ({ ...all, status: { ...all.status, ...changes } });
  const [unfounded, founded] = [seen({ configuration: null }), seen({ connected: 2, clients: ['n3'] })];
  assert.equal(linesOf(unfounded, founded)[1], 'cluster_changed 2/3 demoted=n3');
  const members = [{ name: 'n3', state: 'restarted' }] as const;
  const blank = seen({ connected: 2, configuration: { epoch: 1, seats: 3, quorum: 2, members } });
  assert.equal(linesOf(blank, all)[1], 'cluster_changed 3/3 promoted=n3');
});

test('a node without a folder that meets another size is told where a reset belongs', () =>
  withInside(async (cluster) => {
    await cluster.start(1, { clusterSize: 1 });
    await cluster.start(2);
    await eventually(() => cluster.log.some((line) => line.includes('agreed on 1')));
    assert.match(
      cluster.log.join(),
      /stop all its nodes.*quorate reset --data-dir.*with dataDir: null its stop does that/,
    );
  }));

test('also before the founding, and it counts the founders that are here', () =>
  withInside(async (cluster) => {
    const logged = (fields: object): Promise<unknown> =>
      eventually(() => cluster.logged.has('cluster_changed', { node: cluster.name(1), clusterSize: 5, ...fields }));
    await cluster.start(1, { clusterSize: 5 });
    const second = await cluster.start(2, { clusterSize: 5 });
    await logged({ connected: 2, joined: [cluster.name(2)] });
    await cluster.crash(second);
    await logged({ connected: 1, left: [cluster.name(2)] });
  }));

test('that connected members do not answer is told when it lasts', () => {
  const [well, stuck] = [sight([2]), sight([2], [], true)];
  assert.deepEqual(linesOf(well, stuck, stuck, well).slice(1), [null, null, null]);
  assert.deepEqual(linesOf(well, stuck, stuck, stuck, stuck, well).slice(3), [
    'quorum_lost 2/3',
    null,
    'quorum_reached 2/3',
  ]);
});

test('a store that waits for good does not log quorum:yes, nor does one that cannot start', async () => {
  for (const isFull of [false, true])
    await withInside(async (cluster) => {
      const kept = createMemoryStorage();
      const recordStorage = { ...kept };
      const nodes = await Promise.all([cluster.start(1), cluster.start(2, { recordStorage }), cluster.start(3)]);
      await settled(...nodes);
      for (const node of nodes.slice(isFull ? 1 : 0).reverse()) await cluster.crash(node);
      cluster.log.length = 0;
      if (isFull) recordStorage.save = () => Promise.reject(new Error('ENOSPC'));
      else await cluster.start(1);
      const starting = cluster.start(2, { recordStorage });
      const isTold = (line: string): boolean => /^2: .*\[cluster:2\/3\]/.test(line);
      await eventually(() => cluster.log.some(isTold));
      const told = cluster.log.join('\n');
      recordStorage.save = kept.save;
      await starting;
      assert.doesNotMatch(told, /quorum:yes/);
    });
});

for (const [clusterSize, code, fields] of [
  [3, 'cluster_size_differs', { configuredSize: 3, clusterSize: 4 }],
  [4, 'cluster_size_matches', { clusterSize: 4 }],
] as const)
  test(`a node that has missed a resize to 4 is told whether clusterSize ${clusterSize} is right`, () =>
    withInside(async (cluster) => {
      const [first, , third] = (await cluster.startSettled(1, 2, 3)) as [Quorate, Quorate, Quorate];
      await cluster.start(4);
      await cluster.crash(third);
      await first.node.run(() => Cluster.resizeCluster(4));
      await cluster.start(3, { clusterSize });
      await eventually(() => cluster.logged.has(code, { node: cluster.name(3), ...fields }));
    }));

test('a member starts with the size that it is told to, although its founders are too few for that', () =>
  withInside(async (cluster) => {
    const founders = [cluster.name(1), cluster.name(2)];
    const [first, second] = (await cluster.startSettledWith({ founders }, 1, 2, 3)) as [Quorate, Quorate];
    await cluster.start(4, { founders, clusterSize: 4 });
    await first.node.run(() => Cluster.resizeCluster(4));
    await cluster.crash(second);
    await (await cluster.start(2, { founders, clusterSize: 4 })).ready();
  }));

test('where there is no cluster such founders found none, and say why', () =>
  withInside(async (cluster) => {
    const options = { founders: [cluster.name(1), cluster.name(2)], clusterSize: 4 };
    const [first] = await Promise.all([cluster.start(1, options), cluster.start(2, options)]);
    await eventually(() => first.status?.connected === 2 && cluster.log.join().includes('cannot found one of 4'));
    assert.equal(first.status?.cluster, null);
  }));

test('so is a new node that first hears of the old size', () => {
  const [log, { status, peers }] = [new StatusLog(), sight([2])];
  const lineOf = (changes: Partial<ClusterStatus>, works: boolean): unknown =>
    log.sizeLine({ status: { ...status, ...changes }, works, peers, configuredSize: 4 });
  assert.deepEqual([lineOf({ configuration: null }, false), lineOf({}, false)], [null, null]);
  assert.deepEqual(lineOf({ sizeDiffers: 'words' }, true), {
    code: 'cluster_size_differs',
    configuredSize: 4,
    clusterSize: 3,
    detail: 'words',
  });
  assert.equal(lineOf({ sizeDiffers: 'other words' }, true), null, 'a resize that it sees is no surprise');
});

test('a reset by force that leaves fewer seats than the node was started with says so, once', () =>
  withInside(async (cluster) => {
    const nodes = await cluster.startSettled(1, 2, 3);
    for (const node of nodes) await cluster.crash(node);
    const first = await cluster.start(1);
    await first.node.run(() =>
      Cluster.forceReset({ cluster: first.status?.cluster ?? '', members: [cluster.name(1)] }),
    );
    await eventually(() => /yes\] \[cluster:1\/1/.test(cluster.log.join()));
    assert.equal(cluster.logged.all('cluster_size_differs', { configuredSize: 3, clusterSize: 1 }).length, 1);
  }));

test('the restart of an only member is no loss while its locks are waited for', () =>
  withInside(async (cluster) => {
    const options = { ...PATIENT, clusterSize: 1, founders: [cluster.name(1)] };
    const [member, client] = [await cluster.start(1, options), await cluster.start(2, options)];
    await client.ready();
    for (const node of [client, member]) await cluster.crash(node);
    const again = await cluster.start(1, options);
    await eventually(() => /Paxtor has one member, which was started again/.test(again.status?.waits.join() ?? ''));
  }));

test('a bucket whose members are all missing counts when this node runs it, be it without a seat', () => {
  const { status } = sight([2, 3]);
  const left = { bucket: 'jobs', epoch: 1, seats: 1, quorum: 1, members: [{ name: 'n9', state: 'missing' }] } as const;
  assert.equal(isAnswered({ ...status, buckets: [{ ...left, merging: [], notRunHere: true }] }), true);
  assert.equal(isAnswered({ ...status, buckets: [{ ...left, merging: [] }] }), false);
  assert.equal(isAnswered({ ...status, buckets: [{ ...left, merging: [{ name: 'n1', merged: 0 }] }] }), false);
});
