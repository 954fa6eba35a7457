/**
 * Checks the options of an operation against a table of rules. An unknown or invalid option is an `invalid_value` that
 * names it. Build each table once, at module level, because the check runs on every read and write.
 */
import { hasFields, suggestOption } from '../../runtime/internal.ts';
import { StoreError } from '../errors.ts';
import { invalid } from '../key.ts';
import { isBoolean, isDuration, type Shape } from '../servers/shape.ts';

/** `expected` completes the sentence "<option> must be ...". An option that is undefined is always valid. */
export type OptionRule = readonly [isValid: Shape, expected: string];
export type OptionRules = Readonly<Record<string, OptionRule>>;

/** For an option that takes any value, or that the caller checks itself. */
export const ANY: OptionRule = [() => true, 'anything'];
export const BOOLEAN: OptionRule = [isBoolean, 'true or false'];
export const DURATION: OptionRule = [isDuration, 'a number of milliseconds'];
export const SIGNAL: OptionRule = [(value) => value instanceof AbortSignal, 'an AbortSignal'];
export const POSITIVE_INTEGER: OptionRule = [
  (value) => Number.isSafeInteger(value) && isPositive(value),
  'a positive integer',
];
export const SIGNAL_ONLY: OptionRules = { signal: SIGNAL };

export function isPositive(value: unknown): value is number {
  return typeof value === 'number' && value > 0;
}

export function oneOf(...choices: readonly string[]): OptionRule {
  const quoted = choices.map((choice) => `'${choice}'`);
  return [(value) => choices.includes(value as string), `${quoted.slice(0, -1).join(', ')} or ${quoted.at(-1)}`];
}

/** Returns null if all options are valid. Unknown options are refused, so that a misspelled one is not ignored. */
export function findInvalidOption(options: unknown, rules: OptionRules): ReturnType<typeof invalid> | null {
  if (!hasFields(options)) {
    const example = Object.hasOwn(rules, 'ttlMs') ? ', such as { ttlMs: 60_000 }' : '';
    return invalid('options', `options must be an object${example}`);
  }
  for (const name in options) {
    if (!Object.hasOwn(rules, name)) return unknownOption(name, Object.keys(rules));
    const rule = rules[name] as OptionRule;
    const value = (options as Readonly<Record<string, unknown>>)[name];
    if (value !== undefined && !rule[0](value))
      return invalid(`options.${name}`, `${name} must be ${rule[1]}${numberHint(value, rule[0])}`);
  }
  return null;
}

function unknownOption(name: string, known: readonly string[]): ReturnType<typeof invalid> {
  const isIfAbsent = /^nx$/i.test(name) && known.includes('ttlMs');
  const hint = isIfAbsent
    ? ' To write only a missing key, use kv.compareAndSet(key, null, value).'
    : suggestOption(name, known);
  return invalid(`options.${name}`, `there is no option ${name}.${hint} The options are ${known.join(', ')}.`);
}

/** Continues "<option> must be ..." if the value is a string or a Date in place of a number. */
export function numberHint(value: unknown, isValid: Shape = isPositive): string {
  if (!isValid(1000)) return '';
  if (value instanceof Date) return ', not a Date; for the time that is left, write date.getTime() - Date.now()';
  if (typeof value !== 'string') return '';
  return isValid(Number(value)) && value.trim() !== ''
    ? `, not a string; write ${Number(value)}, or convert it with Number()`
    : ', not a string';
}

/** @throws `invalid_value` */
export function assertValidOptions(operation: string, options: unknown, rules: OptionRules): void {
  const found = findInvalidOption(options, rules);
  if (found !== null) throw invalidOption(operation, found.path, found.message);
}

/** The error for a condition that no single rule can express, such as two options that exclude each other. */
export function invalidOption(operation: string, path: string, message: string): StoreError {
  return new StoreError('invalid_value', 'not-applied', `${operation}: ${message}`, { details: { path } });
}
