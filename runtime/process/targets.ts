/** Validates and resolves the pids, names, monitor targets and monitor options that process functions receive. */
import { describeCopies } from '../copies.ts';
import { runtimeError, type QuorateError } from '../errors.ts';
import { describeType, invalidArgument, invalidType } from '../invalid-argument.ts';
import { isAtom, nameAtom, type Atom } from '../term/atom.ts';
import { isPid, type Pid } from '../term/pid.ts';
import { isTuple, tuple2 } from '../term/tuple.ts';
import type { NameTable } from './names.ts';
import { OTHER_NODE } from './remote-delivery.ts';
import type { MonitorOptions, MonitorTarget, RemoteName, Self } from './self.ts';

const MONITOR_ALIAS_MODES: readonly unknown[] = ['explicitUnalias', 'demonitor', 'replyDemonitor'];

export interface ResolvedTarget {
  readonly pid: Pid | null;
  readonly node: Atom | null;
  readonly object: Pid | RemoteName;
}

interface Named {
  readonly nodeName: Atom;
  whereis(name: Atom): Pid | undefined;
}

interface Registrar {
  readonly names: NameTable;
  locate(pid: Pid): number;
  isAlive(pid: Pid): boolean;
}

export function resolveTarget(scheduler: Named, target: Exclude<MonitorTarget, Pid | Self>): ResolvedTarget {
  if (isAtom(target) || typeof target === 'string') {
    const name = toName(target, 'monitor');
    return { pid: scheduler.whereis(name) ?? null, node: null, object: tuple2(name, scheduler.nodeName) };
  }
  if (isTuple(target) && target.length === 2 && isAtom(target[1])) {
    const [name, node] = target as readonly [unknown, Atom];
    if (isNameless(name)) return { pid: null, node: null, object: tuple2(name, node) as unknown as RemoteName };
    if (!isAtom(name)) throw invalidType('monitor', 'the name in {Name, Node}', 'an atom', name);
    const own = node === scheduler.nodeName;
    return { pid: own ? (scheduler.whereis(name) ?? null) : null, node: own ? null : node, object: tuple2(name, node) };
  }
  throw invalidTarget('monitor', 'target', 'a pid, a registered name or tuple(atom(name), atom(node))', target);
}

/** True for the atoms that map to JavaScript values. No process can be registered under these names. */
export function isNameless(name: unknown): boolean {
  return name === undefined || name === null || name === true || name === false;
}

export function isMonitorOptions(options: MonitorOptions): boolean {
  if (typeof options !== 'object' || (options as unknown) === null) return false;
  const { alias } = options;
  for (const name in options) if (name !== 'alias' && name !== 'tag') return false;
  return alias === undefined || MONITOR_ALIAS_MODES.includes(alias);
}

/** @throws `badarg` for an unknown option or alias mode */
export function assertMonitorOptions(options: MonitorOptions): void {
  if (!isMonitorOptions(options)) {
    throw invalidArgument(
      'monitor',
      'options',
      `an object with tag and alias (${MONITOR_ALIAS_MODES.join(', ')})`,
      options,
    );
  }
}

/** Converts a registered name or a node name to an atom. @throws `badarg` */
export function toName(name: Atom | string, operation: string): Atom {
  if (isAtom(name)) return name;
  if (typeof name === 'string') return nameAtom(name);
  throw invalidType(operation, 'name', 'an atom or a string', name);
}

/** Replaces a `Self` with its pid, and returns any other value unchanged. */
export function unwrapSelf<T>(target: T | Self): T | Pid {
  return typeof (target as Partial<Self> | null | undefined)?.receive === 'function'
    ? (target as Self).pid
    : (target as T);
}

/** Returns the pid that an argument stands for. @throws `badarg` unless the argument is a pid or a `Self` */
export function toPid(target: Pid | Self, operation: string): Pid {
  const pid = unwrapSelf(target);
  if (!isPid(pid)) throw invalidTarget(operation, 'pid', 'a pid', pid);
  return pid;
}

export function createNoProcError(operation: string, pid: Pid): QuorateError {
  return runtimeError('not_alive', { operation, pid: pid.toString() });
}

/** @throws `badarg` if the name is taken, or the process is dead, is on another node or already has a name */
export function registerName(scheduler: Registrar, asked: Atom, pid: Pid): void {
  const { name } = asked;
  if (scheduler.locate(pid) === OTHER_NODE)
    throw runtimeError('not_local', { operation: 'register', target: pid.toString(), name });
  if (!scheduler.isAlive(pid)) throw runtimeError('register_not_alive', { name, pid: pid.toString() });
  if (scheduler.names.register(asked, pid)) return;
  const other = scheduler.names.nameOf(pid);
  if (other === undefined) throw runtimeError('register_name_taken', { name });
  throw runtimeError('register_second_name', { name, pid: pid.toString(), other: other.name });
}

export const DESTINATIONS = 'a pid, an alias, a registered name or tuple(atom(name), atom(node))';

/**
 * Returns the error for an invalid destination. It mentions duplicate copies of the library, because their pids and
 * references are not recognized.
 */
export function invalidTarget(operation: string, argument: string, expected: string, value: unknown): QuorateError {
  const copies = typeof value === 'object' ? describeCopies() : '';
  return runtimeError('invalid_target', { operation, argument, expected, received: describeType(value), copies });
}
