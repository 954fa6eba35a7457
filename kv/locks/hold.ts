/** A lock that is held, as its holder has it. */
import type { Env } from '../../runtime/index.ts';
import { describeValue } from '../../runtime/internal.ts';
import { StoreError } from '../errors.ts';
import type { HeldLock, HoldState } from '../operations/holding.ts';
import type { RegisterOptions } from '../operations/kv-options.ts';
import { asListener } from '../server/as-listener.ts';
import { fenceKey } from './fence.ts';
import type { HoldEvent, LossReason, Silence } from './messages.ts';

export interface Hold extends HeldLock {
  /**
   * For how many milliseconds at least nobody else can have it, whatever the network does from now on: unless it is
   * stolen, or its process or node ends.
   */
  remainingMs(): number;
  /**
   * Shuts earlier holders out of a key of the store, and leaves its value: from now on it refuses what they write with
   * `{ holding }`. Resolves when that is agreed. Call it first, and read then what you are going to change.
   *
   * ```ts
   * await withLock('stock', async (lock) => {
   *   await lock.fence('apples');
   *   const apples = await kv.get<number>('apples');
   *   await kv.set('apples', await recount(apples), { holding: lock });
   * });
   * ```
   *
   * It works on registers, on keys that were put, and on keys that are not there, which then remember the token for 24
   * hours. Rejects with `fenced` when a later holder has been there, with `lock_lost` when this hold is over, and
   * otherwise as `kv.set` does.
   *
   * Elsewhere the same is done with `token`. A database remembers it in the row, and no row changed means fenced:
   *
   * ```sql
   * UPDATE stock SET apples = $2, token = $1 WHERE id = 7 AND token <= $1
   * ```
   *
   * A service gets it in a header of each request, keeps the highest one for what the request is about, in one step
   * with what it does, and answers a lower one with 409.
   */
  fence(key: unknown, options?: RegisterOptions): Promise<void>;
  /**
   * Gives the lock back, and resolves when the next one may have it. Never rejects: without a quorum it is given back
   * later, and the wait ends when the hold is over anyway.
   */
  release(): Promise<void>;
  [Symbol.asyncDispose](): Promise<void>;
}

const LOSS: Readonly<Record<LossReason, string>> = {
  silence: 'no quorum has heard this node for too long, so another one may be given it',
  stolen: 'it was taken away',
  stopped: 'the lock service of this node ended',
  ended: 'the process that worked under it has ended',
};

/** What the hold has to know of what was asked for. */
export interface HoldWish {
  readonly key: unknown;
  readonly permits: number;
  readonly onLost: (error: StoreError, reason: LossReason) => void;
}

/**
 * What holds for all locks of a thread, and is told to it once. A node that is late has no time for a word to each of
 * a hundred thousand.
 */
export interface Tidings {
  readonly env: Env;
  /** `toldMs`: when it came, by the clock of this thread. */
  readonly silence: (Silence & { readonly toldMs: number }) | null;
  /** How old what it was told may be: 0 as long as the thread does not stand still. */
  ageMs(): number;
  /** Resolves when all that has happened up to now was told. */
  catchUp(): Promise<void>;
}

/** The hold of one ticket. What is done with it besides (`onOver`) is its maker's. */
export class TicketHold implements Hold {
  readonly key: unknown;
  readonly token: string;
  readonly isExclusive: boolean;
  readonly #tidings: Tidings;
  readonly #leastMs: number;
  readonly #stopMs: number;
  readonly #grantedUntilMs: number;
  readonly #giveBack: () => Promise<void>;
  readonly #onLost: HoldWish['onLost'];
  /** Made when somebody looks at it: most locks are given back before. */
  #abort: AbortController | null = null;
  #why: (() => StoreError) | null = null;
  #state: HoldState = 'held';
  #untilMs = 0;
  #released: Promise<void> | null = null;

  constructor(
    { key, permits, onLost }: HoldWish,
    { token, leastMs, stopMs, untilMs }: HoldEvent & { readonly kind: 'held' },
    tidings: Tidings,
    giveBack: () => Promise<void>,
  ) {
    this.key = key;
    this.isExclusive = permits === 1;
    this.token = token;
    this.#leastMs = leastMs;
    this.#stopMs = stopMs;
    this.#grantedUntilMs = untilMs;
    this.#tidings = tidings;
    this.#giveBack = giveBack;
    this.#onLost = onLost;
  }

  get state(): HoldState {
    if (this.#state !== 'held') return this.#state;
    return this.#tidings.ageMs() > 0 || this.endBySilence() < Infinity ? 'doubtful' : 'held';
  }

  get signal(): AbortSignal {
    if (this.#abort === null) {
      this.#abort = new AbortController();
      if (this.#why !== null) this.#abort.abort(this.#why());
    }
    return this.#abort.signal;
  }

  remainingMs(): number {
    if (this.#state !== 'held' && this.#state !== 'doubtful') return 0;
    const endMs = Math.min(this.endBySilence(), this.#state === 'held' ? Infinity : this.#untilMs);
    const leftMs = endMs === Infinity ? this.#leastMs : endMs - this.#tidings.env.now();
    return Math.max(0, leftMs - this.#tidings.ageMs());
  }

  /** By the clock of this thread; Infinity: not soon. */
  endBySilence(): number {
    const { silence } = this.#tidings;
    if (silence === null) return Infinity;
    const untilMs = Math.max(this.#grantedUntilMs, silence.untilMs);
    const endMs = silence.toldMs + untilMs - silence.nowMs;
    return untilMs < silence.soonMs || endMs - this.#tidings.env.now() < this.#leastMs ? endMs : Infinity;
  }

  /** Work that has held up its thread has not heard of a loss yet. Null: there is nothing to hear. */
  catchUp(): Promise<void> | null {
    return this.state === 'doubtful' && this.remainingMs() === 0 ? this.#tidings.catchUp() : null;
  }

  fence(key: unknown, options: RegisterOptions = {}): Promise<void> {
    return fenceKey(this, key, options);
  }

  release(): Promise<void> {
    // what was lost is given back without the holder, who may have to wait for that as long as nobody hears this node
    if (this.#state === 'lost') return Promise.resolve();
    this.#state = 'released';
    this.#released ??= this.#giveBack();
    return this.#released;
  }

  [Symbol.asyncDispose](): Promise<void> {
    return this.release();
  }

  /** Its process has ended: timers and requests that this has begun are told. It gives nothing back. */
  onHolderEnd(): void {
    if (this.#state === 'lost' || this.#state === 'released') return;
    this.#state = 'released';
    this.#end(() => this.#lossOf('ended'));
  }

  /** Another lock of the same work is lost. Nobody waits for this one to be given back: there may be no quorum. */
  loseWith(error: StoreError): void {
    if (this.#state === 'lost' || this.#state === 'released') return;
    this.#state = 'lost';
    this.#end(() => error);
    this.#giveBackLost();
  }

  /** By the clock of this thread, while that of the server stands still. */
  loseBySilence(): void {
    if (this.#state === 'lost' || this.#state === 'released') return;
    this.onEvent({ kind: 'lost', reason: 'silence' });
    this.#giveBackLost();
  }

  /** Of a loss that the server does not know of: what works under it has its time to stop. */
  #giveBackLost(): void {
    this.#tidings.env.setTimer(this.#stopMs, () => void this.#giveBack(), true);
  }

  onEvent(event: HoldEvent): void {
    if (this.#state === 'lost' || this.#state === 'released') return;
    if (event.kind === 'sure') this.#state = 'held';
    else if (event.kind === 'ending') {
      const text = `this node stops, and the lock of ${describeValue(this.key)} is given back soon`;
      this.#end(() => new StoreError('stopped', 'unknown', text));
    } else if (event.kind === 'doubtful') {
      this.#state = 'doubtful';
      this.#untilMs = this.#tidings.env.now() + event.leftMs;
    } else if (event.kind === 'lost') {
      this.#state = 'lost';
      const error = this.#lossOf(event.reason);
      this.#end(() => error);
      asListener(() => this.#onLost(error, event.reason));
    }
  }

  #lossOf(reason: LossReason): StoreError {
    return new StoreError('lock_lost', 'unknown', `the lock of ${describeValue(this.key)} was lost: ${LOSS[reason]}`);
  }

  /** The error is made for who looks: a process may end with a hundred thousand locks. */
  #end(why: () => StoreError): void {
    this.#why ??= why;
    const [abort, first] = [this.#abort, this.#why];
    if (abort !== null) asListener(() => abort.abort(first()));
  }
}
