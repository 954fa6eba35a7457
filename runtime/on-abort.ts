/**
 * Lets thousands of operations share one AbortSignal. Node.js scans all listeners of a signal on every add and remove,
 * and warns above ten listeners, so this module registers a single listener per signal.
 */

const NOTHING = (): void => undefined;

const waiting: WeakMap<AbortSignal, Set<() => void>> = new WeakMap();

/**
 * Calls `fn` when the signal aborts, but not if it has already aborted. `fn` must not throw. Returns a function that
 * unsubscribes.
 */
export function onAbort(signal: AbortSignal | undefined, fn: () => void): () => void {
  if (signal === undefined) return NOTHING;
  const all = waiting.get(signal) ?? new Set();
  if (all.size === 0) {
    waiting.set(signal, all);
    signal.addEventListener('abort', notifyAll, { once: true });
  }
  all.add(fn);
  return () => {
    if (all.delete(fn) && all.size === 0) signal.removeEventListener('abort', notifyAll);
  };
}

function notifyAll(this: AbortSignal): void {
  const all = waiting.get(this) ?? [];
  waiting.delete(this);
  for (const fn of all) fn();
}

/**
 * Forwards an abort to `controller` until the returned function is called. `AbortSignal.any` is avoided because it
 * leaks memory on a long-lived signal in Node.js 20.
 */
export function abortWith(signal: AbortSignal | undefined, controller: AbortController): () => void {
  if (signal?.aborted === true) controller.abort(signal.reason);
  return onAbort(signal, () => controller.abort(signal?.reason));
}

/** Runs `work` with a signal that aborts when any of `signals` does. */
export function withAnyOf<T>(
  signals: readonly (AbortSignal | undefined)[],
  work: (signal: AbortSignal) => Promise<T>,
): Promise<T> {
  const any = new AbortController();
  const unlistens = signals.map((one) => abortWith(one, any));
  return work(any.signal).finally(() => unlistens.forEach((unlisten) => unlisten()));
}

/** Returns `{ signal }`, or an empty object if there is no signal, for spreading into options. */
export function signalOption(signal: AbortSignal | undefined): { readonly signal?: AbortSignal } {
  return signal === undefined ? {} : { signal };
}
