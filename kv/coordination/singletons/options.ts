/** The options of singletons. An invalid option is an `invalid_value` that names it. */
import { findUnknownOption, refuseOption } from '../../errors.ts';
import type { SingletonPlacement } from './placement.ts';

export interface SingletonOptions {
  /** Keeps the singleton running without a call. Every node that sets this is a standby, and one of them runs it. */
  readonly eager?: boolean;
  readonly placement?: SingletonPlacement;
  /** A server stops after this long without a call or cast, and the next one starts it again. Default: never. */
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

const NAMES: readonly string[] = ['eager', 'placement', 'idleMs', 'timeoutMs', 'waitingMax', 'classId'];

/** @throws `invalid_value` */
export function readSingletonOptions(operation: string, options: SingletonOptions): CheckedSingletonOptions {
  const check = (isValid: boolean, name: string, text: string): void => {
    if (!isValid) throw refuseOption(operation, name, text);
  };
  check(typeof options === 'object' && options !== null, '', 'options must be an object');
  const unknown = findUnknownOption(options, NAMES);
  if (unknown !== null) throw refuseOption(operation, unknown.name, unknown.text);
  const { eager = false, placement, idleMs = null, timeoutMs = 10_000, waitingMax = 10_000, classId = '' } = options;
  check(typeof eager === 'boolean', 'eager', 'eager must be true or false');
  check(
    idleMs === null || (Number.isFinite(idleMs) && idleMs > 0),
    'idleMs',
    'idleMs must be a positive number of milliseconds',
  );
  check(!eager || idleMs === null, 'idleMs', 'an eager singleton always runs, so pass either idleMs or eager');
  const isPlacement = [undefined, 'local', 'hash'].includes(placement as string) || typeof placement === 'function';
  check(isPlacement, 'placement', "placement must be 'local', 'hash' or a function that chooses a node");
  check(typeof timeoutMs === 'number' && timeoutMs > 0, 'timeoutMs', 'timeoutMs must be a number of milliseconds');
  check(Number.isSafeInteger(waitingMax) && waitingMax > 0, 'waitingMax', 'waitingMax must be a positive integer');
  check(typeof classId === 'string', 'classId', 'classId must be a string');
  return { eager, placement, idleMs, timeoutMs, waitingMax };
}
