/**
 * What can be sent, and where in a value the first thing is that cannot. The encoder and the local copy are quick and
 * keep no path; when they meet something odd they ask here, so both refuse the same values with the same words.
 *
 * Refused: functions, symbols, cycles, instances of other classes, Maps with keys that are one key at a BEAM node, and
 * nesting deeper than a decoder takes. Levels are counted as it does, those of the wire, on which some values nest
 * twice: what a process could receive it can send on.
 */
import { isAtomName, type Atom } from './atom.ts';
import { NotSendableError } from '../errors.ts';
import { describeTerm } from './describe.ts';
import { errorFields } from './error-fields.ts';
import { kindOf } from './kind.ts';
import { hasEqualKeys, KEY_DEPTH_MAX, needsMark } from './map-keys.ts';
import type { ImproperList } from './opaque.ts';

/** Deepest nesting of containers on the wire that is sent, and accepted. */
export const DEPTH_MAX = 1100;
/** From this depth on a value is looked through for cycles, and its levels are counted, before it is walked further. */
export const DEPTH_BEFORE_CHECK = 32;

/** Characters of a key in a path. */
const KEY_SHOWN_MAX = 300;

/** Classes of terms: of these names, one that is not known is of another copy of this library. */
const OURS: ReadonlySet<string> = new Set(['Atom', 'Pid', 'Ref']);

/** Thrown inside a quick walk and caught at its root; never seen by callers. @internal */
export const REFUSED: Error = new Error('refused');
/** The same for depth. @internal */
export const TOO_DEEP: Error = new Error('too deep');

/** @throws `not_sendable` with the path of the first thing that cannot be sent. `root` names the value. */
export function assertSendable(value: unknown, root: string): void {
  new Search(root).run(value);
}

/** For a value that was refused by a quick walk and passes here: it changes while it is read. @internal */
export function unstable(root: string): NotSendableError {
  return new NotSendableError('a value that changes while it is read', root);
}

/**
 * Is it the atom `$js` on the wire? Not by identity: a tuple that begins with a clone of it, and is not escaped, would
 * be read as one of our forms, a `NodeLocal` too. @internal
 */
export function isWrittenAsJs(value: unknown): boolean {
  if (typeof value !== 'object' || value === null) return false;
  // the fields first: this is asked for every tuple that is sent
  const { name, elements, tail } = value as Partial<Atom & ImproperList>;
  if (name === '$js' && kindOf(value) === 'atom') return true;
  return elements?.length === 0 && kindOf(value) === 'improperList' && isWrittenAsJs(tail);
}

/** Something in a container, and how the path goes on to it. */
interface Child {
  readonly step: string;
  readonly value: unknown;
  /** Levels that it may take at most, whatever is left. */
  readonly levelsMax?: number;
}

interface Entered {
  readonly kind: string;
  readonly value: object;
  readonly step: string;
  readonly children: Iterator<Child>;
  /** Levels that are left inside. */
  readonly left: number;
}

/** The walk through a value, with a stack of its own: this one may be deep where the program's is used already. */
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
    // Last, because now the keys are known to be free of cycles.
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

/**
 * How many levels of the wire a value takes: two where it goes in, or may be taken for, a tuple that begins with `$js`.
 */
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
    return 'an object that inherits from another (copy it by { ...it })';
  const { constructor } = prototype;
  const name = typeof constructor === 'function' ? constructor.name : '';
  if (name === '') return 'an instance of a class';
  return OURS.has(name) ? `a ${name} that is not of this copy of quorate` : `an instance of ${name}`;
}
