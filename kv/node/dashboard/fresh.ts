/**
 * A cache for expensive queries. Concurrent callers share one run of a query, and the result is kept for ten times as
 * long as the run took. Each query therefore uses at most a tenth of a node's time, however many browsers poll.
 */
import type { Env } from '../../../runtime/index.ts';

const TIMES_LONGER = 10;

interface Known {
  readonly found: Promise<unknown>;
  /** The time at which the result expires. Infinity while the query is running. */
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

  /**
   * The result is kept for `ttlFactor` times the duration of the query. Pass 1 for a query that only waits for other
   * nodes.
   */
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
