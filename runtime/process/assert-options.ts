/**
 * Validates options and destinations before an operation starts. An invalid argument throws `badarg` in the caller, and
 * the operation has no effect.
 */
import { runtimeError } from '../errors.ts';
import { invalidArgument, invalidType } from '../invalid-argument.ts';
import { suggestOption } from '../nearest-option.ts';
import { isAtom } from '../term/atom.ts';
import { isPid } from '../term/pid.ts';
import { isRef } from '../term/ref.ts';
import { isTuple } from '../term/tuple.ts';
import type { DemonitorOptions, ReceiveOrOptions, SendOptions, SpawnOptions, WithMonitor } from './self.ts';
import { assertMonitorOptions, isNameless, invalidTarget, DESTINATIONS } from './targets.ts';

/** The names of all valid options. It is a record so that the compiler reports an option that is missing from it. */
export type OptionNames = Readonly<Record<string, true>>;

/** True for an object that is not an array or a binary. Those could have a field for each of millions of elements. */
export function hasFields(value: unknown): value is object {
  return typeof value === 'object' && value !== null && !Array.isArray(value) && !ArrayBuffer.isView(value);
}

/** @throws `badarg` unless `options` is an object or undefined */
export function assertOptions(options: unknown, operation: string): void {
  if (options === undefined || hasFields(options)) return;
  throw invalidType(operation, 'options', 'an object', options);
}

/**
 * Rejects unknown options. Otherwise a misspelled option would silently fall back to its default.
 *
 * @throws `badarg`
 */
export function assertKnown(options: object | undefined, names: OptionNames, operation: string): void {
  assertOptions(options, operation);
  for (const name in options) {
    if (names[name] === true) continue;
    // A common mistake is to pass `port` or `host` at the top level instead of inside `listen`.
    const isListenOption = Object.hasOwn(names, 'listen') && (name === 'port' || name === 'host');
    throw runtimeError(isListenOption ? 'misplaced_option' : 'unknown_option', {
      operation,
      argument: name,
      known: Object.keys(names),
      hint: suggestOption(name, Object.keys(names)),
    });
  }
}

/** Removes undefined fields, so that they do not override defaults in an object spread. */
export function withoutUndefined<T extends object>(options: T): T {
  return Object.fromEntries(Object.entries(options).filter(([, value]) => value !== undefined)) as T;
}

/** @throws `badarg` unless each named option is a boolean or undefined */
export function assertFlags(options: object | undefined, names: readonly string[], operation: string): void {
  assertOptions(options, operation);
  for (const name of names) {
    const flag = (options as Readonly<Record<string, unknown>> | undefined)?.[name];
    if (flag !== undefined && typeof flag !== 'boolean') {
      throw invalidType(operation, name, 'true or false', flag);
    }
  }
}

const SPAWN_FLAGS: readonly string[] = ['link', 'trapExit', 'implicitSelf'];
const SPAWN: Readonly<Record<keyof (SpawnOptions & WithMonitor), true>> = {
  link: true,
  name: true,
  trapExit: true,
  implicitSelf: true,
  monitor: true,
};
const DEMONITOR_FLAGS: readonly string[] = ['flush', 'info'];
const SEND_FLAGS: readonly string[] = ['noconnect'];
const DEMONITOR: Readonly<Record<keyof DemonitorOptions, true>> = { flush: true, info: true };
const SEND: Readonly<Record<keyof SendOptions, true>> = { noconnect: true };
const RECEIVE: Readonly<Record<keyof ReceiveOrOptions<unknown>, true>> = { timeoutMs: true, otherwise: true };

export function assertSpawnOptions(options: object): void {
  assertKnown(options, SPAWN, 'spawn');
  assertFlags(options, SPAWN_FLAGS, 'spawn');
  const { monitor } = options as { readonly monitor?: object };
  if (monitor === undefined) return;
  assertOptions(monitor, 'spawnMonitor');
  assertMonitorOptions(monitor);
}

export function assertDemonitorOptions(options: object): void {
  assertKnown(options, DEMONITOR, 'demonitor');
  assertFlags(options, DEMONITOR_FLAGS, 'demonitor');
}

export function assertSendOptions(options: object): void {
  assertKnown(options, SEND, 'send');
  assertFlags(options, SEND_FLAGS, 'send');
}

/** Validates the options of `receive`. A predicate that is not a function also arrives here as `options`. */
export function assertReceiveOptions(options: unknown): void {
  if (typeof options !== 'object' || options === null || Array.isArray(options)) {
    throw invalidType('receive', 'arguments', 'a predicate function and options such as { timeoutMs: 100 }', options);
  }
  // The names are compared inline because this runs for every message.
  for (const name in options)
    if (name !== 'timeoutMs' && name !== 'otherwise') assertKnown(options, RECEIVE, 'receive');
  assertTimeout(options, 'receive');
}

/** @throws `badarg` unless `timeoutMs` is undefined or a number >= 0 */
export function assertTimeout({ timeoutMs }: { readonly timeoutMs?: unknown }, operation: string): void {
  if (timeoutMs === undefined || (typeof timeoutMs === 'number' && timeoutMs >= 0)) return;
  throw invalidArgument(operation, 'timeoutMs', 'a number >= 0', timeoutMs);
}

/** Validates the destination of a delayed send in advance, because the timer has no caller to throw to. */
export function assertDestination(to: unknown, operation: string): void {
  if (isPid(to) || isRef(to) || isAtom(to) || typeof to === 'string') return;
  const isName = isTuple(to) && to.length === 2 && (isAtom(to[0]) || isNameless(to[0]));
  if (isName && isAtom(to[1])) return;
  throw invalidTarget(operation, 'destination', DESTINATIONS, to);
}
