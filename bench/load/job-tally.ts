/** Numbers the jobs of each key, and checks that every job starts once and, if required, in order. */
import type { Job } from './job-queues.ts';

export class JobTally {
  started = 0;
  /** The number of jobs that have been issued, by key. */
  readonly issued: Map<number, number> = new Map();
  readonly #isOrdered: boolean;
  /** The numbers of the jobs that have not started, by key and in order. */
  readonly #waiting = new Map<number, Set<number>>();
  #waitingCount = 0;
  #error: Error | null = null;
  #onSettled = (): void => undefined;

  constructor(isOrdered: boolean) {
    this.#isOrdered = isOrdered;
  }

  issue(key: number): Job {
    const number = (this.issued.get(key) ?? 0) + 1;
    this.issued.set(key, number);
    this.#waiting.set(key, (this.#waiting.get(key) ?? new Set<number>()).add(number));
    this.#waitingCount += 1;
    return { key, number };
  }

  /** It does not throw, because a queue would take that for a reason to retry. */
  onStart({ key, number }: Job): void {
    const waiting = this.#waiting.get(key);
    const [next] = waiting ?? [];
    if (waiting?.delete(number) !== true) this.#error ??= new Error(`job ${number} of key ${key} started twice`);
    else if (this.#isOrdered && number !== next)
      this.#error ??= new Error(`job ${number} of key ${key} started before job ${next}`);
    this.started += 1;
    if (--this.#waitingCount === 0 || this.#error !== null) this.#onSettled();
  }

  /** Resolves when all jobs have started, and rejects if a check has failed. */
  async drain(): Promise<void> {
    if (this.#waitingCount > 0 && this.#error === null)
      await new Promise<void>((resolve) => (this.#onSettled = resolve));
    if (this.#error !== null) throw this.#error;
  }
}
