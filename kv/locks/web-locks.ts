/**
 * `locks`: the Web Locks API for the whole cluster. Code that was written for `navigator.locks` of a browser or of Node
 * runs on it unchanged, and then only one in the cluster is inside instead of only one in the program.
 */
import { pidThread } from '../../runtime/internal.ts';
import { StoreError } from '../errors.ts';
import type { Hold } from './hold.ts';
import { listLocks, type LockTicket } from './list-locks.ts';
import { withLock } from './paxtor.ts';

export type WebLockMode = 'exclusive' | 'shared';

export interface WebLock {
  readonly name: string;
  readonly mode: WebLockMode;
}

export interface WebLockOptions {
  readonly mode?: WebLockMode;
  /** Do not wait: the callback gets null when the lock is not free. */
  readonly ifAvailable?: boolean;
  /** Take the lock from whoever has it; those requests reject with an AbortError, and their callbacks go on. */
  readonly steal?: boolean;
  /** Ends the wait; once the callback has begun it changes nothing. */
  readonly signal?: AbortSignal;
}

export type WebLockCallback<T> = (lock: WebLock | null) => T;

export interface WebLockInfo {
  name: string;
  mode: WebLockMode;
  /** The node, and which of its threads: `n1@10.0.0.1/0`. */
  clientId: string;
}

export interface WebLocksSnapshot {
  held: WebLockInfo[];
  pending: WebLockInfo[];
}

interface Read {
  readonly mode: WebLockMode;
  readonly ifAvailable: boolean;
  readonly steal: boolean;
  readonly signal: AbortSignal | undefined;
}

/**
 * Runs the callback while the lock is held anywhere in the cluster by nobody else, and resolves to what it gives, after
 * the lock was released. The lock is the one that `Paxtor.lock(name)` and `withLock(name, fn)` take.
 *
 * ```ts
 * await locks.request('invoices', async () => sendInvoices());
 * ```
 *
 * Rejects as the API says: with a TypeError for what has the wrong type, `NotSupportedError` for options that exclude
 * each other and names that begin with `-`, the reason of `signal` when that ended the wait, and `AbortError` when the
 * lock was lost while the callback runs: stolen, or no quorum heard this node for too long. `InvalidStateError`: this
 * thread has no node, or the node keeps no locks. `cause` is the error of the store. Without a quorum it waits.
 */
function request<T>(name: string, callback: WebLockCallback<T>): Promise<Awaited<T>>;
function request<T>(name: string, options: WebLockOptions, callback: WebLockCallback<T>): Promise<Awaited<T>>;
async function request<T>(
  given: string,
  second: WebLockOptions | WebLockCallback<T>,
  third?: WebLockCallback<T>,
): Promise<Awaited<T>> {
  const name = textOf(given);
  const callback = third ?? second;
  if (typeof callback !== 'function') throw new TypeError('locks.request: the callback must be a function');
  const { signal, ...options } = readOptions(third === undefined ? undefined : second);
  assertSupported(name, options, signal);
  signal?.throwIfAborted();
  let hold: Hold | null | undefined;
  const run = async (held: Hold | null): Promise<Awaited<T>> => {
    hold = held;
    return await callback(held === null ? null : { name, mode: options.mode });
  };
  try {
    return await withLock(name, signal === undefined ? options : { ...options, signal }, run);
  } catch (error) {
    if (hold === undefined && signal?.aborted === true) throw signal.reason;
    // what the callback throws is its caller's
    if (hold === undefined || (hold?.signal.aborted === true && hold.signal.reason === error)) throw asWebError(error);
    throw error;
  }
}

/**
 * Whose names are held and waited for in the whole cluster. Locks of `Paxtor` are among them when their keys are
 * strings; a semaphore is `shared`. Rejects with an `InvalidStateError` without a quorum.
 *
 * ```ts
 * const { held, pending } = await locks.query();
 * ```
 */
async function query(): Promise<WebLocksSnapshot> {
  try {
    const all = (await listLocks()).flatMap(({ key, holders, waiters }) =>
      typeof key === 'string' ? [{ name: key, holders, waiters }] : [],
    );
    const infosOf = (name: string, tickets: readonly LockTicket[]): WebLockInfo[] =>
      tickets.map(({ pid, permits }) => ({
        name,
        mode: permits === 1 ? 'exclusive' : 'shared',
        clientId: `${pid.node}/${pidThread(pid)}`,
      }));
    return {
      held: all.flatMap(({ name, holders }) => infosOf(name, holders)),
      pending: all.flatMap(({ name, waiters }) => infosOf(name, waiters)),
    };
  } catch (error) {
    throw asWebError(error);
  }
}

export const locks: { readonly request: typeof request; readonly query: typeof query } = { request, query };

/** As browsers make a string of any argument. */
function textOf(value: unknown): string {
  if (typeof value === 'symbol') throw new TypeError('locks.request: a symbol is no name of a lock');
  return String(value);
}

function readOptions(given: unknown = {}): Read {
  if (given !== null && typeof given !== 'object' && typeof given !== 'function')
    throw new TypeError('locks.request: options must be an object');
  const { mode = 'exclusive', ifAvailable, steal, signal } = (given ?? {}) as Readonly<Record<string, unknown>>;
  if (mode !== 'exclusive' && mode !== 'shared')
    throw new TypeError("locks.request: options.mode must be 'exclusive' or 'shared'");
  if (signal !== undefined && !(signal instanceof AbortSignal))
    throw new TypeError('locks.request: options.signal must be an AbortSignal');
  return { mode, ifAvailable: Boolean(ifAvailable), steal: Boolean(steal), signal };
}

function assertSupported(
  name: string,
  { mode, ifAvailable, steal }: Omit<Read, 'signal'>,
  signal: AbortSignal | undefined,
): void {
  const refuse = (text: string): never => {
    throw new DOMException(`locks.request: ${text}`, 'NotSupportedError');
  };
  if (name.startsWith('-')) refuse('names that begin with - are reserved');
  if (steal && ifAvailable) refuse('steal and ifAvailable cannot be asked for together');
  if (steal && mode === 'shared') refuse('only an exclusive lock can be stolen');
  if (signal !== undefined && (steal || ifAvailable)) refuse('with steal or ifAvailable there is no wait for signal');
}

function asWebError(cause: unknown): unknown {
  if (!(cause instanceof StoreError)) return cause;
  const { code, message } = cause;
  const name =
    code === 'lock_lost' || code === 'stopped'
      ? 'AbortError'
      : code === 'invalid_value'
        ? 'NotSupportedError'
        : 'InvalidStateError';
  return new DOMException(message, { name, cause });
}
