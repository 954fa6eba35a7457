/** Schedules of nodes without disks, kept in real Redis servers. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { PaxosKV, redis, Schedule, startQuorate, type Scheduled, type ScheduledRun } from '../../kv/index.ts';
import { freePort } from '../kit/ports.ts';
import { skipWithoutRedis, startServers } from '../kit/redis-servers.ts';
import { until } from '../kit/wait.ts';

const bucket = 'jobs';
const skip = skipWithoutRedis();
const ALONE = { name: 'n1@127.0.0.1', cookie: 'secret', clusterSize: 1, stateDir: null, bootstrap: 'new' } as const;

test('a schedule that is kept in Redis outlives a cluster in memory, until it is removed', { skip }, async (t) => {
  const clients = await Promise.all((await startServers(t)).map((server) => server.connect()));
  const ticks: number[] = [];
  const job = ({ plannedAt }: ScheduledRun): number => ticks.push(plannedAt.getTime());
  const live = async (fn: (schedule: Scheduled) => Promise<unknown>): Promise<void> => {
    const buckets = [{ bucket, storage: redis(clients) }];
    const quorate = await startQuorate({ ...ALONE, logger: false, epmd: { port: await freePort() }, buckets });
    t.after(() => quorate.stop());
    await quorate.ready();
    const schedule = Schedule.start('report', 200, job, { keptIn: bucket, missed: 'all', overlap: 'queue' });
    await fn(schedule);
    await schedule.stop();
    await quorate.stop();
  };
  const moreTicks = (wanted = ticks.length + 3): Promise<unknown> => until(() => ticks.length >= wanted);
  await live(() => moreTicks());
  await until(() => Date.now() > (ticks.at(-1) ?? 0) + 500, 'two ticks to be missed');
  await live(() => moreTicks().then(() => Schedule.pause('report')));
  assert.deepEqual(
    ticks,
    ticks.map((_, i) => (ticks[0] ?? 0) + 200 * i),
    'none is missing, none ran twice',
  );
  await live(async (schedule) => {
    await until(async () => (await Schedule.list())[0]?.isPaused === true, 'the pause to be known again');
    await schedule.stop();
    await Schedule.remove('report');
    assert.deepEqual(await PaxosKV.keys({ bucket, strict: true }), { ok: true, value: [] });
    assert.throws(() => Schedule.start('other', 200, job, { keptIn: 'nowhere' }), { code: 'no_bucket' });
  });
});
