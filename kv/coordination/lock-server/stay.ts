/**
 * A lock that stays with a node that keeps asking for it (PROTOCOL.md, 10.9 to 10.11). The node keeps one entry at the
 * head of the lock's queue, and lends it to its own callers without a write.
 */
import type { Env, TimerHandle } from '../../../runtime/index.ts';
import type { RegisterKey, Registers, RegisterState } from '../../backends/registers.ts';
import { KeyMap } from '../../key-map.ts';
import { LARGE_BYTES } from '../../key.ts';
import { pause } from '../../waiting.ts';
import type { LeaseWatcher } from '../leases/lease-watcher.ts';
import type { LockRequest } from './messages.ts';
import { isSameEntry, readQueue, recallChange, type QueueEntry } from './queue.ts';

/** A lock stays after this many holds in a row that were short, and followed each other closely. */
const STREAK_MIN = 8;
/** After a recall, this many more are needed, so that the asking node gets its answer. */
const CALM_HOLDS = 32;
/** How long a stay goes on when another node waits. */
const TURN_MS = 20;
/**
 * A streak or a stay ends after a hold or a pause of this length. The second limit is for pauses while another node
 * waits.
 */
const QUIET_MS = 50;
const CONTENDED_QUIET_MS = 2;
const KEYS_MAX = 4096;
const TOKENS_MAX = 1024;
/** Versions must grow more slowly than the clock that seeds a new store, which counts 1,000 per millisecond. */
const TOKENS_PER_MS = 16;
/** A stay lends the lock only for this long after it has sent a write, so it has stopped when a recall gives up. */
const FRESH_MS = 1000;
const RECALL_MS = 2 * FRESH_MS;
const RECALL_POLL_MS_MAX = 100;

export function isLendable({ lockKind, owner, permits, mode, isFenced }: LockRequest): boolean {
  return lockKind === 'lock' && owner === null && permits === 1 && mode === 'wait' && !isFenced;
}

/** How the node has recently used its locks. */
export class Demand {
  readonly #env: Env;
  readonly #keys = new KeyMap<{ streak: number; freedMs: number }>();
  #reservedMs = -Infinity;

  constructor(env: Env) {
    this.#env = env;
  }

  /** Returns whether the lock should stay. */
  onRelease(key: RegisterKey, requestedMs: number, grantedMs: number): boolean {
    const [nowMs, use] = [this.#env.now(), this.#keys.get(key)];
    if (use === undefined) {
      if (this.#keys.size >= KEYS_MAX) this.#keys.clear();
      if (key.length < LARGE_BYTES) this.#keys.set(key, { streak: 1, freedMs: nowMs });
      return false;
    }
    const continues = nowMs - grantedMs < QUIET_MS && requestedMs - use.freedMs < QUIET_MS;
    use.streak = continues ? use.streak + 1 : Math.min(use.streak, 1);
    use.freedMs = nowMs;
    return use.streak >= STREAK_MIN;
  }

  /** A caller learns of its release only after the write, so its pause begins then. */
  onReleaseWritten(key: RegisterKey): void {
    const use = this.#keys.get(key);
    if (use !== undefined) use.freedMs = this.#env.now();
  }

  onRecall(key: RegisterKey): void {
    const use = this.#keys.get(key);
    if (use !== undefined) use.streak = -CALM_HOLDS;
  }

  /** Returns how many versions the next write of a stay should skip. */
  reserveTokens(): number {
    const [beforeMs, nowMs] = [this.#reservedMs, this.#env.now()];
    this.#reservedMs = nowMs;
    return Math.min(TOKENS_MAX, Math.floor(TOKENS_PER_MS * (nowMs - beforeMs)));
  }
}

export class Stay {
  /** The entry that stands for all holders during the stay. */
  readonly entry: QueueEntry;
  isLent = false;
  isEnded = false;
  readonly #env: Env;
  readonly #onEnded: () => void;
  #token: number;
  /** The newest version at which the register was seen to be kept. No other node can be granted a token up to it. */
  #tokenMax = 0;
  #freshUntilMs = -Infinity;
  #turnEndMs = Infinity;
  #activeMs = 0;
  #timer: TimerHandle | null = null;
  #timerAtMs = Infinity;

  /** `entry` is that of the holder that has just released the lock, and `token` was its token. */
  constructor(env: Env, entry: QueueEntry, token: number, onEnded: () => void) {
    this.entry = { ...entry, stay: 'kept' };
    this.#env = env;
    this.#token = token;
    this.#onEnded = onEnded;
  }

  /** Whether only a write can provide the next token. */
  get needsWrite(): boolean {
    return this.#token >= this.#tokenMax || this.#env.now() > this.#freshUntilMs;
  }

  /** Called after a write that was sent at `sentMs`, and whose state has been observed. */
  onWritten(sentMs: number): void {
    this.#freshUntilMs = sentMs + FRESH_MS;
  }

  /** Takes a newer state of the register. Returns whether another node has recalled the lock. */
  observe(entries: readonly QueueEntry[], version: number): boolean {
    const stay = entries.find((entry) => isSameEntry(entry, this.entry))?.stay;
    if (stay === undefined || stay === 'recalled') this.end();
    else if (stay === 'kept') {
      const nowMs = this.#env.now();
      if (this.needsWrite) this.#activeMs = nowMs;
      this.#tokenMax = version;
      if (entries.length > 1) this.#turnEndMs = Math.min(this.#turnEndMs, nowMs + TURN_MS);
      this.#arm();
    }
    return stay === 'recalled';
  }

  /** Returns the token of the next holder, or null if there is none yet. */
  lend(): number | null {
    if (this.needsWrite) return null;
    this.isLent = true;
    this.#activeMs = this.#env.now();
    return ++this.#token;
  }

  /** Called when a holder releases the lock. The stay ends if it is another node's turn. */
  takeBack(): void {
    this.isLent = false;
    this.#activeMs = this.#env.now();
    if (this.#activeMs >= this.#turnEndMs) this.end();
    else this.#arm();
  }

  end(): void {
    if (this.isEnded) return;
    this.isEnded = true;
    this.#timer?.cancel();
    this.#onEnded();
  }

  /** The timer is moved only to an earlier time, because most holds are shorter than setting it would take. */
  #arm(): void {
    const dueMs = this.#activeMs + (this.isLent || this.#turnEndMs === Infinity ? QUIET_MS : CONTENDED_QUIET_MS);
    if (this.isEnded || dueMs >= this.#timerAtMs) return;
    const leftMs = dueMs - this.#env.now();
    if (leftMs <= 0) return this.end();
    const onTime = (): void => {
      this.#timerAtMs = Infinity;
      this.#arm();
    };
    this.#timer?.cancel();
    this.#timerAtMs = dueMs;
    this.#timer = this.#env.setTimer(Math.ceil(leftMs), onTime, true);
  }
}

/**
 * Asks the node that keeps a lock to write down whether it is held, and resolves to the register after its answer. A
 * node that does not answer counts as the holder, as it would if it had failed during a hold. Only a steal also
 * waits for a node that seems to have failed.
 */
export async function recall(
  { registers, env, leases }: { readonly registers: Registers; readonly env: Env; readonly leases: LeaseWatcher },
  key: RegisterKey,
  kept: QueueEntry,
  isSteal = false,
): Promise<RegisterState> {
  await leases.resolve([kept.lease]);
  let state = (await registers.change(key, recallChange(kept))).current;
  const deadlineMs = env.now() + RECALL_MS;
  for (let waitMs = 1; ; waitMs = Math.min(2 * waitMs, RECALL_POLL_MS_MAX)) {
    const isOpen = readQueue(state).some((entry) => isSameEntry(entry, kept) && entry.stay !== null);
    const status = leases.status(kept.lease);
    if (!isOpen || (isSteal ? status === 'expired' : status !== 'live') || env.now() > deadlineMs) return state;
    await pause(env, waitMs);
    state = await registers.read(key);
  }
}
