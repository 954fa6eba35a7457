/** Spaces out the attempts at something that a server refuses, and remembers the reason. */
import type { Env } from '../../runtime/index.ts';

const PAUSE_MS = 50;
const PAUSE_MS_MAX = 1000;
/**
 * A full server accepts whatever still fits, so a success does not show that it has recovered. A refusal is therefore
 * reported until none has occurred for this long.
 */
const QUIET_MS = 5000;

export class Backoff {
  readonly #env: Env;
  #reason: Error | null = null;
  #pauseMs = 0;
  #refusedAtMs = -Infinity;
  #retryAtMs = -Infinity;

  constructor(env: Env) {
    this.#env = env;
  }

  /** The latest refusal, while it is recent. */
  get reason(): Error | null {
    return this.#env.now() < this.#refusedAtMs + QUIET_MS ? this.#reason : null;
  }

  /** The time until the next attempt is due, or 0. */
  get waitMs(): number {
    return Math.max(0, this.#retryAtMs - this.#env.now());
  }

  onRefused(reason: Error): void {
    this.#pauseMs = this.reason === null ? PAUSE_MS : Math.min(PAUSE_MS_MAX, 2 * this.#pauseMs);
    this.#reason = reason;
    this.#refusedAtMs = this.#env.now();
    this.#retryAtMs = this.#refusedAtMs + this.#pauseMs * (0.5 + this.#env.random() / 2);
  }
}
