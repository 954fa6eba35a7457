/**
 * What a client of the limiter tells it, and what it gets. A _permit_ lets one actor run, and comes with a number of
 * _starts_, each of which lets one message or task begin.
 */
import type { Pid } from '../../runtime/index.ts';
import type { Limits } from './definition.ts';

export type Amount = [permits: number, starts: number];

/**
 * `held` has the starts that are neither used nor returned. `returned` counts since the previous request. No start has
 * been used for `ageMs`.
 */
export type Holding = readonly [group: string, held: Amount, wanted: Amount, returned: number, ageMs: number];

export type Grant = readonly [group: string, granted: Amount];

export interface PermitRequest {
  readonly host: Pid;
  /** A host has one client for its messages, and one for its tasks. */
  readonly kind: 'inbox' | 'tasks';
  /** It increases. A client has one request in flight, and ignores the answers to earlier ones. */
  readonly number: number;
  readonly limits: Limits;
  /** The most permits that the client may hold. */
  readonly slots: number;
  /** Whether it lists all groups of the client, and not only those that have changed. */
  readonly isWhole: boolean;
  readonly holdings: readonly Holding[];
}

/** The shard whose owner runs the limiter of a type. */
export const LIMITER_SHARD = 0;
