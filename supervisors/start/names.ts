/**
 * Names of servers beyond those of the node: `{ via: registry, name }`, kept by a registry of the program's choice, and
 * `{ global: name }`, one holder in the whole cluster. This folder has no global registry: a layer above gives one with
 * `setGlobalRegistry`; until then such names are refused.
 *
 * A registry frees a name when its holder ends; a server frees its own only when its init refuses to run.
 */
import { otpError } from '../errors.ts';
import {
  copyTerm,
  createDeadError,
  describeTerm,
  innerOf,
  invalidArgument,
  isThenable,
  nameAtom,
  sendFollowed,
  tuple2,
  tuple3,
  type Scheduler,
} from '../../runtime/internal.ts';
import { isPid, type Atom, type Pid, type RemoteName, type Self } from '../../runtime/index.ts';
import { loadExport } from './load.ts';
import { canonicalId } from './canonical-id.ts';

/** What a name of a `{ via }` is looked up in. All of it works on any thread that has the registry. */
export interface NameRegistry {
  /** Shown in exit reasons, `{via, Name, Key}`. */
  readonly name?: string;
  /**
   * `import.meta.url` of the file that exports the registry: needed to start servers by such names on other threads.
   */
  readonly module?: string;
  /** Under which name that file exports it; default: `name`. */
  readonly exported?: string;
  /** Who has the name. Runs while the calling process may be waiting: it must not receive in that process's name. */
  whereis(name: unknown): Pid | undefined | Promise<Pid | undefined>;
  /** Gives the name to the process `self`, which calls this; false when somebody has it. May receive in `self`. */
  register(name: unknown, self: Self): boolean | Promise<boolean>;
  /** Frees the name of `self`. May receive in `self`. */
  unregister(name: unknown, self: Self): unknown;
  /**
   * For names that always have a process: the next one, when that which `whereis` gave has ended. A call that came too
   * late for the one then goes to the other.
   */
  after?(name: unknown, gone: Pid): Pid | Promise<Pid>;
  /** A term that all ways to write one name share: what a process sends to any of them stays in order. */
  identity?(name: unknown): unknown;
  /** For casts, instead of `whereis` and a send. Same rule as `whereis`. */
  send?(name: unknown, message: unknown, self: Self): unknown;
}

/** A name that `via` keeps. */
export interface ViaName {
  readonly via: NameRegistry;
  readonly name: unknown;
}

/** A name that one process in the cluster has. */
export interface GlobalName {
  readonly global: unknown;
}

/** What a server can be started under. */
export type ServerName = string | Atom | ViaName | GlobalName;

/** A process as the runtime knows it: a pid, a registered name of this node, or `{Name, Node}`. */
export type DirectRef = Pid | Atom | string | RemoteName;

const VIA: Atom = nameAtom('via');
const GLOBAL: Atom = nameAtom('global');

const missingRegistry: NameRegistry = {
  whereis: refuseGlobal,
  register: refuseGlobal,
  unregister: refuseGlobal,
};

let globalRegistry: NameRegistry = missingRegistry;

/**
 * Says who keeps `{ global }` names in this thread; undefined takes it away. Returns the former one, if there was one.
 */
export function setGlobalRegistry(registry: NameRegistry | undefined): NameRegistry | undefined {
  const before = globalRegistry;
  globalRegistry = registry ?? missingRegistry;
  return before === missingRegistry ? undefined : before;
}

function refuseGlobal(name: unknown): never {
  throw otpError('no_global_registry', { name: describeTerm(name) });
}

/** Whether a reference or name is kept by a registry. */
export function isKeptName(ref: DirectRef | Self | ViaName | GlobalName): ref is ViaName | GlobalName {
  return !isPid(ref) && typeof ref === 'object' && (ref as unknown) !== null && ('via' in ref || 'global' in ref);
}

function registryOf(ref: ViaName | GlobalName): NameRegistry {
  if (!('via' in ref)) return globalRegistry;
  if (isRegistry(ref.via)) return ref.via;
  throw invalidArgument(
    'Server name',
    'via',
    'an object with whereis, register and unregister (for a Registry, write Registry.via(registry, key))',
    ref.via,
  );
}

function isRegistry(via: unknown): boolean {
  return typeof (via as NameRegistry | null | undefined)?.whereis === 'function';
}

function keyOf(ref: ViaName | GlobalName): unknown {
  return 'via' in ref ? ref.name : ref.global;
}

/** Who has a kept name. @throws `no_global_registry` */
export function whereisKept(ref: ViaName | GlobalName): Pid | undefined | Promise<Pid | undefined> {
  const found = registryOf(ref).whereis(keyOf(ref));
  return isThenable(found) ? Promise.resolve(found) : found;
}

/** Whether its registry names another process when that which has the name ends. */
export function isRevived(ref: DirectRef | Self | ViaName | GlobalName): boolean {
  return isKeptName(ref) && registryOf(ref).after !== undefined;
}

/** The next one to have the name; undefined when its registry gives none. */
export function successorOf(ref: DirectRef | Self | ViaName | GlobalName, gone: Pid): Pid | undefined | Promise<Pid> {
  return isKeptName(ref) ? registryOf(ref).after?.(keyOf(ref), gone) : undefined;
}

/** As `whereisKept`, for something that the process sends next: what it has sent to that name before goes first. */
export function targetOfKept(self: Self, ref: ViaName | GlobalName): Pid | undefined | Promise<Pid | undefined> {
  const found = whereisKept(ref);
  const lanes = onTheirWay.get(innerOf(self).scheduler);
  const before = lanes === undefined || lanes.size === 0 ? undefined : lanes.get(laneOf(self, ref));
  return before === undefined ? found : Promise.all([found, before]).then(([pid]) => pid);
}

/**
 * Of messages that wait until a registry has said where to: settles when they have gone. By sender and name, so that
 * a name that is slow holds up no other.
 */
const onTheirWay: WeakMap<Scheduler, Map<string, Promise<unknown>>> = new WeakMap();

function laneOf(self: Self, ref: ViaName | GlobalName): string {
  const { key } = innerOf(self).sender;
  try {
    return `${key} ${canonicalId(registryOf(ref).identity?.(keyOf(ref)) ?? keyOf(ref))}`;
  } catch {
    return key; // a registry of the program's own may have names that are no terms
  }
}

/** What the process sends to that name from now on waits until the function that this gives is called. */
export function holdLane(self: Self, ref: ViaName | GlobalName): () => void {
  const lane = laneOf(self, ref);
  const { scheduler } = innerOf(self);
  const lanes = onTheirWay.get(scheduler) ?? new Map<string, Promise<unknown>>();
  const before = lanes.get(lane);
  let release: () => void;
  const gone = new Promise<void>((resolve) => (release = resolve)).then(() => before);
  onTheirWay.set(scheduler, lanes.set(lane, gone));
  void gone.then(() => lanes.get(lane) === gone && lanes.delete(lane));
  return () => release();
}

/**
 * Sends to whoever has the name, also when the process has ended before that is known; nobody, or a registry that
 * cannot tell, is no failure.
 *
 * @throws `noproc` when `self` has ended; `not_sendable`, `no_global_registry`
 */
export function sendToKept(self: Self, ref: ViaName | GlobalName, message: unknown): void {
  if (!innerOf(self).alive) throw createDeadError('send');
  const registry = registryOf(ref);
  if (registry.send !== undefined) registry.send(keyOf(ref), message, self);
  else inTurn(self, ref, message, sendAs(self));
}

/** Sends in the name of the process, also after its end. */
export function sendAs(self: Self): (to: Pid, message: unknown) => void {
  const { scheduler, sender } = innerOf(self);
  return (to, message) => sendFollowed(scheduler, sender, to, message);
}

/** Calls `send` when it is known who has the name, and what the process has sent there before has gone. */
export function inTurn(
  self: Self,
  ref: ViaName | GlobalName,
  message: unknown,
  send: (to: Pid, message: unknown) => void,
  onFailure: (error: unknown) => void = () => undefined,
): void {
  const target = targetOfKept(self, ref);
  if (target === undefined) return;
  if (!(target instanceof Promise)) return send(target, message);
  const found = target.catch(onFailure);
  const copy = copyTerm(message);
  const sent = found.then((pid) => pid && send(pid, copy)).finally(holdLane(self, ref));
  // the thread of an isolated process ends with the last of its processes
  innerOf(self).scheduler.spawn(() => sent);
}

/** Gives `self` the name; who has it when it is taken, null when it worked. */
export function claimKept(
  self: Self,
  ref: ViaName | GlobalName,
): null | Pid | undefined | Promise<null | Pid | undefined> {
  const registered = registryOf(ref).register(keyOf(ref), self);
  const settle = (done: boolean): null | Pid | undefined | Promise<Pid | undefined> => (done ? null : whereisKept(ref));
  return typeof registered === 'boolean' ? settle(registered) : registered.then(settle);
}

export function releaseKept(self: Self, ref: ViaName | GlobalName): unknown {
  return registryOf(ref).unregister(keyOf(ref), self);
}

/** `{via, Registry, Name}`, `{global, Name}`. */
export function keptTerm(ref: ViaName | GlobalName): unknown {
  if ('via' in ref) return tuple3(VIA, nameAtom(ref.via.name ?? ref.via.constructor.name), ref.name);
  return tuple2(GLOBAL, ref.global);
}

/** A name as it can be sent to another thread. @throws `badarg` for a registry without `module` */
export function packName(name: ServerName | undefined): unknown {
  if (name === undefined || !isKeptName(name) || !('via' in name)) return name;
  const { module, name: own, exported = own } = registryOf(name);
  if (module !== undefined && exported !== undefined) return { via: { module, exported }, name: name.name };
  throw otpError('registry_without_module', {});
}

/** Where the names of all registries of this folder are exported; the one place that another node can mean. */
const REGISTRY = { module: new URL('../registry/registry.js', import.meta.url).href, exported: 'registryNames' };

/** A name that was never packed stays what it is. */
export async function unpackName(self: Self, packed: unknown): Promise<ServerName | undefined> {
  const isVia = typeof packed === 'object' && packed !== null && 'via' in packed;
  if (!isVia || isRegistry(packed.via)) return packed as ServerName | undefined;
  const { via, name } = packed as unknown as { via: { module: string; exported: string }; name: unknown };
  return { via: (await loadExport(self, via, 'a registry of names')) as NameRegistry, name };
}

/** Like `unpackName`, for a start that another node requested. The only registry that it may name is `Registry`. */
export async function unpackRemoteName(self: Self, packed: unknown): Promise<ServerName | undefined> {
  if (typeof packed !== 'object' || packed === null || !('via' in packed)) return packed as ServerName | undefined;
  if ((packed.via as { exported?: unknown } | null)?.exported === REGISTRY.exported)
    return unpackName(self, { ...packed, via: REGISTRY });
  throw otpError('remote_name', {});
}
