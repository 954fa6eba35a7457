/** Reads, changes and watches the register of a schedule. */
import { isPid } from '../../../runtime/index.ts';
import { onAbort, type Scheduler } from '../../../runtime/internal.ts';
import { KEEP, registerKey, type RegisterKey, type Versioned } from '../../backends/registers.ts';
import { isCount, isBoolean, isString, listOf, object, orNull, type Shape } from '../../servers/shape.ts';
import { log } from '../log-messages.ts';
import { retryUntilAvailable } from '../retry.ts';
import { registersAt } from '../remote-registers.ts';
import { CHOICES, isDelay, isInterval } from './options.ts';
import { hasTick, LATE_MS, OUTCOMES, RUNNING_MAX, runOf, tickOf, type Plan, type ScheduleRecord } from './record.ts';
import { findSyntaxError, tickAfter } from './ticks.ts';

/**
 * The register is also polled, because hints can be lost, the clock can be set, and timers stop while the machine
 * sleeps.
 */
export const POLL_MS = 5000;

export type Step = (record: ScheduleRecord, nowMs: number) => ScheduleRecord;

export function recordKeyOf(name: string): RegisterKey {
  return registerKey('cron', '$cron', 'schedule', name);
}

/**
 * The register of one schedule. Its operations wait for a quorum until the signal aborts, and resolve to null if the
 * schedule does not exist.
 */
export class ScheduleRegister {
  readonly at: Scheduler;
  readonly name: string;
  readonly #key: RegisterKey;
  readonly #signal: AbortSignal | undefined;
  #hasChanged = false;
  #endWait: (() => void) | null = null;

  constructor(at: Scheduler, name: string, signal?: AbortSignal) {
    this.at = at;
    this.name = name;
    this.#key = recordKeyOf(name);
    this.#signal = signal;
  }

  async read(): Promise<ScheduleRecord | null> {
    this.#hasChanged = false;
    const stored = await retryUntilAvailable(this.at, this.#signal, () => registersAt(this.at).read(this.#key));
    return parseRecord(stored?.value);
  }

  update(step: Step): Promise<ScheduleRecord | null> {
    return this.upsert((record, nowMs) => record && step(record, nowMs));
  }

  /**
   * Applies `step` to the schedule's record, which may not exist yet. The step gets the time of each attempt, because
   * waiting for a quorum can take long.
   */
  async upsert(
    step: (record: ScheduleRecord | null, nowMs: number) => ScheduleRecord | null,
  ): Promise<ScheduleRecord | null> {
    const { at, name } = this;
    let report = (): void => undefined;
    const change = (stored: Versioned | null, isUncertain: boolean): unknown => {
      const before = parseRecord(stored?.value);
      const after = step(before, at.env.systemTime());
      report = () => {
        if (before !== null && after !== null) logChanges(at, before, after);
        else if (stored !== null && after !== null) log(at, { code: 'cron_record_reset', schedule: name });
      };
      // Only a write prevents an earlier attempt with an unknown outcome from taking effect later.
      return after === null || (after === before && !isUncertain) ? KEEP : after;
    };
    const { current, isWritten } = await retryUntilAvailable(at, this.#signal, (isUncertain) =>
      registersAt(at).change(this.#key, (stored) => change(stored, isUncertain)),
    );
    if (isWritten) report();
    return parseRecord(current?.value);
  }

  /** Makes `waitForChange` react to writes and to the signal, until the returned function is called. */
  watch(): () => void {
    const wake = (): void => this.wake();
    const ends = [registersAt(this.at).onChange(this.#key, wake), onAbort(this.#signal, wake)];
    return () => ends.forEach((end) => end());
  }

  wake(): void {
    this.#hasChanged = true;
    this.#endWait?.();
  }

  /** Resolves to true as soon as the register may have changed since the last `read`, or to false at the timeout. */
  async waitForChange(timeoutMs: number): Promise<boolean> {
    if (this.#hasChanged) return true;
    return new Promise((resolve) => {
      const timer = this.at.env.setTimer(timeoutMs, () => resolve(false), true);
      this.#endWait = () => (timer.cancel(), resolve(true));
    });
  }
}

/**
 * Logs the events between two versions of a record. Only the instance that wrote a change logs it, so each event
 * appears once in the cluster.
 */
function logChanges(at: Scheduler, before: ScheduleRecord, after: ScheduleRecord): void {
  const { name } = after;
  for (const run of before.running)
    if (run.warnAtMs !== null && runOf(after, run)?.warnAtMs === null) {
      const since = new Date(run.startedMs).toISOString();
      log(at, { code: 'cron_job_stuck', schedule: name, tick: run.id, runner: run.runner.node, since });
    }
  const added = after.past.filter((tick) => !before.past.includes(tick));
  for (const { id, outcome, node } of added)
    if (outcome === 'died') log(at, { code: 'cron_run_died', schedule: name, tick: id, runner: node as string });
  const missed = added.filter(({ outcome }) => outcome === 'missed');
  const first = firstUnrecorded(before, after) ?? missed[0]?.id;
  if (first !== undefined)
    log(at, { code: 'cron_ticks_missed', schedule: name, first, last: missed.at(-1)?.id ?? null });
}

/** Returns the first tick that a change has missed, if there were too many for the record to contain it. */
function firstUnrecorded(before: ScheduleRecord, after: ScheduleRecord): string | null {
  if (before.isPaused || before.sinceMs !== after.sinceMs || after.decidedMs === before.decidedMs) return null;
  const firstMs = tickAfter(before, before.decidedMs);
  if (firstMs === null || firstMs > after.decidedMs - LATE_MS) return null;
  const { id } = tickOf(before.name, firstMs);
  return hasTick(after, id) ? null : id;
}

/** The parser of expressions supports years up to 9999. */
const isInstant: Shape = (value) => typeof value === 'number' && Math.abs(value) <= Date.UTC(9999, 0);
const oneOf = (choices: readonly unknown[]): Shape => choices.includes.bind(choices);

const hasPlanFields = object({
  when: (value) => isString(value) || isInterval(value),
  timeZone: isString,
  missed: oneOf(CHOICES.missed),
  overlap: oneOf(CHOICES.overlap),
  onDeath: oneOf(CHOICES.onDeath),
  jitterMs: isDelay,
  timeoutMs: orNull(isDelay),
});

const TICK = { id: isString, plannedMs: isInstant, attempt: isCount };
const RUN = { runner: isPid, claim: isCount, lock: isString, isPending: isBoolean, isReplaced: isBoolean };
const PAST = { outcome: oneOf(OUTCOMES), node: orNull(isString), endedMs: isInstant, error: orNull(isString) };

const isRecord = object({
  name: isString,
  plan: (plan) => hasPlanFields(plan) && findSyntaxError(plan as Plan) === null,
  sinceMs: isInstant,
  delayMs: isDelay,
  decidedMs: isInstant,
  isPaused: isBoolean,
  due: listOf(object(TICK)),
  running: listOf(object({ ...TICK, ...RUN, startedMs: isInstant, warnAtMs: orNull(isInstant) }), RUNNING_MAX),
  past: listOf(object({ ...TICK, ...PAST, startedMs: orNull(isInstant) })),
});

/** Any node can write to the register, so a malformed value is possible. It is treated as a missing record. */
export function parseRecord(value: unknown): ScheduleRecord | null {
  return isRecord(value) ? (value as ScheduleRecord) : null;
}
