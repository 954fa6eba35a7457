/** What the log says of the servers of a bucket, so that its last line about them is how they stand. */
import type { ForeignLog } from './members.ts';

/** Longer than it takes to connect, or to restart a small server. */
const TELL_MS = 3000;
const AGAIN_MS = 60_000;

export class LastingTrouble {
  readonly #bucket: string;
  readonly #log: ForeignLog;
  /** When all was last seen to be well, or something was told. */
  #quietSinceMs: number;
  #told: string | null = null;

  constructor(bucket: string, log: ForeignLog, nowMs: number) {
    this.#bucket = bucket;
    this.#log = log;
    this.#quietSinceMs = nowMs;
  }

  /** What has lasted is told, and again when it changes, or has stood for a minute. */
  onTrouble(words: string, nowMs: number): void {
    if (nowMs - this.#quietSinceMs < (words === this.#told ? AGAIN_MS : TELL_MS)) return;
    [this.#told, this.#quietSinceMs] = [words, nowMs];
    this.#log.say('error', `bucket ${this.#bucket} ${words}`);
  }

  onWell(nowMs: number): void {
    if (this.#told !== null) this.#log.say('info', `bucket ${this.#bucket} has all its servers now`);
    [this.#told, this.#quietSinceMs] = [null, nowMs];
  }
}
