/** The lanes of the Postgres backend, with fake connections under virtual time. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import {
  WRITER_RETENTION,
  type Connect,
  type Exchange,
  type Reply,
} from '../../../../kv/backends/postgres/exchange.ts';
import { PostgresBackend } from '../../../../kv/backends/postgres/postgres.ts';
import { rangeOf, registerKey, selectorOf } from '../../../../kv/backends/registers.ts';
import { Incarnation } from '../../../../kv/tools/testing/incarnation.ts';
import { Journal } from '../../../../kv/tools/testing/journal.ts';
import { VirtualClock } from '../../../../kv/tools/testing/virtual-clock.ts';
import { Tables } from '../../../sim/postgres/tables.ts';
import { Transaction } from '../../../sim/postgres/transaction.ts';

const ignore = (): void => undefined;

function openBackend(clockwork: VirtualClock, connect: Connect, onDataLost = ignore): PostgresBackend {
  const disk = { directories: new Map(), fullDisk: 0, diskBackMs: 0 };
  const machine = { name: 'a', place: 0, skewMs: 0, rate: 1, lateMs: 0, ...disk };
  const { env } = new Incarnation({ machine, clockwork, journal: new Journal(null), seed: 1, saveMs: () => 0 });
  const renewals = { range: rangeOf(selectorOf('leases')), everyMs: 1000 };
  return new PostgresBackend(connect, { env, renewals, onDataLost, onOutageChange: ignore, onServerChange: ignore });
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
    const steps = tables.exchange(new Transaction(), sent);
    let step = steps.next();
    while (step.done !== true) step = steps.next();
    if (sent.batch === null || sent.batch.isResolution || sent.batch.writes.length === 0) return step.value;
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
