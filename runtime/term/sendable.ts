/**
 * Checks whether a value can be sent, and locates the first part that cannot. The encoder and the local copy do not
 * track paths. They call this slower check when they meet a problem, so both report the same errors.
 *
 * These values are refused: functions, symbols, cycles, instances of unknown classes, Maps with keys that are equal in
 * Erlang, and nesting beyond the decoder's limit. Depth is counted in wire levels, where some values take two, so a
 * process can forward anything that it has received.
 */
import { isAtomName, type Atom } from './atom.ts';
import { NotSendableError } from '../errors.ts';
import { describeTerm } from './describe.ts';
import { errorFields } from './error-fields.ts';
import { kindOf } from './kind.ts';
import { hasEqualKeys, KEY_DEPTH_MAX, needsMark } from './map-keys.ts';
import type { ImproperList } from './opaque.ts';

/** The maximum nesting depth on the wire, for both sending and receiving. */
export const DEPTH_MAX = 1100;
/** A value that is nested deeper than this is checked for cycles and depth before it is encoded or copied. */
export const DEPTH_BEFORE_CHECK = 32;

/** The maximum length of a key in an error's path. */
const KEY_SHOWN_MAX = 300;

/** An unknown class with one of these names comes from another copy of the library. */
const TERM_CLASS_NAMES: ReadonlySet<string> = new Set(['Atom', 'Pid', 'Ref']);

/**
 * Aborts the encoder or the copy at an unsendable value. It is caught internally and never reaches callers. @internal
 */
export const REFUSED: Error = new Error('refused');
/** Like `REFUSED`, for a value that is nested too deeply. @internal */
export const TOO_DEEP: Error = new Error('too deep');

/** @throws `not_sendable` with the path of the first unsendable part. `root` names the value in that path. */
export function assertSendable(value: unknown, root: string): void {
  new Search(root).run(value);
}

/**
 * The error for a value that was refused but then passed `assertSendable`, so it must have changed in between.
 * @internal
 */
export function unstable(root: string): NotSendableError {
  return new NotSendableError('a value that changes while it is read', root);
}

/**
 * Whether the value is encoded as the atom `$js`. An identity check would miss clones of the atom. A tuple that starts
 * with a clone would then not be escaped, and could decode as any `$js` form, including a `NodeLocal`. @internal
 */
export function isWrittenAsJs(value: unknown): boolean {
  if (typeof value !== 'object' || value === null) return false;
  // The cheap field checks come first, because this runs for every tuple that is sent.
  const { name, elements, tail } = value as Partial<Atom & ImproperList>;
  if (name === '$js' && kindOf(value) === 'atom') return true;
  return elements?.length === 0 && kindOf(value) === 'improperList' && isWrittenAsJs(tail);
}

/** An element of a container, and the path segment that leads to it. */
interface Child {
  readonly step: string;
  readonly value: unknown;
  /** An additional depth limit for this element. */
  readonly levelsMax?: number;
}

interface Entered {
  readonly kind: string;
  readonly value: object;
  readonly step: string;
  readonly children: Iterator<Child>;
  /** The remaining depth for the container's elements. */
  readonly left: number;
}

/** Traverses a value with an explicit stack, because the value may be too deep for the remaining call stack. */
class Search {
  readonly #root: string;
  readonly #entered: Entered[] = [];
  readonly #ancestors = new Set<object>();

  constructor(root: string) {
    this.#root = root;
  }

  run(value: unknown): void {
    this.#visit({ step: '', value }, DEPTH_MAX);
    for (let inside = this.#entered.at(-1); inside !== undefined; inside = this.#entered.at(-1)) {
      const next = inside.children.next();
      if (next.done === true) this.#leave(inside);
      else this.#visit(next.value, Math.min(inside.left, next.value.levelsMax ?? Infinity));
    }
  }

  #visit({ step, value }: Child, left: number): void {
    if (typeof value === 'function')
      this.#refuse(value.name === '' ? 'a function' : `the function ${value.name}`, step);
    if (typeof value === 'symbol') this.#refuse('a symbol', step);
    if (typeof value !== 'object' || value === null) return;
    const kind = kindOf(value);
    if (kind === 'refused') this.#refuse(describeRefused(value), step);
    const levels = levelsOf(kind, value);
    if (levels === 0) return;
    if (this.#ancestors.has(value)) this.#refuse('a cycle', step);
    if (left < levels) this.#refuse('nesting that is too deep', step);
    this.#ancestors.add(value);
    this.#entered.push({ kind, value, step, children: childrenOf(kind, value), left: left - levels });
  }

  #leave({ kind, value }: Entered): void {
    // This check comes last because it requires keys that are free of cycles.
    const isMapWithEqualKeys = kind === 'map' && hasEqualKeys(value as ReadonlyMap<unknown, unknown>);
    if (isMapWithEqualKeys) this.#refuse('a Map with keys that are the same term', '');
    if (kind === 'struct') {
      const name = Object.keys(value).find((key) => !isAtomName(key));
      if (name !== undefined) this.#refuse('a struct whose key cannot be an atom', fieldStep(name));
    }
    this.#entered.pop();
    this.#ancestors.delete(value);
  }

  #refuse(what: string, step: string): never {
    throw new NotSendableError(what, this.#root + this.#entered.map((around) => around.step).join('') + step);
  }
}

/** Returns the number of wire levels that a value takes. A value with a `$js` wrapper takes two. */
function levelsOf(kind: string, value: object): number {
  switch (kind) {
    case 'tuple':
      return isWrittenAsJs((value as readonly unknown[])[0]) ? 2 : 1;
    case 'map':
      return needsMark(value as ReadonlyMap<unknown, unknown>) ? 2 : 1;
    case 'set':
    case 'error':
      return 2;
    case 'list':
    case 'object':
    case 'struct':
    case 'improperList':
      return 1;
    default:
      return 0;
  }
}

function* childrenOf(kind: string, value: object): Generator<Child, void> {
  switch (kind) {
    case 'object':
    case 'struct':
      for (const [key, item] of Object.entries(value)) yield { step: fieldStep(key), value: item };
      return;
    case 'map':
      return yield* entriesOf(value as ReadonlyMap<unknown, unknown>);
    case 'set':
      return yield* itemsOf([...(value as ReadonlySet<unknown>)], '.values()');
    case 'error':
      yield { step: '.cause', value: (value as Error).cause };
      return yield { step: '', value: errorFields(value as Error).own };
    case 'improperList':
      yield* itemsOf((value as ImproperList).elements, '');
      return yield { step: '.tail', value: (value as ImproperList).tail };
    default:
      yield* itemsOf(value as readonly unknown[], '');
  }
}

function* itemsOf(items: readonly unknown[], before: string): Generator<Child, void> {
  for (const [i, value] of items.entries()) yield { step: `${before}[${i}]`, value };
}

function* entriesOf(map: ReadonlyMap<unknown, unknown>): Generator<Child, void> {
  let i = 0;
  for (const [key, value] of map) {
    yield { step: `.keys()[${i}]`, value: key, levelsMax: KEY_DEPTH_MAX };
    yield { step: typeof key === 'object' ? `.values()[${i}]` : `.get(${mapKeyText(key)})`, value };
    i += 1;
  }
}

function fieldStep(key: string): string {
  return key.length <= KEY_SHOWN_MAX && /^[A-Za-z_$][\w$]*$/.test(key) ? `.${key}` : `[${mapKeyText(key)}]`;
}

function mapKeyText(key: unknown): string {
  return typeof key === 'string'
    ? JSON.stringify(key.length > KEY_SHOWN_MAX ? `${key.slice(0, KEY_SHOWN_MAX)}...` : key)
    : typeof key === 'bigint'
      ? `${describeTerm(key, 100)}n`
      : String(key);
}

function describeRefused(value: object): string {
  const prototype = Object.getPrototypeOf(value) as { constructor?: unknown };
  if (!Object.hasOwn(prototype, 'constructor') && !(Symbol.toStringTag in prototype))
    return 'an object that inherits from another (copy it with { ...value })';
  const { constructor } = prototype;
  const name = typeof constructor === 'function' ? constructor.name : '';
  if (name === '') return 'an instance of a class';
  return TERM_CLASS_NAMES.has(name) ? `a ${name} from another copy of quorate` : `an instance of ${name}`;
}
