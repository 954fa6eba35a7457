import assert from 'node:assert/strict';
import { test } from 'node:test';
import { createRecord } from '../../../kv/cluster/record/record.ts';
import { statusOf } from '../../../kv/membership/status.ts';
import { World } from '../kit/cluster-world.ts';
import { times } from '../../kit/soak.ts';

const BUCKET = 'PaxosKV';
const ORDERS = [
  ['n1', 'n2', 'n3'],
  ['n3', 'n1', 'n2'],
  ['n2', 'n3', 'n1'],
] as const;

test('any two of three founders, started in any order, found one cluster and its bucket, and the third fills its seat', () => {
  for (const [seed, [first, second, third]] of ORDERS.entries()) {
    const world = new World({ seed, lossRate: 0.05 });
    world.start(first, BUCKET);
    world.run(3000);
    assert.equal(world.config(first), null, 'one alone founds nothing');
    world.start(second, BUCKET);
    world.run(5000);
    assert.equal(world.config(first)?.members.length, 2);
    assert.equal(world.config(second, BUCKET)?.members.length, 2);
    world.start(third, BUCKET);
    world.run(8000);
    assert.equal(world.config(third)?.members.length, 3);
    assert.equal(world.config(third)?.epoch, 2);
    assert.equal(world.nodes.get(third)?.state?.record.active, true, 'the third merged and votes');
    assert.equal(world.config(first, BUCKET)?.members.length, 3);
    assert.deepEqual(world.conflicts(), []);
    assert.equal(world.clusters.size, 1);
  }
});

test('founders that are started together are members of the founding configuration together', () => {
  const world = new World({ seed: 7 });
  for (const name of ORDERS[0]) world.start(name, BUCKET);
  world.run(3000);
  assert.deepEqual(
    world.config('n1')?.members.map((m) => m.name),
    ['n1', 'n2', 'n3'],
  );
  assert.equal(world.config('n3', BUCKET)?.members.length, 3);
});

test('nodes with different founder lists refuse each other and both lists are shown', () => {
  const world = new World({ seed: 1, founders: (name) => (name === 'n1' ? ['n1', 'n2'] : ['n2', 'n3']) });
  world.start('n1');
  world.start('n2');
  world.run(3000);
  assert.equal(world.clusters.size, 0);
  const log = world.nodes.get('n1')?.log.join('\n') ?? '';
  assert.match(log, /\[n1, n2\]/);
  assert.match(log, /\[n2, n3\]/);
});

test('two of three forget at once: the bucket goes on with what the third has, and waits for it however long it is away', () => {
  const world = new World({ seed: 5 });
  for (const name of ORDERS[0]) world.start(name, BUCKET);
  world.run(3000);
  for (const name of ['n1', 'n2'] as const) {
    world.cut(name, 'n3', true);
    world.crash(name);
    world.start(name, BUCKET);
  }
  world.run(120_000);
  assert.equal(world.config('n1', BUCKET)?.epoch, 1, 'the third may know what was decided');
  for (const name of ['n1', 'n2'] as const) world.cut(name, 'n3', false);
  world.run(5000);
  assert.equal(world.config('n1', BUCKET)?.epoch, 1, 'who holds a lock must have lost it first');
  world.run(20_000);
  const config = world.config('n1', BUCKET);
  assert.deepEqual([config?.epoch, config?.forced], [2, true]);
  assert.deepEqual(
    config?.members.map(({ name, boot }) => `${name} ${boot}`),
    ['n3 1', 'n1 2', 'n2 2'],
  );
  assert.deepEqual(world.conflicts(), []);
});

test('a whole cluster that restarts keeps its identity, and its bucket begins anew when all members are back, not before', () => {
  const world = new World({ seed: 3 });
  for (const name of ORDERS[0]) world.start(name, BUCKET);
  world.run(3000);
  const cluster = world.config('n1')?.cluster;
  for (const name of ORDERS[0]) world.crash(name);
  world.start('n1', BUCKET);
  world.start('n2', BUCKET);
  world.run(5000);
  assert.equal(world.config('n1', BUCKET)?.epoch, 1, 'n3 may hold what was chosen');
  world.start('n3', BUCKET);
  world.run(5000);
  const fresh = world.config('n1', BUCKET);
  assert.equal(fresh?.epoch, 2);
  assert.equal(fresh?.fresh, true);
  assert.deepEqual(
    fresh?.members.map((m) => m.boot),
    [2, 2, 2],
  );
  assert.equal(world.config('n2')?.cluster, cluster);
  assert.ok(world.lost.length > 0);
  assert.match(
    world.nodes.get('n1')?.log.join() ?? '',
    /begins anew, empty: all that held its values \(.*n2.*\) ended/,
  );
});

test('one member that restarted takes its seat again as the new boot', () => {
  const world = new World({ seed: 4 });
  for (const name of ORDERS[0]) world.start(name, BUCKET);
  world.run(3000);
  world.crash('n2');
  world.start('n2', BUCKET);
  world.run(5000);
  assert.equal(world.config('n2', BUCKET)?.epoch, 2);
  assert.equal(world.config('n1', BUCKET)?.members.find((m) => m.name === 'n2')?.boot, 2);
  assert.equal(world.config('n1')?.epoch, 1, 'on the chain of the cluster a restart changes nothing');
});

test('while two nodes found a bucket, and one restarts, the status says what is about to happen', () => {
  const world = new World({ seed: 4, clusterSize: 2, founders: () => ['n1', 'n2'] });
  const said = new Set<string>();
  const listen = (): void => {
    for (let ms = 0; ms < 5000; ms++) {
      world.run(1);
      const state = world.nodes.get('n1')?.state;
      for (const text of state ? statusOf(state).waits : []) said.add(text);
    }
  };
  for (const name of ['n1', 'n2']) world.start(name, BUCKET);
  listen();
  assert.ok(said.has(`bucket ${BUCKET} is about to be founded`), [...said].join('\n'));
  world.crash('n1');
  world.start('n1', BUCKET);
  listen();
  assert.match([...said].join('\n'), /the seat of n1 is about to be taken again/);
  assert.doesNotMatch([...said].join('\n'), /start n1/);
});

/** Starts, crashes and cuts at random, then says what became of it. */
function roughLife(seed: number, options: Partial<ConstructorParameters<typeof World>[0]>): World {
  const world = new World({ seed, lossRate: 0.1, ...options });
  const names = ORDERS[0];
  for (const name of names) world.start(name, BUCKET);
  for (let i = 0; i < 40; i++) {
    const name = names[Math.floor(world.random() * 3)] ?? 'n1';
    const other = names[Math.floor(world.random() * 3)] ?? 'n2';
    const dice = world.random();
    if (dice < 0.3) world.crash(name);
    else if (dice < 0.6 && world.nodes.get(name)?.state === null) world.start(name, BUCKET);
    else if (dice < 0.75 && name !== other) world.cut(name, other, true);
    else if (dice < 0.9 && name !== other) world.cut(name, other, false);
    world.run(100 + world.random() * 400);
  }
  return world;
}

test('through crashes, losses and partitions there is one cluster and one configuration per chain and epoch', () => {
  for (let seed = 1; seed <= times(60); seed++) {
    const world = roughLife(seed, {});
    assert.deepEqual(world.conflicts(), [], `seed ${seed}`);
    assert.ok(world.clusters.size <= 1, `seed ${seed}`);
    world.lossRate = 0;
    for (const a of ORDERS[0]) for (const b of ORDERS[0]) if (a < b) world.cut(a, b, false);
    for (const name of ORDERS[0]) if (world.nodes.get(name)?.state === null) world.start(name, BUCKET);
    world.run(10_000);
    for (const name of ORDERS[0]) assert.equal(world.config(name)?.members.length, 3, `seed ${seed}: ${name} settled`);
    assert.equal(world.clusters.size, 1, `seed ${seed}`);
  }
});

test('negative control: founders whose votes are not durable found two clusters', () => {
  const broken = { remember: () => null };
  let caught = 0;
  for (let seed = 1; seed <= 60; seed++) {
    const world = roughLife(seed, broken);
    if (world.clusters.size > 1 || world.conflicts().length > 0) caught += 1;
  }
  assert.ok(caught > 0, 'the checker sees a second cluster');
});

test('negative control: founders that are whoever is there found two clusters', () => {
  const pairs: Record<string, readonly string[]> = {
    n1: ['n1', 'n2'],
    n2: ['n1', 'n2'],
    n3: ['n3', 'n4'],
    n4: ['n3', 'n4'],
  };
  const halves = (founders: (name: string) => readonly string[]): World => {
    const world = new World({ seed: 1, founders });
    for (const name of Object.keys(pairs)) world.start(name);
    for (const a of ['n1', 'n2']) for (const b of ['n3', 'n4']) world.cut(a, b, true);
    world.run(5000);
    return world;
  };
  assert.equal(halves((name) => pairs[name] ?? []).clusters.size, 2);
  assert.equal(halves(() => ORDERS[0]).clusters.size, 1, 'a fixed list founds one');
});

test('negative control: a record that forgets the missing member lets two of three throw away what the third holds', () => {
  const world = new World({
    seed: 5,
    remember: (record) => {
      const configs =
        record.buckets[BUCKET]?.configs.map((c) => ({ ...c, members: c.members.filter((m) => m.name !== 'n3') })) ?? [];
      const vote = record.buckets[BUCKET]?.vote ?? createRecord('n', 'i').system.vote;
      return { ...record, buckets: { [BUCKET]: { configs, vote } } };
    },
  });
  for (const name of ORDERS[0]) world.start(name, BUCKET);
  world.run(3000);
  world.crash('n1');
  world.crash('n2');
  world.start('n1', BUCKET);
  world.start('n2', BUCKET);
  world.cut('n1', 'n3', true);
  world.cut('n2', 'n3', true);
  world.run(5000);
  assert.equal(world.config('n1', BUCKET)?.fresh, true);
});

test('of three founders of five seats two may restart: the one that is left gives its state to one after the other', () => {
  const names = ['n1', 'n2', 'n3', 'n4', 'n5'];
  const world = new World({ seed: 9, clusterSize: 5, founders: () => names });
  for (const name of ['n1', 'n2', 'n3']) world.start(name, BUCKET);
  world.run(3000);
  assert.equal(world.config('n1', BUCKET)?.members.length, 3);
  for (const name of ['n1', 'n2']) world.crash(name);
  for (const name of ['n1', 'n2']) world.start(name, BUCKET);
  world.run(10_000);
  const { members: M = [] } = world.config('n3', BUCKET) ?? {};
  assert.deepEqual(M.map((m) => `${m.name} ${m.boot}`).sort(), ['n1 2', 'n2 2', 'n3 1']);
  assert.deepEqual(world.lost, []);
});

test('a founder that cannot save is named by the one that waits for it', () => {
  const world = new World({ seed: 1 });
  for (const name of ['n1', 'n2']) world.start(name);
  world.input('n2', { kind: 'unsaved', why: 'ENOSPC' });
  world.run(5000);
  const { waits } = statusOf(world.nodes.get('n1')?.state ?? assert.fail());
  assert.equal(waits.length, 1);
  assert.match(waits.join(), /no cluster yet.* n2 cannot write to the data directory/);
});

test('no step of a bucket is said to be about to happen while the cluster has no quorum to decide it', () => {
  let isFirst = true;
  const world = new World({
    seed: 4,
    clusterSize: 1,
    founders: () => ['n1'],
    remember: () => null,
    mayFound: () => isFirst,
  });
  for (const name of ['n1', 'n2']) world.start(name, BUCKET);
  world.run(5000);
  isFirst = false;
  world.crash('n1');
  world.start('n1', BUCKET);
  world.run(5000);
  const { waits } = statusOf(world.nodes.get('n1')?.state ?? assert.fail());
  assert.match(waits.join('\n'), /the seat of n1 needs a quorum of the cluster to be taken again/);
});
