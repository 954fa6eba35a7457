/**
 * Server names that a registry resolves. `{ via, name }` uses a registry of the application's choice. `{ global }` is
 * unique in the cluster, and is refused until a higher layer calls `setGlobalRegistry`.
 *
 * A registry releases a name when its owner exits. A server releases its own name only if its `init` does not succeed.
 * A lookup may be asynchronous, so the messages from one sender to one name queue in a lane that preserves their order.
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
  sendTraced,
  tuple2,
  tuple3,
  type Scheduler,
} from '../../runtime/internal.ts';
import { isPid, type Atom, type Pid, type RemoteName, type Self } from '../../runtime/index.ts';
import { loadExport } from './load.ts';
import { canonicalId } from './canonical-id.ts';

/**
 * A registry that resolves `{ via }` names. Its methods may be called on any thread that has loaded it.
 *
 * Source: OTP 25, `{via, Module, Name}` in `gen_server`.
 */
export interface NameRegistry {
  /** The name of the registry in exit reasons: `{via, Name, Key}`. */
  readonly name?: string;
  /**
   * The `import.meta.url` of the file that exports the registry. It is required to start a server on another thread.
   */
  readonly module?: string;
  /** The name of the export. Default: `name`. */
  readonly exported?: string;
  /** Returns the owner of a name. It must not receive messages as the calling process, which may already be waiting. */
  whereis(name: unknown): Pid | undefined | Promise<Pid | undefined>;
  /**
   * Registers the calling process `self`, and returns false if the name is taken. It may receive messages as `self`.
   */
  register(name: unknown, self: Self): boolean | Promise<boolean>;
  /** Releases a name of the process `self`. It may receive messages as `self`. */
  unregister(name: unknown, self: Self): unknown;
  /**
   * For names that always have a process: returns the successor of the process `gone`, which has exited. A call that
   * failed with `noproc` is retried with the successor.
   */
  after?(name: unknown, gone: Pid): Pid | Promise<Pid>;
  /** Returns a term that is equal for all spellings of one name, so that the messages to them stay in order. */
  identity?(name: unknown): unknown;
  /** Delivers a cast, in place of `whereis` followed by a send. Like `whereis`, it must not receive as `self`. */
  send?(name: unknown, message: unknown, self: Self): unknown;
}

/** A name that the registry `via` resolves. `Registry.via` returns such a name. */
export interface ViaName {
  /** The registry that resolves the name. */
  readonly via: NameRegistry;
  /** The name within the registry. */
  readonly name: unknown;
}

/**
 * A name that is unique in the cluster. It requires a node from `startQuorate`.
 *
 * Source: OTP 25, `{global, Name}` in `gen_server`.
 */
export interface GlobalName {
  /** The name within the cluster. */
  readonly global: unknown;
}

/** A name that a server can be started under. A string or atom is local to the node. */
export type ServerName = string | Atom | ViaName | GlobalName;

/** An address that needs no registry: a pid, a local name or `{Name, Node}`. */
export type DirectRef = Pid | Atom | string | RemoteName;

const VIA: Atom = nameAtom('via');
const GLOBAL: Atom = nameAtom('global');

const missingRegistry: NameRegistry = {
  whereis: refuseGlobal,
  register: refuseGlobal,
  unregister: refuseGlobal,
};

let globalRegistry: NameRegistry = missingRegistry;

/** Sets the registry for `{ global }` names on this thread, or removes it. Returns the previous registry, if any. */
export function setGlobalRegistry(registry: NameRegistry | undefined): NameRegistry | undefined {
  const before = globalRegistry;
  globalRegistry = registry ?? missingRegistry;
  return before === missingRegistry ? undefined : before;
}

function refuseGlobal(name: unknown): never {
  throw otpError('no_global_registry', { name: describeTerm(name) });
}

/** Whether the reference is a `{ via }` or `{ global }` name. */
export function isRegistryName(ref: DirectRef | Self | ViaName | GlobalName): ref is ViaName | GlobalName {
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

/** Looks up the owner of a name in its registry. @throws `no_global_registry` */
export function whereisInRegistry(ref: ViaName | GlobalName): Pid | undefined | Promise<Pid | undefined> {
  const found = registryOf(ref).whereis(keyOf(ref));
  return isThenable(found) ? Promise.resolve(found) : found;
}

/** Whether the name's registry provides a successor when the owner exits. */
export function hasSuccessors(ref: DirectRef | Self | ViaName | GlobalName): boolean {
  return isRegistryName(ref) && registryOf(ref).after !== undefined;
}

/** Returns the next owner of the name, or undefined if its registry provides no successors. */
export function successorOf(ref: DirectRef | Self | ViaName | GlobalName, gone: Pid): Pid | undefined | Promise<Pid> {
  return isRegistryName(ref) ? registryOf(ref).after?.(keyOf(ref), gone) : undefined;
}

/** Like `whereisInRegistry`, but also waits until the earlier messages of `self` to this name have been sent. */
export function resolveInOrder(self: Self, ref: ViaName | GlobalName): Pid | undefined | Promise<Pid | undefined> {
  const found = whereisInRegistry(ref);
  const lanes = pendingSends.get(innerOf(self).scheduler);
  const before = lanes === undefined || lanes.size === 0 ? undefined : lanes.get(laneOf(self, ref));
  return before === undefined ? found : Promise.all([found, before]).then(([pid]) => pid);
}

/**
 * For each lane, a promise that resolves when the messages that await a lookup have been sent. There is one lane per
 * sender and name, so that a slow lookup does not delay other names.
 */
const pendingSends: WeakMap<Scheduler, Map<string, Promise<unknown>>> = new WeakMap();

function laneOf(self: Self, ref: ViaName | GlobalName): string {
  const { key } = innerOf(self).sender;
  try {
    return `${key} ${canonicalId(registryOf(ref).identity?.(keyOf(ref)) ?? keyOf(ref))}`;
  } catch {
    return key; // A custom registry may use names that are not terms.
  }
}

/** Delays further messages from `self` to this name until the returned function is called. */
export function holdLane(self: Self, ref: ViaName | GlobalName): () => void {
  const lane = laneOf(self, ref);
  const { scheduler } = innerOf(self);
  const lanes = pendingSends.get(scheduler) ?? new Map<string, Promise<unknown>>();
  const before = lanes.get(lane);
  let release: () => void;
  const gone = new Promise<void>((resolve) => (release = resolve)).then(() => before);
  pendingSends.set(scheduler, lanes.set(lane, gone));
  void gone.then(() => lanes.get(lane) === gone && lanes.delete(lane));
  return () => release();
}

/**
 * Sends a message to the owner of a name, even if the sender exits during the lookup. The message is dropped if the
 * name has no owner or an asynchronous lookup fails.
 *
 * @throws `noproc` if `self` has exited; `not_sendable`, `no_global_registry`
 */
export function sendToRegistryName(self: Self, ref: ViaName | GlobalName, message: unknown): void {
  if (!innerOf(self).alive) throw createDeadError('send');
  const registry = registryOf(ref);
  if (registry.send !== undefined) registry.send(keyOf(ref), message, self);
  else sendInOrder(self, ref, message, sendAs(self));
}

/** Returns a function that sends as `self`, even after `self` has exited. */
export function sendAs(self: Self): (to: Pid, message: unknown) => void {
  const { scheduler, sender } = innerOf(self);
  return (to, message) => sendTraced(scheduler, sender, to, message);
}

/** Calls `send` once the name is resolved and the earlier messages of `self` to this name have been sent. */
export function sendInOrder(
  self: Self,
  ref: ViaName | GlobalName,
  message: unknown,
  send: (to: Pid, message: unknown) => void,
  onFailure: (error: unknown) => void = () => undefined,
): void {
  const target = resolveInOrder(self, ref);
  if (target === undefined) return;
  if (!(target instanceof Promise)) return send(target, message);
  const found = target.catch(onFailure);
  const copy = copyTerm(message);
  const sent = found.then((pid) => pid && send(pid, copy)).finally(holdLane(self, ref));
  // Keep a process alive until the send, because the thread of an isolated process exits with its last process.
  innerOf(self).scheduler.spawn(() => sent);
}

/** Registers `self`. Returns null on success. Otherwise returns the owner, or undefined if the name is free again. */
export function claimInRegistry(
  self: Self,
  ref: ViaName | GlobalName,
): null | Pid | undefined | Promise<null | Pid | undefined> {
  const registered = registryOf(ref).register(keyOf(ref), self);
  const settle = (done: boolean): null | Pid | undefined | Promise<Pid | undefined> =>
    done ? null : whereisInRegistry(ref);
  return typeof registered === 'boolean' ? settle(registered) : registered.then(settle);
}

export function releaseInRegistry(self: Self, ref: ViaName | GlobalName): unknown {
  return registryOf(ref).unregister(keyOf(ref), self);
}

/** Returns the name as OTP's `{via, Registry, Name}` or `{global, Name}`. */
export function registryNameTerm(ref: ViaName | GlobalName): unknown {
  if ('via' in ref) return tuple3(VIA, nameAtom(ref.via.name ?? ref.via.constructor.name), ref.name);
  return tuple2(GLOBAL, ref.global);
}

/** Converts a name so that it can be sent to another thread. @throws `badarg` for a registry without `module` */
export function packName(name: ServerName | undefined): unknown {
  if (name === undefined || !isRegistryName(name) || !('via' in name)) return name;
  const { module, name: own, exported = own } = registryOf(name);
  if (module !== undefined && exported !== undefined) return { via: { module, exported }, name: name.name };
  throw otpError('registry_without_module', {});
}

/** The export behind `Registry.via` names. It is the only registry that another node may refer to. */
const REGISTRY = { module: new URL('../registry/registry.js', import.meta.url).href, exported: 'registryNames' };

/** Reverses `packName`. A name that was not packed is returned unchanged. */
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
