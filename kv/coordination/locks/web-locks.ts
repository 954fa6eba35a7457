/** `locks`: the Web Locks API (https://www.w3.org/TR/web-locks/), with the whole cluster as its scope. */
import { onAbort, pidThread, signalOption } from '../../../runtime/internal.ts';
import { ownPromise } from '../../calls/output-gate.ts';
import { StoreError, type StoreErrorCode } from '../../errors.ts';
import type { Hold } from './hold.ts';
import { queryLocks, type LockRequestStatus } from './query.ts';
import { withLock } from './with-lock.ts';

/** A lock has one `exclusive` holder, or any number of `shared` holders. */
export type WebLockMode = 'exclusive' | 'shared';

/** The argument of the callback of `locks.request`. */
export interface WebLock {
  readonly name: string;
  readonly mode: WebLockMode;
}

/** The options of `locks.request`. */
export interface WebLockOptions {
  /** Default: `exclusive`. */
  mode?: WebLockMode;
  /** With true, the request does not wait, and the callback gets null if the lock is not free. */
  ifAvailable?: boolean;
  /**
   * With true, the lock is taken from its holders. Their requests reject with an AbortError, and their callbacks
   * continue.
   */
  steal?: boolean;
  /** Ends the wait. It has no effect once the callback has started. */
  signal?: AbortSignal;
}

/** The function that runs under the lock. It gets null if `ifAvailable` is set and the lock is not free. */
export type WebLockCallback<T> = (lock: WebLock | null) => T;

/** A held or pending lock request. */
export interface WebLockInfo {
  readonly name: string;
  readonly mode: WebLockMode;
  /** The node and its thread, as in `n1@10.0.0.1/0`. */
  readonly clientId: string;
}

/** The result of `locks.query`. */
export interface WebLocksSnapshot {
  readonly held: WebLockInfo[];
  readonly pending: WebLockInfo[];
}

type CheckedOptions = Required<Omit<WebLockOptions, 'signal'>> & Pick<WebLockOptions, 'signal'>;

/**
 * Runs the callback while holding the lock, and resolves to its result after the release. It is the same lock as that
 * of `withLock(name, fn)`.
 *
 * ```ts
 * await locks.request('invoices', async () => sendInvoices());
 * ```
 *
 * Rejects as the specification says: with a TypeError, a `NotSupportedError`, the reason of `signal`, or an
 * `AbortError` as soon as the lock is lost. An `InvalidStateError` means that there is no node or no lock service. The
 * `cause` is the error of the store. Without a quorum the request waits.
 */
function request<T>(name: string, callback: WebLockCallback<T>): Promise<Awaited<T>>;
function request<T>(name: string, options: WebLockOptions, callback: WebLockCallback<T>): Promise<Awaited<T>>;
function request<T>(
  given: string,
  second: WebLockOptions | WebLockCallback<T>,
  third?: WebLockCallback<T>,
): Promise<T> {
  const requested = new Promise<T>((resolve, reject) => {
    if (typeof given === 'symbol') throw new TypeError('locks.request: the name must be a string');
    const name = String(given);
    const callback = third ?? second;
    if (typeof callback !== 'function') throw new TypeError('locks.request: the last argument must be the callback');
    const options = readOptions(third === undefined ? undefined : second);
    assertSupported(name, options);
    const { signal, mode } = options;
    signal?.throwIfAborted();
    let granted: Hold | null | undefined;
    const run = (hold: Hold | null): Promise<T> =>
      new Promise((end, fail) => {
        granted = hold;
        onAbort(hold?.signal, () => {
          if (hold?.state !== 'lost') return;
          const loss = hold.signal.reason as StoreError;
          reject(asWebError(loss));
          // By the specification, later requests do not wait for a callback whose lock was stolen.
          if (loss.details['condition'] === 'lock_stolen') fail(loss);
        });
        Promise.resolve(callback(hold && { name, mode })).then(end, fail);
      });
    withLock(name, options, run).then(resolve, (error: Error) => {
      if (granted === undefined && signal?.aborted === true) reject(signal.reason as Error);
      else reject(granted === undefined || granted?.state === 'lost' ? asWebError(error) : error);
    });
  });
  return ownPromise(requested);
}

/**
 * The held and pending locks of the whole cluster whose keys are strings. A semaphore counts as `shared`. Rejects with
 * an `InvalidStateError` without a quorum.
 *
 * ```ts
 * const { held, pending } = await locks.query();
 * ```
 */
async function query(): Promise<WebLocksSnapshot> {
  const all = await queryLocks().catch((error: unknown) => Promise.reject(asWebError(error)));
  const infosOf = (name: unknown, requests: readonly LockRequestStatus[]): WebLockInfo[] =>
    typeof name !== 'string'
      ? []
      : requests.map(({ pid, permits }) => ({
          name,
          mode: permits === 1 ? 'exclusive' : 'shared',
          clientId: `${pid.node}/${pidThread(pid)}`,
        }));
  return {
    held: all.flatMap(({ key, holders }) => infosOf(key, holders)),
    pending: all.flatMap(({ key, waiters }) => infosOf(key, waiters)),
  };
}

/** The [Web Locks API](https://www.w3.org/TR/web-locks/) of `navigator.locks`, with the whole cluster as its scope. */
export const locks: { readonly request: typeof request; readonly query: typeof query } = { request, query };

function readOptions(given: unknown = {}): CheckedOptions {
  if (given !== null && typeof given !== 'object' && typeof given !== 'function')
    throw new TypeError('locks.request: options must be an object');
  const { mode = 'exclusive', ifAvailable, steal, signal } = (given ?? {}) as Readonly<Record<string, unknown>>;
  if (mode !== 'exclusive' && mode !== 'shared')
    throw new TypeError("locks.request: options.mode must be 'exclusive' or 'shared'");
  if (signal !== undefined && !(signal instanceof AbortSignal))
    throw new TypeError('locks.request: options.signal must be an AbortSignal');
  return { mode, ifAvailable: Boolean(ifAvailable), steal: Boolean(steal), ...signalOption(signal) };
}

function assertSupported(name: string, { mode, ifAvailable, steal, signal }: CheckedOptions): void {
  const refuse = (text: string): never => {
    throw new DOMException(`locks.request: ${text}`, 'NotSupportedError');
  };
  if (name.startsWith('-')) refuse('names that begin with - are reserved');
  if (steal && ifAvailable) refuse('pass either steal or ifAvailable');
  if (steal && mode === 'shared') refuse('only an exclusive lock can be stolen');
  if (signal !== undefined && (steal || ifAvailable)) refuse('signal cannot be combined with steal or ifAvailable');
}

const ERROR_NAMES: Partial<Record<StoreErrorCode, string>> = {
  lock_lost: 'AbortError',
  stopped: 'AbortError',
  invalid_value: 'NotSupportedError',
};

/** Requests that share a cause share its error, because an error for each refused request could fill the heap. */
const webErrors: WeakMap<StoreError, Error> = new WeakMap();

function asWebError(cause: unknown): Error {
  if (!(cause instanceof StoreError)) return cause as Error;
  const name = ERROR_NAMES[cause.code] ?? 'InvalidStateError';
  const error = webErrors.get(cause) ?? new DOMException(cause.message, { name, cause });
  webErrors.set(cause, error);
  return error;
}
