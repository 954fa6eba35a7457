/** Work that is done once in the whole cluster, and whose result everybody gets. */
import { nameAtom } from '../../runtime/term/atom.ts';
import { describeValue } from '../../runtime/term/describe-value.ts';
import { tuple2 } from '../../runtime/term/tuple.ts';
import { StoreError } from '../errors.ts';
import { encodeValue, encodeKey, invalid } from '../key.ts';
import { accepted } from '../operations/kv-options.ts';
import type { Hold } from '../locks/hold.ts';
import { assertWait, type WaitForLock } from '../locks/lock-options.ts';
import { LOCK_BUCKET } from '../locks/messages.ts';
import { untilKnown } from '../locks/until-known.ts';
import { runWithLocks } from '../locks/with-locks.ts';
import { Register } from '../keys/register.ts';

const ONCE = nameAtom('$once');
const RESULT = nameAtom('$result');

/** The result in a box: it may be null. */
interface Done<T> {
  readonly value: T;
}

/**
 * Runs `fn` once in the whole cluster, and resolves to its result everywhere: who calls it meanwhile waits, who calls
 * it later has the result at once. For migrations and the like.
 *
 * ```ts
 * await once('migration 42', ({ signal }) => migrate(database, { signal }));
 * ```
 *
 * When `fn` throws, this call rejects with that, and the next one runs it. The same when the node dies or is cut off:
 * then it may have been done in part, or wholly and not been told, so it must bear to be begun again. Its `signal`
 * aborts when somebody else may begin. The result, at most 1 MiB, is there as long as the cluster is: when all its
 * nodes were stopped the next call runs `fn` again, unless they have `storage: 'disk'`. A result that cannot be stored
 * rejects with `invalid_value` and the outcome `applied`: the work counts as done, and others get null.
 *
 * Rejects as `Paxtor.withLock` does, with `timeout` and `aborted` while it waits for others. Without a quorum it waits.
 */
export async function once<T>(
  name: unknown,
  fn: (hold: Hold) => T | PromiseLike<T>,
  options: WaitForLock = {},
): Promise<T> {
  const of = 'once';
  const key = tuple2(RESULT, name);
  accepted(of, encodeKey(name));
  if (typeof fn !== 'function') accepted(of, invalid('fn', 'takes a function to run, after the name'));
  assertWait(of, options);
  const { takeover: _, ...wait } = options;
  const known = await Register.get<Done<T>>(key, { bucket: LOCK_BUCKET, noQuorum: 'retry', ...wait });
  if (known !== null) return known.value;
  return runWithLocks(of, [tuple2(ONCE, name)], options, async (holds) => {
    const [hold] = holds as readonly [Hold];
    const waiting = { bucket: LOCK_BUCKET, noQuorum: 'retry' } as const;
    // who had the lock before, and was cut off, may still try to say that it is done
    await untilKnown(() => hold.fence(key, { ...waiting, signal: hold.signal }));
    const before = await Register.get<Done<T>>(key, { ...waiting, signal: hold.signal });
    if (before !== null) return before.value;
    const value = (await fn(hold)) ?? (null as T);
    const encoded = encodeValue({ value });
    // it is done, whatever its result is; and without the signal, which also aborts when the node begins to stop
    await untilKnown(() => Register.set(key, { value: encoded.ok ? value : null }, { ...waiting, holding: hold }));
    if (encoded.ok) return value;
    const text = `${of}: ${describeValue(name)} is done, but others get null for its result: ${encoded.message}`;
    throw new StoreError('invalid_value', 'applied', text);
  });
}
