/** Waits that end at a timeout or when a signal aborts. */
import type { Env } from '../runtime/index.ts';
import { afterTurn, onAbort } from '../runtime/internal.ts';
import { aborted } from './errors.ts';

/** Resolves to null if the work takes longer than `timeoutMs`. @throws `aborted` */
export async function within<T>(
  work: Promise<T>,
  env: Env,
  timeoutMs: number,
  signal?: AbortSignal,
): Promise<T | null> {
  // The work has already started, and may fail after the caller has left.
  work.catch(() => undefined);
  if (signal?.aborted === true) throw aborted('not-applied');
  const limit = new AbortController();
  const unlisten = onAbort(signal, () => limit.abort());
  const isLate = pause(env, timeoutMs, limit.signal).then(() => null);
  try {
    const result = await Promise.race([work, isLate]);
    if (isAborted(signal)) throw aborted('not-applied');
    return result;
  } finally {
    unlisten();
    limit.abort();
  }
}

function isAborted(signal: AbortSignal | undefined): boolean {
  return signal?.aborted === true;
}

/** Resolves after `ms` milliseconds, or as soon as the signal aborts. */
export function pause(env: Env, ms: number, signal?: AbortSignal): Promise<void> {
  return new Promise((resolve) => {
    const end = (): void => {
      timer.cancel();
      unlisten();
      resolve();
    };
    const timer = env.setTimer(signal?.aborted === true ? 0 : ms, end);
    const unlisten = onAbort(signal, end);
  });
}

/**
 * Applies backpressure to a sender. Waits for the next turn of the event loop, and then resolves to true when the
 * connection has drained. Resolves to false after `timeoutMs`, because other senders may keep the connection full.
 */
export async function awaitDrain(env: Env, timeoutMs: number, drained: () => Promise<void>): Promise<boolean> {
  await afterTurn(env);
  return new Promise((resolve) => {
    const timer = env.setTimer(timeoutMs, () => resolve(false), true);
    void drained().then(() => {
      timer.cancel();
      resolve(true);
    });
  });
}

/** Resolves to the first `count` results, so that an unresponsive server causes no delay. */
export function firstOf<T>(requests: readonly Promise<T>[], count: number): Promise<T[]> {
  return new Promise((resolve, reject) => {
    const results: T[] = [];
    const collected = requests.map((request) =>
      request.then((result) => results.push(result) === count && resolve([...results])),
    );
    void Promise.allSettled(collected).then(() => results.length < count && reject(new Error('No quorum answered.')));
  });
}
