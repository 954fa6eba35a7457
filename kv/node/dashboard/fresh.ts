/**
 * Something that costs to be found out, for many who ask: while it is being found out they all wait for the same, and
 * what took long is not looked at again for ten times as long. So looking takes a tenth of a node's time at most,
 * however many look, and nothing when nobody does.
 */
import type { Env } from '../../../runtime/index.ts';

const TIMES_LONGER = 10;

interface Known {
  readonly found: Promise<unknown>;
  /** Infinity while it is being found out. */
  untilMs: number;
}

export class Fresh {
  readonly #env: Env;
  readonly #leastMs: number;
  readonly #known: Map<string, Known> = new Map();

  constructor(env: Env, leastMs: number) {
    this.#env = env;
    this.#leastMs = leastMs;
  }

  /** `timesLonger`: 1 for what only waits for others. */
  get<T>(name: string, find: () => Promise<T>, timesLonger: number = TIMES_LONGER): Promise<T> {
    const now = this.#env.now();
    for (const [other, { untilMs }] of this.#known) if (untilMs <= now) this.#known.delete(other);
    const known = this.#known.get(name);
    if (known !== undefined) return known.found as Promise<T>;
    const found = find();
    const next: Known = { found, untilMs: Infinity };
    this.#known.set(name, next);
    const onEnd = (): void => {
      const tookMs = this.#env.now() - now;
      next.untilMs = this.#env.now() + Math.max(this.#leastMs, timesLonger * tookMs);
    };
    found.then(onEnd, () => this.#known.delete(name));
    return found;
  }
}
