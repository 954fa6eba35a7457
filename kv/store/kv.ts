/**
 * `kv`: the key-value API for values that change. Each key is a register with its own consensus instance.
 *
 * This directory holds the public APIs of the store. Each operation on a key is linearizable. There are no multi-key
 * transactions, and listings are not snapshots.
 */
import { AsyncResource } from 'node:async_hooks';
import { ForcedWrite, NO_WRITE, type ChangeFunction } from '../bucket/operations/apply-change.ts';
import { changeRegister } from './cas-paxos.ts';
import { aborted, StoreError, writeOnce } from '../errors.ts';
import { fenced, type UnderLock } from '../bucket/operations/holding.ts';
import { unwrapChecked, decodeValue, encodeKey, encodeValue } from '../key.ts';
import {
  holdingOptions,
  readScanOptions,
  writeOptions,
  type RegisterOptions,
  type ScanOptions,
  type WriteOptions,
} from '../bucket/operations/kv-options.ts';
import { liveCell, withLifetime } from '../bucket/operations/lifetime.ts';
import type { Written } from '../paxos/change.ts';
import type { FencingRecord } from '../paxos/messages.ts';
import { plainStyle, type Done, type ResultStyle } from '../bucket/operations/results.ts';
import { runRequest } from '../bucket/operations/run-request.ts';
import { admit, admitIterator } from '../calls/capacity.ts';
import { fenceKey } from './fence.ts';
import { abortWith, currentEnv, equalTerms, interruptible, runningScheduler } from '../../runtime/internal.ts';
import { scanPages, type Listed, type Listing } from './scan.ts';
import { watch } from './watch/watch.ts';

/** A key and its value, as `kv.list` yields them. */
export interface KvEntry<T = unknown> {
  readonly key: unknown;
  readonly value: T;
}

/** How many reads one `list` has in flight. This also bounds the number of values that it buffers. */
const LIST_READS_MAX = 32;

/**
 * Returns the value of a key, or null if the key does not exist.
 *
 * ```ts
 * const color = await kv.get<string>('color'); // 'red' or null
 * ```
 *
 * The read is linearizable: it sees every write that was acknowledged before the call. It rejects with `no_quorum` or
 * `timeout` if a majority of the voters cannot be reached.
 *
 * With `holding`, the key is fenced first, so no earlier holder of that lock can change the value after this read.
 */
function get<T = unknown>(key: unknown, options: RegisterOptions & UnderLock = {}): Promise<T | null> {
  return admit(async (call) => {
    const { bucket, timeoutMs } = holdingOptions('kv.get', options);
    const encoded = unwrapChecked('kv.get', encodeKey(key));
    call.holds(encoded.length);
    const { holding } = options;
    const leftMs = holding === undefined ? timeoutMs : timeoutMs - (await timed(fenceKey(holding, key, options)));
    const cell = await runRequest(bucket, { kind: 'get', key: encoded, timeoutMs: leftMs }, options, liveCell);
    return cell === null ? null : (decodeValue(cell.value) as T);
  });
}

async function timed(work: Promise<void>): Promise<number> {
  const env = currentEnv();
  const startedMs = env.now();
  await work;
  return env.now() - startedMs;
}

/**
 * Stores a value and returns it. The last write wins, and the value null deletes the key.
 *
 * ```ts
 * await kv.set('session', { user: 'anna' }, { ttlMs: 60_000 });
 * ```
 *
 * An existing key keeps its TTL and its other lifetimes unless the options contain a new lifetime.
 *
 * After a rejection with `no_quorum` or `timeout`, nothing was written. After `unknown`, the write may still take
 * effect. A key that was created by `PaxosKV.put` cannot be changed (`write_once`).
 */
function set<T>(key: unknown, value: T, options: WriteOptions = {}): Promise<T> {
  const operation = 'kv.set';
  return admit(async (call) => {
    const read = writeOptions(operation, options);
    if (value === undefined) throw undefinedValue(operation);
    const stored = value === null ? null : unwrapChecked(operation, encodeValue(value));
    const encoded = unwrapChecked(operation, encodeKey(key));
    call.holds(encoded.length + (stored?.length ?? 0));
    const { bucket, guard } = read;
    await withLifetime(read, options, ({ lifetime, timeoutMs }) => {
      const write = { kind: 'write', value: stored, lifetime: lifetime ?? 'kept', expected: 'any', guard } as const;
      return runRequest(bucket, { ...write, key: encoded, timeoutMs }, options, writeStyle(guard));
    });
    return value;
  });
}

function undefinedValue(operation: string): StoreError {
  const message = `${operation}: the value is undefined; pass null to delete the key`;
  return new StoreError('invalid_value', 'not-applied', message);
}

/**
 * Atomically replaces the value of a key with `fn(value)` and returns the new value. `fn` receives null if the key does
 * not exist, and it can return null to delete the key.
 *
 * ```ts
 * const visits = await kv.update<number>('visits', (n) => (n ?? 0) + 1);
 * ```
 *
 * `fn` must be synchronous and free of side effects, because it runs again after a conflict. If it throws, the call
 * rejects with that error and nothing is written. If it returns the value unchanged, nothing is written and the TTL is
 * not renewed; use `touch` for that. Other failures are the same as for `set`.
 */
function update<T = unknown>(key: unknown, fn: (value: T | null) => T, options?: WriteOptions): Promise<T>;
function update<T = unknown>(key: unknown, fn: ChangeFunction<T>, options?: WriteOptions): Promise<T | null>;
function update<T>(key: unknown, fn: ChangeFunction<T>, options: WriteOptions = {}): Promise<T | null> {
  return admit(async (call) => {
    const { value } = await changeRegister('kv.update', key, fn as ChangeFunction, options, call);
    return decodeValue(value) as T | null;
  });
}

/**
 * Stores `value` only if the current value is deeply equal to `expected`, and returns whether it did. Pass null as
 * `expected` to require that the key does not exist.
 *
 * ```ts
 * const isMine = await kv.compareAndSet('owner', null, 'anna');
 * ```
 *
 * The comparison cannot detect a value that changed and then changed back. If that matters, include a counter in the
 * value. Failures are the same as for `set`.
 */
function compareAndSet(key: unknown, expected: unknown, value: unknown, options: WriteOptions = {}): Promise<boolean> {
  const operation = 'kv.compareAndSet';
  return admit(async (call) => {
    // A stored value is never undefined, so the comparison could never succeed.
    if (expected === undefined)
      throw new StoreError(
        'invalid_value',
        'not-applied',
        `${operation}: expected is undefined; a missing key is null`,
      );
    if (value === undefined) throw undefinedValue(operation);
    // Encode both values now, because the caller may mutate them while the operation is in flight.
    const [before, after] = [expected, value].map((one) => unwrapChecked(operation, encodeValue(one))) as [
      string,
      string,
    ];
    call.holds(before.length + after.length);
    const fn: ChangeFunction = (present) =>
      equalTerms(present, decodeValue(before)) ? new ForcedWrite(decodeValue(after)) : NO_WRITE;
    const changed = await changeRegister(operation, key, fn, options, call);
    return changed.kind === 'write' || equalTerms(decodeValue(changed.value), decodeValue(before));
  });
}

/**
 * Deletes a key and returns whether it existed. Failures are the same as for `set`.
 *
 * ```ts
 * await kv.delete('session');
 * ```
 */
function remove(key: unknown, options: RegisterOptions & UnderLock = {}): Promise<boolean> {
  return admit((call) => {
    const { bucket, timeoutMs, guard } = holdingOptions('kv.delete', options);
    const write = { kind: 'write', value: null, lifetime: null, expected: 'any', guard } as const;
    const request = { ...write, key: unwrapChecked('kv.delete', encodeKey(key)), timeoutMs };
    call.holds(request.key.length);
    return runRequest(bucket, request, options, writeStyle(guard));
  });
}

/**
 * Replaces the lifetimes of a key without changing its value, and returns whether the key exists. Without a lifetime in
 * the options, the key becomes permanent.
 *
 * ```ts
 * await kv.touch('session', { ttlMs: 60_000 });
 * ```
 *
 * After `touch` returns true, the previous lifetimes can no longer delete the key, even if one had just ended. Failures
 * are the same as for `set`.
 */
function touch(key: unknown, options: WriteOptions = {}): Promise<boolean> {
  return admit((call) => {
    const read = writeOptions('kv.touch', options);
    const { bucket, guard } = read;
    const encoded = unwrapChecked('kv.touch', encodeKey(key));
    call.holds(encoded.length);
    return withLifetime(read, options, (given) =>
      runRequest(bucket, { kind: 'touch', key: encoded, guard, ...given }, options, writeStyle(guard)),
    );
  });
}

/**
 * Iterates over the keys of a bucket and their values, in key order. `prefix` is the beginning of a string key, or the
 * first elements of an array or tuple key. The keys are fetched page by page, so the bucket may have any size.
 *
 * ```ts
 * const page = kv.list({ prefix: 'user:', after: 'user:ada', limit: 100 });
 * for await (const { key, value } of page) console.log(key, value);
 * ```
 *
 * Numbers come first, followed by dates, strings, arrays, tuples and all other keys. Strings are ordered by their UTF-8
 * bytes, and arrays and tuples element by element.
 *
 * Each value is read as by `get`, but the listing is not a snapshot. A key that exists during the whole iteration
 * appears exactly once, and a key that is created or deleted meanwhile may or may not appear. The iteration throws
 * `no_quorum` or `timeout` if a majority of the voters cannot be reached.
 */
function list<T = unknown>(options: ScanOptions = {}): AsyncGenerator<KvEntry<T>, void> {
  const listing = { ...unwrapChecked('kv.list', readScanOptions(options)), valueBytes: Infinity };
  return admitIterator(() => {
    const ended = new AbortController();
    // The listing uses the node of this call, wherever the iterator is consumed.
    const scope = new AsyncResource('quorate.list');
    return interruptible(readEntries<T>(scope, listing, options.signal, ended), () => ended.abort());
  });
}

async function* readEntries<T>(
  scope: AsyncResource,
  listing: Listing,
  signal: AbortSignal | undefined,
  ended: AbortController,
): AsyncGenerator<KvEntry<T>, void> {
  const options = { bucket: listing.bucket, signal: ended.signal };
  const read = async ({ key, stored }: Listed): Promise<KvEntry<T | null>> => ({
    key,
    value: stored === null ? await get<T>(key, options) : (decodeValue(stored) as T),
  });
  const readBatch = (batch: readonly Listed[]): Promise<KvEntry<T | null>[]> => {
    const unlisten = abortWith(signal, ended);
    return Promise.all(batch.map(read)).finally(unlisten);
  };
  let left = listing.limit;
  for await (const page of scanPages(scope.runInAsyncScope(runningScheduler), listing, signal, ended))
    while (page.length > 0) {
      const batch = page.splice(0, Math.min(left, LIST_READS_MAX));
      for (const { key, value } of await scope.runInAsyncScope(() => admit(() => readBatch(batch)))) {
        if (signal?.aborted === true) throw aborted('not-applied');
        // A key that was deleted before its read does not count toward the limit.
        if (value === null) continue;
        yield { key, value };
        if (--left === 0) return;
      }
    }
}

/** Converts the outcome of a write to whether it was applied. The value may have been overwritten since. */
function writeStyle(guard: FencingRecord | null): ResultStyle<boolean> {
  return plainStyle((outcome: Done): boolean => {
    const result = outcome.result as Written;
    if (result === 'write_once') throw writeOnce(false);
    if (result === 'fenced') throw fenced(outcome.kind === 'ok' ? outcome.cell?.fencing : undefined, guard);
    return result === 'written';
  });
}

/**
 * The replicated key-value store. Its functions resolve to the plain value, or reject with a `StoreError` that has a
 * `code` and an `outcome`. A missing key reads as null.
 *
 * Writes accept lifetimes, which delete the key automatically: after `ttlMs`, when the process `pid` exits, or when
 * `node` goes down. Lifetimes in a write replace all previous lifetimes of the key.
 *
 * Writes also accept `holding`, a lock that fences the write. The write rejects with `lock_lost` if that lock is no
 * longer held, and with `fenced` if a later holder has already written the key. In both cases nothing is written.
 */
export const kv: {
  readonly get: typeof get;
  readonly set: typeof set;
  readonly update: typeof update;
  readonly compareAndSet: typeof compareAndSet;
  readonly delete: typeof remove;
  readonly touch: typeof touch;
  readonly list: typeof list;
  readonly watch: typeof watch;
} = { get, set, update, compareAndSet, delete: remove, touch, list, watch };
