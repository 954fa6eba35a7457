/** Code that runs while locks are held, one or several: for code outside of processes too. */
import { AsyncLocalStorage } from 'node:async_hooks';
import {
  abortWith,
  copyTerm,
  currentSelf,
  runningScheduler,
  signalOption,
  type Scheduler,
} from '../../runtime/internal.ts';
import type { StoreError } from '../errors.ts';
import { accepted, encodeKey } from '../key.ts';
import { KeyMap } from '../key-map.ts';
import { refuseNoNode } from '../server/scheduler.ts';
import type { Hold, TicketHold } from './hold.ts';
import type { Wanted } from './lock-client.ts';
import { readWithLockOptions, type WithLockOptions } from './lock-options.ts';
import { STOPPING } from '../server/cast.ts';
import { obtain } from './obtain.ts';

/** What runs while the lock is held; `H` is null when it was asked for `ifAvailable`, and is not. */
export type LockedFunction<T, H> = (hold: H) => T | PromiseLike<T>;

/** Work that began while its node stops (drain.ts). Not used before, as it makes each promise dearer on Node 20. */
const lateWork = new AsyncLocalStorage<true>();

/** `fn` gets the holds in the order of the keys; null when not all of them were free and nobody was to wait. */
export async function runWithLocks<T>(
  of: string,
  keys: readonly unknown[],
  options: WithLockOptions,
  fn: LockedFunction<T, readonly Hold[] | null>,
  role?: Wanted['role'],
): Promise<T> {
  const encoded = keys.map((key) => accepted(of, encodeKey(key)));
  // as they are now: the caller may change them while this waits
  const terms = new KeyMap<unknown>();
  for (const [i, key] of encoded.entries()) terms.set(key, copyTerm(keys[i]));
  const wanted = readWithLockOptions(of, options);
  const held = new KeyMap<TicketHold>();
  const isFenced = options.takeover === 'fenced';
  let reject: (error: StoreError) => void = () => undefined;
  const lost = new Promise<never>((_, fail) => (reject = fail));
  /** Ends the wait for the others when one is lost. */
  const waiting = encoded.length > 1 ? new AbortController() : null;
  const signal = signalOption(waiting?.signal ?? options.signal);
  let loss: StoreError | null = null;
  const onLost = (error: StoreError): void => {
    loss = error;
    reject(error);
    for (const hold of held.values()) hold.loseWith(error);
    waiting?.abort(error);
  };
  const caller = currentSelf()?.pid;
  const isNested = lateWork.getStore() === true;
  const take = async (at: Scheduler): Promise<boolean> => {
    // one that has ended only lends its context, as to the handlers of a web server
    const worker = caller && at.find(caller);
    const deadlineMs = at.env.now() + (options.timeoutMs ?? Infinity);
    // all take them in the same order, so that nobody waits for somebody who waits for him
    for (const key of [...terms.keys()].sort()) {
      const wait = { ...signal, timeoutMs: Math.max(0, deadlineMs - at.env.now()) };
      const one = { key: terms.get(key), owner: null, worker, ...wanted, isFenced, onLost, role, isNested };
      const hold = await obtain(of, at, wait, one);
      // one was lost as this answer came: the call is over
      if (loss !== null) void hold?.release();
      if (hold === null || loss !== null) return false;
      held.set(key, hold);
    }
    return true;
  };
  const giveBack = (): Promise<unknown> => Promise.all(Array.from(held.values(), (hold) => hold.release()));
  const run = async (): Promise<T> => {
    const at = runningScheduler() ?? (await refuseNoNode());
    const hasAll = await take(at);
    // Other work may have held up this thread since the grant. A needless await would let it do so again.
    const news = [...held.values()].flatMap((hold) => hold.catchUp() ?? []);
    if (news.length > 0) await Promise.all(news);
    if (loss !== null) return lost;
    if (hasAll) {
      const holds = encoded.map((key) => held.get(key) as Hold);
      const result = await (at.whereis(STOPPING) === undefined ? fn(holds) : lateWork.run(true, fn, holds));
      for (const hold of held.values()) await hold.catchUp();
      return result;
    }
    await giveBack();
    return fn(null);
  };
  const unlisten = waiting && abortWith(options.signal, waiting);
  try {
    return await Promise.race([run(), lost]);
  } finally {
    unlisten?.();
    await giveBack();
  }
}
