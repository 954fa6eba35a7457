/** A process has a lock once, however often it asks for it: each call gets a hold of its own on the one ticket. */
import { innerOf } from '../../runtime/process/inner.ts';
import type { Self } from '../../runtime/process/self.ts';
import { KeyMap } from '../key-map.ts';
import { encodeKey } from '../key.ts';
import { accepted, type RegisterOptions } from '../operations/kv-options.ts';
import type { Key } from '../paxos/messages.ts';
import { fenceKey } from './fence.ts';
import type { HoldState } from '../operations/holding.ts';
import type { Hold, TicketHold } from './hold.ts';
import type { Wanted } from './lock-client.ts';
import type { WaitForLock } from './lock-options.ts';
import { obtain, waitFor } from './obtain.ts';

interface Own {
  readonly hold: Promise<TicketHold>;
  /** Holds of the process that were not released. */
  count: number;
}

const locksOf: WeakMap<Self, Map<Key, Own>> = new WeakMap();

export async function lockOnce(of: string, self: Self, options: WaitForLock, wanted: Wanted): Promise<Hold> {
  const key = accepted(of, encodeKey(wanted.key));
  const at = innerOf(self).scheduler;
  const deadlineMs = at.env.now() + (options.timeoutMs ?? Infinity);
  let locks = locksOf.get(self);
  if (locks === undefined) locksOf.set(self, (locks = new KeyMap()));
  for (;;) {
    const rest = { ...options, timeoutMs: Math.max(0, deadlineMs - at.env.now()) };
    const known = locks.get(key);
    const own = known ?? { hold: obtain(of, at, rest, wanted) as Promise<TicketHold>, count: 0 };
    if (known === undefined) locks.set(key, own);
    let hold: TicketHold | null;
    try {
      // another part of the process waits for it already, or has it, and may give up
      hold = await (known === undefined
        ? own.hold
        : waitFor(of, at, rest, wanted.key, () => ({ hold: own.hold.catch(() => null), cancel: () => undefined })));
    } catch (error) {
      if (known === undefined) locks.delete(key);
      throw error;
    }
    if (hold === null || locks.get(key) !== own) continue; // it gave up, or was released meanwhile
    own.count += 1;
    return new OwnHold(hold, () => giveBack(locks, key, own, hold));
  }
}

function giveBack(locks: Map<Key, Own>, key: Key, own: Own, hold: TicketHold): Promise<void> {
  own.count -= 1;
  if (own.count > 0) return Promise.resolve();
  locks.delete(key);
  return hold.release();
}

class OwnHold implements Hold {
  readonly #hold: TicketHold;
  readonly #giveBack: () => Promise<void>;
  #released: Promise<void> | null = null;

  constructor(hold: TicketHold, giveBack: () => Promise<void>) {
    this.#hold = hold;
    this.#giveBack = giveBack;
  }

  get key(): unknown {
    return this.#hold.key;
  }

  get token(): string {
    return this.#hold.token;
  }

  get isExclusive(): boolean {
    return this.#hold.isExclusive;
  }

  get state(): HoldState {
    return this.#released !== null && this.#hold.state !== 'lost' ? 'released' : this.#hold.state;
  }

  get signal(): AbortSignal {
    return this.#hold.signal;
  }

  remainingMs(): number {
    return this.#released === null ? this.#hold.remainingMs() : 0;
  }

  fence(key: unknown, options: RegisterOptions = {}): Promise<void> {
    return fenceKey(this, key, options);
  }

  release(): Promise<void> {
    this.#released ??= this.#giveBack();
    return this.#released;
  }

  [Symbol.asyncDispose](): Promise<void> {
    return this.release();
  }
}
