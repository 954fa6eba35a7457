/**
 * Negative controls: one rule of the protocol switched off each (PROTOCOL.md). A control names how it is caught: by
 * random runs of a scenario within a number of seeds, by a script of steps (directed/), or by both.
 */
import type { Replacement } from '../cores.ts';

export interface Control {
  readonly name: string;
  /** The rule, as it is when it is on. */
  readonly rule: string;
  /** Whose seeds, from 1 on, find it, and how many are allowed. */
  readonly seeds?: { readonly scenario: string; readonly most: number };
  readonly replacements: readonly Replacement[];
  /** Rules of the shell around the cores that are switched off. */
  readonly shell?: readonly ShellRule[];
}

export type ShellRule =
  /** A source adopts the configuration before it serves a state transfer. */
  | 'seal'
  /** A member that has lost its tables is not complete. */
  | 'lost-tables'
  /** It does no state transfer in the epoch of the loss. */
  | 'lost-epoch'
  /** A key that has changed since the pre-copy is copied again. */
  | 'changed-keys'
  /** The pre-copied entry of such a key is deleted first. */
  | 'replace-keys'
  /** The `restart` step needs every member to have lost its state. */
  | 'restart-by-all'
  /** Losses and steps happen only while enough members remain. This is not a safety rule. */
  | 'careful';

export function one(module: string, from: string, to: string): readonly Replacement[] {
  return [{ module, from, to }];
}
