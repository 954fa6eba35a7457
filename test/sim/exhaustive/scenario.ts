/** The types that define a search: its members, its operations with their rounds, and the events that are enabled. */
import type { Step } from '../../../kv/membership/config.ts';
import type { Config } from '../../../kv/paxos/messages.ts';
import type { ClusterConfig } from '../../../kv/storage/hard-state.ts';
import type { Replacement } from '../cores.ts';

export type OperationKind = 'put' | 'change' | 'extend' | 'read' | 'erase' | 'collect' | 'settle';

export interface OperationPlan {
  readonly kind: OperationKind;
  /** The proposer's id. Operations of one proposer share its prepared ballot, and may overlap. */
  readonly p: number;
  /**
   * The rounds of the operation's ballots and reads in the order in which it draws them, with one list per epoch. They
   * limit the number of attempts. A change also draws one round with each Accept, for its next ballot.
   */
  readonly rounds: readonly (readonly number[])[];
  /** The indexes of the operations that must end before this operation starts. */
  readonly after?: readonly number[];
  /** Skips the fast path: a put sends no fast value, and a read starts with a Prepare. */
  readonly classic?: boolean;
  /** Whether a change offers a fast cell. That takes the round before its first one, which must be free. */
  readonly isKeyNew?: boolean;
  /** With `mortal`, the value has a lifetime that may end at any time. With `bound`, its lifetime never ends. */
  readonly mortal?: boolean;
  readonly bound?: boolean;
}

/** One step of the prefix that runs before the search. By default, `operation` runs and only `members` receive it. */
export interface PrefixStep {
  readonly members: readonly number[];
  readonly operation?: number;
  /** Stops the operation after this many visible steps, such as sending its Prepare or its Accept. */
  readonly steps?: number;
  /**
   * Selects another kind of step. The members receive the operation's hints and Forget requests, observe the end of the
   * lifetimes that they watch, or adopt `epoch` and do their state transfers.
   */
  readonly does?: 'hints' | 'observe' | 'adopt';
  readonly epoch?: number;
}

export interface Scenario {
  readonly name: string;
  readonly about: string;
  /** Whether the scenario is small enough for the test suite to search it completely. */
  readonly isQuick: boolean;
  /** Each variant is a separate search, usually with a different order of ballots. */
  readonly variants: readonly Variant[];
}

export interface Variant {
  readonly name: string;
  /** The first configuration. `steps` lead to the later ones, which are decided in order, each at any time. */
  readonly first: ClusterConfig;
  readonly steps?: readonly Step[];
  readonly operations: readonly OperationPlan[];
  readonly prefix?: readonly PrefixStep[];
  /** Ranges [from, to) of interchangeable members, for the symmetry reduction. */
  readonly alike?: readonly (readonly [number, number])[];
  /** Whether a key is purged after all members have accepted its tombstone. */
  readonly forgets?: boolean;
  /** Whether members may learn that an acceptance is chosen. */
  readonly hints?: boolean;
  /** Whether refusals reach the proposers. Without refusals, timeouts have the same effects. */
  readonly nacks?: boolean;
  /** Whether a request arrives at most once, and the proposers rely on that. */
  readonly once?: boolean;
  /** Patches that change constants of the cores. */
  readonly settings?: readonly Replacement[];
}

/** A variant with the configurations that result from its steps, and the disabled rules outside the cores. */
export interface Scope extends Variant {
  readonly configs: readonly Config[];
  /** Requests may be duplicated even if the proposers rely on at-most-once delivery. */
  readonly arrivesTwice?: boolean;
  /** Members serve a state transfer before they have adopted its configuration. */
  readonly servesUnsealed?: boolean;
}
