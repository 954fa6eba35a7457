/**
 * How soon a lock is granted again after its holder's node has failed or stopped, in simulated time and with the
 * default lease.
 */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { LEASE_MS_DEFAULT as T, LEASES } from '../../../../kv/coordination/leases/lease.ts';
import { lockSelector } from '../../../../kv/coordination/lock-server/queue.ts';
import { Paxtor, withLock, type WithLockOptions } from '../../../../kv/index.ts';
import { withWorld, type Claim, type LeaseWorld } from '../../kit/lease-world.ts';
import { isSoak } from '../../../kit/soak.ts';

/** A few round trips. */
const IMMEDIATE_MS = 150;
const HOUR_MS = 3_600_000;

function assertBetween(ms: number, least: number, most: number): void {
  assert.ok(ms >= least && ms <= most, `${ms} ms is not between ${least} and ${most} ms`);
}

/** Node 1 holds the lock, and the returned request waits for it. */
async function contend(world: LeaseWorld, waiterNode: number, options?: WithLockOptions): Promise<Claim> {
  await world.hold(1, 'key', options);
  const waiter = world.request(waiterNode, 'key');
  await world.advance(3000);
  assert.equal(waiter.grantedAtMs, null);
  return waiter;
}

async function msUntilGranted(world: LeaseWorld, waiter: Claim): Promise<number> {
  const { nowMs } = world;
  return (await world.granted(waiter)) - nowMs;
}

const FAILURES: Record<string, (world: LeaseWorld) => void> = {
  'a crash that closes its connections': (world) => world.crash(world.site(1), true),
  'a silent crash': (world) => world.crash(world.site(1), false),
  'a partition': (world) => world.isolate(1),
};

for (const [role, node] of Object.entries({ voter: 2, 'non-voting node': 4 })) {
  for (const [failure, fail] of Object.entries(FAILURES)) {
    test(`a ${role} takes over between 0.8 and about 1 lease after ${failure}`, async () => {
      for (const phaseMs of isSoak ? [0, 330, 660, 950] : [0, 950]) {
        await withWorld({ nodes: 4, seed: 1 + phaseMs }, async (world) => {
          const waiter = await contend(world, node);
          await world.advance(phaseMs);
          fail(world);
          assertBetween(await msUntilGranted(world, waiter), T - T / 5, 1.01 * T + IMMEDIATE_MS);
        });
      }
    });
  }

  test(`a ${role} takes over from a fenced holder as soon as its connections close`, () =>
    withWorld({ nodes: 4 }, async (world) => {
      const waiter = await contend(world, node, { takeover: 'fenced' });
      world.crash(world.site(1), true);
      assertBetween(await msUntilGranted(world, waiter), 0, IMMEDIATE_MS);
    }));

  test(`a ${role} takes over from a silent fenced holder after two missed renewals`, () =>
    withWorld({ nodes: 4 }, async (world) => {
      const waiter = await contend(world, node, { takeover: 'fenced' });
      world.isolate(1);
      assertBetween(await msUntilGranted(world, waiter), T / 5, 0.4 * T + IMMEDIATE_MS);
    }));
}

test('a lock is granted again at once when its function ends during a graceful shutdown', () =>
  withWorld({}, async (world) => {
    const waiter = await contend(world, 2);
    const stopped = world.stop(world.site(1));
    assertBetween(await msUntilGranted(world, waiter), 0, IMMEDIATE_MS);
    await world.finish(stopped);
    assert.equal(await world.countRegisters(2, LEASES), 1);
  }));

test('after a graceful shutdown, the lock of a process is granted again once the process has had time to stop', () =>
  withWorld({}, async (world) => {
    let endedAtMs = Infinity;
    world.quorate(1).node.spawn(async (self) => {
      self.signal.addEventListener('abort', () => (endedAtMs = world.nowMs));
      await Paxtor.lock('key');
      await self.receive();
    });
    await world.advance(1000);
    const waiter = world.request(2, 'key');
    await world.advance(1000);
    const stopped = world.stop(world.site(1));
    assertBetween(await msUntilGranted(world, waiter), 0, 0.09 * T + IMMEDIATE_MS);
    assert.ok(endedAtMs < world.nowMs);
    await world.finish(stopped);
  }));

for (const isSameDirectory of [true, false]) {
  const name = isSameDirectory
    ? 'a node that reopens its data directory frees the locks of its previous incarnation at once'
    : 'a node with the same name and another data directory waits for the lease';
  test(name, () =>
    withWorld({ optionsOf: () => ({ leaseMs: 60_000 }) }, async (world) => {
      const waiter = await contend(world, 2);
      world.crash(world.site(1), true);
      if (!isSameDirectory) world.site(1).directories.clear();
      world.start(world.site(1));
      const ms = await msUntilGranted(world, waiter);
      if (isSameDirectory) assertBetween(ms, 0, 500);
      else assertBetween(ms, 48_000, 61_000);
    }),
  );
}

test('the only node of a cluster gets its own locks back at once after a crash', () =>
  withWorld({ nodes: 1 }, async (world) => {
    await world.hold(1, 'key');
    world.crash(world.site(1), true);
    await world.startReady(1);
    assertBetween(await msUntilGranted(world, world.request(1, 'key')), 0, IMMEDIATE_MS);
  }));

const LONG_AGO: Record<string, number> = isSoak ? { 'an hour': HOUR_MS } : { 'three minutes': 180_000 };

for (const [when, agoMs] of Object.entries<number>({ 'ten seconds': 10_000, ...LONG_AGO })) {
  test(`the locks of a node that died ${when} ago are free without a wait, also for a node that starts now`, () =>
    withWorld({ nodes: 4 }, async (world) => {
      await world.finish(world.stop(world.site(4)));
      for (const key of ['wait 2', 'wait 4', 'try 2', 'try 4']) await world.hold(1, key);
      world.crash(world.site(1), false);
      await world.advance(agoMs);
      world.start(world.site(4));
      await world.until(() => world.site(4).quorate?.health().ready === true);
      for (const node of [4, 2]) {
        assert.ok(await world.on(node, () => withLock(`try ${node}`, { ifAvailable: true }, (hold) => hold !== null)));
        assertBetween(await msUntilGranted(world, world.request(node, `wait ${node}`)), 0, IMMEDIATE_MS);
      }
    }));
}

const ENDINGS: Record<string, (world: LeaseWorld) => unknown> = {
  crashed: (world) => world.crash(world.site(1), false),
  'been restarted gracefully': (world) => world.finish(world.stop(world.site(1))).then(() => world.startReady(1)),
};

for (const [ending, end] of Object.entries(ENDINGS)) {
  test(`the entries of a node that has ${ending} are swept, and those of live nodes stay`, () =>
    withWorld({}, async (world) => {
      // Every node also sweeps once after its start.
      await world.advance(100_000);
      const kept = await world.hold(2, 'kept');
      world.quorate(1).node.spawn(async (self) => {
        for (let i = 0; i < 20; i++) await Paxtor.lock(i);
        await self.receive();
      });
      await world.advance(2000);
      assert.equal(await world.countRegisters(3, lockSelector()), 21);
      await end(world);
      await world.advance(100_000);
      assert.equal(await world.countRegisters(3, lockSelector()), 1);
      assert.equal(await world.countRegisters(3, LEASES), 1);
      assert.equal(kept.hold.state, 'held');
    }));
}
