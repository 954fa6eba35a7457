/**
 * A cache for expensive queries. Concurrent callers share one run of a query, and the result is kept for ten times as
 * long as the run took. Each query therefore uses at most a tenth of a node's time, however many browsers poll.
 */
import type { Env } from '../../../runtime/index.ts';

const TTL_FACTOR = 10;

interface Entry {
  readonly found: Promise<unknown>;
  /** The time at which the result expires. Infinity while the query is running. */
  untilMs: number;
}

export class QueryCache {
  readonly #env: Env;
  readonly #minTtlMs: number;
  readonly #entries: Map<string, Entry> = new Map();

  constructor(env: Env, minTtlMs: number) {
    this.#env = env;
    this.#minTtlMs = minTtlMs;
  }

  /** After an action, the results are outdated. */
  clear(): void {
    this.#entries.clear();
  }

  /**
   * The result is kept for `ttlFactor` times the duration of the query. Pass 1 for a query that only waits for other
   * nodes.
   */
  get<T>(name: string, find: () => Promise<T>, ttlFactor: number = TTL_FACTOR): Promise<T> {
    const now = this.#env.now();
    for (const [other, { untilMs }] of this.#entries) if (untilMs <= now) this.#entries.delete(other);
    const cached = this.#entries.get(name);
    if (cached !== undefined) return cached.found as Promise<T>;
    const found = find();
    const next: Entry = { found, untilMs: Infinity };
    this.#entries.set(name, next);
    const onEnd = (): void => {
      const tookMs = this.#env.now() - now;
      next.untilMs = this.#env.now() + Math.max(this.#minTtlMs, ttlFactor * tookMs);
    };
    found.then(onEnd, () => this.#entries.delete(name));
    return found;
  }
}
