/** A visible step of an operation, which leads from one sent message or result to the next. */

/** Flags for each member and operation, which record that its promise or its acceptance was counted. */
export const PROMISED = 1;
export const ACCEPTED = 2;

/** One cause of a step: a member and its reply, `TIMEOUT`, or `LEARNED` and the epoch that the proposer has learned. */
export type Input = readonly [number, number];
export const TIMEOUT = -1;
export const LEARNED = -2;

export const UNSTARTED = 0;
export const ENDED = 1;

export interface ProposalStep {
  readonly core: number;
  readonly cache: number;
  readonly sent: readonly number[];
  readonly answer: number;
  /** The `PROMISED` and `ACCEPTED` flags of each member. */
  readonly marks: readonly number[];
  /** The incarnation that this step proposes to erase, or -1. */
  readonly erases: number;
  readonly violation: string | null;
  readonly inputs: readonly Input[];
}
