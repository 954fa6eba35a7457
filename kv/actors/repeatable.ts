/** Finds out whether application code would compute the same value again, on any node and at any time. */
// oxlint-disable-next-line no-restricted-imports -- The random functions are observed, and not called.
import crypto from 'node:crypto';
import { syncBuiltinESMExports } from 'node:module';
import { encodeValue } from '../key.ts';

/**
 * Whether `compute` returns the value that `encoded` holds, without reading the clock or a random number. A comparison
 * alone would miss `Date.now()` within one millisecond, and every second coin flip. If `mayBeTime` is false, the value
 * is known not to come from the clock.
 */
export function isRepeatable(encoded: string, compute: () => unknown, mayBeTime = true): boolean {
  let isObserved = false;
  const observer: ProxyHandler<(...args: unknown[]) => unknown> = {
    apply: (target, self, args) => ((isObserved = true), Reflect.apply(target, self, args)),
    get: (target, name) => ((isObserved ||= name === 'now'), Reflect.get(target, name) as unknown),
    construct: (target, args, newTarget) => {
      isObserved ||= args.length === 0;
      return Reflect.construct(target, args, newTarget) as object;
    },
  };
  const sources: (readonly [object, string])[] = [
    [Math, 'random'],
    [crypto, 'randomInt'],
    [crypto, 'randomBytes'],
  ];
  if (mayBeTime) sources.push([globalThis, 'Date']);
  const originals = sources.map(([owner, name]) => Reflect.get(owner, name) as () => unknown);
  sources.forEach(([owner, name], i) => Reflect.set(owner, name, new Proxy(originals[i] as () => unknown, observer)));
  syncBuiltinESMExports();
  try {
    const again = encodeValue(compute());
    return !isObserved && again.ok && again.value === encoded;
  } catch {
    return false;
  } finally {
    sources.forEach(([owner, name], i) => Reflect.set(owner, name, originals[i]));
    syncBuiltinESMExports();
  }
}
