/**
 * Atoms are interned names. Two atoms with the same name are the same object, so `===` compares them.
 *
 * Unlike `Symbol.for`, the table holds atoms weakly, so names from other nodes do not stay in memory forever. Four
 * names map to JavaScript values instead of an `Atom`: `true`, `false`, `undefined` and `nil` (which is `null`).
 */
import { plainText } from '../plain-text.ts';
import { showAs } from './show.ts';
import { runtimeError } from '../errors.ts';

/** The maximum length of an atom in code points, as in Erlang. */
export const ATOM_CHARACTERS_MAX = 255;

/**
 * An Erlang atom: a named constant, similar to a symbol, that can be sent in messages. Create atoms with `atom(name)`
 * and compare them with `===`.
 */
export class Atom<N extends string = string> {
  readonly name: N;
  #bytes: Uint8Array | undefined;

  /** Use `atom(name)` instead. @internal */
  constructor(name: N) {
    this.name = name;
    // Atoms are shared, and a deep merge of data from a peer could otherwise modify one.
    Object.freeze(this);
  }

  /**
   * Returns the cached encoding. The cache is a private field because the encoder writes it without validation.
   * @internal
   */
  static encoded(atom: Atom, encode: (name: string) => Uint8Array): Uint8Array {
    const own = #bytes in (atom as object) ? atom : nameAtom(atom.name);
    return (own.#bytes ??= encode(own.name));
  }

  /** Returns the name of the atom. */
  toString(): string {
    return this.name;
  }

  /** Returns the name, so that `JSON.stringify` writes the atom as a string. */
  toJSON(): string {
    return this.name;
  }
}

/** The return type of `atom(name)`: `Atom<N>`, or the JavaScript value for `true`, `false`, `undefined` and `nil`. */
export type AtomOf<N extends string> = N extends 'true'
  ? true
  : N extends 'false'
    ? false
    : N extends 'undefined'
      ? undefined
      : N extends 'nil'
        ? null
        : Atom<N>;

/** The return type of `atom(name)` when the name is not known at compile time. */
export type AtomValue = Atom | boolean | null | undefined;

const OWN_VALUES: readonly string[] = ['true', 'false', 'undefined', 'nil'];

const interned = new Map<string, WeakRef<Atom>>();
const finalizer = new FinalizationRegistry<string>((name) => {
  if (interned.get(name)?.deref() === undefined) interned.delete(name);
});

/**
 * Returns the atom with the given name. `atom('true')`, `atom('false')`, `atom('undefined')` and `atom('nil')` return
 * the JavaScript values `true`, `false`, `undefined` and `null`.
 *
 * ```ts
 * send(worker, tuple(atom('add'), 1));
 * ```
 *
 * @throws `badarg` if the name has more than 255 characters or is not well-formed Unicode.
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

/**
 * Like `atom`, but throws `badarg` for the four names that map to JavaScript values. Use it for names of nodes and
 * processes.
 */
export function nameAtom<const N extends string>(name: N): Atom<N> {
  const made = atom(name as string) as unknown;
  if (!(made instanceof Atom)) throw runtimeError('reserved_atom', { name });
  return made as Atom<N>;
}

/** Whether `atom(name)` would return an existing value rather than intern a new atom. @internal */
export function isKnownAtom(name: string): boolean {
  return interned.has(name) || OWN_VALUES.includes(name);
}

/** Whether `atom` would accept the name. It creates no atom. @internal */
export function isAtomName(name: string): boolean {
  return refusalOf(name) === null;
}

/** Whether `nameAtom` would accept the name. It creates no atom. */
export function canBeName(name: string): boolean {
  return !OWN_VALUES.includes(name) && isAtomName(name);
}

/** Returns the number of atoms that are currently interned. */
export function internedAtomCount(): number {
  return interned.size;
}

/**
 * Returns whether the value is an `Atom`. It is false for `true`, `false`, `undefined` and `null`, although Erlang sees
 * those values as atoms.
 *
 * ```ts
 * isAtom(atom('ok')); // true
 * ```
 */
export function isAtom(value: unknown): value is Atom {
  // See `isPid` for the reason behind the three checks.
  return value instanceof Atom && value.constructor === Atom && Object.getPrototypeOf(value) === Atom.prototype;
}

/** Formats an atom as Erlang prints it, with quotes if it needs them. */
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
  finalizer.register(made, name);
  return made;
}

showAs(Atom.prototype, function (this: Atom) {
  return describeAtomName(this.name);
});

/** The name of a node that was started without one. */
export const NONODE: Atom = nameAtom('nonode@nohost');
