/** The options of singletons. An invalid option causes an `invalid_value` error that names it. */
import {
  assertValidOptions,
  BOOLEAN,
  invalidOption,
  isPositive,
  POSITIVE_INTEGER,
  type OptionRules,
} from '../../calls/options.ts';
import { isString } from '../../servers/shape.ts';
import type { SingletonPlacement } from './placement.ts';

/** The options of `Paxtor.name`. */
export interface SingletonOptions {
  /**
   * Keeps the singleton running without a call. Every node that sets this option is a standby, and one of them runs the
   * singleton. Default: false.
   */
  readonly eager?: boolean;
  /** Chooses the node that starts the singleton. Default: the less loaded of two random nodes. */
  readonly placement?: SingletonPlacement;
  /**
   * Stops a server after this many milliseconds without a message of any kind. The next call or cast starts it
   * again. Default: never.
   */
  readonly idleMs?: number;
  /** How long a call waits for the singleton to run. Default: 10,000 ms. */
  readonly timeoutMs?: number;
  /** How many calls and casts of one thread may wait for the singleton to run. Default: 10,000. */
  readonly waitingMax?: number;
  /** Identifies the class across nodes. Default: its name. After a rename, pass the former name. */
  readonly classId?: string;
}

export interface CheckedSingletonOptions {
  readonly eager: boolean;
  readonly placement: SingletonPlacement | undefined;
  readonly idleMs: number | null;
  readonly timeoutMs: number;
  readonly waitingMax: number;
}

const RULES: OptionRules = {
  eager: BOOLEAN,
  placement: [
    (placement) => ['local', 'hash', 'balanced'].includes(placement as string) || typeof placement === 'function',
    "'local', 'hash', 'balanced' or a function that chooses a node",
  ],
  idleMs: [(ms) => ms === null || (isPositive(ms) && ms < Infinity), 'a positive number of milliseconds'],
  timeoutMs: [isPositive, 'a positive number of milliseconds'],
  waitingMax: POSITIVE_INTEGER,
  classId: [isString, 'a string'],
};

/** @throws `invalid_value` */
export function readSingletonOptions(operation: string, options: SingletonOptions): CheckedSingletonOptions {
  assertValidOptions(operation, options, RULES);
  const { eager = false, placement, idleMs = null, timeoutMs = 10_000, waitingMax = 10_000 } = options;
  if (eager && idleMs !== null)
    throw invalidOption(operation, 'options.idleMs', 'an eager singleton always runs, so pass either idleMs or eager');
  return { eager, placement, idleMs, timeoutMs, waitingMax };
}
