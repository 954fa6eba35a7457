/** The life cycle of a node's lease, in simulated time. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { LEASES, leaseTimes } from '../../../../kv/coordination/leases/lease.ts';
import { Cluster, withLock } from '../../../../kv/index.ts';
import { countOperations, withWorld, type LeaseWorld } from '../../kit/lease-world.ts';
import { isSoak } from '../../../kit/soak.ts';

const tokenOn = (world: LeaseWorld, node: number): Promise<number> =>
  world.on(node, () => withLock('key', ({ token }) => token));

test('an idle node has no lease and causes no operations', (context) =>
  withWorld({}, async (world) => {
    const taken = countOperations(context);
    const assertIdle = async (): Promise<void> => {
      assert.equal(await world.countRegisters(2, LEASES), 0);
      taken();
      await world.advance(120_000);
      assert.deepEqual(taken(), { reads: 0, leaseWrites: 0, otherWrites: 0 });
    };
    await assertIdle();

    const holder = await world.hold(1, 'key');
    assert.equal(await world.countRegisters(2, LEASES), 1);
    assert.ok(taken().leaseWrites > 0);
    holder.release();
    await world.advance(7000);
    await assertIdle();
    await tokenOn(world, 1);
  }));

for (const [holderMs, otherMs] of [
  [20_000, 250],
  [250, 20_000],
  [5000, 5000],
] as const) {
  test(`a partitioned holder with leaseMs ${holderMs} stops before a node with leaseMs ${otherMs} takes over`, () =>
    withWorld({ optionsOf: (node) => ({ leaseMs: node === 1 ? holderMs : otherMs }) }, async (world) => {
      const holder = await world.hold(1, 'key');
      const waiter = world.request(2, 'key');
      await world.advance(isSoak ? 30_000 : Math.max(2000, 1.1 * holderMs));
      assert.deepEqual([holder.abortedAtMs, waiter.grantedAtMs], [null, null]);

      world.isolate(1);
      const failedAtMs = world.nowMs;
      const grantedAtMs = await world.granted(waiter);
      assert.ok((holder.abortedAtMs ?? Infinity) + leaseTimes(holderMs).stopMs < grantedAtMs);
      assert.ok(grantedAtMs - failedAtMs < 1.02 * holderMs + 150, `took ${grantedAtMs - failedAtMs} ms`);
    }));
}

/** Resolves to the time between the holder's stop and the next grant, if the holder's clock is slow by `rho`. */
async function marginWithDrift(rho: number): Promise<number> {
  let marginMs = 0;
  await withWorld({ optionsOf: () => ({ leaseMs: 20_000 }) }, async (world) => {
    for (const site of world.sites) world.crash(site, true);
    for (const site of world.sites) Object.assign(site, { rate: site.place === 0 ? 1 - rho : 1 + rho });
    await world.startReady(1, 2, 3);
    const holder = await world.hold(1, 'key');
    const waiter = world.request(2, 'key');
    await world.advance(10_000);
    world.isolate(1);
    const grantedAtMs = await world.granted(waiter);
    marginMs = grantedAtMs - (holder.abortedAtMs ?? Infinity) - leaseTimes(20_000).stopMs;
  });
  return marginMs;
}

test('holders do not overlap with a clock rate error of 1.5 %, but they do with 5 %', async () => {
  assert.ok((await marginWithDrift(0.015)) > 0);
  assert.ok((await marginWithDrift(0.05)) < 0);
});

test('a holder whose machine has slept past its deadline detects that before any timer or message', () =>
  withWorld({}, async (world) => {
    const holder = await world.hold(1, 'key');
    const waiter = world.request(2, 'key');
    world.life(1).freeze(true);
    await world.granted(waiter);
    world.isolate(1);
    world.life(1).thaw();
    assert.equal(holder.hold.remainingMs(), 0);
    assert.notEqual(holder.hold.state, 'held');

    await world.until(() => holder.hold.state === 'lost', leaseTimes(5000).renewMs + 50);
    world.network.heal();
    waiter.release();
    assert.ok((await tokenOn(world, 1)) > (waiter.hold?.token ?? Infinity));
  }));

test('a holder whose machine sleeps briefly keeps its lock', () =>
  withWorld({}, async (world) => {
    const holder = await world.hold(1, 'key');
    const waiter = world.request(2, 'key');
    world.life(1).freeze(true);
    await world.advance(2500);
    world.life(1).thaw();
    await world.advance(20_000);
    assert.deepEqual([holder.hold.state, waiter.grantedAtMs], ['held', null]);
  }));

/** Uses up versions first, so that a store that counts from the same start again would give a lower token. */
async function lateToken(world: LeaseWorld, node: number): Promise<number> {
  let token = 0;
  for (let i = 0; i < 30; i++) {
    const next = await tokenOn(world, node);
    assert.ok(Number.isSafeInteger(next) && next > token);
    token = next;
  }
  return token;
}

test('lock tokens continue above the old ones after a new bootstrap', () =>
  withWorld({}, async (world) => {
    const [id, before] = [world.quorate(1).status?.cluster, await lateToken(world, 1)];
    for (const site of world.sites) world.crash(site, true);
    for (const site of world.sites) site.directories.clear();
    await world.startReady(1, 2, 3);
    assert.notEqual(world.quorate(1).status?.cluster, id);
    const after = await tokenOn(world, 1);
    assert.ok(Number.isSafeInteger(after) && after > before);
  }));

test('after a force reset, lock tokens continue above those that only the lost members knew', () =>
  withWorld({}, async (world) => {
    world.isolate(1);
    const before = await lateToken(world, 2);
    for (const node of [2, 3]) world.crash(world.site(node), false);
    const cluster = world.quorate(1).status?.cluster ?? '';
    await world.on(1, () => Cluster.forceReset({ cluster, members: [world.site(1).name] }));
    const after = await tokenOn(world, 1);
    assert.ok(Number.isSafeInteger(after) && after > before);
  }));
