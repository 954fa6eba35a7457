/** Schedules that outlive all nodes: in real Redis servers, and on simulated disks. */
import assert from 'node:assert/strict';
import { test, type TestContext } from 'node:test';
import { inspect } from 'node:util';
import {
  Bucket,
  cron,
  kv,
  PaxosKV,
  redis,
  startQuorate,
  waitForBucket,
  type Scheduled,
  type ScheduledRun,
} from '../../../../kv/index.ts';
import { simulate, type TestCluster } from '../../../../kv/testing/index.ts';
import { Supervisor } from '../../../../supervisors/index.ts';
import { freePort } from '../../../kit/ports.ts';
import { skipWithoutRedis, startServers } from '../../../kit/redis-servers.ts';
import { times } from '../../../kit/soak.ts';
import { until } from '../../../kit/wait.ts';
import { revertTo } from '../../kit/resets.ts';

const bucket = 'jobs';
const skip = skipWithoutRedis();
const ALONE = { name: 'n1@127.0.0.1', cookie: 'secret', clusterSize: 1, dataDir: null, bootstrap: 'new' } as const;

test('a schedule that is kept in Redis outlives a cluster in memory, until it is removed', { skip }, async (t) => {
  const clients = await Promise.all((await startServers(t)).map((server) => server.connect()));
  const ticks: number[] = [];
  const job = ({ plannedAt }: ScheduledRun): number => ticks.push(plannedAt.getTime());
  const live = async (fn: (schedule: Scheduled) => Promise<unknown>): Promise<void> => {
    const buckets = [{ bucket, storage: redis(clients) }];
    const quorate = await startQuorate({ ...ALONE, logger: false, epmd: { port: await freePort() }, buckets });
    t.after(() => quorate.stop());
    await quorate.ready();
    const schedule = cron('report', 200, job, { keptIn: bucket, missed: 'all', overlap: 'queue' });
    await fn(schedule);
    await schedule.stop();
    await quorate.stop();
  };
  const moreTicks = (wanted = ticks.length + 3): Promise<unknown> => until(() => ticks.length >= wanted);
  await live(() => moreTicks());
  await until(() => Date.now() > (ticks.at(-1) ?? 0) + 500, 'two ticks to be missed');
  await live(() => moreTicks().then(() => cron.pause('report')));
  assert.deepEqual(
    ticks,
    ticks.map((_, i) => (ticks[0] ?? 0) + 200 * i),
    'none is missing, none ran twice',
  );
  await live(async (schedule) => {
    await until(async () => (await cron.list())[0]?.isPaused === true, 'the pause to be known again');
    await schedule.stop();
    await cron.remove('report');
    assert.deepEqual(await PaxosKV.keys({ bucket, strict: true }), { ok: true, value: [] });
    assert.throws(() => cron('other', 200, job, { keptIn: 'nowhere' }), { code: 'no_bucket' });
  });
});

test('a schedule on disk runs each tick once, although all nodes lose power', () => {
  const ticks: number[] = [];
  const job = ({ plannedAt }: ScheduledRun): number => ticks.push(plannedAt.getTime());
  const program = () => cron('report', 30_000, job, { missed: 'all', overlap: 'queue' });
  return simulate({ program }, async (cluster) => {
    await cluster.until(() => ticks.length === 2);
    for (const { name } of cluster.nodes) cluster.crash(name);
    await cluster.advance(100_000);
    await Promise.all(cluster.nodes.map(({ name }) => cluster.restart(name)));
    await cluster.until(() => ticks.length === 6);
    assert.deepEqual(
      ticks,
      ticks.map((_, i) => (ticks[0] ?? 0) + 30_000 * i),
    );
  });
});

const jobs = { bucket, ephemeral: false } as const;

/**
 * Makes the registers of the bucket outlive the cluster, as in Redis, which cannot run in simulated time. Each
 * operation still needs the real bucket to be available.
 */
function keepOutside(t: TestContext): Map<string, unknown> {
  const values = new Map<string, unknown>();
  const { get, update, delete: remove } = kv;
  const read = (key: unknown): unknown => values.get(inspect(key)) ?? null;
  t.mock.method(kv, 'get', async (...[key, options]: Parameters<typeof get>) => {
    const value = await get(key, options);
    return options?.bucket === bucket ? read(key) : value;
  });
  t.mock.method(kv, 'update', async (...[key, fn, options]: Parameters<typeof update>) => {
    if (options?.bucket !== bucket) return update(key, fn, options);
    await get(key, options);
    values.set(inspect(key), fn(read(key)));
    return read(key);
  });
  t.mock.method(kv, 'delete', async (...[key, options]: Parameters<typeof remove>) => {
    const wasThere = await remove(key, options);
    return options?.bucket === bucket ? values.delete(inspect(key)) : wasThere;
  });
  return values;
}

/** n1 misses some ticks, and then the cluster continues with its data. */
async function fallBack(cluster: TestCluster): Promise<void> {
  cluster.cut('n1');
  await cluster.advance(15_000);
  await revertTo(cluster, 'n1');
}

test('no tick runs again when the cluster goes on with an older record than the copy', async (t) => {
  const copies = keepOutside(t);
  for (let seed = 1; seed <= times(12); seed++) {
    copies.clear();
    const ticks: string[] = [];
    const program = () => cron('report', 5000, ({ tick }) => ticks.push(tick), { keptIn: bucket });
    await simulate({ seed, buckets: [jobs], program, storage: 'memory' }, async (cluster) => {
      await cluster.advance(7000);
      await fallBack(cluster);
      await cluster.until(() => ticks.length >= 8);
      assert.deepEqual(ticks, [...new Set(ticks)]);
    });
  }
});

test('nor is a pause forgotten then', (t) => {
  keepOutside(t);
  let runs = 0;
  const program = () => cron('report', 5000, () => ++runs, { keptIn: bucket });
  return simulate({ buckets: [jobs], program, storage: 'memory' }, async (cluster) => {
    await cluster.advance(7000);
    cluster.cut('n1');
    await cluster.node('n2').run(() => cron.pause('report'));
    runs = 0;
    await fallBack(cluster);
    await cluster.advance(40_000);
    assert.equal(runs, 0);
  });
});

test('also when the bucket of the copy comes back later', (t) =>
  simulate({ storage: 'memory' }, async (cluster) => {
    keepOutside(t);
    const [n1, n2] = cluster.nodes;
    const startBuckets = () => Promise.all(cluster.nodes.map((node) => node.run(() => Bucket.startLink(jobs))));
    const start = (): void => void cron('report', '@daily', () => 0, { keptIn: bucket });
    const [first] = await startBuckets();
    assert.ok(first);
    for (const node of [n1, n2]) await node.run(start);
    await cluster.advance(7000);
    cluster.cut(n1);
    await n2.run(() => cron.pause('report'));
    await n1.run(() => Supervisor.stop(first));
    await fallBack(cluster);
    await cluster.advance(40_000);
    await startBuckets();
    await cluster.advance(20_000);
    assert.equal((await n1.run(() => cron.list()))[0]?.isPaused, true);
  }));

test('nor a run that is asked for afterwards', (t) =>
  simulate({ buckets: [jobs], storage: 'memory' }, async (cluster) => {
    keepOutside(t);
    const [n1, n2] = cluster.nodes;
    for (const node of [n1, n2]) await node.run(() => void cron('report', 3_600_000, () => 0, { keptIn: bucket }));
    await cluster.advance(1000);
    cluster.cut(n1);
    await n2.run(() => cron.run('report'));
    await fallBack(cluster);
    await cluster.advance(20_000);
    assert.equal((await n1.run(() => cron.run('report'))).outcome, 'done');
  }));

test('nor does a run that has ended hold up the next ones then', () =>
  simulate({ nodes: 4, clusterSize: 3, seeds: 1, storage: 'memory' }, async (cluster) => {
    let [runs, finish] = [0, (): void => undefined];
    const job = (): unknown => ++runs === 1 && new Promise<void>((resolve) => (finish = resolve));
    await cluster.node('n4').run(() => void cron('report', 5000, job));
    await cluster.until(() => runs === 1);
    await cluster.advance(100);
    cluster.cut('n1');
    await cluster.node('n4').run(finish);
    await cluster.advance(7000); // until what is under way is lost
    await fallBack(cluster);
    const before = runs;
    await cluster.advance(30_000);
    assert.ok(runs > before);
  }));

test('an instance that cannot write the copy runs nothing, and holds up neither the others nor its own end', () =>
  simulate({ storage: 'memory' }, async (cluster) => {
    const ran: string[] = [];
    const started = await Promise.all(
      cluster.nodes.map((node) =>
        node.run(async (self) => {
          const pid = await Bucket.startLink(jobs, { self });
          await waitForBucket(bucket);
          return { pid, schedule: cron('report', 10_000, () => ran.push(node.name), { keptIn: bucket }) };
        }),
      ),
    );
    const [[n1], [first]] = [cluster.nodes, started];
    assert.ok(first);
    await cluster.advance(1000);
    await n1.run(() => Supervisor.stop(first.pid));
    await cluster.until(() => ran.length >= 10);
    assert.ok(!ran.includes('n1'), ran.join());
    assert.match(cluster.story.join('\n'), /waits, since this node cannot write where it is kept/);
    await n1.run(() => first.schedule.stop(), { withinMs: 5000 });
  }));

test('a copy goes when a newer version keeps none, and by its name when the cluster has forgotten it', (t) =>
  simulate({ buckets: [jobs], storage: 'memory' }, async (cluster) => {
    const [n1, n2] = cluster.nodes;
    const kept = keepOutside(t);
    const copies = async (): Promise<number> => {
      await cluster.advance(1000);
      return kept.size;
    };
    await n1.run(() => ['one', 'other'].map((name) => cron(name, '@daily', () => 0, { keptIn: bucket })));
    assert.equal(await copies(), 2);
    await n2.run(() => cron('one', '@daily', () => 0));
    assert.equal(await copies(), 1);
    for (const { name } of cluster.nodes) cluster.crash(name);
    await Promise.all(cluster.nodes.map(({ name }) => cluster.restart(name)));
    assert.equal(await n1.run(() => cron.remove('other', { keptIn: bucket })), true);
    assert.equal(await copies(), 0);
  }));

test('one that waits for its bucket holds up no other, and who asks for its run can give up', () =>
  simulate({}, ({ nodes: [n1] }) =>
    n1.run(async (self) => {
      await Bucket.startLink(jobs, { self }); // on one of three: there is no quorum
      cron('waiting', '@daily', () => 0, { keptIn: bucket });
      cron('plain', '@daily', () => 0);
      assert.equal((await cron.run('plain')).outcome, 'done');
      await assert.rejects(cron.run('waiting', { signal: AbortSignal.timeout(500) }), { code: 'aborted' });
    }),
  ));

test('a run that loses its lock while it waits for the copy does not begin', (t) =>
  simulate({ buckets: [jobs], storage: 'memory' }, async (cluster) => {
    const [n1] = cluster.nodes;
    const states: string[] = [];
    await n1.run(() => cron('report', 60_000, ({ lock }) => states.push(lock.state), { keptIn: bucket }));
    await cluster.until(() => states.length === 1);
    await cluster.advance(1000);
    const { update } = kv;
    let goOn: (() => void) | undefined;
    t.mock.method(kv, 'update', async (...args: Parameters<typeof update>) => {
      const value = await update(...args);
      if (args[2]?.bucket === bucket && goOn === undefined) await new Promise<void>((resolve) => (goOn = resolve));
      return value;
    });
    await cluster.until(() => goOn !== undefined);
    cluster.cut(n1);
    await cluster.advance(2000);
    goOn?.();
    cluster.heal();
    await cluster.advance(20_000);
    assert.deepEqual(states, ['held', 'held']);
  }));

test('a run that comes back with the copy is taken for dead, although its end was heard of before', (t) =>
  simulate(
    { nodes: 5, clusterSize: 3, buckets: [jobs], latencyMs: [2, 10], seed: 1, storage: 'memory' },
    async (cluster) => {
      keepOutside(t);
      const options = { keptIn: bucket, onDeath: 'again' } as const;
      const begun: number[] = [];
      const job = ({ attempt }: ScheduledRun): unknown => begun.push(attempt) > 1 || new Promise(() => undefined);
      const start = (): void => void cron('report', 2000, job, options);
      await cluster.node('n4').run(start);
      await cluster.until(() => begun.length === 1);
      await cluster.node('n5').run(start);
      await cluster.advance(500);
      const members = ['n1', 'n2', 'n3'];
      for (const name of [...members, 'n4']) cluster.crash(name);
      await Promise.all(members.map((name) => cluster.restart(name)));
      await cluster.advance(30_000);
      assert.equal(begun[1], 2);
    },
  ));

test('a tick that waits for the copy is not lost with its node', (t) =>
  simulate({ buckets: [jobs], storage: 'memory' }, async (cluster) => {
    const [n1, n2] = cluster.nodes;
    let runs = 0;
    const start = (): void => void cron('report', 60_000, () => runs++, { keptIn: bucket });
    await n1.run(start);
    await cluster.advance(1000);
    const { update } = kv;
    const away = t.mock.method(kv, 'update', (...args: Parameters<typeof update>) =>
      args[2]?.bucket === bucket ? new Promise(() => undefined) : update(...args),
    );
    await cluster.advance(60_000);
    cluster.crash(n1);
    away.mock.restore();
    await n2.run(start);
    await cluster.advance(10_000);
    assert.equal(runs, 1);
  }));

test('one that is removed while it runs gets a new copy', () =>
  simulate({ buckets: [jobs], storage: 'memory' }, async (cluster) => {
    const [n1] = cluster.nodes;
    await n1.run(() => cron('report', '@daily', () => 0, { keptIn: bucket }));
    await cluster.advance(1000);
    await n1.run(() => cron.remove('report'));
    await cluster.advance(10_000);
    assert.equal((await n1.run(() => PaxosKV.keys({ bucket }))).length, 1);
  }));

test('the log names the first tick that was missed, however many there were', () =>
  simulate({ storage: 'memory' }, async (cluster) => {
    const [n1] = cluster.nodes;
    let lastMs = 0;
    const start = (): Scheduled => cron('report', 1000, ({ plannedAt }) => (lastMs = plannedAt.getTime()));
    const schedule = await n1.run(start);
    await cluster.until(() => lastMs > 0);
    await n1.run(() => schedule.stop());
    const first = new Date(lastMs + 1000).toISOString();
    await cluster.advance(200_000);
    await n1.run(start);
    await cluster.advance(1000);
    assert.match(cluster.story.join(), new RegExp(`${first}: missed, and all after it up to`));
  }));
