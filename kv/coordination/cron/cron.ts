/** The `cron` API: jobs that run once per tick in the whole cluster, on whichever instance claims the tick first. */
import { abortWith, onAbort, runningScheduler, type Scheduler } from '../../../runtime/internal.ts';
import { stateOfHolder } from '../../../supervisors/start/start.ts';
import { listRegisters, rangeOf, selectorOf, termIn } from '../../backends/registers.ts';
import { aborted, StoreError } from '../../errors.ts';
import { currentScheduler, refuseNoNode } from '../../calls/scheduler.ts';
import { coordinationError } from '../error-messages.ts';
import { withoutDeadRuns } from './dead-runs.ts';
import { cronError } from './error-messages.ts';
import { log } from '../log-messages.ts';
import { retryUntilAvailable } from '../retry.ts';
import { isServiceExpected, noServiceError } from '../lock-server/client.ts';
import { registersAt } from '../registers.ts';
import { assertValidOptions, SIGNAL_ONLY } from '../../calls/options.ts';
import { Instance } from './instance.ts';
import { isInRunOf, type Job } from './job.ts';
import { assertName, readPlan, type ScheduleOptions } from './options.ts';
import { DUE_MAX, enqueue, hasTick, manualTick, setPaused, type ScheduleRecord } from './record.ts';
import { parseRecord, POLL_MS, ScheduleRegister, type Step } from './register.ts';
import { removeSchedule } from './removals.ts';
import { pastTickOf, statusOf, type PastTick, type ScheduleStatus } from './status.ts';

/** The result of `cron`: the handle of a schedule on this instance of the application. */
export interface Scheduled {
  /** The name that was passed to `cron`. */
  readonly name: string;
  /**
   * Starts no more runs on this instance; other instances continue. Resolves when the local runs have ended, or
   * immediately if the job itself calls it.
   */
  stop(): Promise<void>;
  /** Calls `stop` at the end of an `await using` block. */
  [Symbol.asyncDispose](): Promise<void>;
}

interface Started {
  readonly stopping: AbortController;
  /** Resolves when the plan is stored or the instance has exited. */
  readonly registered: Promise<void>;
}

/** The instances of each thread, by name. */
const instances: WeakMap<Scheduler, Map<string, Started>> = new WeakMap();

/** After an instance dies, its lease has to expire before another instance continues. That takes up to two polls. */
const UNCLAIMED_POLLS = 3;

/** The schedules that this thread has started and not stopped. */
export function schedulesAt(at: Scheduler): string[] {
  return [...(instances.get(at)?.keys() ?? [])];
}

function refuseArguments(path: 'name' | 'job'): never {
  throw cronError('cron_arguments', 'not-applied', { path });
}

function start(name: string, when: string | number | Date, job: Job, options: ScheduleOptions = {}): Scheduled {
  if (typeof job !== 'function') refuseArguments('job');
  if (typeof name !== 'string') refuseArguments('name');
  assertName('cron', name);
  const at = currentScheduler();
  const plan = readPlan(when, options, at.env.systemTime());
  if (!isServiceExpected(at)) throw noServiceError(at);
  const started = instances.get(at) ?? new Map<string, Started>();
  instances.set(at, started);
  if (started.has(name)) log(at, { code: 'cron_job_replaced', schedule: name });
  started.get(name)?.stopping.abort();

  const stopping = new AbortController();
  let onRegistered = (): void => undefined;
  started.set(name, { stopping, registered: new Promise((resolve) => (onRegistered = resolve)) });
  onAbort(stopping.signal, () => started.delete(name));
  const unlisten = abortWith(options.signal, stopping);
  const exited = new Promise<void>((resolve) => {
    at.spawn((self) => {
      onAbort(self.signal, () => (unlisten(), onRegistered(), resolve()));
      return new Instance(self, { name, plan, job, stop: stopping.signal, onRegistered }).run();
    });
  });
  const stop = (): Promise<void> => {
    stopping.abort();
    return isInRunOf(name) ? Promise.resolve() : exited;
  };
  return { name, stop, [Symbol.asyncDispose]: stop };
}

/**
 * Pauses the schedule on all instances until `resume`. A run in progress continues, and ticks during the pause do not
 * count as missed. Waits for a quorum. Rejects with `invalid_value` if the schedule does not exist.
 *
 * ```ts
 * await cron.pause('report');
 * ```
 */
async function pause(name: string): Promise<void> {
  await updateExisting('cron.pause', name, (record, nowMs) => setPaused(record, true, nowMs));
}

/**
 * Continues a paused schedule with its next tick. Rejects like `pause`.
 *
 * ```ts
 * await cron.resume('report');
 * ```
 */
async function resume(name: string): Promise<void> {
  await updateExisting('cron.resume', name, (record, nowMs) => setPaused(record, false, nowMs));
}

/**
 * Runs the job once more, even if the schedule is paused, and resolves to the outcome of that run. If no instance has
 * started the schedule, it waits and logs `cron_no_instance`.
 *
 * ```ts
 * const { outcome, error } = await cron.run('report');
 * ```
 *
 * Rejects like `pause`, and with `overloaded` if 100 ticks are already waiting. `signal` aborts the wait but not the
 * run. Rejects with `unknown` if the schedule is removed meanwhile, or if a job requests a run that has to wait for it.
 */
function run(name: string, options: { readonly signal?: AbortSignal } = {}): Promise<PastTick> {
  const result = runAndWait(name, options, (at) => log(at, { code: 'cron_no_instance', schedule: name }));
  // A job may request its next run without awaiting the result.
  if (isInRunOf(name)) result.catch(() => undefined);
  return result;
}

/** Implements `cron.run`. Calls `onUnclaimed` once if no instance appears to be available to run the tick. */
export async function runAndWait(
  name: string,
  options: { readonly signal?: AbortSignal },
  onUnclaimed: (at: Scheduler) => void,
): Promise<PastTick> {
  assertName('cron.run', name);
  assertValidOptions('cron.run', options, SIGNAL_ONLY);
  const at = runningScheduler() ?? (await refuseNoNode());
  const tick = manualTick(name, at.env.systemTime());
  const queued = await updateExisting('cron.run', name, (record) => enqueue(record, tick), options.signal);
  if (!hasTick(queued, tick.id)) throw cronError('cron_queue_full', 'not-applied', { name, limit: DUE_MAX });
  if (isInRunOf(name) && queued.plan.overlap !== 'allow') throw cronError('cron_run_queued', 'unknown', { name });
  const register = new ScheduleRegister(at, name, options.signal);
  const unwatch = register.watch();
  try {
    for (let polls = 0, hasChanged = true; ; hasChanged = await register.waitForChange(POLL_MS)) {
      const record = await register.read().catch(withUnknownOutcome);
      if (record === null || ![...record.due, ...record.running].some(({ id }) => id === tick.id)) {
        const ended = record?.past.findLast(({ id }) => id === tick.id);
        if (ended === undefined) throw cronError('cron_outcome_lost', 'unknown', { name });
        return pastTickOf(ended);
      }
      if (polls === UNCLAIMED_POLLS) continue;
      polls = hasChanged || (await hasLiveRunner(at, record)) ? 0 : polls + 1;
      if (polls === UNCLAIMED_POLLS) onUnclaimed(at);
    }
  } finally {
    unwatch();
  }
}

/** A failed read changes nothing, but the run that was requested before it may still happen. */
function withUnknownOutcome(error: unknown): never {
  if (!(error instanceof StoreError)) throw error;
  throw error.code === 'aborted' ? aborted('unknown') : coordinationError('lock_service_ended', 'unknown', {});
}

async function hasLiveRunner(at: Scheduler, { running }: ScheduleRecord): Promise<boolean> {
  for (const { runner } of running) if ((await stateOfHolder(at, runner)) === 'there') return true;
  return false;
}

async function updateExisting(
  operation: string,
  name: string,
  step: Step,
  signal?: AbortSignal,
): Promise<ScheduleRecord> {
  const at = await untilRegistered(operation, name, signal);
  const record = await new ScheduleRegister(at, name, signal).update(step);
  if (record === null) throw cronError('cron_not_found', 'not-applied', { operation, name, path: 'name' });
  return record;
}

/** `cron` returns before its plan is stored, and the caller may refer to the schedule immediately. */
async function untilRegistered(operation: string, name: string, signal?: AbortSignal): Promise<Scheduler> {
  assertName(operation, name);
  const at = runningScheduler() ?? (await refuseNoNode());
  const registered = instances.get(at)?.get(name)?.registered;
  if (registered !== undefined) await retryUntilAvailable(at, signal, () => registered);
  return at;
}

/**
 * Deletes a schedule with its history, and resolves to whether it existed. No instance starts another run until `cron`
 * is called with this name again. Rejects like `kv.delete`.
 *
 * ```ts
 * await cron.remove('report');
 * ```
 */
async function remove(name: string): Promise<boolean> {
  return removeSchedule(await untilRegistered('cron.remove', name), name);
}

/**
 * Lists all schedules of the cluster by name, with their next tick, their runs and their recent outcomes. Rejects with
 * `no_quorum` if there is no quorum.
 *
 * ```ts
 * for (const { name, next, past } of await cron.list()) console.log(name, next, past.at(-1)?.outcome);
 * ```
 */
async function list(): Promise<ScheduleStatus[]> {
  const at = runningScheduler() ?? (await refuseNoNode());
  const records: ScheduleRecord[] = [];
  for await (const stored of listRegisters(registersAt(at), rangeOf(selectorOf('$cron', 'schedule')))) {
    const record = parseRecord(termIn(stored));
    if (record !== null) records.push(record);
  }
  return (await withoutDeadRuns(at, records)).map(statusOf).sort((a, b) => (a.name < b.name ? -1 : 1));
}

/**
 * Runs `job` once per tick in the whole cluster. `when` is a cron expression, an interval in milliseconds, or a `Date`
 * for a single tick. Call it on every instance of the application, with the same name.
 *
 * ```ts
 * cron('report', '0 6 * * *', ({ tick, signal }) => sendReport(tick, { signal }), { timeZone: 'Europe/Berlin' });
 * ```
 *
 * A tick runs at most once, or at least once with `onDeath: 'again'`. If instances pass different times or options, as
 * during a deploy, those of the instance that started last apply to all. An error of the job is logged, and the next
 * tick runs as planned.
 *
 * It returns immediately. The instance runs until `stop` is called, the node stops, or the same thread calls `cron`
 * with this name again. It does not end with the calling process.
 *
 * @throws `invalid_value`, `no_node`, or `no_bucket` on a node with `locks: false`
 */
export const cron: typeof start & {
  readonly pause: typeof pause;
  readonly resume: typeof resume;
  readonly run: typeof run;
  readonly remove: typeof remove;
  readonly list: typeof list;
} = Object.assign(start, { pause, resume, run, remove, list });

// Code that was written for node-cron learns what to call instead.
Object.defineProperty(cron, 'schedule', { value: () => refuseArguments('name') });
