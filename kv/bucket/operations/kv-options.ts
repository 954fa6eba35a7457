/** Options of store operations: a wrong one is an `invalid_value` that names it, and nothing is stored. */
import { isAtom, isPid, type Atom, type Pid, type Self } from '../../../runtime/index.ts';
import { presentEnv, unwrapSelf } from '../../../runtime/internal.ts';
import { accepted, encodeKey, invalid, isName, type Checked } from '../../key.ts';
import type { Guard, Key } from '../../paxos/messages.ts';
import { acceptorName } from '../../common/bucket-names.ts';
import {
  ANY,
  BOOLEAN,
  DURATION,
  findInvalidOption,
  isPositive,
  oneOf,
  POSITIVE_INTEGER,
  SIGNAL,
  type OptionRule,
  type OptionRules,
} from '../../common/options.ts';
import { createPrefix, type Selector } from '../../common/selector.ts';
import { lossOf, readHolding, type UnderLock } from './holding.ts';

export interface CommonOptions {
  readonly bucket?: string | Atom;
  /** What to do without a quorum: answer `no_quorum` (default), try again until there is one, or reject. */
  readonly noQuorum?: 'return' | 'retry' | 'fail';
  /** Cancels the operation; the error says whether what was begun may still take effect. */
  readonly signal?: AbortSignal;
  /** How long the whole operation may take; default 10 s, with `noQuorum: 'retry'` for ever. */
  readonly timeoutMs?: number;
}

export interface GetOptions<T = unknown> extends CommonOptions {
  /** What to answer when there is no value. */
  readonly default?: T;
}

/** Of what makes no agreement and so waits for none. */
export type StatusOptions = Omit<CommonOptions, 'noQuorum'>;

export interface ScanOptions extends Pick<CommonOptions, 'signal' | 'bucket'> {
  /** Only keys that begin so: a string, or an array or tuple of the first elements. */
  readonly prefix?: unknown;
  /** Not more than so many. */
  readonly limit?: number;
}

export interface KeysOptions extends StatusOptions, ScanOptions {
  /** Say `no_quorum` instead of an empty list. */
  readonly strict?: boolean;
}

/** Of waiting for a bucket. */
export type WaitOptions = Pick<CommonOptions, 'signal' | 'timeoutMs'>;

export interface WatchOptions {
  readonly bucket?: string | Atom;
  /** Ends the watch. */
  readonly signal?: AbortSignal;
  /** How many events may wait for the reader before it misses some; default 1000. */
  readonly eventsMax?: number;
}

/** Conditions that delete a key automatically. The first one that occurs deletes it. */
export interface Lifetimes {
  /** Time to live: the key expires this many milliseconds after the call. It cannot be combined with `until`. */
  readonly ttlMs?: number;
  /** The key is deleted when this process exits. */
  readonly pid?: Pid | Self;
  /**
   * The key goes when that node goes down or disconnects. Another node is asked first which run of it is meant. If it
   * cannot say within half a second, as an Erlang node, or `pid` is given too, only members that see it go know that
   * it went: when they restart before the key is erased, and the node is back, the key stays.
   */
  readonly node?: Atom | string;
  /** The key goes when the present incarnation of that key of the same bucket goes. */
  readonly key?: unknown;
  /**
   * The key goes at that system time, in milliseconds; at once when that has passed. One more than two years ago, as
   * is a time in seconds, is an `invalid_value`.
   */
  readonly until?: number;
}

export interface PutOptions extends CommonOptions, Lifetimes, UnderLock {}

/** Of what rejects where `PaxosKV` answers: without a quorum it rejects with `no_quorum`, or waits for one. */
export interface RegisterOptions extends Omit<CommonOptions, 'noQuorum'> {
  readonly noQuorum?: 'fail' | 'retry';
}

/** Of writes of registers. */
export interface WriteOptions extends RegisterOptions, Lifetimes, UnderLock {}

export interface ReadOptions {
  readonly bucket: string;
  readonly timeoutMs: number;
}

export interface ReadGuarded extends ReadOptions {
  /** Null: no lock is held for it. */
  readonly guard: Guard | null;
}

/** The lifetimes of a key as they were given; all null: none. */
export interface ReadLifetimes extends ReadGuarded {
  readonly pid: Pid | null;
  readonly node: string | null;
  readonly otherKey: Key | null;
  readonly until: number | null;
}

const UNTIL_RULE = 'until must be a system time in milliseconds, as in now() + 60_000';
/** Nobody means a time that is longer ago; one in seconds is. */
const TWO_YEARS_MS = 730 * 86_400_000;
const LAST_DATE_MS = 8.64e15;
export const TIMEOUT_MS_DEFAULT = 10_000;
const EVENTS_MAX_DEFAULT = 1000;
/** The bucket that is used when none is given. */
export const DEFAULT_BUCKET = 'PaxosKV';

const BUCKET: OptionRule = [isBucketName, "the name of a bucket, such as 'jobs'"];
const LIMIT: OptionRule = [(limit) => isPositive(limit) && Math.floor(limit) === limit, 'a whole number from 1'];

const WAIT_RULES: OptionRules = { signal: SIGNAL, timeoutMs: DURATION };
const STATUS_RULES: OptionRules = { bucket: BUCKET, ...WAIT_RULES };
const COMMON_RULES: OptionRules = { ...STATUS_RULES, noQuorum: oneOf('return', 'retry', 'fail') };
const GET_RULES: OptionRules = { ...COMMON_RULES, default: ANY };
const HOLDING_RULES: OptionRules = { ...COMMON_RULES, holding: ANY };
const PUT_RULES: OptionRules = { ...HOLDING_RULES, pid: ANY, node: ANY, key: ANY, ttlMs: ANY, until: ANY };
const SCAN_RULES: OptionRules = { bucket: BUCKET, signal: SIGNAL, prefix: ANY, limit: LIMIT };
const KEYS_RULES: OptionRules = { ...SCAN_RULES, timeoutMs: DURATION, strict: BOOLEAN };
const WATCH_RULES: OptionRules = { bucket: BUCKET, signal: SIGNAL, eventsMax: POSITIVE_INTEGER };

export function readGetOptions(options: GetOptions): Checked<ReadOptions> {
  return readCommon(options, GET_RULES);
}

/** Of operations that reject. @throws `invalid_value` */
export function registerOptions(of: string, options: RegisterOptions): ReadOptions {
  return accepted(of, readCommon(options, COMMON_RULES));
}

/** The same, with a lock. @throws `invalid_value`, `lock_lost` */
export function holdingOptions(of: string, options: RegisterOptions & UnderLock): ReadGuarded {
  const read = accepted(of, readCommon(options, HOLDING_RULES));
  const guard = accepted(of, readHolding(options.holding));
  assertHeld(options);
  return { ...read, guard };
}

/** The same, with lifetimes too. @throws `invalid_value`, `lock_lost` */
export function writeOptions(of: string, options: WriteOptions): ReadLifetimes {
  const read = accepted(of, readPutOptions(options));
  assertHeld(options);
  return read;
}

function assertHeld({ holding }: UnderLock): void {
  const loss = lossOf(holding);
  if (loss !== null) throw loss;
}

export function readWatchOptions(options: WatchOptions): Checked<ReadOptions & { readonly eventsMax: number }> {
  const read = readCommon(options as CommonOptions, WATCH_RULES);
  if (!read.ok) return read;
  const { eventsMax = EVENTS_MAX_DEFAULT } = options;
  return { ok: true, value: { ...read.value, eventsMax } };
}

export function readStatusOptions(options: StatusOptions): Checked<ReadOptions> {
  return readCommon(options, STATUS_RULES);
}

export function readWaitOptions(bucket: string | Atom, options: WaitOptions): Checked<ReadOptions> {
  const read = readCommon(options, WAIT_RULES);
  return read.ok ? readCommon({ ...options, timeoutMs: options.timeoutMs ?? Infinity, bucket }, STATUS_RULES) : read;
}

/** Which keys, and how many at most. */
type ReadListing = ReadOptions & { readonly selector: Selector | null; readonly limit: number };

export function readScanOptions(options: ScanOptions, rules: OptionRules = SCAN_RULES): Checked<ReadListing> {
  const read = readCommon(options as CommonOptions, rules);
  if (!read.ok) return read;
  const { prefix, limit = Infinity } = options;
  const selector = prefix === undefined ? null : createPrefix(prefix, 'options.prefix');
  if (selector !== null && !selector.ok) return selector;
  return { ok: true, value: { ...read.value, selector: selector?.value ?? null, limit } };
}

export function readKeysOptions(options: KeysOptions): Checked<ReadListing> {
  return readScanOptions(options, KEYS_RULES);
}

export function readPutOptions(options: PutOptions): Checked<ReadLifetimes> {
  const common = readCommon(options, PUT_RULES);
  if (!common.ok) return common;
  const { node, key, holding } = options;
  const pid = unwrapSelf(options.pid);
  if (pid !== undefined && !isPid(pid)) return invalid('options.pid', 'pid must be a pid');
  const nodeName = isAtom(node) ? node.name : node;
  // a node that cannot be there has ended at once, and the key with it
  if (nodeName !== undefined && !(isName(nodeName) && nodeName.includes('@')))
    return invalid('options.node', 'node must be the whole name of a node, as n1@127.0.0.1, of at most 255 characters');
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
  if (ttlMs === undefined) return until === undefined ? { ok: true, value: null } : readUntil(until);
  if (until !== undefined) return invalid('options.ttlMs', 'ttlMs and until cannot be combined');
  const expiry = typeof ttlMs === 'number' && ttlMs > 0 ? presentEnv().systemTime() + Math.ceil(ttlMs) : Infinity;
  if (expiry > LAST_DATE_MS) return invalid('options.ttlMs', 'ttlMs must be a positive, finite number of milliseconds');
  return { ok: true, value: expiry };
}

function readUntil(until: number): Checked<number> {
  if (!Number.isFinite(until)) {
    return invalid('options.until', UNTIL_RULE);
  }
  if (until < presentEnv().systemTime() - TWO_YEARS_MS) {
    const year = until >= 0 ? `in ${new Date(until).getUTCFullYear()}` : 'long ago';
    const hint =
      until < TWO_YEARS_MS ? 'is it a duration, or is it in seconds?' : 'what has ended so long ago is not stored';
    return invalid('options.until', `${UNTIL_RULE}; ${until} was ${year}: ${hint}`);
  }
  if (until > LAST_DATE_MS) return invalid('options.until', `${UNTIL_RULE}; no date is as late as ${until}`);
  return { ok: true, value: until };
}

/** The registered names of the bucket's processes are longer than its own name, and must fit into an atom. */
function isBucketName(bucket: unknown): boolean {
  const name = isAtom(bucket) ? bucket.name : bucket;
  return typeof name === 'string' && name !== '' && isName(acceptorName(name));
}

function readCommon(options: CommonOptions, rules: OptionRules): Checked<ReadOptions> {
  const found = findInvalidOption(options, rules);
  if (found !== null) return found;
  const { bucket = DEFAULT_BUCKET, noQuorum, timeoutMs } = options;
  const name = isAtom(bucket) ? bucket.name : bucket;
  return {
    ok: true,
    value: { bucket: name, timeoutMs: timeoutMs ?? (noQuorum === 'retry' ? Infinity : TIMEOUT_MS_DEFAULT) },
  };
}
