/** The options of store operations and their validation. An invalid option fails with `invalid_value`. */
import { isAtom, isPid, type Atom, type Pid, type Self } from '../../../runtime/index.ts';
import { currentEnv, unwrapSelf } from '../../../runtime/internal.ts';
import { unwrapChecked, encodeKey, invalid, isName, type Checked } from '../../key.ts';
import type { FencingRecord, Key } from '../../paxos/messages.ts';
import { acceptorName } from '../names.ts';
import {
  ANY,
  BOOLEAN,
  DURATION,
  findInvalidOption,
  isPositive,
  numberHint,
  oneOf,
  POSITIVE_INTEGER,
  SIGNAL,
  type OptionRule,
  type OptionRules,
} from '../../calls/options.ts';
import { createPrefix, type Selector } from '../../selector.ts';
import { lockLostError, readHolding, type UnderLock } from './holding.ts';

/** The options that the reads and writes of `PaxosKV` have in common. */
export interface CommonOptions {
  /** The bucket of the key, which must run on this node. Default: `'PaxosKV'`. */
  readonly bucket?: string | Atom;
  /**
   * What happens without a quorum:
   *
   * - `'return'` (default) resolves to a result with the error `no_quorum`.
   * - `'retry'` waits for a quorum until `timeoutMs` has passed.
   * - `'fail'` rejects with `no_quorum`.
   */
  readonly noQuorum?: 'return' | 'retry' | 'fail';
  /**
   * Cancels the operation, which rejects with `aborted`. The error's `outcome` says whether it may still take effect.
   */
  readonly signal?: AbortSignal;
  /** The timeout for the whole operation in milliseconds. Default: 10,000, or no limit with `noQuorum: 'retry'`. */
  readonly timeoutMs?: number;
}

/** Options for `PaxosKV.get`, `PaxosKV.pid` and `PaxosKV.node`. */
export interface GetOptions<T = unknown> extends CommonOptions {
  /** The value to return, with the token 0, instead of the error `not_found`. */
  readonly default?: T;
}

/** Options for `PaxosKV.instanceStatus`, which needs no quorum. */
export type StatusOptions = Omit<CommonOptions, 'noQuorum'>;

/** Options for `kv.list` and `PaxosKV.scan`. */
export interface ScanOptions extends Pick<CommonOptions, 'signal' | 'bucket'> {
  /**
   * Selects the keys with this prefix: the beginning of a string key, or the first elements of an array or tuple key.
   */
  readonly prefix?: unknown;
  /** Starts after this key, which need not exist. To get the next page, pass the last key of the previous page. */
  readonly after?: unknown;
  /** The maximum number of keys, a positive integer. Default: no limit. */
  readonly limit?: number;
}

/** Options for `PaxosKV.keys`. */
export interface KeysOptions extends StatusOptions, ScanOptions {
  /** Resolves to a tagged result, as `PaxosKV.get` does, instead of resolving to an array or rejecting. */
  readonly strict?: boolean;
}

/** Options for `waitForBucket`. Here `timeoutMs` has no limit by default. */
export type WaitOptions = Pick<CommonOptions, 'signal' | 'timeoutMs'>;

/** Options for `kv.watch` and `PaxosKV.watch`. */
export interface WatchOptions {
  /** The bucket to watch, which must run on this node. Default: `'PaxosKV'`. */
  readonly bucket?: string | Atom;
  /** Ends the iteration without an error. */
  readonly signal?: AbortSignal;
  /** The number of events buffered for a slow reader. A reader that falls further behind gets a gap. Default: 1,000. */
  readonly eventsMax?: number;
}

/** Conditions that delete a key automatically. The first one that occurs deletes it. */
export interface Lifetimes {
  /** Time to live: the key expires this many milliseconds after the call. It cannot be combined with `until`. */
  readonly ttlMs?: number;
  /** The key is deleted when this process exits or its node is lost. */
  readonly pid?: Pid | Self;
  /**
   * The key is deleted when this node goes down or disconnects. Pass a full node name, such as `n1@127.0.0.1`.
   *
   * The key is bound to the node's current incarnation, so voters that were down detect a restart of the node too. That
   * does not apply if `pid` is also given, or if the node does not identify itself within 500 ms, as an Erlang node
   * never does.
   */
  readonly node?: Atom | string;
  /**
   * The key is deleted when this other key of the same bucket is deleted, or at once if the other key does not exist.
   */
  readonly key?: unknown;
  /**
   * The key expires at this system time, a Date or milliseconds since the Unix epoch, or at once if it has passed. A
   * time more than two years in the past, such as a timestamp in seconds, fails with `invalid_value`.
   */
  readonly until?: number | Date;
}

/** Options for `PaxosKV.put`. */
export interface PutOptions extends CommonOptions, Lifetimes, UnderLock {}

/** The options that `kv`, `CASPaxos` and `Versions` have in common. */
export interface RegisterOptions extends Omit<CommonOptions, 'noQuorum'> {
  /**
   * Without a quorum, `'fail'` (default) rejects with `no_quorum`, and `'retry'` waits until `timeoutMs` has passed.
   */
  readonly noQuorum?: 'fail' | 'retry';
}

/** Options for the writes of `kv` and `CASPaxos`. */
export interface WriteOptions extends RegisterOptions, Lifetimes, UnderLock {}

export interface CheckedOptions {
  readonly bucket: string;
  readonly timeoutMs: number;
}

export interface CheckedFencedOptions extends CheckedOptions {
  /** The lock and token from `holding`, or null for an unfenced write. */
  readonly guard: FencingRecord | null;
}

/** The validated options of a write. Each lifetime is null if it was not given. */
export interface CheckedWriteOptions extends CheckedFencedOptions {
  readonly pid: Pid | null;
  readonly node: string | null;
  readonly otherKey: Key | null;
  readonly until: number | null;
}

const UNTIL_RULE = 'until must be a system time in milliseconds, as in now() + 60_000';
/** An `until` further in the past than this is taken for a mistake, such as a timestamp in seconds. */
const TWO_YEARS_MS = 730 * 86_400_000;
/** A simulated clock may be so close to 1970 that ordinary durations look like timestamps. */
const TIMESTAMP_MIN = 1e12;
const LAST_DATE_MS = 8.64e15;
export const TIMEOUT_MS_DEFAULT = 10_000;
const EVENTS_MAX_DEFAULT = 1000;
/** The name of the bucket that operations use when their options name none. */
export const DEFAULT_BUCKET = 'PaxosKV';

const BUCKET: OptionRule = [isBucketName, "the name of a bucket, such as 'jobs'"];
const LIMIT: OptionRule = [(limit) => isPositive(limit) && Math.floor(limit) === limit, 'a positive integer'];

const WAIT_RULES: OptionRules = { signal: SIGNAL, timeoutMs: DURATION };
const STATUS_RULES: OptionRules = { bucket: BUCKET, ...WAIT_RULES };
const COMMON_RULES: OptionRules = { ...STATUS_RULES, noQuorum: oneOf('return', 'retry', 'fail') };
const GET_RULES: OptionRules = { ...COMMON_RULES, default: ANY };
const HOLDING_RULES: OptionRules = { ...COMMON_RULES, holding: ANY };
const PUT_RULES: OptionRules = { ...HOLDING_RULES, pid: ANY, node: ANY, key: ANY, ttlMs: ANY, until: ANY };
const SCAN_RULES: OptionRules = { bucket: BUCKET, signal: SIGNAL, prefix: ANY, after: ANY, limit: LIMIT };
const KEYS_RULES: OptionRules = { ...SCAN_RULES, timeoutMs: DURATION, strict: BOOLEAN };
const WATCH_RULES: OptionRules = { bucket: BUCKET, signal: SIGNAL, eventsMax: POSITIVE_INTEGER };

export function readGetOptions(options: GetOptions): Checked<CheckedOptions> {
  return readCommon(options, GET_RULES);
}

/** Validates the options of a read. @throws `invalid_value` */
export function registerOptions(operation: string, options: RegisterOptions): CheckedOptions {
  return unwrapChecked(operation, readCommon(options, COMMON_RULES));
}

/** Validates the options of a write that accepts `holding` but no lifetimes. @throws `invalid_value`, `lock_lost` */
export function holdingOptions(operation: string, options: RegisterOptions & UnderLock): CheckedFencedOptions {
  const read = unwrapChecked(operation, readCommon(options, HOLDING_RULES));
  const guard = unwrapChecked(operation, readHolding(options.holding));
  assertHeld(options);
  return { ...read, guard };
}

/** Validates the options of a write that accepts `holding` and lifetimes. @throws `invalid_value`, `lock_lost` */
export function writeOptions(operation: string, options: WriteOptions): CheckedWriteOptions {
  const read = unwrapChecked(operation, readPutOptions(options));
  assertHeld(options);
  return read;
}

function assertHeld({ holding }: UnderLock): void {
  const loss = lockLostError(holding);
  if (loss !== null) throw loss;
}

export function readWatchOptions(options: WatchOptions): Checked<CheckedOptions & { readonly eventsMax: number }> {
  const read = readCommon(options as CommonOptions, WATCH_RULES);
  if (!read.ok) return read;
  const { eventsMax = EVENTS_MAX_DEFAULT } = options;
  return { ok: true, value: { ...read.value, eventsMax } };
}

export function readStatusOptions(options: StatusOptions): Checked<CheckedOptions> {
  return readCommon(options, STATUS_RULES);
}

export function readWaitOptions(bucket: string | Atom, options: WaitOptions): Checked<CheckedOptions> {
  const read = readCommon(options, WAIT_RULES);
  return read.ok ? readCommon({ ...options, timeoutMs: options.timeoutMs ?? Infinity, bucket }, STATUS_RULES) : read;
}

/** The validated options of a listing. */
export interface CheckedListingOptions extends CheckedOptions {
  readonly selector: Selector | null;
  readonly after: Key | null;
  readonly limit: number;
}

export function readScanOptions(options: ScanOptions, rules: OptionRules = SCAN_RULES): Checked<CheckedListingOptions> {
  const read = readCommon(options as CommonOptions, rules);
  if (!read.ok) return read;
  const { prefix, limit = Infinity } = options;
  const selector = prefix === undefined ? null : createPrefix(prefix, 'options.prefix');
  if (selector !== null && !selector.ok) return selector;
  // Null is a valid key that sorts after all strings, so a cursor that starts as null would list nothing.
  if (options.after === null)
    return invalid('options.after', 'after is null; pass undefined to start at the first key');
  const after = options.after === undefined ? null : encodeKey(options.after);
  if (after !== null && !after.ok) return invalid(after.path.replace('key', 'options.after'), after.message);
  return { ok: true, value: { ...read.value, selector: selector?.value ?? null, after: after?.value ?? null, limit } };
}

export function readKeysOptions(options: KeysOptions): Checked<CheckedListingOptions> {
  return readScanOptions(options, KEYS_RULES);
}

export function readPutOptions(options: PutOptions): Checked<CheckedWriteOptions> {
  const common = readCommon(options, PUT_RULES);
  if (!common.ok) return common;
  const { node, key, holding } = options;
  const pid = unwrapSelf(options.pid);
  if (pid !== undefined && !isPid(pid)) return invalid('options.pid', 'pid must be a pid');
  const nodeName = isAtom(node) ? node.name : node;
  // A node with an invalid name would count as down, so the key would be deleted at once.
  if (nodeName !== undefined && !(isName(nodeName) && nodeName.includes('@')))
    return invalid('options.node', 'node must be a full node name of at most 255 characters, such as n1@127.0.0.1');
  const until = readExpiry(options);
  if (!until.ok) return until;
  const otherKey = key === undefined ? null : encodeKey(key);
  if (otherKey !== null && !otherKey.ok) return invalid(`options.${otherKey.path}`, otherKey.message);
  const guard = readHolding(holding);
  if (!guard.ok) return guard;
  const value = {
    bucket: common.value.bucket,
    timeoutMs: common.value.timeoutMs,
    guard: guard.value,
    pid: pid ?? null,
    node: nodeName ?? null,
    otherKey: otherKey?.value ?? null,
    until: until.value,
  };
  return { ok: true, value };
}

/** The system time at which the key expires, from `ttlMs` or `until`. It is null if the key does not expire. */
function readExpiry({ ttlMs, until }: Lifetimes): Checked<number | null> {
  if (ttlMs === undefined)
    return until === undefined ? { ok: true, value: null } : readUntil(until instanceof Date ? until.getTime() : until);
  if (until !== undefined) return invalid('options.ttlMs', 'ttlMs and until cannot be combined');
  const nowMs = currentEnv().systemTime();
  const expiry = typeof ttlMs === 'number' && ttlMs > 0 ? nowMs + Math.ceil(ttlMs) : Infinity;
  if (
    (ttlMs as unknown) instanceof Date ||
    (nowMs > TIMESTAMP_MIN && typeof ttlMs === 'number' && Math.abs(ttlMs - nowMs) < TWO_YEARS_MS)
  )
    return invalid('options.ttlMs', 'ttlMs is a duration, but this is a point in time; pass it as until');
  if (expiry > LAST_DATE_MS)
    return invalid('options.ttlMs', `ttlMs must be a positive, finite number of milliseconds${numberHint(ttlMs)}`);
  return { ok: true, value: expiry };
}

function readUntil(until: number): Checked<number> {
  if (!Number.isFinite(until)) {
    return invalid('options.until', `${UNTIL_RULE}${numberHint(until)}`);
  }
  if (until < currentEnv().systemTime() - TWO_YEARS_MS) {
    const year = until >= 0 ? `in ${new Date(until).getUTCFullYear()}` : 'long ago';
    const hint =
      until < TWO_YEARS_MS ? 'is it a duration, or is it in seconds?' : 'it must not be more than two years ago';
    return invalid('options.until', `${UNTIL_RULE}; ${until} was ${year}: ${hint}`);
  }
  if (until > LAST_DATE_MS) return invalid('options.until', `${UNTIL_RULE}; ${until} is beyond the range of Date`);
  return { ok: true, value: until };
}

/** The registered names of the bucket's processes are longer than its own name, and must fit into an atom. */
function isBucketName(bucket: unknown): boolean {
  const name = isAtom(bucket) ? bucket.name : bucket;
  return typeof name === 'string' && name !== '' && isName(acceptorName(name));
}

function readCommon(options: CommonOptions, rules: OptionRules): Checked<CheckedOptions> {
  const found = findInvalidOption(options, rules);
  if (found !== null) return found;
  const { bucket = DEFAULT_BUCKET, noQuorum, timeoutMs } = options;
  const name = isAtom(bucket) ? bucket.name : bucket;
  return {
    ok: true,
    value: { bucket: name, timeoutMs: timeoutMs ?? (noQuorum === 'retry' ? Infinity : TIMEOUT_MS_DEFAULT) },
  };
}
