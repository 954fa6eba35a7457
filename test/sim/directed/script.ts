/**
 * A directed script is one handwritten schedule. It passes with all rules, and fails when its control disables a rule.
 */
import { Violation } from '../invariants.ts';
import { Stage, type StageOptions } from './stage.ts';
import type { Cores } from '../cores.ts';

export interface Script {
  /** The control that makes the script fail, or null if the script does not depend on a single rule. */
  readonly control: string | null;
  readonly story: string;
  /** The letters of the initial members. */
  readonly members: string;
  readonly steps: (stage: Stage) => void;
}

/** Runs the script, and returns the violation or null. */
export function play(
  script: Pick<Script, 'members' | 'steps'>,
  cores: Cores,
  options: StageOptions = {},
): string | null {
  const stage = new Stage(cores, script.members, options);
  try {
    script.steps(stage);
    stage.finish();
    return null;
  } catch (error) {
    if (error instanceof Violation) return error.message;
    throw error;
  }
}
