/**
 * Checks whether a value can be sent, and locates the first part that cannot. The encoder and the local copy do not
 * track paths. They call this slower check when they meet a problem, so both report the same errors.
 *
 * These values are refused: functions, symbols, cycles, instances of unknown classes, Maps with keys that are equal in
 * Erlang, values whose copy would fill the heap, and nesting beyond the decoder's limit.
 *
 * Depth is counted in wire levels, where some values take two, so a
 * process can forward anything that it has received.
 */
import { isAtomName, type Atom } from './atom.ts';
import { clip, NotSendableError } from '../errors.ts';
import { describeTerm } from './describe.ts';
import { errorFields } from './error-fields.ts';
import { kindOf, type ObjectKind } from './kind.ts';
import { hasEqualKeys, KEY_DEPTH_MAX, needsMark } from './map-keys.ts';
import type { ImproperList } from './opaque.ts';
import { primitiveBytes, shallowBytes, TERM_BYTES_MAX } from './size.ts';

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
/** Like `REFUSED`, for a value that is so deep or so large that it must be checked first. @internal */
export const NEEDS_CHECK: Error = new Error('needs a check');

/** A container from this size on is measured only once, however often it is referenced. */
const REMEMBERED_BYTES_MIN = 64 * 1024;
/** The size of a longer string is reported with the path of the string, and not only with that of its container. */
const LONG_BYTES_MIN = 256;
/** `largestPath` stops after this size, which is enough to exceed any limit of the store. */
const EXAMINED_BYTES_MAX = 16 * 1024 * 1024;

/** @throws `not_sendable` with the path of the first unsendable part. `root` names the value in that path. */
export function assertSendable(value: unknown, root: string): void {
  const { bytes, path } = new Search(root, TERM_BYTES_MAX).run(value);
  if (bytes > TERM_BYTES_MAX) throw new NotSendableError({ limit: TERM_BYTES_MAX }, path);
}

/**
 * Returns the path of the innermost part that accounts for most of a value's size, such as `state.seats`. It takes
 * little time and memory for any value, and it never throws.
 */
export function largestPath(value: unknown, root: string): string {
  try {
    return new Search(root, EXAMINED_BYTES_MAX).run(value).path;
  } catch {
    return root;
  }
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

/** The size of a part, and the path from its container to where most of that size is. */
interface Measured {
  readonly bytes: number;
  readonly path: string;
}

interface Entered {
  readonly kind: string;
  readonly value: object;
  readonly step: string;
  readonly children: Iterator<Child>;
  /** The remaining depth for the container's elements. */
  readonly left: number;
  readonly bytesBefore: number;
  largest: Measured;
}

const NOTHING: Measured = { bytes: 0, path: '' };

/** Traverses a value with an explicit stack, because the value may be too deep for the remaining call stack. */
class Search {
  readonly #root: string;
  readonly #bytesMax: number;
  readonly #entered: Entered[] = [];
  readonly #ancestors = new Set<object>();
  /** Large containers that were sendable with `left` levels for their elements. */
  readonly #known = new Map<object, { readonly bytes: number; readonly left: number }>();
  #bytes = 0;
  #path = '';

  constructor(root: string, bytesMax: number) {
    this.#root = root;
    this.#bytesMax = bytesMax;
  }

  /** Stops as soon as the size exceeds `bytesMax`. */
  run(value: unknown): Measured {
    this.#visit({ step: '', value }, DEPTH_MAX);
    for (let inside = this.#entered.at(-1); inside !== undefined; inside = this.#entered.at(-1)) {
      const next = this.#bytes > this.#bytesMax ? null : inside.children.next();
      if (next === null) this.#leave(inside);
      else if (next.done === true) this.#finish(inside);
      else this.#visit(next.value, Math.min(inside.left, next.value.levelsMax ?? Infinity));
    }
    return { bytes: this.#bytes, path: this.#root + this.#path };
  }

  #visit({ step, value }: Child, left: number): void {
    if (typeof value === 'function')
      this.#refuse(value.name === '' ? 'a function' : `the function ${value.name}`, step);
    if (typeof value === 'symbol') this.#refuse('a symbol', step);
    if (typeof value !== 'object' || value === null) return this.#count(primitiveBytes(value), step);
    const kind = kindOf(value);
    if (kind === 'refused') this.#refuse(describeRefused(value), step);
    const levels = levelsOf(kind, value);
    if (levels === 0) return this.#count(shallowBytes(kind, value), step);
    if (this.#ancestors.has(value)) this.#refuse('a cycle', step);
    if (left < levels) this.#refuse('nesting that is too deep', step);
    const known = this.#known.get(value);
    if (known !== undefined && known.left <= left - levels) return this.#count(known.bytes, step);
    this.#enter(kind, value, step, left - levels);
  }

  #enter(kind: ObjectKind, value: object, step: string, left: number): void {
    const children = childrenOf(kind, value, (item) => this.#countIfSmall(item));
    this.#ancestors.add(value);
    this.#entered.push({ kind, value, step, children, left, bytesBefore: this.#bytes, largest: NOTHING });
    this.#bytes += shallowBytes(kind, value);
  }

  /** Most elements are small primitives, which need no path. */
  #countIfSmall(value: unknown): boolean {
    if (typeof value === 'object' || typeof value === 'function' || typeof value === 'symbol') return value === null;
    const bytes = primitiveBytes(value);
    if (bytes < LONG_BYTES_MIN) this.#bytes += bytes;
    return bytes < LONG_BYTES_MIN;
  }

  #count(bytes: number, step: string): void {
    this.#bytes += bytes;
    this.#report(bytes, step);
  }

  #report(bytes: number, path: string): void {
    const around = this.#entered.at(-1);
    if (around === undefined) this.#path = path;
    else if (bytes > around.largest.bytes) around.largest = { bytes, path };
  }

  #finish(inside: Entered): void {
    const { kind, value } = inside;
    // This check comes last because it requires keys that are free of cycles.
    const isMapWithEqualKeys = kind === 'map' && hasEqualKeys(value as ReadonlyMap<unknown, unknown>);
    if (isMapWithEqualKeys) this.#refuse('a Map with keys that are the same term', '');
    if (kind === 'struct') {
      const name = Object.keys(value).find((key) => !isAtomName(key));
      if (name !== undefined) this.#refuse('a struct whose key cannot be an atom', fieldStep(name));
    }
    this.#leave(inside);
  }

  #leave({ value, step, left, bytesBefore, largest }: Entered): void {
    const bytes = this.#bytes - bytesBefore;
    if (bytes >= REMEMBERED_BYTES_MIN) this.#known.set(value, { bytes, left });
    this.#entered.pop();
    this.#ancestors.delete(value);
    this.#report(bytes, 2 * largest.bytes > bytes ? step + largest.path : step);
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

/** Yields the elements of a container, except those that `skips` has dealt with. */
function* childrenOf(kind: string, value: object, skips: (item: unknown) => boolean): Generator<Child, void> {
  switch (kind) {
    case 'object':
    case 'struct':
      for (const key of Object.keys(value)) {
        const item = (value as Readonly<Record<string, unknown>>)[key];
        if (!skips(item)) yield { step: fieldStep(key), value: item };
      }
      return;
    case 'map':
      return yield* entriesOf(value as ReadonlyMap<unknown, unknown>);
    case 'set':
      return yield* itemsOf(value as ReadonlySet<unknown>, '.values()', skips);
    case 'error': {
      const { own, ...parts } = errorFields(value as Error);
      yield* childrenOf('object', parts, skips);
      return yield { step: '', value: own };
    }
    case 'improperList':
      yield* itemsOf((value as ImproperList).elements, '', skips);
      return yield { step: '.tail', value: (value as ImproperList).tail };
    default:
      yield* itemsOf(value as readonly unknown[], '', skips);
  }
}

function* itemsOf(items: Iterable<unknown>, before: string, skips: (item: unknown) => boolean): Generator<Child, void> {
  let i = 0;
  for (const value of items) {
    if (!skips(value)) yield { step: `${before}[${i}]`, value };
    i += 1;
  }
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
    ? JSON.stringify(key.length > KEY_SHOWN_MAX ? `${clip(key, KEY_SHOWN_MAX)}...` : key)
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
