/** The metrics of a proposer since its start: the count, attempts and latency of operations, by kind and outcome. */
import type { Operation } from '../../paxos/operation.ts';
import type { Settled } from '../requests.ts';

/** The upper bounds of the latency histogram, in milliseconds. One more class counts all longer operations. */
export const DURATIONS_MS: readonly number[] = [0.25, 0.5, 1, 2.5, 5, 10, 25, 50, 100, 250, 1000, 5000];

/** The metrics of the operations with one kind and one outcome. */
export interface OperationCount {
  /** `put`, `read` and `change` come from callers. `erase`, `collect` and `settle` are background work. */
  readonly kind: string;
  /** How the operations ended, such as `ok`, `no_quorum` or `unknown`. */
  readonly outcome: string;
  count: number;
  /** The total number of attempts. It exceeds `count` if operations were retried, for example under contention. */
  attempts: number;
  /** The sum of the latencies in milliseconds. */
  totalMs: number;
  /**
   * The latency histogram, which is not cumulative. Its upper bounds are 0.25, 0.5, 1, 2.5, 5, 10, 25, 50, 100, 250,
   * 1,000 and 5,000 ms, and the last element counts all longer operations.
   */
  readonly durations: number[];
}

export class OperationCounts {
  readonly #counts: OperationCount[] = [];

  add({ kind, attempts }: Operation, outcome: Settled['kind'], tookMs: number): void {
    let known = this.#counts.find((one) => one.kind === kind && one.outcome === outcome);
    if (known === undefined) {
      known = { kind, outcome, count: 0, attempts: 0, totalMs: 0, durations: DURATIONS_MS.map(() => 0).concat(0) };
      this.#counts.push(known);
    }
    known.count += 1;
    known.attempts += attempts;
    known.totalMs += tookMs;
    let at = 0;
    while (at < DURATIONS_MS.length && tookMs > (DURATIONS_MS[at] as number)) at += 1;
    (known.durations[at] as number) += 1;
  }

  list(): readonly OperationCount[] {
    return this.#counts;
  }
}
