/** The cron API on clusters that run in real time. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import {
  cron,
  once,
  type Job,
  type Quorate,
  type ScheduledRun,
  type StoreError,
  type ScheduleOptions,
} from '../../../../kv/index.ts';
import { realEnv } from '../../../../runtime/env.ts';
import { freePort } from '../../../kit/ports.ts';
import { startProgram } from '../../../kit/programs.ts';
import { eventually, withCluster, type InProcessCluster } from '../../kit/in-process-cluster.ts';

const EVERY_MS = 200;

interface Ran extends ScheduledRun {
  readonly node: string;
}

/** Starts the schedule `job` on these nodes, and returns the list to which its runs are appended. */
async function startOn(
  nodes: readonly Quorate[],
  options: ScheduleOptions = {},
  job: Job = () => undefined,
  when: string | number = EVERY_MS,
): Promise<Ran[]> {
  const runs: Ran[] = [];
  for (const { node } of nodes) {
    const start = (): void => {
      cron('job', when, (run) => (runs.push({ ...run, node: node.name }), job(run)), options);
    };
    await node.run(start);
  }
  return runs;
}

const hasDetails =
  (code: string, expected: Record<string, unknown>) =>
  (error: unknown): true => {
    const { details } = error as StoreError;
    assert.deepEqual([(error as StoreError).code, details], [code, { ...details, ...expected }]);
    return true;
  };

const on = <T>({ node }: Quorate, fn: () => Promise<T>): Promise<T> => node.run(fn);

test('each tick runs once, on whichever node comes first', async () => {
  await withCluster(async (cluster) => {
    const nodes = await cluster.startSettled(1, 2, 3);
    // On a busy machine, a run can take longer than the interval.
    const runs = await startOn(nodes, { overlap: 'queue' });
    await eventually(() => runs.length >= 15 && new Set(runs.map(({ node }) => node)).size === 3);
    assert.equal(new Set(runs.map(({ tick }) => tick)).size, runs.length);
    for (const { tick, plannedAt, attempt, lock } of runs) {
      assert.equal(tick, `job ${plannedAt.toISOString()}`);
      assert.deepEqual([attempt, Number.isSafeInteger(lock.token)], [1, true]);
    }
    const planned = runs.map(({ plannedAt }) => plannedAt.getTime());
    assert.deepEqual(new Set(planned.map((ms) => (ms - (planned[0] as number)) % EVERY_MS)), new Set([0]));
    const [status] = await on(nodes[0] as Quorate, cron.list);
    assert.equal(status?.name, 'job');
    assert.ok(status.past.every(({ outcome }) => outcome === 'done'));
  });
});

async function crashDuringJob(cluster: InProcessCluster, options: ScheduleOptions): Promise<readonly [Ran[], Quorate]> {
  const nodes = await cluster.startSettledWith({ leaseMs: 2000 }, 1, 2, 3);
  const isFirst = ({ attempt }: ScheduledRun): boolean => attempt === 1;
  const runs = await startOn(nodes, options, (run) => (isFirst(run) ? new Promise(() => undefined) : 'done'), 60_000);
  // This node may be the one that crashes.
  on(nodes[0] as Quorate, () => cron.run('job')).catch(() => undefined);
  await eventually(() => runs.length === 1);
  const runner = nodes.find(({ node }) => node.name === runs[0]?.node) as Quorate;
  await cluster.crash(runner);
  return [runs, nodes.find((one) => one !== runner) as Quorate];
}

test('a run whose node died is reported and does not run again', async () => {
  await withCluster(async (cluster) => {
    const [runs, other] = await crashDuringJob(cluster, {});
    const past = async (): Promise<unknown> => (await on(other, cron.list))[0]?.past.map(({ outcome }) => outcome);
    await eventually(async () => String(await past()) === 'died');
    assert.equal(runs.length, 1);
    await eventually(() => cluster.logged.has('cron_run_died', { tick: runs[0]?.tick, runner: runs[0]?.node }));
  });
});

test("with onDeath: 'again' another node runs the tick, with the same id", async () => {
  await withCluster(async (cluster) => {
    const [runs] = await crashDuringJob(cluster, { onDeath: 'again' });
    await eventually(() => runs.length === 2);
    const [first, second] = runs as [Ran, Ran];
    assert.equal(second.tick, first.tick);
    assert.notEqual(second.node, first.node);
    assert.equal(second.attempt, 2);
    assert.ok(second.lock.token > first.lock.token);
  });
});

test('a node that stops aborts its job and waits for it, and the other nodes continue', async () => {
  await withCluster(async (cluster) => {
    const nodes = await cluster.startSettled(1, 2, 3);
    const ended: string[] = [];
    const runs = await startOn(nodes, { overlap: 'queue' }, async ({ tick, signal }) => {
      if (runs.length > 1) return;
      await new Promise((resolve) => signal.addEventListener('abort', resolve));
      await new Promise((resolve) => setTimeout(resolve, 50));
      ended.push(tick);
    });
    await eventually(() => runs.length === 1);
    const runner = nodes.find(({ node }) => node.name === runs[0]?.node) as Quorate;
    await runner.stop();
    assert.deepEqual(ended, [runs[0]?.tick]);
    await eventually(() => runs.length > 5);
    const other = nodes.find((one) => one !== runner) as Quorate;
    const [status] = await on(other, cron.list);
    assert.ok(
      status?.past.every(({ outcome }) => outcome === 'done'),
      JSON.stringify(status),
    );
  });
});

test("with overlap: 'replace' the previous run is aborted, and the next run starts after it", async () => {
  await withCluster(async (cluster) => {
    const nodes = await cluster.startSettled(1, 2, 3);
    let running = 0;
    const runs = await startOn(nodes, { overlap: 'replace' }, async ({ signal }) => {
      running += 1;
      assert.equal(running, 1);
      await new Promise((resolve) => signal.addEventListener('abort', resolve));
      running -= 1;
      signal.throwIfAborted();
    });
    await eventually(() => runs.length >= 5);
    const [status] = await on(nodes[0] as Quorate, cron.list);
    assert.ok(status?.past.every(({ outcome }) => outcome === 'replaced' || outcome === 'skipped'));
  });
});

test('the latest plan applies to all nodes, a pause stops the ticks, and errors are recorded', async () => {
  await withCluster(async (cluster) => {
    const [first, second, third] = (await cluster.startSettled(1, 2, 3)) as [Quorate, Quorate, Quorate];
    const runs = await startOn([first], {}, undefined, '0 0 1 1 *');
    await eventually(async () => (await on(first, cron.list)).length === 1);
    const others = await startOn([second, third], {}, () => {
      throw new Error('no database');
    });
    await eventually(() => runs.length > 0 && others.length > 0);
    await on(third, () => cron.pause('job'));
    const status = async (): Promise<unknown> => {
      const [one] = await on(third, cron.list);
      return [one?.when, one?.isPaused, one?.next, one?.running.length];
    };
    await eventually(async () => JSON.stringify(await status()) === JSON.stringify([EVERY_MS, true, null, 0]));
    const [{ past } = { past: [] }] = await on(third, cron.list);
    assert.deepEqual(new Set(past.map(({ error }) => error)), new Set([null, 'no database']));
    const count = runs.length + others.length;
    await on(second, () => cron.run('job'));
    await eventually(() => runs.length + others.length === count + 1);
    await on(second, () => cron.resume('job'));
    await eventually(() => runs.length + others.length > count + 3);
    await assert.rejects(
      on(second, () => cron.pause('jobs')),
      hasDetails('invalid_value', { condition: 'cron_not_found', name: 'jobs' }),
    );
  });
});

test('any thrown value ends the run as failed, and later runs start', async () => {
  await withCluster(async (cluster) => {
    const [quorate] = (await cluster.startSettledWith({ clusterSize: 1 }, 1)) as [Quorate];
    const unreadable = Object.defineProperty(new Error(), 'message', {
      get: () => {
        throw new Error('no message');
      },
    });
    const thrown = [
      new Error('x'.repeat(1_100_000)),
      ...Array<unknown>(20).fill('y'.repeat(120_000)),
      Object.assign(new Error(), { message: () => 'of a function' }),
      unreadable,
      null,
    ];
    const left = [...thrown];
    const runs = await startOn(
      [quorate],
      { onDeath: 'again' },
      () => {
        throw left.shift();
      },
      1e9,
    );
    const errors: (string | null)[] = [];
    for (const _ of thrown) {
      const { outcome, error } = await on(quorate, () => cron.run('job'));
      assert.equal(outcome, 'failed');
      errors.push(error);
    }
    assert.equal(runs.length, thrown.length);
    assert.deepEqual(errors[0], `${'x'.repeat(497)}...`);
    assert.match(errors.at(-3) ?? '', /of a function/);
    assert.deepEqual(errors.slice(-2), ['<a value that cannot be shown>', 'null']);
  });
});

test('a job that exceeds its timeout is aborted and fails, and starting its name again replaces it', async () => {
  await withCluster(async (cluster) => {
    const [quorate] = (await cluster.startSettledWith({ clusterSize: 1 }, 1)) as [Quorate];
    const reasons: unknown[] = [];
    const hangs: Job = ({ signal }) =>
      new Promise((_, reject) =>
        signal.addEventListener('abort', () => {
          reasons.push(signal.reason);
          reject(signal.reason as Error);
        }),
      );
    const first = await startOn([quorate], { timeoutMs: 50 }, hangs);
    await eventually(() => reasons.length >= 2);
    const [status] = await on(quorate, cron.list);
    const [{ code, message }] = reasons as [StoreError];
    assert.deepEqual([code, status?.past[0]?.outcome, status?.past[0]?.error], ['timeout', 'failed', message]);
    const second = await startOn([quorate]);
    await eventually(() => second.length >= 3);
    const count = first.length;
    await eventually(() => second.length >= 6);
    assert.equal(first.length, count);
    assert.ok(cluster.logged.has('cron_job_replaced', { schedule: 'job' }));
  });
});

test('cron.run rejects if the schedule is removed during the run', async () => {
  await withCluster(async (cluster) => {
    const [quorate] = (await cluster.startSettledWith({ clusterSize: 1 }, 1)) as [Quorate];
    const runs = await startOn([quorate], {}, () => new Promise(() => undefined), 60_000);
    const run = on(quorate, () => cron.run('job'));
    const refused = assert.rejects(run, hasDetails('unknown', { condition: 'cron_outcome_lost' }));
    await eventually(() => runs.length === 1);
    await on(quorate, () => cron.remove('job'));
    await refused;
  });
});

const STOPS_DURING_JOB = `
import { cron, startQuorate } from '${new URL('../../../../kv/index.js', import.meta.url).href}';
const quorate = await startQuorate({ name: 'n1@127.0.0.1', cookie: 'schedules', clusterSize: 1, threads: 0, dataDir: null, bootstrap: 'new' });
await quorate.ready();
const untilAborted = ({ signal }) => new Promise((resolve) => signal.addEventListener('abort', resolve));
await new Promise((begun) => cron('job', 100, (run) => (begun(), untilAborted(run))));
await quorate.stop();
const stoppedAt = performance.now();
process.on('exit', () => console.log('lasted', performance.now() - stoppedAt));
`;

test('the OS process exits immediately after its node has stopped during a job', async (t) => {
  const epmd = { ERL_EPMD_PORT: String(await freePort()) };
  const program = startProgram(t, process.execPath, ['--input-type=module', '--eval', STOPS_DURING_JOB], epmd);
  const [, lastedMs] = await program.printed(/^lasted (.+)$/m, 60_000);
  // The 10 s grace period of an aborted job must not keep the event loop alive.
  assert.ok(Number(lastedMs) < 5000, `the OS process kept running for ${lastedMs} ms`);
});

test('stop waits for the run in progress, and no further run starts', async () => {
  await withCluster(async (cluster) => {
    const [quorate] = (await cluster.startSettledWith({ clusterSize: 1 }, 1)) as [Quorate];
    let free: () => void = () => undefined;
    const runs: string[] = [];
    const scheduled = await quorate.node.run(() =>
      cron('job', EVERY_MS, ({ tick }) => (runs.push(tick), new Promise<void>((resolve) => (free = resolve)))),
    );
    await eventually(() => runs.length === 1);
    let isStopped = false;
    const stopped = scheduled.stop().then(() => (isStopped = true));
    await new Promise((resolve) => setTimeout(resolve, 2 * EVERY_MS));
    assert.equal(isStopped, false);
    free();
    await stopped;
    assert.equal(runs.length, 1);
  });
});

test('a job that stops its own schedule or requests its next run does not deadlock', async () => {
  await withCluster(async (cluster) => {
    const [quorate] = (await cluster.startSettledWith({ clusterSize: 1 }, 1)) as [Quorate];
    const refused: unknown[] = [];
    const again: Job = () => cron.run('job').catch((error: unknown) => refused.push(error));
    const runs = await startOn([quorate], {}, (run) => runs.length === 1 && again(run), 1e9);
    await on(quorate, () => cron.run('job'));
    await eventually(() => runs.length === 2);
    hasDetails('unknown', { condition: 'cron_run_queued' })(refused[0]);

    let [begun, isStopped] = [0, false];
    const scheduled = await quorate.node.run(() =>
      cron('stops', EVERY_MS, async () => {
        begun += 1;
        await scheduled.stop();
        isStopped = true;
      }),
    );
    await eventually(() => isStopped);
    await scheduled.stop();
    const [, status] = await on(quorate, cron.list);
    assert.deepEqual([begun, status?.past.at(-1)?.outcome, status?.running], [1, 'done', []]);
  });
});

test('a due tick runs within seconds after the clock was set or the machine slept', async () => {
  await withCluster(async (cluster) => {
    let aheadMs = 0;
    const env = { ...realEnv, systemTime: () => realEnv.systemTime() + aheadMs };
    const [quorate] = (await cluster.startSettledWith({ clusterSize: 1, env }, 1)) as [Quorate];
    const hourMs = 3_600_000;
    const runs = await startOn([quorate], {}, undefined, hourMs);
    await eventually(async () => (await on(quorate, cron.list)).length === 1);
    for (const count of [1, 2]) {
      aheadMs += hourMs;
      const setAtMs = realEnv.now();
      await eventually(() => runs.length === count);
      const tookMs = realEnv.now() - setAtMs;
      assert.ok(tookMs < 10_000, `the tick ran after ${tookMs} ms`);
    }
    aheadMs = 0;
    await startOn([quorate], {}, undefined, hourMs);
    await eventually(() => cluster.logged.has('cron_clock_behind', { schedule: 'job' }));
    // This is the remedy that the log line gives.
    await on(quorate, () => cron.remove('job'));
    const restarted = await startOn([quorate], {}, undefined, 500);
    await eventually(() => restarted.length > 0);
  });
});

test('once: one caller runs the function, all get its result, and the next caller retries a failure', async () => {
  await withCluster(async (cluster) => {
    const nodes = await cluster.startSettled(1, 2, 3);
    let tries = 0;
    const migrate = (): Promise<number> => {
      tries += 1;
      return tries === 1 ? Promise.reject(new Error('no database')) : Promise.resolve(42);
    };
    const results = await Promise.allSettled(
      nodes.flatMap((one) => [1, 2].map(() => on(one, () => once('x', migrate)))),
    );
    assert.equal(tries, 2);
    const values = results.map((result) => (result.status === 'fulfilled' ? result.value : String(result.reason)));
    assert.deepEqual(values.sort(), [42, 42, 42, 42, 42, 'Error: no database'].sort());
  });
});

test('an invalid argument is refused with its path', async () => {
  await withCluster(async (cluster) => {
    const [{ node }] = (await cluster.startSettledWith({ clusterSize: 1 }, 1)) as [Quorate];
    const start = (...args: unknown[]): Promise<unknown> =>
      node.run(() => (cron as (...given: unknown[]) => unknown)(...args));
    const job = (): void => undefined;
    const refusals: [unknown[], string][] = [
      [['job', '0 25 * * *', job], 'when'],
      [['job', '0 0 30 2 *', job], 'when'],
      [['job', 5, job], 'when'],
      [['job', Number.MAX_SAFE_INTEGER, job], 'when'],
      [['job', new Date(NaN), job], 'when'],
      [['job', new Date(8e15), job], 'when'],
      [['job', '* * * * *'], 'job'],
      [['* * * * *', job], 'job'],
      [['', '* * * * *', job], 'name'],
      [['x'.repeat(501), '* * * * *', job], 'name'],
      [['job', '* * * * *', job, { timezone: 'UTC' }], 'options.timezone'],
      [['job', '* * * * *', job, { timeZone: 'Berlin' }], 'options.timeZone'],
      [['job', '* * * * *', job, { overlap: 'wait' }], 'options.overlap'],
    ];
    for (const [args, path] of refusals) await assert.rejects(start(...args), hasDetails('invalid_value', { path }));
  });
});
