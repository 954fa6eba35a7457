/**
 * References are identifiers that are unique across the cluster. A quorate reference has three 32-bit words. The first
 * two are a counter. The third holds 22 random bits and the creating thread, so that messages to an alias can be
 * routed. References of Erlang nodes have one to five words, are opaque, and are sent back unchanged.
 */
import { showAs } from './show.ts';
import type { Atom } from './atom.ts';
import { THREADS_MAX } from './pid.ts';

export const REF_WORDS_MAX = 5;

/**
 * A unique identifier, such as that of a monitor, an alias or a timer. Create one with `makeRef`. Several objects can
 * represent the same reference, so compare references with `equals` or by `key`, never with `===`.
 */
export class Ref {
  /** The node name as an atom. */
  readonly nodeAtom: Atom;
  /** The incarnation of the node that created the reference. */
  readonly creation: number;
  /** The least significant word. The first three words are separate fields, and any others are in `more`. @internal */
  readonly word0: number;
  /** @internal */
  readonly word1: number;
  /** @internal */
  readonly word2: number;
  /** The number of words, from 1 to 5. @internal */
  readonly size: number;
  /** @internal */
  readonly more: readonly number[] | null;
  #key: string | undefined;

  /** Use `makeRef()` instead. @internal */
  constructor(node: Atom, creation: number, words: readonly number[]);
  constructor(node: Atom, creation: number, word0: number, word1: number, word2: number);
  constructor(node: Atom, creation: number, first: number | readonly number[], word1 = 0, word2 = 0) {
    this.nodeAtom = node;
    this.creation = creation;
    if (typeof first === 'number') {
      this.word0 = first;
      this.word1 = word1;
      this.word2 = word2;
      this.size = 3;
      this.more = null;
    } else {
      this.word0 = first[0] ?? 0;
      this.word1 = first[1] ?? 0;
      this.word2 = first[2] ?? 0;
      this.size = first.length;
      this.more = first.length > 3 ? first.slice(3) : null;
    }
  }

  /** The name of the node that created the reference. */
  get node(): string {
    return this.nodeAtom.name;
  }

  /** All 32-bit words of the reference, least significant first. */
  get words(): readonly number[] {
    return [this.word0, this.word1, this.word2, ...(this.more ?? [])].slice(0, this.size);
  }

  /** A string that is unique to the reference, for use as a Map key. */
  get key(): string {
    return (this.#key ??= createKey(this));
  }

  /** Returns whether `other` is the same reference. */
  equals(other: unknown): boolean {
    return isRef(other) && sameRef(this, other);
  }

  /** Returns a string that consists of the node and the words, such as `#Ref<a@host.1.0.7>`. */
  toString(): string {
    return `#Ref<${this.node}.${this.words.join('.')}>`;
  }

  /** Returns the result of `toString`, for `JSON.stringify`. */
  toJSON(): string {
    return this.toString();
  }
}

function createKey(ref: Ref): string {
  const { nodeAtom: node, creation, size } = ref;
  // Fast path: nearly all references have three words, and building an array would dominate the cost of a monitor.
  const words = size === 3 ? `${ref.word0}.${ref.word1}.${ref.word2}` : ref.words.join('.');
  return `${node.name}|${creation}|${words}`;
}

/**
 * Returns whether the value is a reference, such as that of a monitor, an alias or a timer.
 *
 * ```ts
 * if (isRef(message)) self.demonitor(message);
 * ```
 */
export function isRef(value: unknown): value is Ref {
  // See `isPid` for the reason behind the three checks.
  return value instanceof Ref && value.constructor === Ref && Object.getPrototypeOf(value) === Ref.prototype;
}

/** Whether two objects represent the same reference. */
export function sameRef(a: Ref, b: Ref): boolean {
  if (a === b) return true;
  if (a.word0 !== b.word0 || a.word1 !== b.word1 || a.word2 !== b.word2) return false;
  if (a.size !== b.size || a.creation !== b.creation || a.nodeAtom !== b.nodeAtom) return false;
  return a.more === null || a.more.every((word, i) => word === b.more?.[i]);
}

/** Returns the thread that created a local reference. The result is meaningless for references of other nodes. */
export function refThread(ref: Ref): number {
  return ref.word2 & (THREADS_MAX - 1);
}

showAs(Ref.prototype, function (this: Ref) {
  return this.toString();
});
