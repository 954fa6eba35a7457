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

/** Options whose signal aborts with any of these. */
export function anyOf(...signals: readonly (AbortSignal | undefined)[]): { readonly signal?: AbortSignal } {
  const given = signals.filter((one) => one !== undefined);
  const [first] = given;
  if (first === undefined) return {};
  return { signal: given.length === 1 ? first : AbortSignal.any(given) };
}
