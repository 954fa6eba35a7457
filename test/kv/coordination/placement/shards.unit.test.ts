/** Actors are placed by shard, and each shard has one owner among the hosts of its type. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { channelAt } from '../../../../kv/actors/client/channel.ts';
import { ACTOR_SHARDS, assignShards, shardOfActor } from '../../../../kv/coordination/placement/choice.ts';
import { ownerOf } from '../../../../kv/shards/shard-map.ts';
import { innerOf } from '../../../../runtime/internal.ts';
import { Counter, keysUpTo, simulateActors, TYPE } from '../../actors/kit.ts';

const SHARDS = Array.from({ length: ACTOR_SHARDS }, (_, shard) => shard);

test('the shard of a key never changes, because it is stored', () => {
  assert.equal(ACTOR_SHARDS, 256);
  const keys = ['', 'a', 'A', 'user-1', 'user-2', 'é', '😀', '\ud800', 'x'.repeat(1024)];
  assert.deepEqual(keys.map(shardOfActor), [11, 179, 148, 236, 209, 105, 38, 238, 98]);
});

test('similar keys are spread over all shards', () => {
  const shards = keysUpTo(100 * ACTOR_SHARDS).map(shardOfActor);
  const counts = SHARDS.map((shard) => shards.filter((one) => one === shard).length);
  assert.ok(Math.min(...counts) > 60 && Math.max(...counts) < 140, String(counts));
});

test('no host gets much more than its share of the shards, and few other shards move when a host leaves', () => {
  assert.deepEqual(assignShards([], String), []);
  for (const count of [2, 3, 8, 50, 300]) {
    const hosts = keysUpTo(count);
    const owners = assignShards(hosts, String);
    const shareMax = Math.ceil((1.25 * ACTOR_SHARDS) / count);
    assert.equal(owners.length, ACTOR_SHARDS);
    assert.deepEqual(assignShards(hosts.toReversed(), String), owners);
    for (const host of hosts) assert.ok(owners.filter((owner) => owner === host).length <= shareMax);
    const after = assignShards(hosts.slice(1), String);
    const moved = owners.filter((owner, shard) => owner !== hosts[0] && owner !== after[shard]);
    assert.ok(moved.length <= shareMax, `${moved.length} shards moved between ${count} hosts`);
  }
});

test('actors run on the owner of their shard, and a host gains and loses shards as others leave and join', () =>
  simulateActors(Counter, {}, async ({ cluster, subjects }) => {
    const [n1, , n3] = cluster.nodes;
    /** Resolves to the number of shards that the first node has. */
    const checkPlacement = async (): Promise<number> => {
      await cluster.advance(3000);
      const keys = keysUpTo(30);
      const pids = await n1.run(() => Promise.all(keys.map((key) => subjects.pid(key))));
      const map = await n1.run((self) => channelAt(innerOf(self).scheduler, TYPE).router.map.read());
      assert.deepEqual(
        pids.map(({ node }) => node),
        keys.map((key) => ownerOf(map, shardOfActor(key))?.node),
      );
      assert.ok(SHARDS.every((shard) => ownerOf(map, shard) !== null));
      return SHARDS.filter((shard) => ownerOf(map, shard)?.node === n1.quorate.node.name).length;
    };
    await n1.run(() => subjects.pid('a'));
    const ofThree = await checkPlacement();
    await cluster.stop(n3);
    const ofTwo = await checkPlacement();
    await cluster.restart(n3);
    assert.ok(ofThree < ofTwo && (await checkPlacement()) < ofTwo);
  }));
