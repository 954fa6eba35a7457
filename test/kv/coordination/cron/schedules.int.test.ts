/** Schedules in a cluster: each tick once, whoever comes and goes. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { cron, once, type Job, type Quorate, type ScheduledRun, type ScheduleOptions } from '../../../../kv/index.ts';
import { realEnv } from '../../../../runtime/env.ts';
import { freePort } from '../../../kit/ports.ts';
import { startProgram } from '../../../kit/programs.ts';
import { eventually, PATIENT, withInside, type InsideCluster } from '../../kit/cluster-inside.ts';

const EVERY_MS = 200;

interface Ran extends ScheduledRun {
  readonly node: string;
}

/** The schedule on these nodes; what ran, in its order. */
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

const on = <T>({ node }: Quorate, fn: () => Promise<T>): Promise<T> => node.run(fn);

test('each tick runs once, on whichever node comes first', async () => {
  await withInside(async (cluster) => {
    const nodes = await cluster.startSettled(1, 2, 3);
    // a busy machine takes longer than from one tick to the next
    const runs = await startOn(nodes, { overlap: 'queue' });
    await eventually(() => runs.length >= 15 && new Set(runs.map(({ node }) => node)).size === 3);
    assert.equal(new Set(runs.map(({ tick }) => tick)).size, runs.length);
    for (const { tick, plannedAt, attempt, lock } of runs) {
      assert.equal(tick, `job ${plannedAt.toISOString()}`);
      assert.deepEqual([attempt, lock.token.length], [1, 42]);
    }
    const planned = runs.map(({ plannedAt }) => plannedAt.getTime());
    assert.deepEqual(new Set(planned.map((ms) => (ms - (planned[0] as number)) % EVERY_MS)), new Set([0]));
    const [status] = await on(nodes[0] as Quorate, cron.list);
    assert.equal(status?.name, 'job');
    assert.ok(status.past.every(({ outcome }) => outcome === 'done'));
  });
});

async function crashUnderJob(cluster: InsideCluster, options: ScheduleOptions): Promise<readonly [Ran[], Quorate]> {
  const nodes = await cluster.startSettled(1, 2, 3);
  const isFirst = ({ attempt }: ScheduledRun): boolean => attempt === 1;
  const runs = await startOn(nodes, options, (run) => (isFirst(run) ? new Promise(() => undefined) : 'done'), 60_000);
  // it may be this node that dies
  on(nodes[0] as Quorate, () => cron.run('job')).catch(() => undefined);
  await eventually(() => runs.length === 1);
  const runner = nodes.find(({ node }) => node.name === runs[0]?.node) as Quorate;
  await cluster.crash(runner);
  return [runs, nodes.find((one) => one !== runner) as Quorate];
}

test('a run whose node died is reported, and not begun again', async () => {
  await withInside(async (cluster) => {
    const [runs, other] = await crashUnderJob(cluster, {});
    const past = async (): Promise<unknown> => (await on(other, cron.list))[0]?.past.map(({ outcome }) => outcome);
    await eventually(async () => String(await past()) === 'died');
    assert.equal(runs.length, 1);
    await eventually(() =>
      cluster.log.some((line) => /job .* by hand had not ended on n\d@127.0.0.1: that node ended/.test(line)),
    );
  });
});

test("with onDeath: 'again' another node runs it, with the same name", async () => {
  await withInside(async (cluster) => {
    const [runs] = await crashUnderJob(cluster, { onDeath: 'again' });
    await eventually(() => runs.length === 2);
    const [first, second] = runs as [Ran, Ran];
    assert.equal(second.tick, first.tick);
    assert.notEqual(second.node, first.node);
    assert.equal(second.attempt, 2);
    assert.ok(second.lock.token > first.lock.token);
  });
});

test('a node that stops tells its job, and waits for it; the others go on', async () => {
  await withInside(async (cluster) => {
    const nodes = await cluster.startSettledWith(PATIENT, 1, 2, 3);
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

test('with overlap: replace the run before is told to end, and the next one begins then', async () => {
  await withInside(async (cluster) => {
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

test('the plan that came last holds on all nodes; paused, it waits; a job that throws is named', async () => {
  await withInside(async (cluster) => {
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
      { code: 'invalid_value', message: /no schedule jobs/ },
    );
  });
});

test('whatever a job throws, its run has ended, and others can be begun', async () => {
  await withInside(async (cluster) => {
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

test('a job that hangs is told to end, has failed, and holds up nobody; a second start of a name takes its place', async () => {
  await withInside(async (cluster) => {
    const [quorate] = (await cluster.startSettledWith({ clusterSize: 1 }, 1)) as [Quorate];
    const told: unknown[] = [];
    const hangs: Job = ({ signal }) =>
      new Promise((_, reject) =>
        signal.addEventListener('abort', () => {
          told.push(signal.reason);
          reject(signal.reason as Error);
        }),
      );
    const first = await startOn([quorate], { timeoutMs: 50 }, hangs);
    await eventually(() => told.length >= 2);
    const [status] = await on(quorate, cron.list);
    assert.deepEqual([status?.past[0]?.outcome, status?.past[0]?.error], ['failed', 'the job took longer than 50 ms']);
    const second = await startOn([quorate]);
    await eventually(() => second.length >= 3);
    const count = first.length;
    await eventually(() => second.length >= 6);
    assert.equal(first.length, count);
    assert.ok(cluster.log.some((line) => line.includes('schedule job was started again in this program')));
  });
});

test('a schedule that is gone from the store is made anew by who runs it', async () => {
  await withInside(async (cluster) => {
    const [quorate] = (await cluster.startSettledWith({ clusterSize: 1 }, 1)) as [Quorate];
    const runs = await startOn([quorate]);
    for (const count of [1, 4]) {
      await eventually(() => runs.length > count);
      assert.equal(await on(quorate, () => cron.remove('job')), true);
    }
    await eventually(() => runs.length > 7);
  });
});

test('who waits for a run of a schedule that is removed is told', async () => {
  await withInside(async (cluster) => {
    const [quorate] = (await cluster.startSettledWith({ clusterSize: 1 }, 1)) as [Quorate];
    const runs = await startOn([quorate], {}, () => new Promise(() => undefined), 60_000);
    const run = on(quorate, () => cron.run('job'));
    const refused = assert.rejects(run, { code: 'unknown', message: /schedule job was removed/ });
    await eventually(() => runs.length === 1);
    await on(quorate, () => cron.remove('job'));
    await refused;
  });
});

const STOPS_UNDER_JOB = `
import { cron, startQuorate } from '${new URL('../../../../kv/index.js', import.meta.url).href}';
const quorate = await startQuorate({ name: 'n1@127.0.0.1', cookie: 'schedules', clusterSize: 1, threads: 0, dataDir: null, bootstrap: 'new' });
await quorate.ready();
const untilTold = ({ signal }) => new Promise((resolve) => signal.addEventListener('abort', resolve));
await new Promise((begun) => cron('job', 100, (run) => (begun(), untilTold(run))));
await quorate.stop();
const stoppedAt = performance.now();
process.on('exit', () => console.log('lasted', performance.now() - stoppedAt));
`;

test('a program whose node has stopped under a job ends at once', async (t) => {
  const epmd = { ERL_EPMD_PORT: String(await freePort()) };
  const program = startProgram(t, process.execPath, ['--input-type=module', '--eval', STOPS_UNDER_JOB], epmd);
  const [, lastedMs] = await program.printed(/^lasted (.+)$/m, 60_000);
  // a job that does not end is waited for during ten seconds
  assert.ok(Number(lastedMs) < 5000, `it went on for ${lastedMs} ms`);
});

test('an instance that is stopped ends its run first, and begins no more', async () => {
  await withInside(async (cluster) => {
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

test('a job that waits for the end of its own schedule, or for its next run, does not wait for itself', async () => {
  await withInside(async (cluster) => {
    const [quorate] = (await cluster.startSettledWith({ clusterSize: 1 }, 1)) as [Quorate];
    const refused: unknown[] = [];
    const again: Job = () => cron.run('job').catch((error: unknown) => refused.push(error));
    const runs = await startOn([quorate], {}, (run) => runs.length === 1 && again(run), 1e9);
    await on(quorate, () => cron.run('job'));
    await eventually(() => runs.length === 2);
    assert.match(String(refused[0]), /job runs again when this run, which asked for it, has ended/);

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

test('what is due is run within seconds when the clock was set, or the machine asleep', async () => {
  await withInside(async (cluster) => {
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
      assert.ok(tookMs < 10_000, `it was run after ${tookMs} ms`);
    }
    const lines: string[] = [];
    quorate.on('log', (_level, text) => lines.push(text));
    aheadMs = 0;
    await startOn([quorate], {}, undefined, hourMs);
    await eventually(() =>
      lines.some((line) => /next 1?\d\d minutes were given out: a clock is or was wrong/.test(line)),
    );
    // what that line advises
    await on(quorate, () => cron.remove('job'));
    const anew = await startOn([quorate], {}, undefined, 500);
    await eventually(() => anew.length > 0);
  });
});

test('once: one runs it, and all get its result; what failed is tried by the next', async () => {
  await withInside(async (cluster) => {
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

test('what cannot be is refused with what would be right', async () => {
  await withInside(async (cluster) => {
    const [{ node }] = (await cluster.startSettledWith({ clusterSize: 1 }, 1)) as [Quorate];
    const start = (...args: unknown[]): Promise<unknown> =>
      node.run(() => (cron as (...given: unknown[]) => unknown)(...args));
    const job = (): void => undefined;
    const refusals: [unknown[], RegExp][] = [
      [['job', '0 25 * * *', job], /'0 25 \* \* \*' is no expression of cron/],
      [['job', 5, job], /whole number of milliseconds from 100/],
      [['job', Number.MAX_SAFE_INTEGER, job], /to a century/],
      [['job', '* * * * *'], /a function to run at each tick/],
      [['* * * * *', job], /takes a name, the times, and a function/],
      [['', '* * * * *', job], /the name of a schedule is a string/],
      [['x'.repeat(501), '* * * * *', job], /a string of 1 to 500 characters/],
      [['job', '* * * * *', job, { timezone: 'UTC' }], /there is no option timezone\b.*timeZone/],
      [['job', '* * * * *', job, { timeZone: 'Berlin' }], /there is no time zone Berlin/],
      [['job', '* * * * *', job, { overlap: 'wait' }], /overlap must be one of skip, queue, allow, replace/],
    ];
    for (const [args, message] of refusals) await assert.rejects(start(...args), { code: 'invalid_value', message });
  });
});
