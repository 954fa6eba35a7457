/** Work that is done once in the whole cluster, and whose result everybody gets. */
import { copyTerm, currentSelf, describeValue, nameAtom, runningScheduler, tuple2 } from '../../runtime/internal.ts';
import { hasCode } from '../../runtime/index.ts';
import { aborted, stopped, StoreError } from '../errors.ts';
import { accepted, encodeValue, encodeKey, invalid } from '../key.ts';
import type { Hold } from '../locks/hold.ts';
import { assertWait, type WaitForLock } from '../locks/lock-options.ts';
import { LOCK_BUCKET } from '../locks/messages.ts';
import { untilKnown } from '../server/until-known.ts';
import { runWithLocks } from '../locks/with-locks.ts';
import { kv } from '../keys/kv.ts';
import { Turn } from '../server/key-turns.ts';
import { keepsLocks } from '../locks/lock-client.ts';
import { refuseNoNode } from '../server/scheduler.ts';

const OF = 'once';
const WAITING = { bucket: LOCK_BUCKET, noQuorum: 'retry' } as const;
const ONCE = nameAtom('$once');
/** The lock is asked for anew: a node that stops still gives it for a while, with a signal that has not aborted. */
const NOT_BEGUN = new Error('the signal aborted before the work began');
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
 * aborts when somebody else may begin, and when the node stops. **To return means done**: work that gives up throws, as
 * by `signal.throwIfAborted()`.
 *
 * The result, at most 1 MiB, is stored permanently. With `storage: 'memory'`, the next call after a restart of all
 * nodes runs `fn` again. A result that cannot be stored rejects with `invalid_value` and the
 * outcome `applied`: the work counts as done, and others get null.
 *
 * Rejects as `withLock` does, with `timeout` and `aborted` while it waits for others. Without a quorum it waits.
 */
export async function once<T>(
  name: unknown,
  fn: (hold: Hold) => T | PromiseLike<T>,
  options: WaitForLock = {},
): Promise<T> {
  const encoded = accepted(OF, encodeKey(name));
  const key = copyTerm(name);
  if (typeof fn !== 'function') accepted(OF, invalid('fn', 'takes a function to run, after the name'));
  assertWait(OF, options);
  const at = runningScheduler() ?? (await refuseNoNode());
  const self = currentSelf();
  const caller = self && at.find(self.pid);
  const { takeover: _, ...wait } = options;
  const deadlineMs = at.env.now() + (options.timeoutMs ?? Infinity);
  const leftMs = (): number => Math.max(0, deadlineMs - at.env.now());
  // one of this thread asks for the lock: in its queue all would learn of the result one after the other
  const turn = new Turn(at, ONCE.name, encoded);
  let hasBegun = false;
  const begin = (hold: Hold): T | PromiseLike<T> => {
    if (hold.signal.aborted) throw NOT_BEGUN;
    hasBegun = true;
    return fn(hold);
  };
  do {
    const known = await kv.get<Done<T>>(tuple2(RESULT, key), { ...WAITING, ...wait, timeoutMs: leftMs() });
    if (known !== null) return known.value;
    if (turn.take() || (await turn.wait(leftMs(), options.signal, 0))) {
      const over = new AbortController();
      try {
        if (!keepsLocks(at)) throw stopped(LOCK_BUCKET, 'not-applied');
        if (caller?.isCutShort === true) throw aborted('not-applied');
        const rest = { ...options, timeoutMs: leftMs() };
        const value = await runWithLocks(OF, [tuple2(ONCE, key)], rest, (holds) =>
          run(key, begin, holds?.[0] as Hold, over.signal),
        );
        turn.pass(false);
        return value;
      } catch (error) {
        // else the caller has only waited, and does so on
        if (hasBegun || (error !== NOT_BEGUN && !hasCode(error, 'lock_lost'))) throw error;
      } finally {
        over.abort();
        turn.pass();
      }
    }
  } while (leftMs() > 1 && options.signal?.aborted !== true);
  const text = `${OF}: waiting for ${describeValue(key)}`;
  throw options.signal?.aborted === true
    ? new StoreError('aborted', 'not-applied', `${text} was aborted`, { cause: options.signal.reason })
    : new StoreError('timeout', 'not-applied', `${text} has taken too long`);
}

/** Under the lock. `signal` is not that of the hold, which also aborts when the node begins to stop. */
async function run<T>(
  name: unknown,
  fn: (hold: Hold) => T | PromiseLike<T>,
  hold: Hold,
  signal: AbortSignal,
): Promise<T> {
  const key = tuple2(RESULT, name);
  // who had the lock before, and was cut off, may still try to say that it is done
  await untilKnown(() => hold.fence(key, { ...WAITING, signal }));
  const before = await kv.get<Done<T>>(key, { ...WAITING, signal });
  if (before !== null) return before.value;
  const value = (await fn(hold)) ?? (null as T);
  const encoded = encodeValue({ value });
  // it is done, whatever its result is
  await untilKnown(() => kv.set(key, { value: encoded.ok ? value : null }, { ...WAITING, holding: hold }));
  if (encoded.ok) return value;
  const text = `${OF}: ${describeValue(name)} is done, but others get null for its result: ${encoded.message}`;
  throw new StoreError('invalid_value', 'applied', text);
}
