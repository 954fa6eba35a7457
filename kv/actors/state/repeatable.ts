/** Finds out, by comparing values, whether application code would compute the same value again. */
import { types } from 'node:util';
import { findField } from './fields.ts';
import { tryEncode } from './snapshot.ts';

/** A value that the class has computed, and that is in no record. */
export interface Computed {
  readonly origin: 'initial state' | 'added fields' | 'migration';
  readonly encoded: string;
  again(): unknown;
}

/** A coin flip goes unnoticed with a probability of 2^-32. */
const DRAWS = 32;
const DAY_MS = 86_400_000;
const YEAR_MS: number = 365 * DAY_MS;
/** Minutes, hours, days and weeks. */
const UNITS_MS: readonly number[] = [60_000, 3_600_000, DAY_MS, 7 * DAY_MS];
const NEAR_YEARS = 10;

/** What one thread has seen of one class. */
export class Repeatability {
  readonly #equalDraws = new Map<Computed['origin'], number | 'differed'>();

  /** Computes the value once more. If `isThorough`, it does so until the class has had all its draws. */
  isRepeatable(computed: Computed, isThorough: boolean): boolean {
    let draws = this.#equalDraws.get(computed.origin) ?? 0;
    for (let isFirst = true; draws !== 'differed' && (isFirst || (isThorough && draws < DRAWS)); isFirst = false)
      draws = isEqualAgain(computed) ? draws + 1 : 'differed';
    this.#equalDraws.set(computed.origin, draws);
    return draws !== 'differed';
  }
}

function isEqualAgain(computed: Computed): boolean {
  try {
    return tryEncode(computed.again()) === computed.encoded;
  } catch {
    return false;
  }
}

/**
 * Whether the value contains a time of these years: a date, a timestamp in any unit, or a number like 20270109.
 * Two readings of the clock are usually equal, so a comparison would not find them.
 */
export function hasTime(value: unknown, nowMs: number): boolean {
  const year = new Date(nowMs).getUTCFullYear();
  const isNear = (ms: number): boolean => Math.abs(ms - nowMs) < NEAR_YEARS * YEAR_MS;
  const isCounted = (number: number): boolean => UNITS_MS.some((ms) => Math.abs(number * ms - nowMs) < 45 * DAY_MS);
  const isDate = (number: number): boolean =>
    [1, 100, 10_000].some((unit) => Math.abs(Math.floor(number / unit) - year) <= 1);
  const isTime = (number: number): boolean =>
    isNear(number) || isNear(1000 * number) || isCounted(number) || isDate(number);
  const matches = (one: unknown): boolean => {
    if (types.isDate(one)) return isNear(one.getTime());
    if (types.isMap(one) || types.isSet(one)) return hasTime([...one], nowMs);
    if (typeof one === 'string') return (one.match(/\b\d{4,13}\b/g) ?? []).map(Number).some(isTime);
    return (typeof one === 'number' || typeof one === 'bigint') && isTime(Number(one));
  };
  return findField(value, matches) !== null;
}
