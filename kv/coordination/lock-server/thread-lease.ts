/**
 * The node's lease as one thread knows it. The thread keeps the deadline itself, in case the lock server is blocked.
 */
import type { Env, TimerHandle } from '../../../runtime/index.ts';
import { Deadline, LEASE_MS_DEFAULT, leaseClock, leaseTimes, type LeaseTimes } from '../leases/lease.ts';
import type { LeaseEvent, LossReason } from './messages.ts';

export interface LeaseDependent {
  lose(reason: LossReason): void;
  onRenewed(): void;
}

export class ThreadLease {
  times: LeaseTimes = leaseTimes(LEASE_MS_DEFAULT);
  readonly #env: Env;
  readonly #readEvents: () => void;
  readonly #holds = new Set<LeaseDependent>();
  #deadline: Deadline | null = null;
  #timer: TimerHandle | null = null;

  /** `readEvents` passes the events that have reached the thread to `onEvent` before it returns. */
  constructor(env: Env, readEvents: () => void) {
    this.#env = env;
    this.#readEvents = readEvents;
  }

  get hasHolds(): boolean {
    return this.#holds.size > 0;
  }

  remainingMs(): number {
    return Math.max(0, this.#deadline?.remainingMs() ?? 0);
  }

  /** Whether a renewal is overdue by a whole renewal interval. */
  isDoubtful(): boolean {
    return this.remainingMs() < this.times.validMs - 2 * this.times.renewMs;
  }

  add(hold: LeaseDependent): void {
    this.#holds.add(hold);
    if (this.#timer === null) this.#armTimer();
  }

  delete(hold: LeaseDependent): void {
    this.#holds.delete(hold);
  }

  onEvent(event: LeaseEvent): void {
    if (event.kind === 'leaseLost') return this.#loseAll();
    this.times = leaseTimes(event.leaseMs);
    // Threads share only the system clock. It tells how long the event has waited for this thread.
    const ageMs = Math.max(0, leaseClock(this.#env) - event.systemMs);
    this.#deadline = new Deadline(this.#env, event.remainingMs - ageMs);
    this.#armTimer();
    // An expired renewal confirms nothing. Waking every hold for it would make a thread that lags fall further behind.
    if (this.remainingMs() > 0) for (const hold of this.#holds) hold.onRenewed();
  }

  /**
   * Sets the timer for the deadline. After this thread was blocked, the timer fires before the thread has read the
   * renewals that arrived meanwhile, so it waits briefly again before the holds are lost. A renewal may also be queued
   * behind thousands of grants, so the queued events are read first.
   */
  #armTimer(): void {
    const env = this.#env;
    const waitAgain = (): void => {
      const decide = (): void => {
        this.#readEvents();
        if (this.#timer === timer) this.#loseAll();
      };
      const timer = env.setTimer(this.times.stopMs / 2, () => env.yieldTurn(decide), true);
      this.#timer = timer;
    };
    this.#timer?.cancel();
    this.#timer = this.hasHolds ? env.setTimer(this.remainingMs(), waitAgain, true) : null;
  }

  #loseAll(): void {
    this.#timer?.cancel();
    this.#timer = this.#deadline = null;
    for (const hold of [...this.#holds]) hold.lose('lease_lost');
  }
}
