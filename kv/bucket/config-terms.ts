/** Configurations and their members, which travel as plain terms, and back. Everything wrong is a `bad_frame`. */
import { textOf } from '../../runtime/internal.ts';
import { isConfig, isIncarnation } from '../cluster/messages/system-shape.ts';
import type { Config, Incarnation } from '../paxos/messages.ts';
import { malformed } from './fields.ts';

export function isCount(value: unknown): value is number {
  return typeof value === 'number' && Number.isSafeInteger(value) && value >= 0;
}

/** Configurations travel as plain objects, with their predecessor and without that one's. */
export function readConfig(term: unknown): Config {
  if (!isConfig(term)) throw malformed('a configuration');
  const config = term as Config;
  if (config.members.length > config.seats) throw malformed('a configuration of this size');
  return config;
}

export function readIncarnation(term: unknown): Incarnation {
  if (!isIncarnation(term)) throw malformed('an incarnation');
  return term as Incarnation;
}

/** A plain object that has no other fields than these. */
export function readFields(term: unknown, known: readonly string[], what: string): Readonly<Record<string, unknown>> {
  if (typeof term !== 'object' || term === null || Object.getPrototypeOf(term) !== Object.prototype) {
    throw malformed(what);
  }
  for (const name of Object.keys(term))
    if (!known.includes(name)) throw malformed(`${what} with the field ${textOf(name)}`);
  return term as Readonly<Record<string, unknown>>;
}
