/**
 * One signal for thousands of operations at once. Node looks through all listeners of a signal for each that comes or
 * goes, and warns of more than ten: so it gets one for them all.
 */

const NOTHING = (): void => undefined;

const waiting: WeakMap<AbortSignal, Set<() => void>> = new WeakMap();

/** Has `fn`, which must not throw, run when the signal aborts; not if it has already. Returns how to stop listening. */
export function onAbort(signal: AbortSignal | undefined, fn: () => void): () => void {
  if (signal === undefined) return NOTHING;
  const all = waiting.get(signal) ?? new Set();
  if (all.size === 0) {
    waiting.set(signal, all);
    signal.addEventListener('abort', tellAll, { once: true });
  }
  all.add(fn);
  return () => {
    if (all.delete(fn) && all.size === 0) signal.removeEventListener('abort', tellAll);
  };
}

function tellAll(this: AbortSignal): void {
  const all = waiting.get(this) ?? [];
  waiting.delete(this);
  for (const fn of all) fn();
}

/** Until what it returns is called. With `AbortSignal.any` a signal of Node 20 keeps a little of each for ever. */
export function abortWith(signal: AbortSignal | undefined, controller: AbortController): () => void {
  if (signal?.aborted === true) controller.abort(signal.reason);
  return onAbort(signal, () => controller.abort(signal?.reason));
}

/** Runs `work` with a signal that aborts with any of these meanwhile. */
export function withAnyOf<T>(
  signals: readonly (AbortSignal | undefined)[],
  work: (signal: AbortSignal) => Promise<T>,
): Promise<T> {
  const any = new AbortController();
  const unlistens = signals.map((one) => abortWith(one, any));
  return work(any.signal).finally(() => unlistens.forEach((unlisten) => unlisten()));
}

/** As options, which have no `signal` where there is none. */
export function signalOption(signal: AbortSignal | undefined): { readonly signal?: AbortSignal } {
  return signal === undefined ? {} : { signal };
}
