/** The types, defaults and validation of supervisor flags. */
import { describeTerm, nameAtom, textOf, tuple2, type OptionNames } from '../../runtime/internal.ts';
import { isStruct } from '../../runtime/erlang/index.ts';
import {
  AUTO_SHUTDOWNS,
  createEnumTable,
  explainUnknown,
  type AutoShutdown,
  type ChildSpec,
  type EnumTable,
} from '../start/child-spec.ts';
import { ChildSpecError, renderOtpError } from '../errors.ts';

/**
 * Selects which children restart when a child exits.
 *
 * - `oneForOne`: only that child.
 * - `oneForAll`: all children.
 * - `restForOne`: that child and the children that were started after it.
 * - `simpleOneForOne`: only that child. The supervisor starts empty, and its single child spec is the template for
 *   `startDynamicChild`.
 */
export type Strategy = 'oneForOne' | 'oneForAll' | 'restForOne' | 'simpleOneForOne';

/**
 * The restart policy of a supervisor.
 *
 * Source: OTP 25, `supervisor:sup_flags()`.
 */
export interface SupervisorFlags {
  /** Default: `oneForOne`. */
  readonly strategy?: Strategy;
  /** The maximum number of restarts within `periodMs`. One more makes the supervisor exit. Default: 1. */
  readonly intensity?: number;
  /** The window for `intensity`, in milliseconds. Default: 5000. */
  readonly periodMs?: number;
  /** Whether the exit of significant children shuts down the supervisor. Default: `never`. */
  readonly autoShutdown?: AutoShutdown;
}

/** The result of a supervisor's `init`: the flags and the children. */
export interface SupervisorInit extends SupervisorFlags {
  /** The child specs, in start order. */
  readonly children: readonly ChildSpec[];
}

export type CheckedFlags = Required<SupervisorFlags>;

export const STRATEGIES: EnumTable<Strategy> = createEnumTable([
  'oneForOne',
  'oneForAll',
  'restForOne',
  'simpleOneForOne',
]);

const FLAGS: OptionNames = { strategy: true, intensity: true, periodMs: true, autoShutdown: true, children: true };

/**
 * Validates flags and applies their defaults. `more` lists additional allowed fields.
 *
 * @throws ChildSpecError `bad_supervisor_flags`
 */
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
  // As in OTP, unknown fields of an Erlang map are ignored.
  const unknown = isPlain(given) ? explainUnknown(given, { ...FLAGS, ...more }) : null;
  if (unknown !== null)
    throw new ChildSpecError(
      renderOtpError('unknown_supervisor_flag', { field: unknown.name, known: unknown.known }),
      unknown.reason,
    );
  const { strategy = 'oneForOne', intensity = 1, periodMs = 5000, autoShutdown = 'never' } = fields;
  const checkedStrategy = STRATEGIES.read(strategy);
  if (checkedStrategy === undefined) {
    throw flagsError('strategy', strategy, STRATEGIES.describe(), reason('invalid_strategy', strategy));
  }
  if (!Number.isInteger(intensity) || (intensity as number) < 0) {
    throw flagsError('intensity', intensity, 'an integer >= 0', reason('invalid_intensity', intensity));
  }
  if (typeof periodMs !== 'number' || !(periodMs > 0) || periodMs === Infinity) {
    const seconds = typeof periodMs === 'number' ? periodMs / 1000 : periodMs;
    throw flagsError('periodMs', periodMs, 'milliseconds > 0', reason('invalid_period', seconds));
  }
  const checkedAutoShutdown = checkAutoShutdown(autoShutdown, 'invalid_auto_shutdown');
  return { strategy: checkedStrategy, intensity: intensity as number, periodMs, autoShutdown: checkedAutoShutdown };
}

/** @throws ChildSpecError `bad_supervisor_flags`, with the reason `{why, given}` */
export function checkAutoShutdown(given: unknown, why = 'badarg'): AutoShutdown {
  const option = AUTO_SHUTDOWNS.read(given);
  if (option !== undefined) return option;
  throw flagsError('autoShutdown', given, AUTO_SHUTDOWNS.describe(), reason(why, given));
}

/** Returns a plain object unchanged. Converts the keys of an OTP map, and its period from seconds to milliseconds. */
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
