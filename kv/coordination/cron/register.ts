/** Reads, changes and watches the register of a schedule. */
import { isPid } from '../../../runtime/index.ts';
import { onAbort, type Scheduler } from '../../../runtime/internal.ts';
import { Follower } from '../../backends/follower.ts';
import {
  bytesOf,
  KEEP,
  registerKey,
  termIn,
  type RegisterChange,
  type RegisterKey,
  type RegisterState,
} from '../../backends/registers.ts';
import { isCount, isBoolean, isString, listOf, object, orNull, type Shape } from '../../servers/shape.ts';
import { log } from '../log-messages.ts';
import { retryUntilAvailable } from '../retry.ts';
import { registersAt } from '../registers.ts';
import { CHOICES, isDelay, isInterval } from './options.ts';
import { hasTick, LATE_MS, OUTCOMES, RUNNING_MAX, runOf, tickOf, type Plan, type ScheduleRecord } from './record.ts';
import { findSyntaxError, tickAfter } from './ticks.ts';

/** A poll also makes up for a clock that was set, and for timers that have stopped while the machine slept. */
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
  #follower: Follower | null = null;
  /** The version that was returned last, and whether the follower has reported a state since then. */
  #version = -1;
  #hasState = false;
  #endWait: (() => void) | null = null;

  constructor(at: Scheduler, name: string, signal?: AbortSignal) {
    this.at = at;
    this.name = name;
    this.#key = recordKeyOf(name);
    this.#signal = signal;
  }

  async read(): Promise<ScheduleRecord | null> {
    const follower = this.#follower;
    // The follower is up to date after a hint or a poll. After an abort, the operation below rejects.
    if (follower !== null && this.#hasState && this.#signal?.aborted !== true) return this.#take(follower.state);
    return this.upsert(() => null);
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
    const change = (stored: RegisterState, isUncertain: boolean): ReturnType<RegisterChange> => {
      const before = parseRecord(termIn(stored));
      const after = step(before, at.env.systemTime());
      report = () => {
        if (before !== null && after !== null) logChanges(at, before, after);
        else if (stored.bytes !== null && after !== null) log(at, { code: 'cron_record_reset', schedule: name });
      };
      // Only a write prevents an earlier attempt with an unknown outcome from taking effect later.
      return after === null || (after === before && !isUncertain) ? KEEP : bytesOf(after);
    };
    const { current, isWritten } = await retryUntilAvailable(at, this.#signal, (isUncertain) => {
      const apply: RegisterChange = (stored) => change(stored, isUncertain);
      return this.#follower?.change(apply) ?? registersAt(at).change(this.#key, apply);
    });
    if (isWritten) report();
    return this.#take(current);
  }

  /** Follows the register for `waitForChange`, until the returned function is called. */
  watch(): () => void {
    const { env } = this.at;
    const follower = new Follower(registersAt(this.at), env, this.#key, {
      // All schedules of a thread poll at the same moment, so that an idle thread wakes up rarely.
      pollMs: () => POLL_MS - (env.now() % POLL_MS),
      onState: () => {
        this.#hasState = true;
        this.#endWait?.();
      },
    });
    this.#follower = follower;
    follower.follow();
    const unlisten = onAbort(this.#signal, () => this.#endWait?.());
    return () => (follower.stop(), unlisten());
  }

  /** Waits for a hint, a poll or the timeout. Resolves to whether the register has changed since it was returned. */
  async waitForChange(timeoutMs: number = Infinity): Promise<boolean> {
    const hasChanged = (): boolean => this.#follower?.state.version !== this.#version;
    if (hasChanged() || this.#signal?.aborted === true) return true;
    this.#hasState = false;
    await new Promise<void>((resolve) => {
      const timer = timeoutMs === Infinity ? null : this.at.env.setTimer(timeoutMs, resolve, true);
      this.#endWait = () => (timer?.cancel(), resolve());
    });
    return hasChanged();
  }

  #take(state: RegisterState): ScheduleRecord | null {
    this.#version = state.version;
    return parseRecord(termIn(state));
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
