/**
 * Finds the message, task or timer that ends its OS process or blocks its thread, at no cost until that has happened.
 *
 * After a crash, the work that was due is a suspect, and each start of it is committed first. A start that is still
 * recorded when the work comes up again has ended in a crash. Such work then runs with few others, and next time with
 * no other suspect. Only a crash in that last run counts as a failure, so work that merely ran beside it is not parked.
 */
import { onAbort, sleep, type Scheduler } from '../../../runtime/internal.ts';
import { actorError } from '../error-messages.ts';
import { failed, failureCodeOf, type Outcome } from '../outcome.ts';
import { Slots } from './slots.ts';

export interface Startable {
  readonly starts?: number | undefined;
}

export interface WorkingShard {
  readonly mayStartWork: boolean;
  readonly isStopping: boolean;
  /** Aborts when the host has ended. */
  readonly signal: AbortSignal;
}

const CAPACITY = 4096;
/** By the number of recorded starts, the share of `CAPACITY` that a suspect takes. */
const WEIGHTS: readonly number[] = [1, CAPACITY / 16, CAPACITY];
/** Work without a recorded start goes first, also if it comes up this much later, as an actor's next message does. */
const HEAD_START_MS = 500;
/** The first crash was not recorded. */
const CRASHES_UNTIL_PROVEN: number = WEIGHTS.length + 1;

/** A crash ends the work of all types. */
const slotsAt: WeakMap<Scheduler, Slots> = new WeakMap();

/** The suspects of one shard. */
export class Quarantine {
  readonly #at: Scheduler;
  readonly #slots: Slots;
  readonly #crashedMs: number;
  readonly #shard: WorkingShard;

  /** `crashedMs` is the system time at which the shard was acquired after a crash, or -1. */
  constructor(at: Scheduler, crashedMs: number, shard: WorkingShard) {
    this.#at = at;
    this.#slots = slotsAt.get(at) ?? new Slots(() => CAPACITY);
    slotsAt.set(at, this.#slots);
    this.#crashedMs = crashedMs;
    this.#shard = shard;
  }

  /** Whether the shard may start stored work. */
  get isOpen(): boolean {
    return this.#shard.mayStartWork;
  }

  suspects({ starts }: Startable, dueMs: number): boolean {
    return starts !== undefined || dueMs <= this.#crashedMs;
  }

  /** `work` must commit its start, and resolve when its end is durable. */
  async run({ starts = 0 }: Startable, work: () => Promise<unknown>): Promise<void> {
    const weight = WEIGHTS[starts] ?? 0;
    if (weight > 1) await sleep(this.#at.env, HEAD_START_MS, true);
    await this.#slots.take(weight);
    // The work of a host that has ended never continues.
    const unlisten = onAbort(this.#shard.signal, () => this.#slots.free(weight));
    if (this.#shard.signal.aborted) return;
    await work();
    unlisten();
    if (weight > 1) this.#slots.free(weight);
    else this.#at.env.setTimer(HEAD_START_MS, () => this.#slots.free(weight), true);
  }
}

/** The failure of work whose last run was alone and has not ended, or null. */
export function crashOutcome({ starts = 0 }: Startable): Outcome | null {
  return starts < WEIGHTS.length ? null : failed(actorError('actor_crashed', 'unknown', {}));
}

/**
 * What work records after a failure. Work that has crashed is charged for the crashes so far, and keeps running alone.
 */
export function attemptsAfter(attempts: number, outcome: Outcome): { attempts: number; starts: number | undefined } {
  if (!isCrash(outcome)) return { attempts: attempts + 1, starts: undefined };
  return { attempts: Math.max(attempts + 1, CRASHES_UNTIL_PROVEN), starts: WEIGHTS.length - 1 };
}

export function isCrash(outcome: Outcome): boolean {
  return failureCodeOf(outcome) === 'crashed';
}
