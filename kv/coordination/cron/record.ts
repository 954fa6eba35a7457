/**
 * What the cluster has agreed on about a schedule, in one register: its plan, up to when its ticks are decided, what is
 * due, what runs, and what became of the last ones. Every function here is a change of that register, made by whichever
 * instance comes first; so a tick is given out once, and no instance is more than the others.
 */
import type { Pid } from '../../../runtime/index.ts';
import { samePid } from '../../../runtime/internal.ts';
import { newestTicks, tickAfter, type Timing } from './ticks.ts';

export interface Plan {
  /** An expression of cron, or the milliseconds from tick to tick. */
  readonly when: string | number;
  readonly timeZone: string;
  readonly missed: 'skip' | 'once' | 'all';
  readonly overlap: 'skip' | 'queue' | 'allow' | 'replace';
  readonly onDeath: 'report' | 'again';
  readonly jitterMs: number;
  /** Null: a run may take as long as it does. */
  readonly timeoutMs: number | null;
  /** The bucket that has a copy of the record. */
  readonly keptIn?: string;
}

/** One planned run. */
export interface Tick {
  /** The same when it is run again: the schedule's name and the planned instant in UTC. */
  readonly id: string;
  readonly plannedMs: number;
  /** Counts how often it was begun, from 1. */
  readonly attempt: number;
}

export interface Run extends Tick {
  /** The process of the instance that runs it. */
  readonly runner: Pid;
  /** Counts the ticks that this instance asked for: with `runner` it says which run this is. */
  readonly claim: number;
  /** Whoever takes it for dead has this lock: the runner has it until it has ended, or must have stopped. */
  readonly lock: string;
  readonly startedMs: number;
  /** The next one waits for its end. */
  readonly isReplaced: boolean;
  /** Its job was not called yet, and is not before this is false: should its runner be lost, another may have it. */
  readonly isPending?: boolean;
}

/** Which run of which instance. */
export type Claim = Pick<Run, 'runner' | 'claim'>;

export const OUTCOMES = [
  'done',
  /** The job threw. */
  'failed',
  /** The one before was still running. */
  'skipped',
  /** Nobody was there to run it in time. */
  'missed',
  /** Its process, its node or its connection to the others was lost while it ran. */
  'died',
  /** It was told to end, since the next tick came. */
  'replaced',
] as const;

export type Outcome = (typeof OUTCOMES)[number];

/** What became of a tick. */
export interface Past extends Tick {
  readonly outcome: Outcome;
  /** Where it ran; null: nowhere. */
  readonly node: string | null;
  readonly startedMs: number | null;
  readonly endedMs: number;
  /** What was thrown. */
  readonly error: string | null;
}

export interface ScheduleRecord extends Timing {
  readonly name: string;
  readonly plan: Plan;
  /** So long after their instants all ticks begin: drawn once, up to `jitterMs`. */
  readonly delayMs: number;
  /** What was planned up to there is given out, or never will be. */
  readonly decidedMs: number;
  readonly isPaused: boolean;
  /** When `isPaused` was set. */
  readonly pausedMs?: number;
  /** Grows with every change, also over a loss of the record: the time of the last one, about. */
  readonly version: number;
  /** When its last job was begun, or else it was made: a record that has fallen back to an older state shows here. */
  readonly begunMs?: number;
  /** Whose turn is next comes first. */
  readonly due: readonly Tick[];
  readonly running: readonly Run[];
  /** The newest come last. */
  readonly past: readonly Past[];
}

/** Whatever is later has been missed. */
export const LATE_MS: number = 60_000;
/** More are not made up for, and not queued. */
export const DUE_MAX = 100;
/** Where runs may overlap: each change of the record goes through all of them. */
export const RUNNING_MAX = 256;
const PAST_MAX = 20;
const BY_HAND = ' by hand';
/** A tick is decided on within milliseconds. */
const OUTAGE_MS = 1000;

/**
 * The plan that was given last holds. When it has other times, what was planned before and not given out is no more.
 */
export function agreeOn(
  record: ScheduleRecord | null,
  name: string,
  plan: Plan,
  nowMs: number,
  draw: number,
): ScheduleRecord {
  // by a clock that is behind, ticks that both plans have would be given out again
  const decidedMs = Math.max(record?.decidedMs ?? nowMs, nowMs);
  const fresh = { name, plan, sinceMs: nowMs, delayMs: Math.floor(draw * plan.jitterMs), decidedMs };
  if (record === null)
    return { ...fresh, isPaused: false, pausedMs: nowMs, version: 0, begunMs: nowMs, due: [], running: [], past: [] };
  const hasSameTimes = plan.when === record.plan.when && plan.timeZone === record.plan.timeZone;
  return hasSameTimes ? { ...record, plan, delayMs: fresh.delayMs } : { ...record, ...fresh };
}

/** When this record is to be looked at again: the next tick, with its delay. Null: it never ticks again. */
export function nextLookMs(record: ScheduleRecord): number | null {
  const next = record.isPaused ? null : tickAfter(record, record.decidedMs);
  return next === null ? null : next + record.delayMs;
}

/** Everything that was planned until now is due, or never will be. */
export function decide(record: ScheduleRecord, nowMs: number): ScheduleRecord {
  if (record.isPaused) return record;
  const toMs = nowMs - record.delayMs;
  const instants = newestTicks(record, record.decidedMs, toMs, DUE_MAX);
  const decidedMs = instants.at(-1);
  if (decidedMs === undefined) return record;
  const ticks = instants.map((plannedMs) => tickOf(record.name, plannedMs));
  const isLate = ({ plannedMs }: Tick): boolean => plannedMs < toMs - LATE_MS;
  const late = ticks.filter(isLate);
  const onTime = ticks.filter((tick) => !isLate(tick));
  const { missed } = record.plan;
  // one run makes up for all, also one that comes in time
  const madeUpFor = missed === 'all' ? late : missed === 'once' && onTime.length === 0 ? late.slice(-1) : [];
  const lost = late.filter((tick) => !madeUpFor.includes(tick));
  // when nobody could decide for a while, nobody could begin what was due either
  const dueMax = toMs - (instants[0] as number) > OUTAGE_MS ? DUE_MAX : 1;
  const isFree = record.running.every((run) => run.isPending === true) && record.due.length < dueMax;
  const before = { ...record, decidedMs, due: [...record.due, ...madeUpFor] };
  const decided = withPast(before, lost.map(notRun('missed', nowMs)));
  return onTime.reduce((next, tick) => admit(next, tick, isFree, nowMs), decided);
}

/** `isFree`: no job ran when it came. Several that come late together have not been in each other's way. */
function admit(record: ScheduleRecord, tick: Tick, isFree: boolean, nowMs: number): ScheduleRecord {
  const { plan, due, running } = record;
  if (isFree || ((plan.overlap === 'allow' || plan.overlap === 'queue') && due.length < DUE_MAX))
    return { ...record, due: [...due, tick] };
  if (plan.overlap !== 'replace') return withPast(record, [notRun('skipped', nowMs)(tick)]);
  const told = running.map((run) => ({ ...run, isReplaced: true }));
  return withPast({ ...record, due: [tick], running: told }, due.map(notRun('skipped', nowMs)));
}

/** Can somebody take a tick? */
export function isOpen(record: ScheduleRecord): boolean {
  return nextDue(record) !== undefined && record.running.length < (record.plan.overlap === 'allow' ? RUNNING_MAX : 1);
}

/** In a pause only what was asked for by hand; the others wait for its end. */
function nextDue({ due, isPaused }: ScheduleRecord): Tick | undefined {
  return due.find(({ id }) => !isPaused || id.endsWith(BY_HAND));
}

/** That instance runs what is due next; the same record when there is nothing to run, or it was done before. */
export function take(record: ScheduleRecord, who: Claim, nowMs: number): ScheduleRecord {
  const next = nextDue(record);
  if (next === undefined || !isOpen(record) || runOf(record, who) !== undefined) return record;
  const due = record.due.filter((tick) => tick !== next);
  const { runner, claim } = who;
  const lock = record.plan.overlap === 'allow' ? next.id : record.name;
  const run: Run = { ...next, attempt: next.attempt + 1, runner, claim, lock, startedMs: nowMs, isReplaced: false };
  return { ...record, due, running: [...record.running, { ...run, isPending: true }] };
}

/** Its job is about to be called. */
export function begin(record: ScheduleRecord, who: Claim, nowMs: number): ScheduleRecord {
  const taken = runOf(record, who);
  if (taken?.isPending !== true) return record;
  const running = record.running.map((run) => (run === taken ? { ...run, isPending: false } : run));
  return { ...record, running, begunMs: Math.max((record.begunMs ?? 0) + 1, nowMs) };
}

/** Its runner is lost; or, with an `error`, only the process of the job has failed. */
export function bury(record: ScheduleRecord, who: Claim, nowMs: number, error: string | null): ScheduleRecord {
  if (runOf(record, who)?.isPending === true) return giveBack(record, who, nowMs);
  return end(record, who, error === null ? 'died' : 'failed', error, nowMs);
}

export function runOf({ running }: ScheduleRecord, { runner, claim }: Claim): Run | undefined {
  return running.find((run) => run.claim === claim && samePid(run.runner, runner));
}

/** A run that has ended; the same record when others have taken it for dead. */
export function end(
  record: ScheduleRecord,
  who: Claim,
  outcome: Outcome,
  error: string | null,
  nowMs: number,
): ScheduleRecord {
  const ended = runOf(record, who);
  if (ended === undefined) return record;
  const { id, plannedMs, attempt, runner, startedMs } = ended;
  const tick = { id, plannedMs, attempt };
  const past: Past = { ...tick, outcome, node: runner.node, startedMs, endedMs: nowMs, error };
  const next = withPast({ ...record, running: record.running.filter((one) => one !== ended) }, [past]);
  if (outcome !== 'died') return next;
  if (record.plan.onDeath === 'again' && !ended.isReplaced) return { ...next, due: [tick, ...next.due] };
  return admitSkipped(next, Math.max(plannedMs, nowMs - LATE_MS));
}

/** What was taken and not begun is due again, unless the next tick has replaced it. */
export function giveBack(record: ScheduleRecord, who: Claim, nowMs: number): ScheduleRecord {
  const taken = runOf(record, who);
  if (taken === undefined) return record;
  if (taken.isReplaced) return end(record, who, 'replaced', null, nowMs);
  const { id, plannedMs, attempt } = taken;
  const running = record.running.filter((one) => one !== taken);
  return { ...record, running, due: [{ id, plannedMs, attempt: attempt - 1 }, ...record.due] };
}

/** What was skipped a moment ago for a run that turns out to have been dead; none that was planned before `sinceMs`. */
function admitSkipped(record: ScheduleRecord, sinceMs: number): ScheduleRecord {
  const skipped = record.past.findLast(({ outcome }) => outcome === 'skipped');
  if (skipped === undefined || skipped.plannedMs < sinceMs || record.due.length > 0) return record;
  const { id, plannedMs, attempt } = skipped;
  return { ...record, past: record.past.filter((one) => one !== skipped), due: [{ id, plannedMs, attempt }] };
}

/** The run that was asked for at that moment. */
export function idByHand(name: string, nowMs: number): string {
  return tickOf(name, nowMs).id + BY_HAND;
}

/** One run more, now, whatever the plan says; the same record when it was done before, or too many wait. */
export function runNow(record: ScheduleRecord, nowMs: number): ScheduleRecord {
  const byHand = { ...tickOf(record.name, nowMs), id: idByHand(record.name, nowMs) };
  if (hasTick(record, byHand.id) || record.due.length >= DUE_MAX) return record;
  return { ...record, due: [...record.due, byHand] };
}

export function hasTick({ due, running, past }: ScheduleRecord, id: string): boolean {
  return [...due, ...running, ...past].some((one) => one.id === id);
}

/** What would have begun while it is paused never was. What was missed before is still made up for. */
export function pauseOrResume(record: ScheduleRecord, isPaused: boolean, nowMs: number): ScheduleRecord {
  if (record.isPaused === isPaused) return record;
  const set = { isPaused, pausedMs: Math.max((record.pausedMs ?? 0) + 1, nowMs) };
  if (isPaused) return { ...(record.plan.missed === 'skip' ? record : decide(record, nowMs)), ...set };
  return { ...record, ...set, decidedMs: Math.max(record.decidedMs, nowMs - record.delayMs) };
}

/**
 * What was left when most members lost their memory may have been changed since, and yet know of fewer runs, or not of
 * a pause: so the one with the later run counts, with the later word on the pause.
 */
export function newerOf(one: ScheduleRecord | null, other: ScheduleRecord | null): ScheduleRecord | null {
  if (one === null || other === null) return one ?? other;
  const lead = (field: 'begunMs' | 'pausedMs' | 'version'): number => (other[field] ?? 0) - (one[field] ?? 0);
  const isOther = (lead('begunMs') || lead('pausedMs') || lead('version')) > 0;
  const [newer, { isPaused, pausedMs = 0 }] = isOther ? [other, one] : [one, other];
  return pausedMs > (newer.pausedMs ?? 0) ? pauseOrResume(newer, isPaused, pausedMs) : newer;
}

/** The first tick that a change has found missed, if they were too many for the record to tell of it. */
export function firstDropped(before: ScheduleRecord | null, after: ScheduleRecord | null): Tick | null {
  if (before === null || before.isPaused || before.sinceMs !== after?.sinceMs) return null;
  const firstMs = after.decidedMs > before.decidedMs ? tickAfter(before, before.decidedMs) : null;
  const first = firstMs === null || firstMs > after.decidedMs - LATE_MS ? null : tickOf(before.name, firstMs);
  return first === null || hasTick(after, first.id) ? null : first;
}

function tickOf(name: string, plannedMs: number): Tick {
  return { id: `${name} ${new Date(plannedMs).toISOString()}`, plannedMs, attempt: 0 };
}

function notRun(outcome: Outcome, endedMs: number): (tick: Tick) => Past {
  return (tick) => ({ ...tick, outcome, node: null, startedMs: null, endedMs, error: null });
}

function withPast(record: ScheduleRecord, past: readonly Past[]): ScheduleRecord {
  return past.length === 0 ? record : { ...record, past: [...record.past, ...past].slice(-PAST_MAX) };
}
