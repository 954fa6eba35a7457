/** `Paxtor.lock`: a reentrant lock that belongs to a process and is released when the process exits. */
import { AsyncLocalStorage } from 'node:async_hooks';
import { subscribe } from 'node:diagnostics_channel';
import type { EventEmitter } from 'node:events';
import { isTagged, type Self } from '../../../runtime/index.ts';
import { currentSelf, describeValue, innerOf, neverResume, nameAtom, tuple2 } from '../../../runtime/internal.ts';
import { nameInKey, type RegisterKey } from '../../backends/registers.ts';
import { KeyMap } from '../../key-map.ts';
import { fenceKey, type FenceOptions, type HoldState } from '../../store/fence.ts';
import { coordinationError } from '../error-messages.ts';
import { lockKey } from '../lock-server/queue.ts';
import { assertValidOptions } from '../../calls/options.ts';
import { acquire, limitWait, type Acquisition } from './acquire.ts';
import type { Hold, LockHold } from './hold.ts';
import { LOCK_RULES, type LockOptions } from './options.ts';

const LOCK_LOST = nameAtom('lock_lost');

/** The one request that all calls of a process for the same key share. */
interface SharedRequest {
  readonly granted: Promise<LockHold | null>;
  readonly withdraw: AbortController;
  readonly isFenced: boolean;
  callers: number;
}

const requestsOf: WeakMap<Self, Map<RegisterKey, SharedRequest>> = new WeakMap();

/** Marks code as an HTTP handler. Such code inherits the context of the process that called `listen`. */
const handlerOf = new AsyncLocalStorage<Self>();
subscribe('http.server.request.start', (message) => {
  const self = currentSelf();
  if (self === undefined) return;
  handlerOf.enterWith(self);
  // On Node.js 24, the events of a body that arrives later run in the context of the connection, without the mark.
  const { request } = message as { request: EventEmitter };
  const emit = request.emit.bind(request);
  request.emit = (event: string, ...args: unknown[]) => handlerOf.run(self, emit, event, ...args);
});

/** The exit reason of a process whose lock was lost. */
export function lockLostReason(name: unknown): unknown {
  return tuple2(LOCK_LOST, name);
}

export function isLockLostReason(reason: unknown): boolean {
  return isTagged(reason, LOCK_LOST, 2);
}

/**
 * Waits until the calling process holds the lock on `key`. The lock is released when the process exits or has released
 * all of its holds. A process that already has the lock gets another hold at once.
 *
 * ```ts
 * spawn(async () => {
 *   await using job = await Paxtor.lock('nightly-job');
 *   await report(job.token);
 * });
 * ```
 *
 * If the lock is lost, the process exits with the reason `{lock_lost, Key}`, even if it traps exits. Without a quorum
 * the call waits. Rejects with `timeout`, `aborted` and `stopped`, and with `no_process` outside of a process or in a
 * request handler, where `withLock` is the right function.
 */
export async function lock(key: unknown, options: LockOptions = {}): Promise<Hold> {
  const operation = 'Paxtor.lock';
  assertValidOptions(operation, options, LOCK_RULES);
  const self = options.self ?? callingProcess();
  const at = innerOf(self).scheduler;
  const encoded = lockKey(operation, 'lock', key);
  const name = nameInKey(encoded);
  const isFenced = options.takeover === 'fenced';
  const onLost = (): void => innerOf(self).end(lockLostReason(name));
  const acquisition = { operation, kind: 'lock', name, owner: self, isFenced, onLost } as const;
  if (options.signal?.aborted === true) return acquire(at, acquisition, options) as Promise<never>;
  const [request, leave] = joinRequest(self, encoded, acquisition);
  try {
    const hold = await new Promise<LockHold>((resolve, reject) => {
      const stopWaiting = limitWait(at.env, acquisition, options, reject);
      void (request.granted as Promise<LockHold>).then(resolve, reject).finally(stopWaiting);
    });
    while (hold.isUnconfirmed) await hold.nextVerdict();
    if (innerOf(self).alive) return new ReentrantHold(hold, leave);
  } catch (error) {
    void leave();
    if (innerOf(self).alive) throw error;
  }
  // As with a receive, the code of a process that has exited does not continue.
  return neverResume(self);
}

/** While a process waits in a receive, any code that runs in its context is a callback and not its function. */
function callingProcess(): Self {
  const self = currentSelf();
  if (self === undefined) throw coordinationError('lock_outside_process', 'not-applied', {});
  const { alive, waiting } = innerOf(self);
  if (!alive || waiting || handlerOf.getStore() === self)
    throw coordinationError('lock_in_callback', 'not-applied', {});
  return self;
}

/** Returns the request, and the function that leaves it. The last caller to leave releases the lock. */
function joinRequest(self: Self, key: RegisterKey, acquisition: Acquisition): [SharedRequest, () => Promise<void>] {
  const requests = requestsOf.get(self) ?? new KeyMap<SharedRequest>();
  const known = requests.get(key);
  const isFenced = acquisition.isFenced === true;
  if (known?.isFenced === true && !isFenced)
    throw coordinationError('lock_takeover_differs', 'not-applied', { name: describeValue(acquisition.name) });
  const withdraw = known?.withdraw ?? new AbortController();
  const request = known ?? {
    granted: acquire(innerOf(self).scheduler, acquisition, withdraw),
    withdraw,
    isFenced,
    callers: 0,
  };
  requestsOf.set(self, requests.set(key, request));
  request.callers += 1;
  const leave = async (): Promise<void> => {
    if (--request.callers > 0) return;
    requests.delete(key);
    withdraw.abort();
    await request.granted.then(
      (hold) => hold?.release(),
      () => undefined,
    );
  };
  return [request, leave];
}

/** One of the holds that a process has on the same lock. */
class ReentrantHold implements Hold {
  readonly key: unknown;
  readonly token: number;
  readonly isExclusive = true;
  readonly #hold: LockHold;
  readonly #leave: () => Promise<void>;
  #released: Promise<void> | null = null;

  constructor(hold: LockHold, leave: () => Promise<void>) {
    this.key = hold.key;
    this.token = hold.token;
    this.#hold = hold;
    this.#leave = leave;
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

  fence(key: unknown, options: FenceOptions = {}): Promise<void> {
    return fenceKey(this, key, options);
  }

  release(): Promise<void> {
    return (this.#released ??= this.#leave());
  }

  [Symbol.asyncDispose](): Promise<void> {
    return this.release();
  }
}
