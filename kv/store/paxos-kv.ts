/** `PaxosKV`: write-once keys with tagged results, and key listings. */
import { currentEnv, interruptible, runningScheduler, type Scheduler } from '../../runtime/internal.ts';
import { hasCode, isAtom, type Atom, type Pid } from '../../runtime/index.ts';
import type { OperationRequest } from '../bucket/requests.ts';
import { aborted, describeBucket, StoreError, writeOnce } from '../errors.ts';
import { admit, admitIterator, READER_BYTES, type Call } from '../calls/capacity.ts';
import { ownPromise } from '../calls/output-gate.ts';
import { instanceStatus } from './instance-status.ts';
import { fenced, lockLostError } from '../bucket/operations/holding.ts';
import { unwrapChecked, decodeValue, encodeKey, encodeValue } from '../key.ts';
import {
  DEFAULT_BUCKET,
  readGetOptions,
  readKeysOptions,
  readPutOptions,
  readScanOptions,
  TIMEOUT_MS_DEFAULT,
  type CommonOptions,
  type GetOptions,
  type KeysOptions,
  type PutOptions,
  type ScanOptions,
} from '../bucket/operations/kv-options.ts';
import { withLifetime } from '../bucket/operations/lifetime.ts';
import { asFailed, found, NOT_FOUND, toFailed } from '../bucket/operations/results.ts';
import type {
  Done,
  Failed,
  Found,
  GetResult,
  KeysResult,
  PutResult,
  ResultStyle,
} from '../bucket/operations/results.ts';
import { traceOperation, withErrorStyle, refuseUnanswered, runRequest } from '../bucket/operations/run-request.ts';
import { refuseNoNode } from '../calls/scheduler.ts';
import { listedPages, scanPages, type Listing } from './scan.ts';
import { within } from '../waiting.ts';
import { waitForBucket } from '../bucket/operations/wait-for-bucket.ts';
import { watch } from './watch/watch.ts';
import type { Outcome } from '../paxos/decide.ts';
import type { Cell, FencingRecord, Key } from '../paxos/messages.ts';

const NO_OPTIONS: CommonOptions = {};

async function putWith<T>(key: Key, value: string, options: PutOptions): Promise<PutResult<T>> {
  const read = readPutOptions(options);
  if (!read.ok) return read;
  const { bucket, guard } = read.value;
  const loss = lockLostError(options.holding);
  if (loss !== null) return toFailed(loss, false);
  const style = putStyle(guard) as ResultStyle<PutResult<T>>;
  const put = withLifetime(read.value, options, (given) =>
    runRequest(bucket, { kind: 'put', key, value, guard, ...given }, options, style),
  );
  return withErrorStyle(put, style, options);
}

/**
 * Sets the value of a key unless it already has one. Resolves to `{ ok: true, value, token }` with the value that the
 * cluster chose, which is another caller's value if that caller was first.
 *
 * ```ts
 * const put = await PaxosKV.put('leader', 'anna');
 * if (put.ok) console.log(put.value);
 * ```
 *
 * A failure resolves to `{ ok: false, error, outcome, message }`. The main errors are:
 *
 * - `no_quorum` or `timeout`: nothing was written.
 * - `unknown`: the timeout expired or a node failed after the value was sent, so it may still be chosen.
 * - `invalid_value`: the key, the value or an option is invalid. A key and a value may each have up to 1 MiB when
 *   encoded.
 * - `overloaded`: this thread has too many calls in flight, and nothing was written.
 * - `write_once`: the key is a register, such as one written by `kv.set`.
 * - `fenced` or `lock_lost`: the lock in `holding` is no longer held.
 *
 * The call rejects only with `aborted`, and with `no_quorum` if `noQuorum` is `'fail'`.
 *
 * With `holding`, a former lock holder cannot recreate a key that a later holder created and that has since been
 * deleted. A put on an existing key writes nothing, so it is never `fenced`.
 */
function put<T = unknown>(key: unknown, value: T, options: PutOptions = NO_OPTIONS): Promise<PutResult<T>> {
  return ownPromise(admit((call) => putAdmitted(call, key, value, options)).catch(asOverloaded));
}

function asOverloaded(error: unknown): Failed {
  if (!hasCode(error, 'overloaded')) throw error;
  return asFailed(error);
}

function putAdmitted<T>(call: Call, key: unknown, value: T, options: PutOptions): Promise<PutResult<T>> {
  const encoded = encodeKey(key);
  if (!encoded.ok) return Promise.resolve(encoded);
  const checked = encodeValue(value);
  if (!checked.ok) return Promise.resolve(checked);
  call.holds(encoded.value.length + checked.value.length);
  if (options !== NO_OPTIONS) return putWith(encoded.value, checked.value, options);
  const request: OperationRequest = {
    kind: 'put',
    key: encoded.value,
    value: checked.value,
    lifetime: null,
    guard: null,
    timeoutMs: TIMEOUT_MS_DEFAULT,
  };
  return runRequest(DEFAULT_BUCKET, request, options, UNFENCED_PUT_STYLE as ResultStyle<PutResult<T>>);
}

/**
 * Reads a key, which may be write-once or a register. Resolves to `{ ok: true, value, token }`. If the key does not
 * exist, the result is the error `not_found`, or the value of the `default` option.
 *
 * ```ts
 * const leader = await PaxosKV.get('leader');
 * console.log(leader.ok ? leader.value : leader.error);
 * ```
 *
 * The read is linearizable, and may complete a put that another node left unfinished. Failures are reported as for
 * `put`.
 */
function get<T = unknown>(key: unknown, options: GetOptions<NoInfer<T>> = NO_OPTIONS): Promise<GetResult<T>> {
  return lookUp<T>(key, options, (cell) => found(decodeValue(cell.value) as T, cell));
}

/**
 * Returns the pid that a key is bound to by its `pid` option. If the key does not exist or has no pid, the result is
 * `not_found` or the `default`. Failures are reported as for `get`.
 *
 * ```ts
 * const owner = await PaxosKV.pid('leader');
 * ```
 */
function pid<D = never>(
  key: unknown,
  options: GetOptions<D> = NO_OPTIONS as GetOptions<D>,
): Promise<GetResult<Pid | D>> {
  return lookUp<Pid | D>(key, options, (cell) => (cell.bind?.pid ? found(cell.bind.pid, cell) : null));
}

/**
 * Returns the name of the node that a key is bound to by its `node` option. If the key does not exist or has no node,
 * the result is `not_found` or the `default`. Failures are reported as for `get`.
 *
 * ```ts
 * const where = await PaxosKV.node('leader');
 * ```
 */
function node<D = never>(
  key: unknown,
  options: GetOptions<D> = NO_OPTIONS as GetOptions<D>,
): Promise<GetResult<string | D>> {
  return lookUp<string | D>(key, options, (cell) => (cell.bind?.node ? found(cell.bind.node, cell) : null));
}

/**
 * Returns the keys of a bucket, in the order of `kv.list`. The list is not a snapshot. For a large bucket, use `scan`.
 *
 * ```ts
 * const jobs = await PaxosKV.keys({ prefix: 'job ', limit: 100 });
 * const all = await PaxosKV.keys('MyBucket'); // short for { bucket: 'MyBucket' }
 * ```
 *
 * Rejects with `no_quorum`, `no_bucket`, `invalid_value`, `timeout`, `overloaded`, `no_node` or `aborted`. With
 * `strict: true`, the call resolves to a tagged result instead, and rejects only with `aborted`.
 *
 * `timeoutMs` limits the whole listing. Without it, each page of keys may take 10 s.
 */
function keys(bucket: string | Atom): Promise<unknown[]>;
function keys(options?: KeysOptions & { readonly strict?: false }): Promise<unknown[]>;
function keys(options: KeysOptions & { readonly strict: true }): Promise<KeysResult>;
function keys(given: KeysOptions | string | Atom = {}): Promise<unknown[] | KeysResult> {
  const options: KeysOptions = typeof given === 'string' || isAtom(given) ? { bucket: given } : given;
  const read = readKeysOptions(options);
  if (!read.ok && isStrict(options)) return Promise.resolve(read);
  const listed = admit((call) => {
    const listing = unwrapChecked('keys', read);
    call.holds(READER_BYTES);
    return traceOperation(listing.bucket, 'keys', options.prefix ?? '', () => listKeys(listing, options));
  });
  return isStrict(options) ? listed.then((value) => ({ ok: true, value }), asFailed) : listed;
}

async function listKeys(listing: Listing, options: KeysOptions): Promise<unknown[]> {
  const { bucket, timeoutMs } = listing;
  const at = runningScheduler() ?? (await refuseNoNode());
  const all = await collectKeys(at, listing, options);
  if (all === 'late') {
    const text = `keys: listing ${describeBucket(bucket)} timed out after ${timeoutMs} ms. If health() reports no problem, increase timeoutMs or use scan.`;
    throw new StoreError('timeout', 'not-applied', text);
  }
  return all ?? refuseUnanswered(at, bucket);
}

/**
 * Resolves to null if too few members answer, and to `late` on a timeout. Unless the caller gave `timeoutMs`, the
 * timeout applies to each page.
 */
async function collectKeys(at: Scheduler, listing: Listing, options: KeysOptions): Promise<unknown[] | null | 'late'> {
  const deadlineMs = at.env.now() + (options.timeoutMs ?? Infinity);
  if (options.signal?.aborted === true) throw aborted('not-applied');
  const cancellation = new AbortController();
  // If the default timeout expires before the first page without any queueing, the cause is a missing quorum.
  let isSlow = options.timeoutMs !== undefined;
  const pages = listedPages(at, listing, {
    signal: cancellation.signal,
    stallsMsMax: Infinity,
    onWait: () => (isSlow = true),
  });
  const all: unknown[] = [];
  try {
    for (; ; isSlow = true) {
      const leftMs = Math.max(0, Math.min(listing.timeoutMs, deadlineMs - at.env.now()));
      const next = await within(pages.next(), at.env, leftMs, options.signal);
      if (next === null) return isSlow ? 'late' : null;
      if (next.done === true) return all;
      if (next.value === null) return null;
      for (const { key } of next.value) if (all.push(key) === listing.limit) return all;
    }
  } finally {
    cancellation.abort();
  }
}

/**
 * Iterates over the keys of a bucket, in the order of `kv.list`. Pages of keys are fetched on demand, so the bucket may
 * have any size.
 *
 * ```ts
 * for await (const key of PaxosKV.scan({ prefix: 'session:' })) console.log(key);
 * ```
 *
 * A key that exists during the whole iteration appears exactly once. A key that is created or deleted meanwhile may or
 * may not appear.
 *
 * The call throws `invalid_value` for an invalid option. The iteration throws `no_quorum` if too few members answer,
 * `timeout` if a thread of this node is blocked for 30 s, and `no_bucket`, `no_node` or `aborted`.
 */
function scan(options: ScanOptions = {}): AsyncGenerator<unknown, void> {
  const listing = unwrapChecked('scan', readScanOptions(options));
  return admitIterator(() => {
    const ended = new AbortController();
    return interruptible(scanFrom(runningScheduler(), listing, options.signal, ended), () => ended.abort());
  });
}

async function* scanFrom(
  at: Scheduler | null,
  listing: Listing,
  signal: AbortSignal | undefined,
  ended: AbortController,
): AsyncGenerator<unknown, void> {
  let left = listing.limit;
  for await (const page of scanPages(at, listing, signal, ended))
    for (const { key } of page) {
      if (signal?.aborted === true) throw aborted('not-applied');
      yield key;
      if (--left === 0) return;
    }
}

function isStrict(options: unknown): boolean {
  return typeof options === 'object' && options !== null && (options as KeysOptions).strict === true;
}

/**
 * Returns the system time in milliseconds since the Unix epoch, for use with `until`.
 *
 * ```ts
 * await PaxosKV.put('code', 4711, { until: PaxosKV.now() + 60_000 });
 * ```
 */
function now(): number {
  return currentEnv().systemTime();
}

/**
 * Write-once keys that the whole cluster agrees on. The first value that is put wins, and every `put` and `get` of the
 * key returns that value until one of the key's lifetimes ends. For values that change, use `kv`.
 *
 * `put` and `get` resolve to tagged results, `{ ok: true, value }` or `{ ok: false, error, outcome }`. All functions
 * can be called from any thread of a node, inside or outside of a process. The API follows the Elixir library PaxosKV.
 */
export const PaxosKV: {
  readonly put: typeof put;
  readonly get: typeof get;
  readonly pid: typeof pid;
  readonly node: typeof node;
  readonly keys: typeof keys;
  readonly scan: typeof scan;
  readonly now: typeof now;
  readonly watch: typeof watch;
  readonly instanceStatus: typeof instanceStatus;
  readonly waitForBucket: typeof waitForBucket;
} = { put, get, pid, node, keys, scan, now, watch, instanceStatus, waitForBucket };

type Picker<T> = (cell: Cell) => Found<T> | null;

function lookUp<T>(key: unknown, options: GetOptions<T>, pick: Picker<T>): Promise<GetResult<T>> {
  return ownPromise(admit((call) => lookUpAdmitted(call, key, options, pick)).catch(asOverloaded));
}

function lookUpAdmitted<T>(call: Call, key: unknown, options: GetOptions<T>, pick: Picker<T>): Promise<GetResult<T>> {
  const read = readGetOptions(options);
  if (!read.ok) return Promise.resolve(read);
  const encoded = encodeKey(key);
  if (!encoded.ok) return Promise.resolve(encoded);
  call.holds(encoded.value.length);
  const { bucket, timeoutMs } = read.value;
  const onSuccess = (outcome: Done): GetResult<T> => {
    const cell = outcome.kind === 'ok' && outcome.cell?.live === true ? outcome.cell : null;
    const picked = cell === null ? null : pick(cell);
    if (picked !== null) return picked;
    return 'default' in options ? found(options.default as T, null) : NOT_FOUND;
  };
  return runRequest(bucket, { kind: 'get', key: encoded.value, timeoutMs }, options, {
    onSuccess,
    onError: toFailed,
  });
}

function putStyle(guard: FencingRecord | null): ResultStyle<PutResult> {
  return {
    onSuccess(outcome) {
      const cell = (outcome as Outcome & { kind: 'ok' }).cell as Cell;
      if (cell.once) return found(decodeValue(cell.value), cell);
      return toFailed(cell.live ? writeOnce(true) : fenced(cell.fencing, guard), false);
    },
    onError: toFailed,
  };
}

const UNFENCED_PUT_STYLE = putStyle(null);
