/** A supervisor's flags: types, defaults and OTP's checks. */
import { describeTerm, nameAtom, textOf, tuple2, type OptionNames } from '../../runtime/internal.ts';
import { isStruct } from '../../runtime/erlang/index.ts';
import {
  AUTO_SHUTDOWNS,
  createWords,
  explainUnknown,
  type AutoShutdown,
  type ChildSpec,
  type Words,
} from '../start/child-spec.ts';
import { ChildSpecError, renderOtpError } from '../errors.ts';

/**
 * `oneForOne`: only the child that ended restarts. `oneForAll`: all do. `restForOne`: it and those started after it.
 * `simpleOneForOne`: no children at first, one spec as the template of all that `startChild` adds.
 */
export type Strategy = 'oneForOne' | 'oneForAll' | 'restForOne' | 'simpleOneForOne';

export interface SupervisorFlags {
  /** Default `oneForOne`. */
  readonly strategy?: Strategy;
  /** How many restarts within `periodMs` are borne; with one more the supervisor ends. Default 1. */
  readonly intensity?: number;
  /** Default 5000. */
  readonly periodMs?: number;
  /** Default `never`. */
  readonly autoShutdown?: AutoShutdown;
}

/** What a supervisor's init returns: flags and children in the order of their start. */
export interface SupervisorInit extends SupervisorFlags {
  readonly children: readonly ChildSpec[];
}

export type CheckedFlags = Required<SupervisorFlags>;

export const STRATEGIES: Words<Strategy> = createWords(['oneForOne', 'oneForAll', 'restForOne', 'simpleOneForOne']);

const FLAGS: OptionNames = { strategy: true, intensity: true, periodMs: true, autoShutdown: true, children: true };

/** `more`: what a supervisor of another kind has besides. @throws ChildSpecError `bad_supervisor_flags` */
export function checkFlags(given: unknown, more: OptionNames = {}): CheckedFlags {
  const fields = readFields(given);
  if (fields === null) {
    throw flagsError(
      'flags',
      given,
      'an object with strategy, intensity, periodMs, autoShutdown',
      reason('invalid_type', given),
    );
  }
  // OTP passes over what it does not know
  const unknown = isPlain(given) ? explainUnknown(given, { ...FLAGS, ...more }) : null;
  if (unknown !== null)
    throw new ChildSpecError(
      renderOtpError('unknown_supervisor_flag', { field: unknown.name, known: unknown.known }),
      unknown.reason,
    );
  const { strategy = 'oneForOne', intensity = 1, periodMs = 5000, autoShutdown = 'never' } = fields;
  const strategyWord = STRATEGIES.read(strategy);
  if (strategyWord === undefined) {
    throw flagsError('strategy', strategy, STRATEGIES.describe(), reason('invalid_strategy', strategy));
  }
  if (!Number.isInteger(intensity) || (intensity as number) < 0) {
    throw flagsError('intensity', intensity, 'a whole number >= 0', reason('invalid_intensity', intensity));
  }
  if (typeof periodMs !== 'number' || !(periodMs > 0) || periodMs === Infinity) {
    const seconds = typeof periodMs === 'number' ? periodMs / 1000 : periodMs;
    throw flagsError('periodMs', periodMs, 'milliseconds > 0', reason('invalid_period', seconds));
  }
  const autoWord = checkAutoShutdown(autoShutdown, 'invalid_auto_shutdown');
  return { strategy: strategyWord, intensity: intensity as number, periodMs, autoShutdown: autoWord };
}

/** @throws ChildSpecError `bad_supervisor_flags`, whose reason begins with `why` */
export function checkAutoShutdown(given: unknown, why = 'badarg'): AutoShutdown {
  const word = AUTO_SHUTDOWNS.read(given);
  if (word !== undefined) return word;
  throw flagsError('autoShutdown', given, AUTO_SHUTDOWNS.describe(), reason(why, given));
}

/** Our flags as they are; OTP's map with its names, and its period in seconds, as ours. */
function readFields(given: unknown): Record<string, unknown> | null {
  const entries = given instanceof Map ? given : isStruct(given) ? Object.entries(given) : null;
  if (entries === null) return isPlain(given) ? given : null;
  const fields: Record<string, unknown> = {};
  for (const [key, value] of entries) {
    const name = textOf(key);
    if (name === 'period') fields['periodMs'] = typeof value === 'number' ? value * 1000 : value;
    else fields[name === 'auto_shutdown' ? 'autoShutdown' : name] = value;
  }
  return fields;
}

function isPlain(value: unknown): value is Record<string, unknown> {
  return typeof value === 'object' && value !== null && Object.getPrototypeOf(value) === Object.prototype;
}

function reason(name: string, value: unknown): unknown {
  return tuple2(nameAtom(name), value);
}

function flagsError(field: string, found: unknown, right: string, term: unknown): ChildSpecError {
  return new ChildSpecError(
    renderOtpError('invalid_supervisor_flag', { field, expected: right, received: describeTerm(found) }),
    term,
  );
}
