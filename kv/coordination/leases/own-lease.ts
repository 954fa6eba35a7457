/**
 * Creates and renews the lease of this node for as long as the node holds or awaits a lock (PROTOCOL.md, 10.1, 10.2).
 */
import type { Env, TimerHandle } from '../../../runtime/index.ts';
import { bytesOf, KEEP, type RegisterChange, type Registers, type Swapped } from '../../backends/registers.ts';
import { asStoreError, StoreError } from '../../errors.ts';
import { randomId } from '../../random-id.ts';
import { pause } from '../../waiting.ts';
import { Deadline, leaseKey, type LeaseId, type LeaseRecord, type LeaseTimes } from './lease.ts';

export interface LeaseOwner {
  isLeaseNeeded(): boolean;
  /** The lease was created or renewed. */
  onRenewed(): void;
  /** Everything that is held under the lease must stop now. */
  onLost(silentMs: number): void;
  /** Called when no lease could be created. The attempts continue while a lease is needed. */
  onUnavailable(): void;
}

interface Term {
  readonly id: LeaseId;
  deadline: Deadline;
  timer: TimerHandle | null;
}

const RETRY_MS = 50;

export class OwnLease {
  readonly times: LeaseTimes;
  readonly #registers: Registers;
  readonly #env: Env;
  readonly #record: () => LeaseRecord;
  readonly #owner: LeaseOwner;
  readonly #closed = new AbortController();
  #term: Term | null = null;
  #isRunning = false;
  #neededAtMs = 0;

  constructor(registers: Registers, env: Env, times: LeaseTimes, record: () => LeaseRecord, owner: LeaseOwner) {
    this.times = times;
    this.#registers = registers;
    this.#env = env;
    this.#record = record;
    this.#owner = owner;
  }

  /** The id of the lease if it is valid at this instant. A paused process may get here before its timer has run. */
  current(): LeaseId | null {
    return this.remainingMs() > 0 ? (this.#term as Term).id : null;
  }

  remainingMs(): number {
    return this.#term?.deadline.remainingMs() ?? 0;
  }

  /** Creates a lease in the background, unless there is one or one has been requested. */
  request(afterMs = 0): void {
    this.#neededAtMs = this.#env.now();
    if (!this.#isRunning) void this.#run(afterMs);
  }

  /**
   * Expires the lease at once. All holders must have stopped. If the write fails, other nodes expire the lease later.
   */
  async release(): Promise<void> {
    const id = this.#end();
    const options = { isUrgent: true, timeoutMs: this.times.renewMs };
    if (id !== null) await this.#registers.change(leaseKey(id), () => null, options).catch(asStoreError);
  }

  close(): void {
    this.#closed.abort();
    this.#end();
  }

  async #run(afterMs: number): Promise<void> {
    this.#isRunning = true;
    if (afterMs > 0) await pause(this.#env, afterMs, this.#closed.signal);
    while (!this.#closed.signal.aborted && this.#owner.isLeaseNeeded()) {
      const term = await this.#create();
      if (term === null) await pause(this.#env, RETRY_MS, this.#closed.signal);
      else await this.#keep(term);
    }
    this.#isRunning = false;
  }

  /**
   * Makes one attempt to create a lease. Each attempt has a new id: an attempt with an unknown outcome may have been
   * applied, and expired since.
   */
  async #create(): Promise<Term | null> {
    const id = randomId(this.#env, 8);
    const record = bytesOf(this.#record());
    const deadline = new Deadline(this.#env, this.times.validMs);
    const result = await this.#write(id, () => record, deadline);
    if (this.#closed.signal.aborted) return null;
    if (result instanceof StoreError) this.#owner.onUnavailable();
    if (result instanceof StoreError || deadline.remainingMs() <= 0) return null;
    this.#term = { id, deadline, timer: null };
    const term = this.#term;
    this.#extend(term, deadline);
    return term;
  }

  async #keep(term: Term): Promise<void> {
    const { validMs, renewMs, leaseMs } = this.times;
    for (let waitMs = 0; ;) {
      const dueMs = term.deadline.remainingMs() - (validMs - renewMs);
      await pause(this.#env, Math.max(waitMs, dueMs), this.#closed.signal);
      if (!this.#check(term)) return;
      if (this.#owner.isLeaseNeeded()) this.#neededAtMs = this.#env.now();
      else if (this.#env.now() - this.#neededAtMs > leaseMs) return this.release();
      // The deadline counts from the send. Another node may read the renewal and start to wait long before the reply.
      const deadline = new Deadline(this.#env, validMs);
      const result = await this.#write(term.id, (current) => current.bytes ?? KEEP, term.deadline);
      if (!this.#check(term)) return;
      waitMs = result instanceof StoreError ? Math.min(RETRY_MS, renewMs) : 0;
      if (result instanceof StoreError) continue;
      if (!result.isWritten) return this.#lose(term);
      this.#extend(term, deadline);
    }
  }

  #write(id: LeaseId, change: RegisterChange, until: Deadline): Promise<Swapped | StoreError> {
    const options = { isUrgent: true, timeoutMs: until.remainingMs() };
    return this.#registers.change(leaseKey(id), change, options).catch(asStoreError);
  }

  #extend(term: Term, deadline: Deadline): void {
    term.deadline = deadline;
    this.#armTimer(term);
    this.#owner.onRenewed();
  }

  /** A timer may fire slightly early, and is then set again. */
  #armTimer(term: Term): void {
    term.timer?.cancel();
    const onTime = (): void => void (this.#check(term) && this.#armTimer(term));
    term.timer = this.#env.setTimer(Math.max(1, term.deadline.remainingMs()), onTime, true);
  }

  /** Abandons the lease if its deadline has passed. Returns whether the term continues. */
  #check(term: Term): boolean {
    if (this.#term === term && term.deadline.remainingMs() <= 0) this.#lose(term);
    return this.#term === term;
  }

  /** Abandons the lease without deleting its register, which gives the holders their time to stop. */
  #lose(term: Term): void {
    this.#end();
    this.#owner.onLost(Math.round(this.times.validMs - term.deadline.remainingMs()));
  }

  #end(): LeaseId | null {
    const term = this.#term;
    term?.timer?.cancel();
    this.#term = null;
    return term?.id ?? null;
  }
}
