/** A process has a lock once, however often it asks for it: each call gets a hold of its own on the one ticket. */
import type { Self } from '../../runtime/index.ts';
import { BadArgumentError, copyTerm, innerOf, onAbort } from '../../runtime/internal.ts';
import { KeyMap } from '../key-map.ts';
import { accepted, encodeKey } from '../key.ts';
import { type RegisterOptions } from '../operations/kv-options.ts';
import type { Key } from '../paxos/messages.ts';
import { fenceKey } from './fence.ts';
import type { HoldState } from '../operations/holding.ts';
import type { Hold, TicketHold } from './hold.ts';
import { askForLock, type Asked, type Wanted } from './lock-client.ts';
import type { WaitForLock } from './lock-options.ts';
import { obtain } from './obtain.ts';

interface Own {
  readonly asked: Asked;
  readonly isFenced: boolean;
  /** Calls of the process that wait for it, or have it. */
  count: number;
}

const locksOf: WeakMap<Self, Map<Key, Own>> = new WeakMap();

export async function lockOnce(of: string, self: Self, options: WaitForLock, given: Wanted): Promise<Hold> {
  const key = accepted(of, encodeKey(given.key));
  const wanted = { ...given, key: copyTerm(given.key), timeoutMs: options.timeoutMs };
  const at = innerOf(self).scheduler;
  const locks = locksOf.get(self) ?? new KeyMap<Own>();
  locksOf.set(self, locks);
  if (locks.get(key)?.isFenced === true && !wanted.isFenced)
    throw new BadArgumentError(`${of}: this process has asked for that lock with takeover: 'fenced': give it here too`);
  let own: Own;
  const forget = (): boolean => locks.get(key) === own && locks.delete(key);
  /** True: this was the last. */
  const leave = (): boolean => --own.count === 0 && forget();
  const hold = (await obtain(of, at, options, wanted, () => {
    own = locks.get(key) ?? { asked: askForLock(of, at, wanted), isFenced: wanted.isFenced, count: 0 };
    locks.set(key, own);
    if (own.count++ === 0) own.asked.hold.catch(forget);
    return { hold: own.asked.hold, cancel: () => void (leave() && own.asked.cancel()) };
  })) as TicketHold;
  const unlisten = onAbort(self.signal, () => hold.onHolderEnd());
  if (self.signal.aborted) hold.onHolderEnd();
  return new OwnHold(hold, () => {
    unlisten();
    return leave() ? hold.release() : Promise.resolve();
  });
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
