/** With the default lease, locks survive stalls of 2.5 s and floods of other operations. Time is simulated. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { PaxosRegisters } from '../../../../kv/backends/paxos.ts';
import { bytesOf, registerKey, type Registers } from '../../../../kv/backends/registers.ts';
import { LEASE_MS_DEFAULT, leaseTimes } from '../../../../kv/coordination/leases/lease.ts';
import { kv, withLock } from '../../../../kv/index.ts';
import { isSoak, times } from '../../../kit/soak.ts';
import { withWorld, type LeaseWorld } from '../../kit/lease-world.ts';

const { renewMs, validMs } = leaseTimes(LEASE_MS_DEFAULT);
/** Offsets from the sending of a renewal. They are dense where a renewal is in flight or about to be sent. */
const PHASES_MS = isSoak
  ? [...Array.from({ length: 20 }, (_, i) => i), ...Array.from({ length: 49 }, (_, i) => 20 * (i + 1)), 999]
  : [0, 5, 12, 500, 999];

type Stall = (world: LeaseWorld, ms: number) => Promise<void>;

function inDisks(...nodes: number[]): Stall {
  return (world, ms) => {
    for (const node of nodes) world.site(node).diskBackMs = world.nowMs + ms;
    return world.advance(ms);
  };
}

function inNetwork(...nodes: number[]): Stall {
  return async (world, ms) => {
    for (const node of nodes) world.isolate(node);
    await world.advance(ms);
    world.network.heal();
  };
}

function inCpu(...nodes: number[]): Stall {
  return async (world, ms) => {
    for (const node of nodes) world.life(node).freeze();
    await world.advance(ms);
    for (const node of nodes) world.life(node).thaw();
  };
}

/** Node 1 is a voter and node 4 is not. */
const stallsOf = (holder: number): Record<string, Stall> => ({
  'the disks of two nodes': inDisks(2, 3),
  'the disks of all nodes': inDisks(1, 2, 3, 4),
  "the holder's network": inNetwork(holder),
  'the whole network': inNetwork(1, 2, 3, 4),
  "the holder's CPU": inCpu(holder),
  'the CPUs of two other nodes': inCpu(2, 3),
  'the CPUs of all nodes': inCpu(1, 2, 3, 4),
});

for (const [role, node] of Object.entries({ voter: 1, 'non-voting node': 4 })) {
  for (const [where, stall] of Object.entries(stallsOf(node))) {
    test(`a ${role} keeps its lock through a stall of 2.5 s in ${where}, but not through a stall of 6 s`, async () => {
      for (let seed = 1; seed <= times(3); seed++) {
        await withWorld({ nodes: 4, seed }, async (world) => {
          const holder = await world.hold(node, 'key');
          const waiter = world.request(2, 'key');
          for (const phaseMs of PHASES_MS) {
            await world.advance(3000);
            const sinceRenewalMs = validMs - holder.hold.remainingMs();
            await world.advance(2 * renewMs - sinceRenewalMs + phaseMs);
            await stall(world, 2500);
            await world.advance(2000);
            const seen = [holder.hold.state, waiter.grantedAtMs];
            assert.deepEqual(seen, ['held', null], `seed ${seed}, phase ${phaseMs} ms\n${world.logged.describe()}`);
          }
          await stall(world, 6000);
          await world.granted(waiter);
          assert.equal(holder.hold.remainingMs(), 0);
          await world.until(() => holder.hold.state === 'lost');
        });
      }
    });
  }
}

type Flood = (world: LeaseWorld, i: number) => Promise<unknown>;

/** Resolves to whether the lock is still held after a backlog that lasts for longer than the lease. */
async function survives(count: number, flood: Flood): Promise<boolean> {
  let isHeld = false;
  await withWorld({ latencyMs: [150, 200] }, async (world) => {
    const holder = await world.hold(1, 'key');
    const startedMs = world.nowMs;
    await world.on(1, () => Promise.all(Array.from({ length: count }, (_, i) => flood(world, i))));
    assert.ok(world.nowMs - startedMs > 1.5 * LEASE_MS_DEFAULT, `the flood took ${world.nowMs - startedMs} ms`);
    isHeld = holder.abortedAtMs === null;
  });
  return isHeld;
}

const writeRegister: Flood = (world, i) =>
  world.registers(1).change(registerKey('test', '$test', 'flood', i), () => bytesOf(i), { timeoutMs: 600_000 });

test('renewals continue under a flood of application writes', async () => {
  assert.ok(await survives(6000, (_, i) => kv.set(i, i, { timeoutMs: 600_000 })));
});

test('renewals continue under a flood of lock requests', async () => {
  assert.ok(await survives(1500, (_, i) => withLock(i, () => undefined)));
});

test('renewals overtake the queued writes of their own bucket only because they are urgent', async (context) => {
  assert.ok(await survives(6000, writeRegister));

  const change = Reflect.get(PaxosRegisters.prototype, 'change');
  const queued: Registers['change'] = function (this: PaxosRegisters, key, fn, options) {
    return change.call(this, key, fn, { ...options, isUrgent: false });
  };
  context.mock.method(PaxosRegisters.prototype, 'change', queued);
  assert.ok(!(await survives(6000, writeRegister)));
});
