/** Why the nodes whose names are reserved for our kind are not connected, as far as connections tell. */
import type { Env } from '../env.ts';
import type { Unreachable } from '../process/outside.ts';

/** Two nodes of one name oust each other far more often. */
const TWINS_MS = 15_000;
/** A node of a cluster that is refused dials again within two seconds. */
const REFUSED_MS = 5000;

interface Known {
  /** Why it could not be connected when that was last tried. */
  reason: string | null;
  twinAtMs: number;
  /** Who dials may not be found by a dial, as behind NAT: then only its own tell that it runs. */
  refusedAtMs: number;
}

export class Absences {
  readonly #env: Env;
  readonly #known: Map<string, Known> = new Map();

  constructor(env: Env) {
    this.#env = env;
  }

  /** From now on only these count. False when they are those that did before. */
  reserve(names: readonly string[]): boolean {
    const isSame = names.length === this.#known.size && names.every((name) => this.#known.has(name));
    for (const name of this.#known.keys()) if (!names.includes(name)) this.#known.delete(name);
    for (const name of names)
      if (!this.#known.has(name)) this.#known.set(name, { reason: null, twinAtMs: -Infinity, refusedAtMs: -Infinity });
    return !isSame;
  }

  /** A dial has failed for that reason, or (null) the node is connected. */
  onTried(name: string, reason: string | null): void {
    const known = this.#known.get(name);
    if (known === undefined) return;
    known.reason = reason;
    if (reason === null || reason === 'bad_cookie') known.refusedAtMs = -Infinity;
  }

  /** A connection under that name, whoever made it, has ended with that code. */
  onError(name: string, code: string): void {
    const known = this.#known.get(name);
    if (known === undefined) return;
    if (code === 'name_twice') known.twinAtMs = this.#env.now();
    if (code === 'bad_cookie' && known.reason !== code) known.refusedAtMs = this.#env.now();
  }

  reasons(): Unreachable {
    const now = this.#env.now();
    return [...this.#known].flatMap(([name, { reason, twinAtMs, refusedAtMs }]): Unreachable => {
      if (now - twinAtMs < TWINS_MS) return [[name, 'name_twice']];
      if (now - refusedAtMs < REFUSED_MS) return [[name, 'dials_with_bad_cookie']];
      return reason === null ? [] : [[name, reason]];
    });
  }
}
