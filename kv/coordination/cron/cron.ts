/**
 * Schedules: a job that runs once in the whole cluster at each planned time, on whichever instance comes first. No
 * instance is more than the others, and none of them has to be there for the next tick.
 */
import { abortWith, addTo, onAbort, removeFrom, runningScheduler, type Scheduler } from '../../../runtime/internal.ts';
import { QuorateError, tuple } from '../../../runtime/index.ts';
import { collectCells } from '../../bucket/collect-keys.ts';
import { isBucketHere } from '../../bucket/client.ts';
import { createPrefix } from '../../server/selector.ts';
import { aborted, findUnknownOption, noBucket, refuseOption, stopped, StoreError } from '../../errors.ts';
import { accepted, decodeKey, invalid } from '../../key.ts';
import { type WatchOptions } from '../../operations/kv-options.ts';
import { keepsLocks } from '../../locks/lock-client.ts';
import { LOCK_BUCKET } from '../../locks/messages.ts';
import type { Key } from '../../paxos/messages.ts';
import { PaxosKV } from '../../keys/paxos-kv.ts';
import { refuseUnanswered } from '../../operations/run-request.ts';
import { presentScheduler, refuseNoNode } from '../../server/scheduler.ts';
import { pause as pauseFor } from '../../server/waiting.ts';
import { castTo, CLUSTER, tellTrouble } from '../../server/cast.ts';
import { stateOfHolder } from '../../../supervisors/start/start.ts';
import { Instance } from './instance.ts';
import { isInRunOf, type Job } from './job.ts';
import { readPlan, type ScheduleOptions } from './options.ts';
import { DUE_MAX, hasTick, idByHand, pauseOrResume, runNow, type ScheduleRecord } from './record.ts';
import { changeRecord, getRecord, keepCopy, recordKeyOf, removeRecord, SCHEDULE } from './register.ts';
import { explainUntaken, pastTickOf, statusOf, UNTAKEN_MS, type PastTick, type ScheduleStatus } from './status.ts';
import { readRecord } from './read-record.ts';
import { inCallerOrHelper } from '../../server/processes.ts';

interface Started {
  readonly stop: AbortSignal;
  abort(): void;
}

/** By name. */
const started: WeakMap<Scheduler, Map<string, Started>> = new WeakMap();

/** Those of this thread that are not agreed on yet: whoever has just started one can speak of it. */
const beginning: Map<string, Set<Promise<void>>> = new Map();

/** The part that this instance has in a schedule. */
export interface Scheduled {
  readonly name: string;
  /**
   * This instance begins no more runs. Resolves when the one that runs here has ended, and at once when that one calls
   * it; the others go on.
   */
  stop(): Promise<void>;
  [Symbol.asyncDispose](): Promise<void>;
}

/**
 * Runs `job` at the times that an expression of cron says, or every so many milliseconds: once in the whole cluster,
 * wherever the first instance has its hands free. Every instance of the program calls it, with the same name.
 *
 * ```ts
 * cron('report', '0 6 * * *', async ({ tick, signal }) => sendReport(tick, { signal }), {
 *   timeZone: 'Europe/Berlin',
 * });
 * ```
 *
 * Each tick is given out by agreement, so it runs at most once, whatever nodes and connections do; with `onDeath:
 * 'again'` at least once. Expression, zone and options are agreed on too: when instances say different things, as
 * during a deploy, those hold for all that came last. An expression has five fields, or six with seconds first;
 * `@daily` and its like are known.
 *
 * Started again in the same program, a name has the newer job from then on, and the log says so.
 *
 * It returns at once. Without a quorum nothing is given out; a tick that is a minute late was missed, see `missed`. A
 * job that throws is logged, and its next tick comes as planned. It ends with the node, or by `stop`, and not with
 * the process that started it.
 *
 * @throws `invalid_value`, `no_node`, `no_bucket` where the node keeps no locks
 */
function start(name: string, when: string | number, job: Job, options: ScheduleOptions = {}): Scheduled {
  const of = 'cron';
  assertName(of, name);
  if (typeof job !== 'function')
    accepted(of, invalid('job', 'takes a name, the times, and a function to run at each tick'));
  const at = presentScheduler();
  const plan = accepted(of, readPlan(when, options, at.env.systemTime()));
  if (!keepsLocks(at)) throw noBucket(LOCK_BUCKET);
  if (plan.keptIn !== undefined && !isBucketHere(at, plan.keptIn)) throw noBucket(plan.keptIn);
  const stopping = new AbortController();
  const stop = stopping.signal;
  const unlisten = abortWith(options.signal, stopping);
  replaceFormer(at, name, { stop, abort: () => stopping.abort() });
  const ended = new Promise<void>((onEnded) => {
    const begun = new Promise<void>((onAgreed) => {
      const wanted = { name, plan, job, stop, onAgreed };
      at.spawn((self) => {
        self.signal.addEventListener('abort', () => (onAgreed(), onEnded()));
        return new Instance(self, at, wanted).live();
      });
    });
    addTo(beginning, name, begun);
    void begun.then(() => removeFrom(beginning, name, begun));
  });
  void ended.then(unlisten);
  const end = (): Promise<void> => {
    stopping.abort();
    return isInRunOf(name) ? Promise.resolve() : ended;
  };
  return { name, stop: end, [Symbol.asyncDispose]: end };
}

/** For modules that are evaluated again, and for names that were used twice by mistake. */
function replaceFormer(at: Scheduler, name: string, next: Started): void {
  const own = started.get(at) ?? new Map<string, Started>();
  started.set(at, own);
  const former = own.get(name);
  own.set(name, next);
  onAbort(next.stop, () => own.get(name) === next && own.delete(name));
  if (former === undefined || former.stop.aborted) return;
  former.abort();
  const text = `schedule ${name} was started again in this program: from now on it has the newer job`;
  at.spawn((self) => castTo(self, CLUSTER, { kind: 'said', code: 'schedule_error', text }));
}

/**
 * No ticks until `resume`, on any instance; a run that goes on is not touched. What is planned meanwhile is not missed.
 * Waits for a quorum, and for the bucket of `keptIn` if the schedule has not yet read its copy there. Rejects with
 * `invalid_value` when there is no such schedule, else as `kv.update` does.
 *
 * ```ts
 * await cron.pause('report');
 * ```
 */
async function pause(name: string): Promise<void> {
  await changed('cron.pause', name, (record, nowMs) => pauseOrResume(record, true, nowMs));
}

/**
 * Goes on with the next tick. Rejects as `pause` does.
 *
 * ```ts
 * await cron.resume('report');
 * ```
 */
async function resume(name: string): Promise<void> {
  await changed('cron.resume', name, (record, nowMs) => pauseOrResume(record, false, nowMs));
}

/**
 * One run more, as soon as an instance has its hands free, also while it is paused. Resolves to what became of it when
 * it has ended. While no instance has started the schedule it waits; the log says so when no run has been under way
 * for up to ten seconds.
 *
 * ```ts
 * const { outcome, error } = await cron.run('report'); // 'done', or 'failed' and why
 * ```
 *
 * Rejects as `pause` does, with `aborted` when `signal` is aborted (the run is not), and with `unknown` when the
 * schedule is removed meanwhile, or when a job asks for a run that begins after its own: that need not be waited for.
 * With `system_limit` when a hundred runs wait already.
 */
function run(name: string, options: Pick<WatchOptions, 'signal'> = {}): Promise<PastTick> {
  const ended = runOnce(name, options);
  // a job may ask for the next run and let it be
  if (isInRunOf(name)) ended.catch(() => undefined);
  return ended;
}

async function runOnce(name: string, options: Pick<WatchOptions, 'signal'>): Promise<PastTick> {
  const of = 'cron.run';
  const unknown = findUnknownOption(options, ['signal']);
  if (unknown !== null) throw refuseOption(of, unknown.name, unknown.text);
  const at = runningScheduler() ?? (await refuseNoNode());
  const nowMs = at.env.systemTime();
  if (options.signal?.aborted) throw aborted('not-applied');
  // an instance may have it already when the change is known to be done
  const agreed = await new Promise<ScheduleRecord>((resolve, reject) => {
    const unlisten = onAbort(options.signal, () => reject(aborted('unknown')));
    void changed(of, name, (record) => runNow(record, nowMs))
      .then(resolve, reject)
      .finally(unlisten);
  });
  const id = idByHand(name, nowMs);
  if (!hasTick(agreed, id))
    throw new QuorateError('system_limit', `${of}: ${DUE_MAX} runs of ${name} wait already, and no more are queued`);
  if (isInRunOf(name) && agreed.plan.overlap !== 'allow')
    throw new StoreError(
      'unknown',
      'unknown',
      `${of}: ${name} runs again when this run, which asked for it, has ended`,
    );
  const over = new AbortController();
  void tellIfUntaken(at, name, over.signal, (why) => tellTrouble(at, 'schedule_error', `cron.run waits: ${why}`));
  return endOf(name, id, options).finally(() => over.abort());
}

/** At the second look in a row: after the death of one instance it takes a moment until another goes on. */
export async function tellIfUntaken(
  at: Scheduler,
  name: string,
  signal: AbortSignal,
  tell: (why: string) => void,
): Promise<void> {
  for (let looks = 0; looks < 2;) {
    await pauseFor(at.env, UNTAKEN_MS / 2, signal);
    if (signal.aborted) return;
    // without a quorum that is what the run waits for, and the log says it
    looks = (await isUntaken(at, name).catch(() => false)) ? looks + 1 : 0;
  }
  if (!signal.aborted) tell(explainUntaken(name));
}

async function isUntaken(at: Scheduler, name: string): Promise<boolean> {
  const { due = [], running = [] } = (await getRecord(recordKeyOf(name))) ?? {};
  for (const { runner } of running) if ((await stateOfHolder(at, runner)) === 'there') return false;
  return due.length + running.length > 0;
}

async function endOf(name: string, id: string, options: Pick<WatchOptions, 'signal'>): Promise<PastTick> {
  for await (const event of PaxosKV.watch({ key: recordKeyOf(name) }, { bucket: LOCK_BUCKET, ...options })) {
    if (event.kind !== 'value' && event.kind !== 'erased') continue;
    const record = event.kind === 'value' ? readRecord(event.value) : null;
    if (record === null)
      throw new StoreError('unknown', 'unknown', `schedule ${name} was removed, and what became of its run with it`);
    const { due, running, past, plan } = record;
    const ended = past.findLast((one) => one.id === id);
    if (ended !== undefined && !(ended.outcome === 'died' && plan.onDeath === 'again')) return pastTickOf(ended);
    if (![...due, ...running].some((one) => one.id === id))
      throw new StoreError(
        'unknown',
        'unknown',
        `cron.run: ${name} has run so often since that its past no longer has this run`,
      );
  }
  throw options.signal?.aborted ? aborted('unknown') : stopped(LOCK_BUCKET, 'unknown');
}

/**
 * Forgets a schedule that no instance starts any more. Where one still does it is made anew, without its past. Resolves
 * to whether there was one; rejects with `no_bucket` on a node that does not run the bucket of its `keptIn`. That
 * has to be given when the cluster has begun anew since the schedule was last started.
 *
 * ```ts
 * await cron.remove('report');
 * ```
 */
function remove(name: string, options: Pick<ScheduleOptions, 'keptIn'> = {}): Promise<boolean> {
  assertName('cron.remove', name);
  const unknown = findUnknownOption(options, ['keptIn']);
  if (unknown !== null) throw refuseOption('cron.remove', unknown.name, unknown.text);
  return removeRecord(name, options.keptIn);
}

/**
 * All schedules of the cluster, by name: when they come next, what runs, and what became of the last ticks.
 *
 * ```ts
 * for (const { name, next, past } of await cron.list()) console.log(name, next, past.at(-1)?.outcome);
 * ```
 *
 * Rejects with `no_quorum` when fewer than a quorum of the members answer, `timeout` when a thread of this node stands
 * still for 30 s, and `no_bucket` where the node keeps no locks.
 */
async function list(): Promise<ScheduleStatus[]> {
  const at = runningScheduler() ?? (await refuseNoNode());
  const ofSchedules = accepted('cron.list', createPrefix(tuple(SCHEDULE), 'prefix'));
  const cells = await collectCells(at, LOCK_BUCKET, ofSchedules);
  if (cells === null) return refuseUnanswered(at, LOCK_BUCKET);
  const read = (key: Key): Promise<ScheduleRecord | null> => getRecord(decodeKey(key));
  const records = await Promise.all(Array.from(cells.keys(), read));
  return records
    .filter((record) => record !== null)
    .map(statusOf)
    .sort((one, other) => (one.name < other.name ? -1 : 1));
}

export const cron: typeof start & {
  readonly pause: typeof pause;
  readonly resume: typeof resume;
  readonly run: typeof run;
  readonly remove: typeof remove;
  readonly list: typeof list;
} = Object.assign(start, { pause, resume, run, remove, list });

async function changed(
  of: string,
  name: string,
  step: (record: ScheduleRecord, nowMs: number) => ScheduleRecord,
): Promise<ScheduleRecord> {
  assertName(of, name);
  for (const begun of [...(beginning.get(name) ?? [])]) await begun;
  const record = await inCallerOrHelper('unknown', async (self) => {
    const after = await changeRecord(self, name, (before, nowMs) => before && step(before, nowMs));
    await keepCopy(self, after); // else the instances see to it
    return after;
  });
  return record ?? accepted(of, invalid('name', `there is no schedule ${name}`));
}

/** The record names each tick by it, up to some hundred of them. */
const NAME_CHARACTERS_MAX = 500;

/** @throws `invalid_value` */
function assertName(of: string, name: unknown): void {
  if (typeof name !== 'string' || name === '' || name.length > NAME_CHARACTERS_MAX)
    accepted(of, invalid('name', `the name of a schedule is a string of 1 to ${NAME_CHARACTERS_MAX} characters`));
}
