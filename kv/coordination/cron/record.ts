/**
 * The state of a schedule, which is stored in one register, and the pure functions that change it. Any instance may
 * apply them, so there is no leader. Each function is idempotent, and returns its argument if nothing changes.
 *
 * A tick becomes due (`decide`), is claimed by an instance (`take`), starts (`begin`) and enters the history (`end`).
 */
import type { Pid } from '../../../runtime/index.ts';
import { samePid } from '../../../runtime/internal.ts';
import { dateOf, newestTicks, tickAfter, type Timing } from './ticks.ts';

export interface Plan {
  readonly when: string | number;
  readonly timeZone: string;
  readonly missed: 'skip' | 'once' | 'all';
  readonly overlap: 'skip' | 'queue' | 'allow' | 'replace';
  readonly onDeath: 'report' | 'again';
  readonly jitterMs: number;
  readonly timeoutMs: number | null;
}

export interface Tick {
  /** The schedule's name and the planned instant in UTC. */
  readonly id: string;
  readonly plannedMs: number;
  /** How often the tick has been started. */
  readonly attempt: number;
}

/** Identifies a run: the process of the instance, and a number that the instance uses only once. */
export interface Claim {
  readonly runner: Pid;
  readonly claim: number;
}

export interface Run extends Tick, Claim {
  /** The runner holds this lock during the job. Other instances must acquire it before they declare the run dead. */
  readonly lock: string;
  readonly startedMs: number;
  /** True until the job may be called. A pending tick can move to another instance without running twice. */
  readonly isPending: boolean;
  readonly isReplaced: boolean;
  /** When to warn that the job is stuck. Null while the run is pending, and after the warning. */
  readonly warnAtMs: number | null;
}

export const OUTCOMES = ['done', 'failed', 'skipped', 'missed', 'died', 'replaced'] as const;

/**
 * How a tick ended.
 *
 * - `done`: the job returned.
 * - `failed`: the job threw or timed out.
 * - `died`: the node crashed, shut down or lost its lease during the run.
 * - `missed`: the tick was over a minute late, because no instance was running or there was no quorum.
 * - `skipped`: the previous run was still in progress.
 * - `replaced`: a later tick aborted the run, with `overlap: 'replace'`.
 */
export type Outcome = (typeof OUTCOMES)[number];

export interface Past extends Tick {
  readonly outcome: Outcome;
  /** `node` and `startedMs` are null if the tick did not run. */
  readonly node: string | null;
  readonly startedMs: number | null;
  readonly endedMs: number;
  readonly error: string | null;
}

export interface ScheduleRecord extends Timing {
  readonly name: string;
  readonly plan: Plan;
  /** The delay of all ticks, up to `jitterMs`. */
  readonly delayMs: number;
  /** No tick up to this instant becomes due again. It never decreases, which is why a tick runs at most once. */
  readonly decidedMs: number;
  readonly isPaused: boolean;
  readonly due: readonly Tick[];
  readonly running: readonly Run[];
  /** Oldest first. */
  readonly past: readonly Past[];
}

/** A tick that is later than this is missed. */
export const LATE_MS: number = 60_000;
/** How long a job has to end after its signal aborted. */
export const GRACE_MS: number = 10_000;
export const DUE_MAX = 100;
export const RUNNING_MAX = 256;
const PAST_MAX = 20;
const MANUAL_SUFFIX = ' by hand';
/** A tick is normally decided within milliseconds. A longer delay indicates an outage. */
const OUTAGE_MS = 1000;
/** A run counts as stuck when it reaches the next tick, but within these bounds. */
const STUCK_MS = { min: 10_000, max: 3_600_000 };

/** Creates the record or replaces its plan. New times apply from now on. `random` is between 0 and 1. */
export function applyPlan(
  record: ScheduleRecord | null,
  name: string,
  plan: Plan,
  nowMs: number,
  random: number,
): ScheduleRecord {
  const delayMs = Math.floor(random * plan.jitterMs);
  if (plan.when === record?.plan.when && plan.timeZone === record.plan.timeZone) return { ...record, plan, delayMs };
  // A date that has passed without running is a late tick, to which the option `missed` applies.
  const fromMs = Math.min(nowMs, (dateOf(plan.when) ?? Infinity) - 1);
  const decidedMs = Math.max(record?.decidedMs ?? fromMs, fromMs);
  return { name, isPaused: false, due: [], running: [], past: [], ...record, plan, sinceMs: nowMs, delayMs, decidedMs };
}

/** Returns when the next tick becomes due, or null if the schedule is paused or has no more ticks. */
export function nextTickMs(record: ScheduleRecord): number | null {
  const next = record.isPaused ? null : tickAfter(record, record.decidedMs);
  return next === null ? null : next + record.delayMs;
}

/** Returns the time from which `advance` changes the record. */
export function nextAdvanceMs(record: ScheduleRecord): number {
  if (canTake(record)) return -Infinity;
  return Math.min(nextTickMs(record) ?? Infinity, ...record.running.map(({ warnAtMs }) => warnAtMs ?? Infinity));
}

/** Marks stuck runs as reported, decides on the ticks until now, and claims one of them if possible. */
export function advance(record: ScheduleRecord, claim: Claim, nowMs: number): ScheduleRecord {
  const isStuck = ({ warnAtMs }: Run): boolean => warnAtMs !== null && warnAtMs <= nowMs;
  const running = record.running.map((run) => (isStuck(run) ? { ...run, warnAtMs: null } : run));
  return take(decide(record.running.some(isStuck) ? { ...record, running } : record, nowMs), claim, nowMs);
}

/** Makes each tick until now due, missed or skipped. */
export function decide(record: ScheduleRecord, nowMs: number): ScheduleRecord {
  const toMs = nowMs - record.delayMs;
  const instants = record.isPaused ? [] : newestTicks(record, record.decidedMs, toMs, DUE_MAX);
  const decidedMs = instants.at(-1);
  if (decidedMs === undefined) return record;
  const ticks = instants.map((plannedMs) => tickOf(record.name, plannedMs));
  const late = ticks.filter(({ plannedMs }) => plannedMs < toMs - LATE_MS);
  const onTime = ticks.slice(late.length);
  const { missed } = record.plan;
  // With `once`, a tick that is on time already makes up for the late ones.
  const caughtUp = missed === 'all' ? late : missed === 'once' && onTime.length === 0 ? late.slice(-1) : [];
  const lost = late.slice(0, late.length - caughtUp.length);
  // During an outage, due ticks could not start either, so they do not count as overlapping.
  const dueMax = toMs - (instants[0] as number) > OUTAGE_MS ? DUE_MAX : 1;
  const isIdle = record.running.every((run) => run.isPending) && record.due.length < dueMax;
  const decided = withPast({ ...record, decidedMs, due: [...record.due, ...caughtUp] }, notRun(lost, 'missed', nowMs));
  return onTime.reduce((next, tick) => admit(next, tick, isIdle, nowMs), decided);
}

/** Applies the option `overlap` to one tick. */
function admit(record: ScheduleRecord, tick: Tick, isIdle: boolean, nowMs: number): ScheduleRecord {
  const { plan, due } = record;
  if (isIdle || ((plan.overlap === 'allow' || plan.overlap === 'queue') && due.length < DUE_MAX))
    return { ...record, due: [...due, tick] };
  if (plan.overlap !== 'replace') return withPast(record, notRun([tick], 'skipped', nowMs));
  const running = record.running.map((run) => ({ ...run, isReplaced: true }));
  return withPast({ ...record, due: [tick], running }, notRun(due, 'skipped', nowMs));
}

export function canTake(record: ScheduleRecord): boolean {
  return nextDue(record) !== undefined && record.running.length < (record.plan.overlap === 'allow' ? RUNNING_MAX : 1);
}

/** Returns the next tick that may start. Only manual runs start while the schedule is paused. */
function nextDue({ due, isPaused }: ScheduleRecord): Tick | undefined {
  return due.find(({ id }) => !isPaused || id.endsWith(MANUAL_SUFFIX));
}

export function runOf({ running }: ScheduleRecord, { runner, claim }: Claim): Run | undefined {
  return running.find((run) => run.claim === claim && samePid(run.runner, runner));
}

/** Claims the next due tick. */
export function take(record: ScheduleRecord, claim: Claim, nowMs: number): ScheduleRecord {
  const tick = nextDue(record);
  if (tick === undefined || !canTake(record) || runOf(record, claim) !== undefined) return record;
  const lock = record.plan.overlap === 'allow' ? tick.id : record.name;
  const state = { lock, startedMs: nowMs, isPending: true, isReplaced: false, warnAtMs: null };
  const run: Run = { ...tick, attempt: tick.attempt + 1, ...claim, ...state };
  return { ...record, due: record.due.filter((other) => other !== tick), running: [...record.running, run] };
}

/** Records that the job is about to be called. */
export function begin(record: ScheduleRecord, claim: Claim, nowMs: number): ScheduleRecord {
  const run = runOf(record, claim);
  if (run?.isPending !== true) return record;
  const { timeoutMs } = record.plan;
  const untilNextMs = Math.min((nextTickMs(record) ?? Infinity) - nowMs, STUCK_MS.max);
  // A run with a timeout is stuck only if it ignores its signal or blocks its thread.
  const warnAtMs = nowMs + (timeoutMs === null ? Math.max(untilNextMs, STUCK_MS.min) : timeoutMs + 2 * GRACE_MS);
  const begun = { ...run, isPending: false, warnAtMs };
  return { ...record, running: record.running.map((other) => (other === run ? begun : other)) };
}

/** Moves a run to the history, unless another instance has already declared it dead. */
export function end(
  record: ScheduleRecord,
  claim: Claim,
  outcome: Outcome,
  error: string | null,
  nowMs: number,
): ScheduleRecord {
  const run = runOf(record, claim);
  if (run === undefined) return record;
  const past = { ...asTick(run), outcome, node: run.runner.node, startedMs: run.startedMs, endedMs: nowMs, error };
  const next = withPast({ ...record, running: record.running.filter((other) => other !== run) }, [past]);
  if (outcome !== 'died') return next;
  if (record.plan.onDeath === 'again' && !run.isReplaced) return { ...next, due: [asTick(run), ...next.due] };
  // The latest tick may have been skipped for this run when the run was already dead. Run it if it is not late.
  const skipped = next.past.findLast((tick) => tick.outcome === 'skipped');
  if (skipped === undefined || skipped.plannedMs < Math.max(run.plannedMs, nowMs - LATE_MS)) return next;
  if (next.due.length > 0) return next;
  return { ...next, past: next.past.filter((tick) => tick !== skipped), due: [asTick(skipped)] };
}

/** Makes a tick due again if its job was not called, unless a later tick has replaced it. */
export function requeue(record: ScheduleRecord, claim: Claim, nowMs: number): ScheduleRecord {
  const run = runOf(record, claim);
  if (run === undefined) return record;
  if (run.isReplaced) return end(record, claim, 'replaced', null, nowMs);
  const running = record.running.filter((other) => other !== run);
  return { ...record, running, due: [{ ...asTick(run), attempt: run.attempt - 1 }, ...record.due] };
}

/** The tick of a `cron.run` call at that time. */
export function manualTick(name: string, nowMs: number): Tick {
  const tick = tickOf(name, nowMs);
  return { ...tick, id: tick.id + MANUAL_SUFFIX };
}

/** Adds a tick regardless of the plan, unless the queue is full. */
export function enqueue(record: ScheduleRecord, tick: Tick): ScheduleRecord {
  return hasTick(record, tick.id) || record.due.length >= DUE_MAX ? record : { ...record, due: [...record.due, tick] };
}

export function hasTick({ due, running, past }: ScheduleRecord, id: string): boolean {
  return [...due, ...running, ...past].some((tick) => tick.id === id);
}

/** Ticks during a pause are dropped without counting as missed. Ticks that were missed before it still catch up. */
export function setPaused(record: ScheduleRecord, isPaused: boolean, nowMs: number): ScheduleRecord {
  if (record.isPaused === isPaused) return record;
  if (isPaused) return { ...(record.plan.missed === 'skip' ? record : decide(record, nowMs)), isPaused };
  return { ...record, isPaused, decidedMs: Math.max(record.decidedMs, nowMs - record.delayMs) };
}

export function tickOf(name: string, plannedMs: number): Tick {
  return { id: `${name} ${new Date(plannedMs).toISOString()}`, plannedMs, attempt: 0 };
}

function asTick({ id, plannedMs, attempt }: Tick): Tick {
  return { id, plannedMs, attempt };
}

function notRun(ticks: readonly Tick[], outcome: Outcome, endedMs: number): Past[] {
  return ticks.map((tick) => ({ ...tick, outcome, node: null, startedMs: null, endedMs, error: null }));
}

function withPast(record: ScheduleRecord, past: readonly Past[]): ScheduleRecord {
  return { ...record, past: [...record.past, ...past].slice(-PAST_MAX) };
}
