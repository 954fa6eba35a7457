/** The lanes of the Postgres backend, with fake connections under virtual time. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import {
  Refused,
  WRITER_RETENTION,
  type Connect,
  type Exchange,
  type Reply,
} from '../../../../kv/backends/postgres/exchange.ts';
import { PostgresBackend } from '../../../../kv/backends/postgres/postgres.ts';
import { rangeOf, registerKey, selectorOf } from '../../../../kv/backends/registers.ts';
import { leaseTimes, type LeaseRecord } from '../../../../kv/coordination/leases/lease.ts';
import { OwnLease } from '../../../../kv/coordination/leases/own-lease.ts';
import { Incarnation } from '../../../../kv/tools/testing/incarnation.ts';
import { Journal } from '../../../../kv/tools/testing/journal.ts';
import { VirtualClock } from '../../../../kv/tools/testing/virtual-clock.ts';
import { RolledBack, Tables } from '../../../sim/postgres/tables.ts';
import { Transaction } from '../../../sim/postgres/transaction.ts';

const ignore = (): void => undefined;

function openBackend(clockwork: VirtualClock, connect: Connect, onDataLost = ignore): PostgresBackend {
  const disk = { directories: new Map(), fullDisk: 0, diskBackMs: 0 };
  const machine = { name: 'a', place: 0, skewMs: 0, rate: 1, lateMs: 0, ...disk };
  const { env } = new Incarnation({ machine, clockwork, journal: new Journal(null), seed: 1, saveMs: () => 0 });
  const renewals = { range: rangeOf(selectorOf('leases')), everyMs: 1000 };
  return new PostgresBackend(connect, { env, renewals, onDataLost, onOutageChange: ignore, onServerChange: ignore });
}

function runOn(tables: Tables, sent: Exchange): Reply {
  const steps = tables.exchange(new Transaction(), sent);
  let step = steps.next();
  while (step.done !== true) step = steps.next();
  return step.value;
}

/** How long the reading lane waits for each silent connection, after `refusals` connections were refused. */
async function timeoutsAfter(refusals: number): Promise<number[]> {
  const clockwork = new VirtualClock();
  const timeoutsMs: number[] = [];
  let attempts = 0;
  const backend = openBackend(clockwork, (listener) => {
    if (listener === null || (attempts += 1) <= refusals)
      return { exchange: () => Promise.reject(new Error('refused')), close: ignore };
    const sinceMs = clockwork.nowMs;
    return { exchange: () => new Promise(ignore), close: () => timeoutsMs.push(Math.round(clockwork.nowMs - sinceMs)) };
  });
  await clockwork.run(120_000, () => timeoutsMs.length === 5);
  backend.close();
  return timeoutsMs;
}

test('the timeout for an unresponsive connection doubles up to a limit', async () => {
  assert.deepEqual(await timeoutsAfter(0), [2500, 5000, 10_000, 20_000, 20_000]);
});

test('refused connections do not increase the timeout for an unresponsive connection', async () => {
  assert.equal((await timeoutsAfter(3))[0], 2500);
});

test('a writer whose batch was resolved late may be purged without a report of lost data', async () => {
  const clockwork = new VirtualClock();
  const counts = { losses: 0, writes: 0 };
  let clock = WRITER_RETENTION;
  const tables = new Tables({ clock: () => clock, onWritten: () => (counts.writes += 1), onHinted: ignore }, clock);
  const exchange = async (sent: Exchange): Promise<Reply> => {
    const reply = runOn(tables, sent);
    if (sent.batch === null || sent.batch.isResolution || sent.batch.writes.length === 0) return reply;
    clock += 0.9 * WRITER_RETENTION;
    throw new Error('the reply is lost');
  };
  const backend = openBackend(
    clockwork,
    () => ({ exchange, close: ignore }),
    () => void (counts.losses += 1),
  );
  const swapped = backend.swap(registerKey('test', 'test', 'key', 1), 0, 'value', { isUrgent: true });
  await clockwork.run(1000);
  assert.equal((await swapped).isWritten, true);
  clock += 0.2 * WRITER_RETENTION;
  // The idle lane that writes purges the writer of the other lane.
  await clockwork.run(40_000);
  backend.close();
  assert.deepEqual(counts, { losses: 0, writes: 1 });
});

const newTables = (): Tables =>
  new Tables({ clock: () => WRITER_RETENTION, onWritten: ignore, onHinted: ignore }, WRITER_RETENTION);

/** Opens a backend on the simulated tables. An exchange fails with the error that `failureOf` returns. */
function openOnTables(
  clockwork: VirtualClock,
  failureOf: (sent: Exchange) => Error | null,
  tables = newTables(),
): PostgresBackend {
  const exchange = (sent: Exchange): Promise<Reply> => {
    const failure = failureOf(sent);
    return failure === null ? Promise.resolve(runOn(tables, sent)) : Promise.reject(failure);
  };
  return openBackend(clockwork, () => ({ exchange, close: ignore }));
}

test('a refused write is retried with backoff, and the refusal is reported without a break', async () => {
  const clockwork = new VirtualClock();
  let attempts = 0;
  const backend = openOnTables(clockwork, ({ batch }) => {
    if (clockwork.nowMs > 20_000 || (batch?.writes.length ?? 0) === 0) return null;
    attempts += 1;
    return new Refused('batch', new Error('full'));
  });
  const swapped = backend.swap(registerKey('test', 'test', 'key', 1), 0, 'value', { timeoutMs: 60_000 });
  await clockwork.run(100);
  await clockwork.run(60_000, () => backend.outage !== 'full');
  assert.ok(clockwork.nowMs > 20_000 && backend.outage === null);
  assert.ok(attempts >= 20 && attempts <= 45, `${attempts} attempts`);
  assert.equal((await swapped).isWritten, true);
  backend.close();
});

test('a batch whose resolution was refused cannot commit after later writes, and reads continue meanwhile', async () => {
  const [clockwork, tables] = [new VirtualClock(), newTables()];
  const key = registerKey('test', 'test', 'key', 1);
  const delayed: Exchange[] = [];
  const failureOf = (sent: Exchange): Error | null => {
    if (delayed.length > 0)
      return sent.batch !== null && clockwork.nowMs < 5000 ? new Refused('batch', new Error('read-only')) : null;
    if ((sent.batch?.writes.length ?? 0) === 0) return null;
    delayed.push(sent);
    return new Error('the connection is reset');
  };
  const backend = openOnTables(clockwork, failureOf, tables);
  const rejected = assert.rejects(backend.swap(key, 0, 'late', { timeoutMs: 1000 }), { outcome: 'unknown' });
  await clockwork.run(2000);
  await rejected;
  const read = backend.read(key, { timeoutMs: 2000 });
  await clockwork.run(4000);
  assert.equal((await read).bytes, null);
  const deleted = backend.swap(key, 0, null, { timeoutMs: 10_000 });
  await clockwork.run(10_000);
  assert.equal((await deleted).isWritten, true);
  assert.throws(() => runOn(tables, delayed[0] as Exchange), RolledBack);
  backend.close();
});

test('a lease survives an outage if the instance has reconnected within 68% of it', async () => {
  const times = leaseTimes(15_000);
  const isLostAfter = async (outageMs: number): Promise<boolean> => {
    const clockwork = new VirtualClock();
    // The worst moment is just before a renewal.
    const fromMs = times.renewMs - 1;
    const isDown = (): boolean => clockwork.nowMs >= fromMs && clockwork.nowMs < fromMs + outageMs;
    const backend = openOnTables(clockwork, () => (isDown() ? new Error('down') : null));
    let isLost = false;
    const owner = {
      isLeaseNeeded: () => true,
      onRenewed: ignore,
      onUnavailable: ignore,
      onLost: () => (isLost = true),
    };
    const lease = new OwnLease(backend, backend.env, times, () => ({}) as LeaseRecord, owner);
    lease.request();
    await clockwork.run(20_000);
    lease.close();
    backend.close();
    return isLost;
  };
  // An instance tries to connect at least every 500 ms.
  assert.deepEqual([await isLostAfter(10_200 - 510), await isLostAfter(10_200 + 10)], [false, true]);
});
