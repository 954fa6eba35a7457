/**
 * A cache for expensive queries. Concurrent callers share one run of a query, and the result is kept for ten times the
 * query's cost. Each query therefore uses about a tenth of a node's time at most, however many browsers poll.
 */
import type { Env } from '../../../runtime/index.ts';

const TTL_FACTOR = 10;
/** An expired entry stays this long, so that the next run can compare its duration. */
const REMEMBERED_MS = 10_000;

/** A value that was true at `atMs` or later, by `env.now`. */
export interface Dated<T> {
  readonly value: T;
  readonly atMs: number;
}

interface Entry {
  readonly found: Promise<Dated<unknown>>;
  /** The time at which the result expires. Infinity while the query is running. */
  untilMs: number;
  tookMs: number;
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

  /** The result is kept for `ttlFactor` times its cost. Pass 0 for a query that only waits for other nodes. */
  get<T>(name: string, find: () => Promise<T>, ttlFactor: number = TTL_FACTOR): Promise<Dated<T>> {
    const atMs = this.#env.now();
    for (const [other, { untilMs }] of this.#entries) if (untilMs + REMEMBERED_MS <= atMs) this.#entries.delete(other);
    const previous = this.#entries.get(name);
    if (previous !== undefined && previous.untilMs > atMs) return previous.found as Promise<Dated<T>>;
    const found = find().then((value) => ({ value, atMs }));
    const next: Entry = { found, untilMs: Infinity, tookMs: 0 };
    this.#entries.set(name, next);
    const onEnd = (): void => {
      next.tookMs = this.#env.now() - atMs;
      // A single slow run has probably waited for an outage to end, so only a repeated duration counts as cost.
      const costMs = Math.min(next.tookMs, previous?.tookMs ?? 0);
      next.untilMs = Math.max(atMs + this.#minTtlMs, this.#env.now() + ttlFactor * costMs);
    };
    found.then(onEnd, () => this.#entries.get(name) === next && this.#entries.delete(name));
    return found;
  }
}
