/**
 * Atoms: interned names. Two atoms of the same name are the same object, so `===` compares them.
 *
 * They are held weakly: names that arrive from other nodes do not stay in memory for ever, as they
 * would with `Symbol.for`. Four names are JavaScript values already and never an Atom:
 * `true`, `false`, `undefined`, and `nil` (which is `null`).
 */
import { plainText } from '../plain-text.ts';
import { showAs } from './show.ts';
import { runtimeError } from '../errors.ts';

/** Longest name, in characters (code points), as on the BEAM. */
export const ATOM_CHARACTERS_MAX = 255;

/** Only `atom()` makes one. */
export class Atom<N extends string = string> {
  readonly name: N;
  #bytes: Uint8Array | undefined;

  /** @internal use `atom(name)` */
  constructor(name: N) {
    this.name = name;
    // all share it, and a deep merge of a peer's data would write into it
    Object.freeze(this);
  }

  /** It is encoded once. The bytes are written unchecked: so they are private, where no data gets to. @internal */
  static encoded(atom: Atom, encode: (name: string) => Uint8Array): Uint8Array {
    const own = #bytes in (atom as object) ? atom : nameAtom(atom.name);
    return (own.#bytes ??= encode(own.name));
  }

  toString(): string {
    return this.name;
  }

  toJSON(): string {
    return this.name;
  }
}

/** What `atom(name)` is for a given name: the four that JavaScript has are its own values. */
export type AtomOf<N extends string> = N extends 'true'
  ? true
  : N extends 'false'
    ? false
    : N extends 'undefined'
      ? undefined
      : N extends 'nil'
        ? null
        : Atom<N>;

/** The same for any name. */
export type AtomValue = Atom | boolean | null | undefined;

const OWN_VALUES: readonly string[] = ['true', 'false', 'undefined', 'nil'];

const interned = new Map<string, WeakRef<Atom>>();
const finished = new FinalizationRegistry<string>((name) => {
  if (interned.get(name)?.deref() === undefined) interned.delete(name);
});

/**
 * The atom of that name. `atom('true')`, `atom('false')`, `atom('undefined')` and `atom('nil')` are the
 * JavaScript values `true`, `false`, `undefined` and `null`.
 *
 * ```ts
 * send(worker, tuple(atom('add'), 1));
 * ```
 *
 * @throws `badarg` when the name has more than 255 characters or is not well-formed Unicode.
 */
export function atom<const N extends string>(name: N): AtomOf<N> {
  const known = interned.get(name)?.deref();
  if (known !== undefined) return known as AtomOf<N>;
  switch (name as string) {
    case 'true':
      return true as AtomOf<N>;
    case 'false':
      return false as AtomOf<N>;
    case 'undefined':
      return undefined as AtomOf<N>;
    case 'nil':
      return null as AtomOf<N>;
    default:
      return internAtom(name) as AtomOf<N>;
  }
}

/** An atom that cannot be one of the four JavaScript values, for example a node name. */
export function nameAtom<const N extends string>(name: N): Atom<N> {
  const made = atom(name as string) as unknown;
  if (!(made instanceof Atom)) throw runtimeError('reserved_atom', { name });
  return made as Atom<N>;
}

/** Would `atom` hold no more names for it? No atom is made. @internal */
export function isKnownAtom(name: string): boolean {
  return interned.has(name) || OWN_VALUES.includes(name);
}

/** Would `atom` take it? No atom is made. @internal */
export function isAtomName(name: string): boolean {
  return refusalOf(name) === null;
}

/** Would `nameAtom` take it? No atom is made. */
export function canBeName(name: string): boolean {
  return !OWN_VALUES.includes(name) && isAtomName(name);
}

/** How many names are held now. */
export function internedAtomCount(): number {
  return interned.size;
}

/**
 * True for an atom, but for the four that are JavaScript values.
 *
 * ```ts
 * isAtom(atom('ok')); // true
 * ```
 */
export function isAtom(value: unknown): value is Atom {
  // as `isPid`
  return value instanceof Atom && value.constructor === Atom && Object.getPrototypeOf(value) === Atom.prototype;
}

/** An atom as Erlang would print it: quoted when it has to be. */
export function describeAtomName(name: string): string {
  if (/^[a-z][a-zA-Z0-9_@]*$/.test(name)) return name;
  return `'${plainText(name.replace(/[\\']/g, '\\$&'), Infinity)}'`;
}

function refusalOf(name: string): string | null {
  if (typeof name !== 'string') return `the name must be a string, not ${typeof name}`;
  if (name.length > ATOM_CHARACTERS_MAX && [...name].length > ATOM_CHARACTERS_MAX)
    return `the name has ${[...name].length} characters, and the limit is ${ATOM_CHARACTERS_MAX}`;
  return /\p{Surrogate}/u.test(name) ? 'the name is not well-formed Unicode' : null;
}

function internAtom(name: string): Atom {
  const refusal = refusalOf(name);
  if (refusal !== null) throw runtimeError('invalid_atom', { problem: refusal });
  const made = new Atom(name);
  interned.set(name, new WeakRef(made));
  finished.register(made, name);
  return made;
}

showAs(Atom.prototype, function (this: Atom) {
  return describeAtomName(this.name);
});

/** The name of a node that was started without one. */
export const NONODE: Atom = nameAtom('nonode@nohost');
