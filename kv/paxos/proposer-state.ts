/** The state, effects and time limits of a proposer. The step functions are in `proposer.ts` and `attempt.ts`. */
import type { Outcome } from './decide.ts';
import type { Ballot, Cell, Chosen, Config, Purge, Key, RegisterRequest } from './messages.ts';
import type { Operation } from './operation.ts';

export interface ProposerLimits {
  /** An attempt times out if no quorum replies within this time. */
  readonly attemptMs: number;
  readonly backOffMsMax: number;
  /** The bounds of the wait for the slowest member after a quorum has replied. */
  readonly slowMsMin: number;
  readonly slowMsMax: number;
  /** How long a member counts as inactive after it has replied `inactive`. */
  readonly inactiveMs: number;
  /** How often an unsettled read is repeated before it sends a Prepare, which would preempt a write in flight. */
  readonly rereads: number;
  readonly cachedKeysMax: number;
  /** Whether a key is purged once all members have accepted its tombstone. */
  readonly purges: boolean;
  /**
   * Whether the transport delivers each request at most once, as a single connection does. A refusal then proves that
   * the member has not accepted an earlier copy of the request.
   */
  readonly deliversOnce: boolean;
}

export const PROPOSER_LIMITS: ProposerLimits = {
  attemptMs: 500,
  backOffMsMax: 200,
  slowMsMin: 1,
  slowMsMax: 20,
  inactiveMs: 100,
  rereads: 2,
  cachedKeysMax: 10_000,
  purges: true,
  deliversOnce: true,
};

/** A quorum promised `next` when it accepted `cell`, so the next change of the key may skip the Prepare (3.16). */
export interface Prepared {
  readonly next: Ballot;
  readonly cell: Cell;
}

export interface Proposer {
  readonly number: number;
  readonly limits: ProposerLimits;
  clock: number;
  config: Config | null;
  /** The bit mask of connected members. The node's own acceptor counts as connected. */
  connected: number;
  /**
   * The bit mask of members that recently replied `inactive`, as in a state transfer. Attempts do not wait for them.
   */
  inactive: number;
  /** While the active members are not a quorum, no retry starts before this time. */
  inactiveUntilMs: number;
  /** Whether operations without a quorum wait until their deadline instead of failing immediately. */
  awaitsQuorum: boolean;
  /** The moving average of the time until a quorum has replied. */
  roundTripMs: number;
  /** The running operations, keyed by the round of their current ballot. */
  running: Map<number, Operation>;
  readonly cache: Map<Key, Prepared>;
}

export type ProposerEffect =
  | { readonly kind: 'send'; readonly to: number; readonly message: RegisterRequest }
  /** Send this message to all members. It may be delayed and batched. */
  | { readonly kind: 'hint'; readonly message: Chosen | Purge }
  | { readonly kind: 'backOff'; readonly operation: Operation; readonly leastMs: number; readonly mostMs: number }
  | { readonly kind: 'answer'; readonly operation: Operation; readonly outcome: Outcome }
  /** An operation has left promises on a key without a value. Collect the key later. */
  | { readonly kind: 'garbage'; readonly key: Key }
  /** A member has this newer configuration. Adopt it, and then call `stepConfig`. */
  | { readonly kind: 'adopt'; readonly config: Config };

export type ProposerEffects = ProposerEffect[];
