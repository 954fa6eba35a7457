/** Options of singletons: a wrong one is an `invalid_value` that names it. */
import { findUnknownOption, refuseOption } from '../../errors.ts';
import type { SingletonPlacement } from './placement.ts';

export interface SingletonOptions {
  /**
   * Do not wait for the first use: this node stands by, as do all that say so, and one of them runs it at any time. One
   * that fails again and again is tried again after a while.
   */
  readonly eager?: boolean;
  /** See `SingletonPlacement`. */
  readonly placement?: SingletonPlacement;
  /**
   * After so many milliseconds without a call or cast it ends, to be started again by the next use; what its `handOver`
   * gives is kept until then. Only servers sleep. Default: never.
   */
  readonly idleMs?: number;
  /** How long a use waits for the process to run; default 10 s. */
  readonly timeoutMs?: number;
  /** How many uses of one thread may wait for it; default 10,000. */
  readonly waitingMax?: number;
}

export interface ReadSingletonOptions {
  readonly eager: boolean;
  readonly placement: SingletonPlacement | undefined;
  readonly idleMs: number | null;
  readonly timeoutMs: number;
  readonly waitingMax: number;
}

const TIMEOUT_MS_DEFAULT = 10_000;
const WAITING_MAX_DEFAULT = 10_000;
const NAMES: readonly string[] = ['eager', 'placement', 'idleMs', 'timeoutMs', 'waitingMax'];

/** `isMovable`: other nodes can start it too. @throws `invalid_value` */
export function readSingletonOptions(of: string, options: SingletonOptions, isMovable: boolean): ReadSingletonOptions {
  if (typeof options !== 'object' || (options as unknown) === null)
    throw refuseOption(of, '', 'options must be an object');
  const unknown = findUnknownOption(options, NAMES);
  if (unknown !== null) throw refuseOption(of, unknown.name, unknown.text);
  const { eager = false, placement, idleMs = null } = options;
  const { timeoutMs = TIMEOUT_MS_DEFAULT, waitingMax = WAITING_MAX_DEFAULT } = options;
  if (typeof eager !== 'boolean') throw refuseOption(of, 'eager', 'eager must be true or false');
  if (idleMs !== null && !(Number.isFinite(idleMs) && idleMs > 0))
    throw refuseOption(of, 'idleMs', 'idleMs must be a number of milliseconds above 0');
  if (eager && idleMs !== null) throw refuseOption(of, 'idleMs', 'what is eager always runs: give idleMs or eager');
  if (placement !== undefined && placement !== 'local' && placement !== 'hash' && typeof placement !== 'function')
    throw refuseOption(of, 'placement', "placement must be 'local', 'hash' or a function that chooses a node");
  if (placement !== undefined && placement !== 'local' && !isMovable) {
    const text = 'a function runs only where it is, so placement can only be';
    throw refuseOption(
      of,
      'placement',
      `${text} 'local': give a class, or { module, exported, args }, to place it elsewhere`,
    );
  }
  if (typeof timeoutMs !== 'number' || !(timeoutMs > 0))
    throw refuseOption(of, 'timeoutMs', 'timeoutMs must be a number of milliseconds');
  if (!Number.isSafeInteger(waitingMax) || waitingMax < 1)
    throw refuseOption(of, 'waitingMax', 'waitingMax must be a whole number from 1');
  return { eager, placement: isMovable ? placement : 'local', idleMs, timeoutMs, waitingMax };
}
