/** A vote on who is a member is saved before it is given: however long that takes, the members come to agree. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { Patience } from '../../../kv/bucket/proposer/patience.ts';
import { PaxosKV } from '../../../kv/index.ts';
import { createRead } from '../../../kv/paxos/operation.ts';
import { SlowWorld } from '../kit/slow-world.ts';

for (const [nodes, saveMs] of [
  [3, 600],
  [5, 600],
  [3, 2000],
] as const) {
  test(`${nodes} nodes whose saves take ${saveMs} ms found a cluster, and one that restarts votes again`, async (t) => {
    const log: string[] = [];
    const world = new SlowWorld(1, saveMs, nodes, {
      clusterSize: nodes,
      logger: (_level, text) => log.push(text),
      storage: 'memory',
    });
    t.after(() => world.end());
    for (const site of world.sites) world.start(site);
    assert.ok((await world.untilReady(120 * saveMs)) < Infinity, 'no cluster');
    assert.equal(log.filter((line) => /saving the boot record .* takes \d+ ms/.test(line)).length, nodes);
    for (const site of world.sites.slice(0, 1)) {
      world.crash(site, true);
      world.start(site);
    }
    assert.ok((await world.untilReady(30 * saveMs)) < Infinity, 'it does not vote');
  });
}

for (const [who, place] of Object.entries({ 'a member': 0, 'a node without a seat': 3 })) {
  test(`${who} writes although a sync takes longer than an attempt is waited for at first`, async (t) => {
    const world = new SlowWorld(1, 1, 4, { clusterSize: 3, storage: 'disk' });
    t.after(() => world.end());
    await world.slowDownTo(1200);
    for (const key of [1, 2, 3]) {
      const put = world.sites[place]?.quorate?.node.run(() => PaxosKV.put(key, 'value'));
      assert.deepEqual(await world.settled(put), { ok: true, value: 'value' });
    }
  });
}

test('a start that goes on may take minutes, the first and the next, and says where it is', async (t) => {
  const log: string[] = [];
  const buckets = Array.from({ length: 32 }, (_, i) => `bucket${i}`);
  const world = new SlowWorld(1, 1000, 1, {
    clusterSize: 1,
    storage: 'disk',
    buckets,
    logger: (_, _text, { code, step }) => log.push(`${code} ${step}`),
  });
  t.after(() => world.end());
  for (const site of [...world.sites, ...world.sites]) {
    world.start(site);
    const tookMs = await world.untilReady(900_000);
    assert.ok(site.quorate && tookMs > 120_000 && tookMs < Infinity, `${tookMs} ms`);
    assert.match(log.splice(0).join('\n'), /^store_start_slow the values in /m);
    world.crash(site, true);
  }
});

test('the only member stays until its heir has the values, while each step takes seconds', async (t) => {
  const world = new SlowWorld(1, 1, 2, { clusterSize: 1, founders: ['n1@127.0.0.1'], storage: 'memory' });
  t.after(() => world.end());
  await world.slowDownTo(7000);
  const [member, heir] = world.sites;
  assert.ok(member && heir?.quorate);
  await world.settled(heir.quorate.node.run(() => PaxosKV.put('key', 1)));
  await world.settled(world.stop(member));
  assert.deepEqual(await world.settled(heir.quorate.node.run(() => PaxosKV.get('key'))), { ok: true, value: 1 });
});

test('attempts get longer by a quorum that is late, not by silence or by one member; and shorter again', () => {
  const patience = new Patience();
  const attempt = { ...createRead('key'), isExposed: true };
  patience.onBackOff({ ...attempt, refused: 1 }, 500);
  patience.onHeard(attempt.ballot.round);
  patience.onBackOff(attempt, 500);
  assert.equal(patience.limits.attemptMs, 500);
  patience.onHeard(attempt.ballot.round);
  assert.equal(patience.limits.attemptMs, 1500);
  for (let i = 0; i < 12; i++) patience.onDone(attempt, 1);
  assert.equal(patience.limits.attemptMs, 500);
});

test('a member that stops with a full disk, beside another, does not start its buckets anew meanwhile', async (t) => {
  const log: string[] = [];
  const world = new SlowWorld(1, 1, 5, {
    clusterSize: 3,
    storage: 'disk',
    logger: (_, _text, { code }) => log.push(code),
  });
  t.after(() => world.end());
  await world.slowDownTo(20);
  const [, full, other] = world.sites;
  assert.ok(full && other);
  full.fullDisk = 1;
  for (const disk of full.folders.values()) disk.freeBytes = 0;
  await world.settled(Promise.all([world.stop(full), world.stop(other)]));
  assert.doesNotMatch(log.join('\n'), /child_start_failed/);
});
