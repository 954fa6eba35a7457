/**
 * A negative control disables one rule of PROTOCOL.md, to show that the tests detect its absence. Every control must be
 * caught by the seeds of a scenario, by a script in ../directed, or by both.
 */
import type { Replacement } from '../cores.ts';

export interface Control {
  readonly name: string;
  /** The rule that the control disables. */
  readonly rule: string;
  /** The scenario that finds a violation, and the maximum number of seeds that it may need, starting at seed 1. */
  readonly seeds?: { readonly scenario: string; readonly most: number };
  readonly replacements: readonly Replacement[];
  /** The disabled rules that the simulator implements itself, outside the protocol cores. */
  readonly shell?: readonly ShellRule[];
}

export type ShellRule =
  /** A source adopts the configuration before it serves a state transfer. */
  | 'seal'
  /** A member that has lost its tables is not complete. */
  | 'lost-tables'
  /** A member does no state transfer in the epoch in which it lost its tables. */
  | 'lost-epoch'
  /** A key that has changed since the pre-copy is copied again. */
  | 'changed-keys'
  /** The pre-copied entry of a changed key is deleted before the key is copied again. */
  | 'replace-keys'
  /** The `restart` step needs every member to have lost its state. */
  | 'restart-by-all'
  /** Losses and steps happen only while enough members remain. This is not a safety rule. */
  | 'careful';

export function patch(module: string, from: string, to: string): readonly Replacement[] {
  return [{ module, from, to }];
}
