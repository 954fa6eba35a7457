/** A granted lock, as its holder sees it. */
import type { Env } from '../../../runtime/index.ts';
import { describeValue } from '../../../runtime/internal.ts';
import type { OutcomeOfFailure, StoreError } from '../../errors.ts';
import { fenceKey, type FenceOptions, type HeldLock, type HoldState } from '../../store/fence.ts';
import { asListener } from '../../servers/processes.ts';
import { coordinationError } from '../error-messages.ts';
import type { Channel, ClientEvent } from '../lock-server/client.ts';
import { fromSentError, type LossReason } from '../lock-server/messages.ts';
import type { ThreadLease } from '../lock-server/thread-lease.ts';

/** A granted lock, with its fencing `token` and a `signal` that aborts when the holder must stop. */
export interface Hold extends HeldLock {
  /**
   * Returns the number of milliseconds for which no other caller can get the lock, whatever the network does. The
   * guarantee does not cover `steal`, `takeover: 'fenced'`, or the end of the holder's process or node.
   */
  remainingMs(): number;
  /**
   * Shuts earlier holders out of a key of the store: from now on, the key refuses their writes with `{ holding }`. Call
   * it before you read a value that you are going to change.
   *
   * ```ts
   * await withLock('stock', async (lock) => {
   *   await lock.fence('apples');
   *   const apples = await kv.get<number>('apples');
   *   await kv.set('apples', await recount(apples), { holding: lock });
   * });
   * ```
   *
   * A key that does not exist remembers the token for 24 hours. Rejects with `fenced` if a later holder has used the
   * key, with `lock_lost` if this hold has ended, and otherwise as `kv.set` does.
   */
  fence(key: unknown, options?: FenceOptions): Promise<void>;
  /**
   * Releases the lock, and resolves when the next caller may have it. It never rejects: without a quorum it waits for
   * the lease to end.
   */
  release(): Promise<void>;
  /** Calls `release` at the end of an `await using` block. */
  [Symbol.asyncDispose](): Promise<void>;
}

export interface Grant {
  /** The name of the lock, as the caller gave it. */
  readonly name: unknown;
  readonly token: number;
  readonly isExclusive: boolean;
  readonly onLost: (error: StoreError, reason: LossReason) => void;
}

export class LockHold implements Hold {
  readonly key: unknown;
  readonly token: number;
  readonly isExclusive: boolean;
  readonly lease: ThreadLease;
  readonly #env: Env;
  readonly #channel: Channel;
  readonly #onLost: Grant['onLost'];
  #state: 'held' | 'lost' | 'released' = 'held';
  #isSuspended = false;
  /** The controller and the reason are created on demand, because most holds end before they are needed. */
  #controller: AbortController | null = null;
  #abortReason: (() => StoreError) | null = null;
  #released: Promise<void> | null = null;
  #onReleased: (() => void) | null = null;
  #work: Promise<unknown> | null = null;
  #verdict: Promise<void> | null = null;
  #onVerdict: (() => void) | null = null;
  #onDataSet: ((error: StoreError | null) => void) | null = null;

  constructor({ name, token, isExclusive, onLost }: Grant, channel: Channel, lease: ThreadLease, env: Env) {
    this.key = name;
    this.token = token;
    this.isExclusive = isExclusive;
    this.lease = lease;
    this.#env = env;
    this.#channel = channel;
    this.#onLost = onLost;
    lease.add(this);
  }

  get state(): HoldState {
    return this.#state === 'held' && this.lease.isDoubtful() ? 'doubtful' : this.#state;
  }

  get signal(): AbortSignal {
    if (this.#controller === null) {
      this.#controller = new AbortController();
      if (this.#abortReason !== null) this.#controller.abort(this.#abortReason());
    }
    return this.#controller.signal;
  }

  /** This thread was blocked, and does not know yet whether the hold is still valid. */
  get isUnconfirmed(): boolean {
    return this.#state === 'held' && this.remainingMs() === 0;
  }

  /** Resolves when the next renewal has arrived, or the hold has resumed or ended. */
  nextVerdict(): Promise<void> {
    return (this.#verdict ??= new Promise((resolve) => (this.#onVerdict = resolve)));
  }

  onRenewed(): void {
    this.#giveVerdict();
  }

  #giveVerdict(): void {
    this.#onVerdict?.();
    this.#verdict = this.#onVerdict = null;
  }

  remainingMs(): number {
    return this.#state === 'held' && !this.#isSuspended ? this.lease.remainingMs() : 0;
  }

  fence(key: unknown, options: FenceOptions = {}): Promise<void> {
    return fenceKey(this, key, options);
  }

  release(): Promise<void> {
    if (this.#state !== 'held') return this.#released ?? Promise.resolve();
    this.#state = 'released';
    this.#released = new Promise((resolve) => (this.#onReleased = resolve));
    this.#channel.send({ kind: 'close' });
    return this.#released;
  }

  [Symbol.asyncDispose](): Promise<void> {
    return this.release();
  }

  /** Releases the lock and aborts the signal, so that timers and requests of the former holder stop. */
  abandon(): void {
    if (this.#state !== 'held') return;
    void this.release();
    this.#abort(() => this.#errorOf('holder_exited'));
  }

  /** Replaces the data of the queue entry. Only one call may be in flight. It waits for a quorum. */
  setData(data: unknown): Promise<void> {
    return new Promise((resolve, reject) => {
      if (this.#state !== 'held') throw this.#errorOf('hold_released', 'not-applied');
      this.#onDataSet = (error) => (error === null ? resolve() : reject(error));
      this.#channel.send({ kind: 'setData', data });
    });
  }

  /** Names the work under this hold. If the hold is lost, the server passes on nothing until the work has settled. */
  guard(work: Promise<unknown>): void {
    this.#work = work;
  }

  /** Marks the lock as lost. `error` is given if another lock of the same function was lost. */
  lose(reason: LossReason, error?: StoreError): void {
    const wasHeld = this.#state === 'held';
    if (wasHeld) this.#state = 'lost';
    this.#close();
    if (!wasHeld) return;
    const loss = error ?? this.#errorOf(reason);
    this.#abort(() => loss);
    asListener(() => this.#onLost(loss, reason));
    // The server may still count the lock as held. It must not pass it on before the work under it has stopped.
    const delayMs = reason === 'holder_exited' ? 0 : this.lease.times.stopMs;
    const close = (): void => this.#channel.send({ kind: 'close' });
    if (this.#work === null) this.#env.setTimer(delayMs, close, true);
    else void this.#work.then(close);
  }

  onEvent(event: ClientEvent): void {
    if (event.kind === 'dataSet') this.#onDataSet?.(event.error && fromSentError(event.error));
    else if (event.kind === 'stopping') this.#abort(() => this.#errorOf('hold_stopping'));
    else if (event.kind === 'suspended') this.#isSuspended = true;
    else if (event.kind === 'resumed') {
      this.#isSuspended = false;
      this.#giveVerdict();
    } else this.lose(event.kind === 'lost' ? event.reason : 'lock_stopped');
  }

  #close(): void {
    this.#channel.forget();
    this.lease.delete(this);
    this.#giveVerdict();
    this.#onReleased?.();
    this.#onDataSet?.(this.#errorOf('hold_released'));
  }

  #errorOf(
    condition: LossReason | 'hold_released' | 'hold_stopping',
    outcome: OutcomeOfFailure = 'unknown',
  ): StoreError {
    return coordinationError(condition, outcome, { name: describeValue(this.key) });
  }

  #abort(reason: () => StoreError): void {
    const [controller, first] = [this.#controller, (this.#abortReason ??= reason)];
    if (controller !== null) asListener(() => controller.abort(first()));
  }
}
