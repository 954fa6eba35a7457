/**
 * PaxosKV: write-once keys that the whole cluster agrees on.
 *
 * - `put` answers what the cluster chose: the first value wins, and everybody who ever puts or gets the key gets that
 *   same value, until one of the key's lifetimes ends.
 * - Without a quorum of the bucket's members operations answer `no_quorum`, unless they may have taken effect: then
 *   they go on, and answer `unknown` when their time is up.
 * - Callable from processes, from any code of a program that runs a node, and from every thread.
 *
 * On the bucket's own thread a call costs no message; from another thread one there and one back.
 */
import { presentEnv, runningScheduler, type Scheduler } from '../../runtime/internal.ts';
import { isAtom, type Atom, type Pid } from '../../runtime/index.ts';
import { streamKeys, type Asker } from '../bucket/collect-keys.ts';
import type { OperationRequest } from '../bucket/requests.ts';
import { aborted, StoreError, writeOnce } from '../errors.ts';
import { instanceStatus } from './instance-status.ts';
import { fenced, lossOf } from '../bucket/operations/holding.ts';
import { accepted, decodeValue, encodeKey, encodeValue } from '../key.ts';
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
import type { Done, Found, GetResult, KeysResult, PutResult, Style } from '../bucket/operations/results.ts';
import { asOperation, inStyle, refuseUnanswered, runRequest } from '../bucket/operations/run-request.ts';
import { refuseNoNode } from '../common/scheduler.ts';
import { isOfVersions } from './versions.ts';
import { within } from '../common/waiting.ts';
import { waitForBucket } from '../bucket/operations/wait-for-bucket.ts';
import { watch } from './watch/watch.ts';
import type { Outcome } from '../paxos/decide.ts';
import type { Cell, Guard, Key } from '../paxos/messages.ts';

const NO_OPTIONS: CommonOptions = {};

async function putWith<T>(key: Key, value: string, options: PutOptions): Promise<PutResult<T>> {
  const read = readPutOptions(options);
  if (!read.ok) return read;
  const { bucket, guard } = read.value;
  const loss = lossOf(options.holding);
  if (loss !== null) return toFailed(loss, false);
  const style = putStyle(guard) as Style<PutResult<T>>;
  const put = withLifetime(read.value, options, (given) =>
    runRequest(bucket, { kind: 'put', key, value, guard, ...given }, options, style),
  );
  return inStyle(put, style, options);
}

/**
 * Associates a key with a value unless it has one. Resolves to the value that the cluster chose, which is the first
 * one: its type is what the callers of this key agree on.
 *
 * ```ts
 * const put = await PaxosKV.put('leader', 'anna');
 * if (put.ok) console.log(put.value);
 * ```
 *
 * What prevents that is a result too, `{ ok: false, error, outcome }`; the codes are those of StoreError. When time is
 * up (`timeoutMs`, 10 s by default) and nothing was done it is `no_quorum` or `timeout`; when it may still take effect,
 * also because nodes were lost, `unknown`. Rejects only with `aborted`, and with `no_quorum` where `noQuorum: 'fail'`
 * asks for it.
 *
 * With `holding` the key remembers the lock under which it was made. That matters when it has ended: then a holder that
 * wakes up late cannot make it anew (`fenced`). As long as the key is there a put changes nothing, and tells everybody
 * what is there.
 */
function put<T = unknown>(key: unknown, value: T, options: PutOptions = NO_OPTIONS): Promise<PutResult<T>> {
  const encoded = encodeKey(key);
  if (!encoded.ok) return Promise.resolve(encoded);
  const checked = encodeValue(value);
  if (!checked.ok) return Promise.resolve(checked);
  if (options !== NO_OPTIONS) return putWith(encoded.value, checked.value, options);
  const request: OperationRequest = {
    kind: 'put',
    key: encoded.value,
    value: checked.value,
    lifetime: null,
    guard: null,
    timeoutMs: TIMEOUT_MS_DEFAULT,
  };
  return runRequest(DEFAULT_BUCKET, request, options, UNGUARDED as Style<PutResult<T>>);
}

/**
 * The value of a key, or of a register; `default` when there is none. A get may finish an unfinished put. Fails as
 * `put` does.
 *
 * ```ts
 * const leader = await PaxosKV.get('leader');
 * console.log(leader.ok ? leader.value : leader.error);
 * ```
 */
function get<T = unknown>(key: unknown, options: GetOptions<NoInfer<T>> = NO_OPTIONS): Promise<GetResult<T>> {
  return lookUp<T>(key, options, (cell) => found(decodeValue(cell.value) as T, cell));
}

/**
 * The pid that a key is bound to; `not_found` (or `default`) when the key is not there or not bound to one.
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
 * The name of the node that a key is bound to; otherwise as `pid`.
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
 * The keys of a bucket, asked of all its members that vote; with `prefix` those that begin so, as for `watch`,
 * with `limit` so many at most. Empty also without a quorum or such a bucket, unless `strict`: the result says so.
 * Wrong options reject with `invalid_value`, and a list that is not whole within `timeoutMs`, if that is given, with
 * `timeout`, as does one that waits too long behind other listings or a busy thread; with `strict` these are the
 * result. Of very many keys use `scan`.
 *
 * ```ts
 * const jobs = await PaxosKV.keys({ prefix: 'job ', limit: 100 });
 * const all = await PaxosKV.keys('MyBucket'); // short for { bucket: 'MyBucket' }
 * ```
 */
function keys(bucket: string | Atom): Promise<unknown[]>;
function keys(options?: KeysOptions & { readonly strict?: false }): Promise<unknown[]>;
function keys(options: KeysOptions & { readonly strict: true }): Promise<KeysResult>;
async function keys(given: KeysOptions | string | Atom = {}): Promise<unknown[] | KeysResult> {
  const options: KeysOptions = typeof given === 'string' || isAtom(given) ? { bucket: given } : given;
  const read = readKeysOptions(options);
  if (!read.ok && isStrict(options)) return read;
  const { bucket, timeoutMs } = accepted('keys', read);
  const listed = asOperation(bucket, 'keys', options.prefix ?? '', () => listKeys(bucket, timeoutMs, options));
  return isStrict(options) ? listed.then((value) => ({ ok: true, value }), asFailed) : listed;
}

async function listKeys(bucket: string, timeoutMs: number, options: KeysOptions): Promise<unknown[]> {
  const at = runningScheduler() ?? (await refuseNoNode());
  const all = await collectKeys(at, options, timeoutMs);
  if (all === 'late') {
    const text = `keys: bucket ${bucket} was not listed in ${timeoutMs} ms: give it more time, or use scan, unless health() says that it has no quorum`;
    throw new StoreError('timeout', 'not-applied', text);
  }
  if (all !== null || !isStrict(options)) return all ?? [];
  return refuseUnanswered(at, bucket);
}

/** Null: too few members answer. `late`: the time is up; unless it was given, each part has all of it. */
async function collectKeys(at: Scheduler, options: KeysOptions, timeoutMs: number): Promise<unknown[] | null | 'late'> {
  const deadlineMs = at.env.now() + (options.timeoutMs ?? Infinity);
  if (options.signal?.aborted === true) throw aborted('not-applied');
  const over = new AbortController();
  // who has not had a part, nor waited for others, has had all his time for a quorum that was not there
  let isSlow = options.timeoutMs !== undefined;
  const parts = partsOf(at, options, { signal: over.signal, stallsMsMax: Infinity, onWait: () => (isSlow = true) });
  const all: unknown[] = [];
  try {
    for (; ; isSlow = true) {
      const leftMs = Math.max(0, Math.min(timeoutMs, deadlineMs - at.env.now()));
      const next = await within(parts.next(), at.env, leftMs, options.signal);
      if (next === null) return isSlow ? 'late' : null;
      if (next.done === true) return all;
      if (next.value === null) return null;
      for (const key of next.value) all.push(key);
    }
  } finally {
    over.abort();
  }
}

/**
 * The same one after the other, however many there are: a part of them is asked for when the one before was taken.
 *
 * ```ts
 * for await (const key of PaxosKV.scan({ prefix: 'session:' })) console.log(key);
 * ```
 *
 * A key that is there all the time comes once; one that comes or goes meanwhile may be among them. Throws `no_quorum`
 * when too few members answer, `timeout` when a thread of this node stands still for 30 s, `invalid_value`, `aborted`.
 */
function scan(options: ScanOptions = {}): AsyncGenerator<unknown, void> {
  const { bucket } = accepted('scan', readScanOptions(options));
  return scanFrom(runningScheduler(), bucket, { ...options });
}

async function* scanFrom(at: Scheduler | null, bucket: string, options: ScanOptions): AsyncGenerator<unknown, void> {
  if (at === null) return refuseNoNode();
  for (const parts = partsOf(at, options, { signal: options.signal }); ;) {
    const next = await within(parts.next(), at.env, Infinity, options.signal);
    if (next?.done === true) return;
    const part = next?.value ?? null;
    if (part === null) return refuseUnanswered(at, bucket);
    for (const key of part) {
      if (options.signal?.aborted === true) throw aborted('not-applied');
      yield key;
    }
  }
}

async function* partsOf(at: Scheduler, options: ScanOptions, asker: Asker): AsyncGenerator<readonly unknown[] | null> {
  const { bucket, selector, limit } = accepted('keys', readKeysOptions(options));
  let left = limit;
  for await (const part of streamKeys(at, bucket, selector, asker)) {
    if (part === null) return yield null;
    const some = part.filter((key) => !isOfVersions(key)).slice(0, left);
    left -= some.length;
    yield some;
    if (left === 0) return;
  }
}

function isStrict(options: unknown): boolean {
  return typeof options === 'object' && options !== null && (options as KeysOptions).strict === true;
}

/**
 * System time in milliseconds.
 *
 * ```ts
 * await PaxosKV.put('code', 4711, { until: PaxosKV.now() + 60_000 });
 * ```
 */
function now(): number {
  return presentEnv().systemTime();
}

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

function lookUp<T>(key: unknown, options: GetOptions<T>, pick: (cell: Cell) => Found<T> | null): Promise<GetResult<T>> {
  const read = readGetOptions(options);
  if (!read.ok) return Promise.resolve(read);
  const encoded = encodeKey(key);
  if (!encoded.ok) return Promise.resolve(encoded);
  const { bucket, timeoutMs } = read.value;
  const answer = (outcome: Done): GetResult<T> => {
    const cell = outcome.kind === 'ok' && outcome.cell?.live === true ? outcome.cell : null;
    const picked = cell === null ? null : pick(cell);
    if (picked !== null) return picked;
    return 'default' in options ? found(options.default as T, null) : NOT_FOUND;
  };
  return runRequest(bucket, { kind: 'get', key: encoded.value, timeoutMs }, options, { answer, refuse: toFailed });
}

function putStyle(guard: Guard | null): Style<PutResult> {
  return {
    answer(outcome) {
      const cell = (outcome as Outcome & { kind: 'ok' }).cell as Cell;
      if (cell.once) return found(decodeValue(cell.value), cell);
      return toFailed(cell.live ? writeOnce(true) : fenced(cell.guard, guard), false);
    },
    refuse: toFailed,
  };
}

const UNGUARDED = putStyle(null);
