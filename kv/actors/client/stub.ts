/** The object that `get` and `send` return. It has a function for each method of the actor's class. */
import { labelOf } from '../address.ts';
import { actorError } from '../error-messages.ts';
import type { Definition } from '../definition.ts';
import { ClassProfile } from '../state/profile.ts';

const KEY = Symbol('key');
const prototypes: WeakMap<Definition, object> = new WeakMap();

export function createStub(
  definition: Definition,
  key: string,
  invoke: (method: string, args: readonly unknown[]) => unknown,
): object {
  const stub: Record<string | symbol, unknown> = {};
  for (const [name, method] of definition.storedNames)
    stub[name] = (...args: unknown[]): unknown => invoke(method, args);
  if (!prototypes.has(definition)) prototypes.set(definition, explainingFields(definition));
  Object.defineProperty(stub, KEY, { value: key });
  return Object.setPrototypeOf(stub, prototypes.get(definition) as object) as object;
}

/**
 * The type of a stub includes a method that is written as a field, `add = () => {}`. Such a field could as well hold a
 * helper that no caller may reach, so calling it fails with an error that says what to write.
 */
function explainingFields(definition: Definition): object {
  let fields: ReadonlySet<string> | undefined;
  const get = (target: object, method: string | symbol, { [KEY]: key }: { readonly [KEY]?: string }): unknown => {
    if (typeof method === 'symbol' || method in target || method === 'then' || key === undefined)
      return Reflect.get(target, method);
    if (!(fields ??= functionFieldsOf(definition, key)).has(method)) return undefined;
    return () => {
      throw actorError('actor_method_is_field', 'not-applied', { call: labelOf(definition.type, key, method), method });
    };
  };
  return new Proxy({}, { get });
}

function functionFieldsOf(definition: Definition, key: string): Set<string> {
  try {
    const fields = Object.entries(new ClassProfile(definition).constructIdle(key));
    return new Set(fields.filter(([, value]) => typeof value === 'function').map(([name]) => name));
  } catch {
    // The constructor may need something that only the hosts have.
    return new Set();
  }
}
