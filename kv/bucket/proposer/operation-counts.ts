/** What a proposer has done since it started: how many operations ended how, how long they took, and what they cost. */
import type { Operation } from '../../paxos/operation.ts';
import type { Settled } from '../requests.ts';

/** Upper bounds of the classes of durations, in milliseconds; what took longer is in a last one. */
export const DURATIONS_MS: readonly number[] = [0.25, 0.5, 1, 2.5, 5, 10, 25, 50, 100, 250, 1000, 5000];

export interface OperationCount {
  /** `put`, `read` and `change` are asked for; `erase`, `collect` and `settle` are the store's own work. */
  readonly kind: string;
  readonly outcome: string;
  count: number;
  /** Attempts with a ballot of their own; more than one each where others were at the same key. */
  attempts: number;
  totalMs: number;
  /** How many took at most so long and longer than the one before (`DURATIONS_MS`). */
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
