/**
 * Registers: values that change, one agreement for each key. A function resolves to the plain value, or rejects with
 * StoreError (`code`, `outcome`). null stands for "nothing is there". A key that `PaxosKV.put` made can be read here,
 * and not changed (`write_once`).
 *
 * Every function takes lifetimes, as `PaxosKV.put` does: the register ends with a process (`pid`), a node, another key
 * or at a time (`until`). Those that are given replace the ones before; without any the register keeps what it has.
 *
 * Every function that writes takes `holding`, a lock under which it is done. It rejects with `fenced` when a later
 * holder of that lock has been there, with `lock_lost` when the lock is over already, and nothing is written then.
 */
import { Anew, AS_IT_IS, type ChangeFunction } from '../operations/apply-change.ts';
import { changeRegister } from './cas-paxos.ts';
import { StoreError, writeOnce } from '../errors.ts';
import { fenced, type UnderLock } from '../operations/holding.ts';
import { accepted, decodeValue, encodeKey, encodeValue } from '../key.ts';
import {
  holdingOptions,
  registerOptions,
  writeOptions,
  type RegisterOptions,
  type WriteOptions,
} from '../operations/kv-options.ts';
import { liveCell, withLifetime } from '../operations/lifetime.ts';
import type { Written } from '../paxos/change.ts';
import type { Guard } from '../paxos/messages.ts';
import { plain, type Done, type Style } from '../operations/results.ts';
import { runRequest } from '../operations/run-request.ts';
import { equalTerms } from '../../runtime/internal.ts';

/**
 * The present value of a register, or of a key that was put; null when there is none.
 *
 * ```ts
 * const colour = await kv.get('colour'); // 'red', or null
 * ```
 *
 * Linearizable: it sees every write that was answered before. Rejects with `no_quorum` or `timeout` when too few
 * members are in reach.
 */
async function get<T = unknown>(key: unknown, options: RegisterOptions = {}): Promise<T | null> {
  const { bucket, timeoutMs } = registerOptions('kv.get', options);
  const request = { kind: 'get', key: accepted('kv.get', encodeKey(key)), timeoutMs } as const;
  const cell = await runRequest(bucket, request, options, liveCell);
  return cell === null ? null : (decodeValue(cell.value) as T);
}

/**
 * Stores a value over whatever is there: the last write wins. Resolves to the value.
 *
 * ```ts
 * await kv.set('session', { user: 'anna' }, { until: PaxosKV.now() + 60_000 });
 * ```
 *
 * Rejects with `write_once` for a key that was put, with `no_quorum` and `timeout` when nothing was written, and with
 * `unknown` when time is up, or nodes were lost, and it may be written still.
 */
async function set<T>(key: unknown, value: T, options: WriteOptions = {}): Promise<T> {
  const of = 'kv.set';
  const read = writeOptions(of, options);
  if (value === undefined) throw new StoreError('invalid_value', 'not-applied', `${of}: the value is undefined`);
  const stored = value === null ? null : accepted(of, encodeValue(value));
  const encoded = accepted(of, encodeKey(key));
  const { bucket, guard } = read;
  await withLifetime(read, options, ({ lifetime, timeoutMs }) => {
    const write = { kind: 'write', value: stored, lifetime: lifetime ?? 'kept', expected: 'any', guard } as const;
    return runRequest(bucket, { ...write, key: encoded, timeoutMs }, options, writtenUnder(guard));
  });
  return value;
}

/**
 * Changes the value to what `change` makes of the present one (null: there is none), and resolves to the new value.
 * Nobody writes in between.
 *
 * ```ts
 * const visits = await kv.update<number>('visits', (n) => (n ?? 0) + 1);
 * ```
 *
 * `change` must be pure and synchronous, since it may run more than once; null ends the register. Giving back what it
 * got writes nothing, no lifetime either: `compareAndSet` and `touch` renew one. What it throws rejects, and nothing
 * is written. Rejects otherwise as `set` does.
 */
function update<T = unknown>(key: unknown, fn: (value: T | null) => T, options?: WriteOptions): Promise<T>;
function update<T = unknown>(key: unknown, fn: ChangeFunction<T>, options?: WriteOptions): Promise<T | null>;
async function update<T>(key: unknown, fn: ChangeFunction<T>, options: WriteOptions = {}): Promise<T | null> {
  const { value } = await changeRegister('kv.update', key, fn as ChangeFunction, options);
  return decodeValue(value) as T | null;
}

/**
 * Stores a value if the present one equals `expected` (null: there is none), compared as data. Resolves to whether it
 * did.
 *
 * ```ts
 * const isMine = await kv.compareAndSet('owner', null, 'anna');
 * ```
 *
 * A value that changed and came back is equal: put a counter into it where that matters. Rejects as `set` does.
 */
async function compareAndSet(
  key: unknown,
  expected: unknown,
  value: unknown,
  options: WriteOptions = {},
): Promise<boolean> {
  const of = 'kv.compareAndSet';
  // nothing is ever undefined: whoever means a key that is not there says null
  if (expected === undefined) throw new StoreError('invalid_value', 'not-applied', `${of}: expected is undefined`);
  // as they are now: the caller may change them while this waits
  const [before, after] = [expected, value].map((one) => one && decodeValue(accepted(of, encodeValue(one))));
  const fn: ChangeFunction = (present) => (equalTerms(present, before) ? new Anew(after) : AS_IT_IS);
  const changed = await changeRegister(of, key, fn, options);
  return changed.kind === 'write' || equalTerms(decodeValue(changed.value), before);
}

/**
 * Ends a register. Resolves to whether there was one. Rejects as `set` does.
 *
 * ```ts
 * await kv.delete('session');
 * ```
 */
async function remove(key: unknown, options: RegisterOptions & UnderLock = {}): Promise<boolean> {
  const { bucket, timeoutMs, guard } = holdingOptions('kv.delete', options);
  const write = { kind: 'write', value: null, lifetime: null, expected: 'any', guard } as const;
  const request = { ...write, key: accepted('kv.delete', encodeKey(key)), timeoutMs };
  return runRequest(bucket, request, options, writtenUnder(guard));
}

/**
 * Gives a register other lifetimes, none where none are given, and leaves its value. Resolves to whether there is such
 * a register. Rejects as `set` does.
 *
 * ```ts
 * await kv.touch('session', { until: PaxosKV.now() + 60_000 });
 * ```
 *
 * What the register hung on before does not end it any more, not even when that had ended and the members were about to
 * agree on it.
 */
async function touch(key: unknown, options: WriteOptions = {}): Promise<boolean> {
  const read = writeOptions('kv.touch', options);
  const { bucket, guard } = read;
  const encoded = accepted('kv.touch', encodeKey(key));
  return withLifetime(read, options, (given) =>
    runRequest(bucket, { kind: 'touch', key: encoded, guard, ...given }, options, writtenUnder(guard)),
  );
}

/** Whether a write was done; it may have been overwritten since. */
function writtenUnder(guard: Guard | null): Style<boolean> {
  return plain((outcome: Done): boolean => {
    const result = outcome.result as Written;
    if (result === 'write_once') throw writeOnce(false);
    if (result === 'fenced') throw fenced(outcome.kind === 'ok' ? outcome.cell?.guard : undefined, guard);
    return result === 'written';
  });
}

export const kv: {
  readonly get: typeof get;
  readonly set: typeof set;
  readonly update: typeof update;
  readonly compareAndSet: typeof compareAndSet;
  readonly delete: typeof remove;
  readonly touch: typeof touch;
} = { get, set, update, compareAndSet, delete: remove, touch };
