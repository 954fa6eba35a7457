/** Every node may write where the record of a schedule lies: what is found there is looked at before it is believed. */
import {
  isCount,
  isFlag,
  isName,
  isPid,
  isText,
  listOf,
  object,
  optional,
  orNull,
  type Shape,
} from '../../server/shape.ts';
import { CHOICES, INTERVAL_MS_MIN } from './options.ts';
import { OUTCOMES, RUNNING_MAX, type Plan, type ScheduleRecord } from './record.ts';
import { findSyntaxError } from './ticks.ts';

/** The parser of cron knows no later years. */
const INSTANT_MS_MAX = Date.UTC(9999, 0);

const isSpan: Shape = (value) => Number.isFinite(value) && (value as number) >= 0;
const isInstant: Shape = (value) => typeof value === 'number' && Math.abs(value) <= INSTANT_MS_MAX;
/** What is added to an instant, which has to stay one. */
const isOffset: Shape = (value) => isSpan(value) && isInstant(value);
const oneOf =
  (choices: readonly unknown[]): Shape =>
  (value) =>
    choices.includes(value);

const hasPlanFields = object({
  when: (value) => isText(value) || (isCount(value) && isOffset(value) && (value as number) >= INTERVAL_MS_MIN),
  timeZone: isText,
  missed: oneOf(CHOICES.missed),
  overlap: oneOf(CHOICES.overlap),
  onDeath: oneOf(CHOICES.onDeath),
  jitterMs: isSpan,
  timeoutMs: orNull(isSpan),
  keptIn: optional(isName),
});

const TICK = { id: isText, plannedMs: isInstant, attempt: isCount };
const RUN = { runner: isPid, claim: isCount, lock: isText, isReplaced: isFlag, isPending: optional(isFlag) };
const PAST = { outcome: oneOf(OUTCOMES), node: orNull(isText), endedMs: isInstant, error: orNull(isText) };

const isRuns = listOf(object({ ...TICK, ...RUN, startedMs: isInstant }));

const isRecord = object({
  name: isText,
  plan: (plan) => hasPlanFields(plan) && findSyntaxError(plan as Plan) === null,
  sinceMs: isInstant,
  delayMs: isOffset,
  decidedMs: isInstant,
  isPaused: isFlag,
  pausedMs: optional(isInstant),
  version: isSpan,
  begunMs: optional(isSpan),
  due: listOf(object(TICK)),
  running: (runs) => isRuns(runs) && (runs as unknown[]).length <= RUNNING_MAX,
  past: listOf(object({ ...TICK, ...PAST, startedMs: orNull(isInstant) })),
});

/** Anything else counts as none. */
export function readRecord(value: unknown): ScheduleRecord | null {
  return isRecord(value) ? (value as ScheduleRecord) : null;
}
