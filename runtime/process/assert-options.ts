/**
 * Options and destinations that programs give, checked before anything is done: what is wrong is `badarg` at the
 * caller, and nothing has happened.
 */
import { runtimeError } from '../errors.ts';
import { invalidArgument, invalidType } from '../invalid-argument.ts';
import { isAtom } from '../term/atom.ts';
import { isPid } from '../term/pid.ts';
import { isRef } from '../term/ref.ts';
import { isTuple } from '../term/tuple.ts';
import type { DemonitorOptions, ReceiveOrOptions, SendOptions, SpawnOptions, WithMonitor } from './self.ts';
import { assertMonitorOptions, isNameless, invalidTarget, DESTINATIONS } from './targets.ts';

/** A record, so that the compiler misses an option that is not listed. */
export type OptionNames = Readonly<Record<string, true>>;

/** Not a list or a binary, which would have a field for each of millions of elements. */
export function hasFields(value: unknown): value is object {
  return typeof value === 'object' && value !== null && !Array.isArray(value) && !ArrayBuffer.isView(value);
}

/** @throws `badarg` unless it is an object (undefined stands for none) */
export function assertOptions(options: unknown, what: string): void {
  if (options === undefined || hasFields(options)) return;
  throw invalidType(what, 'options', 'an object', options);
}

/**
 * Refuses options that there are not: a misspelt one would be passed over, and its default taken, without a word.
 *
 * @throws `badarg`
 */
export function assertKnown(options: object | undefined, names: OptionNames, what: string): void {
  assertOptions(options, what);
  for (const name in options) {
    if (names[name] === true) continue;
    // The port and the host stand inside of `listen`.
    const isPlace = Object.hasOwn(names, 'listen') && (name === 'port' || name === 'host');
    throw runtimeError(isPlace ? 'misplaced_option' : 'unknown_option', {
      operation: what,
      argument: name,
      known: Object.keys(names),
    });
  }
}

/** For who spreads them over defaults: what is undefined was not given. */
export function definedOf<T extends object>(options: T): T {
  return Object.fromEntries(Object.entries(options).filter(([, value]) => value !== undefined)) as T;
}

/** @throws `badarg` unless each of these is true, false or not there */
export function assertFlags(options: object | undefined, names: readonly string[], what: string): void {
  assertOptions(options, what);
  for (const name of names) {
    const flag = (options as Readonly<Record<string, unknown>> | undefined)?.[name];
    if (flag !== undefined && typeof flag !== 'boolean') {
      throw invalidType(what, name, 'true or false', flag);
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

/** `options` is what `receive` got where its options stand: a match that is no function lands here too. */
export function assertReceiveOptions(options: unknown): void {
  if (typeof options !== 'object' || options === null || Array.isArray(options)) {
    throw invalidType('receive', 'arguments', 'a predicate function and options such as { timeoutMs: 100 }', options);
  }
  // said here again, since this is on the way of every message
  for (const name in options)
    if (name !== 'timeoutMs' && name !== 'otherwise') assertKnown(options, RECEIVE, 'receive');
  assertTimeout(options, 'receive');
}

/** @throws `badarg` */
export function assertTimeout({ timeoutMs }: { readonly timeoutMs?: unknown }, what: string): void {
  if (timeoutMs === undefined || (typeof timeoutMs === 'number' && timeoutMs >= 0)) return;
  throw invalidArgument(what, 'timeoutMs', 'a number >= 0', timeoutMs);
}

/** For what is sent later: a destination that is none would be found out when nobody can be told any more. */
export function assertDestination(to: unknown, what: string): void {
  if (isPid(to) || isRef(to) || isAtom(to) || typeof to === 'string') return;
  const isName = isTuple(to) && to.length === 2 && (isAtom(to[0]) || isNameless(to[0]));
  if (isName && isAtom(to[1])) return;
  throw invalidTarget(what, 'destination', DESTINATIONS, to);
}
