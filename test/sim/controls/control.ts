/**
 * A negative control disables one rule of PROTOCOL.md, to show that the tests detect its absence. Every control must be
 * caught by a script in ../directed, either a handwritten or a random one.
 */
import type { Replacement } from '../cores.ts';

export interface Control {
  readonly name: string;
  /** The rule that the control disables. */
  readonly rule: string;
  readonly replacements: readonly Replacement[];
  /** The disabled rules that the stage of the scripts implements itself, outside the protocol cores. */
  readonly shell?: readonly ShellRule[];
}

export type ShellRule =
  /** A source adopts the configuration before it serves a state transfer. */
  | 'seal'
  /** A member does no state transfer in the epoch in which it lost its tables. */
  | 'lost-epoch'
  /** The pre-copied entry of a changed key is deleted before the key is copied again. */
  | 'replace-keys';

export function patch(module: string, from: string, to: string): readonly Replacement[] {
  return [{ module, from, to }];
}
