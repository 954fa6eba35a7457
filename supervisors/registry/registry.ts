/**
 * The public functions of `Registry`, and the adapter that lets its keys serve as server names.
 *
 * Invariants:
 * - Every registered process is linked to its registry, so a restarted registry cannot miss a live process.
 * - Only the registry's process writes its table. Code on the same thread reads the table directly.
 */
import {
  copyTerm,
  withoutUndefined,
  withTurnBudget,
  invalidType,
  nameAtom,
  runProcess,
  scheduler,
  tuple2,
  unwrapSelf,
} from '../../runtime/internal.ts';
import { isAtom, isPid, isTagged, type Atom, type Pid, type Self, type TupleOf } from '../../runtime/index.ts';
import { ERROR } from '../atoms.ts';
import { callRegistry } from './call-registry.ts';
import { CALLER_OPTIONS, type CallerOptions, inProcess, requireCaller } from '../start/caller.ts';
import type { ChildOptions, ChildSpec } from '../start/child-spec.ts';
import { SupervisorError } from '../errors.ts';
import type { NameRegistry, ViaName } from '../start/names.ts';
import {
  ALREADY_REGISTERED,
  notUnique,
  RegistryServer,
  type RegistryEntry,
  type RegistryOptions,
} from './registry-server.ts';
import type { StartOptions } from '../start/start.ts';
import { stopServer } from '../server/system.ts';

/** The name of a registry on this node. */
export type RegistryRef = string | Atom;

/** The contents of a `Registry.via` name: the registry, the key and the value of the entry. */
type ViaKey = TupleOf<readonly [RegistryRef, unknown, unknown]>;

/** The `NameRegistry` behind every `Registry.via` name. */
export const registryNames: NameRegistry = {
  name: 'Registry',
  module: import.meta.url,
  exported: 'registryNames',
  whereis(name) {
    const [registry, key] = name as ViaKey;
    const server = RegistryServer.onThisThread(nodeWhereis(registry));
    if (server !== undefined) return server.whereis(key);
    return runProcess(scheduler(), async (own) => {
      const found = await callRegistry(own, registryOf(name), ['whereis', key]);
      if (isTagged(found, ERROR, 2)) throw notUnique();
      return isPid(found) ? found : undefined;
    });
  },
  identity(name) {
    const [registry, key] = name as ViaKey;
    return [isAtom(registry) ? registry.name : registry, key];
  },
  async register(name, self) {
    const [, key, value] = name as ViaKey;
    const answer = await callRegistry(self, registryOf(name), ['register', key, value]);
    return !isTagged(answer, ERROR, 2);
  },
  async unregister(name, self) {
    const [, key] = name as ViaKey;
    await callRegistry(self, registryOf(name), ['unregister', key]);
  },
};

function registryOf(name: unknown): RegistryRef {
  if (!Array.isArray(name)) throw invalidType('Registry', 'name', 'a name returned by Registry.via', name);
  return (name as unknown as ViaKey)[0];
}

/**
 * Maps keys to processes on one node. A key can be any term. Unique keys serve as server names, and duplicate keys
 * serve as subscriber lists.
 *
 * ```ts
 * await Registry.startLink({ name: 'rooms', keys: 'unique' });
 * await Room.startLink('lobby', { name: Registry.via('rooms', 'lobby') });
 * await Room.call(Registry.via('rooms', 'lobby'), 'members');
 * ```
 *
 * A registry is a named process, and each registered process is linked to it. An entry is removed when its process
 * exits. When the registry exits, so do the registered processes that do not trap exits. Unlike in the key-value store,
 * `-0` and `0` are different keys.
 *
 * A lookup on the registry's thread reads the table directly. Other operations are calls without a timeout. They reject
 * with the CallError `noproc` if the registry is not running.
 *
 * Source: Elixir 1.14, `Registry`.
 */
export class Registry {
  /**
   * Starts a registry that is linked to the caller, and resolves to its pid.
   *
   * ```ts
   * await Registry.startLink({ name: 'rooms', keys: 'unique' });
   * ```
   *
   * Source: Elixir 1.14, `Registry.start_link/1`.
   *
   * @throws StartError (rejects) `already_started`, or `start_failed` for an invalid configuration
   */
  static startLink(options: RegistryOptions, start: Omit<StartOptions, 'name'> = {}): Promise<Pid> {
    const { name } = options;
    return RegistryServer.startLink(options, { ...start, name });
  }

  /**
   * Returns the child spec of a registry. List it before the children that register with it.
   *
   * ```ts
   * const children = [Registry.childSpec({ name: 'rooms', keys: 'unique' }), Rooms.childSpec()];
   * ```
   *
   * Source: Elixir 1.14, `Registry.child_spec/1`.
   */
  static childSpec(options: RegistryOptions, child: Omit<ChildOptions, 'name'> = {}): ChildSpec {
    const { name } = options;
    return RegistryServer.childSpec(options, { id: name, ...withoutUndefined(child), name });
  }

  /**
   * Returns a server name for `start`, `call`, `cast` and `stop`. The registry must have unique keys. A server that
   * starts under this name stores `value` in its entry.
   *
   * ```ts
   * await Room.call(Registry.via('rooms', 'lobby'), 'who');
   * ```
   *
   * Source: Elixir 1.14, `{:via, Registry, {registry, key, value}}`.
   *
   * @throws `not_sendable` if the key is not a term
   */
  static via(registry: RegistryRef, key: unknown, value?: unknown): ViaName {
    return { via: registryNames, name: [registry, copyTerm(key), value] };
  }

  /**
   * Registers the calling process under a key, with an optional value.
   *
   * ```ts
   * await Registry.register('rooms', 'lobby', { seats: 4 });
   * ```
   *
   * Source: Elixir 1.14, `Registry.register/3`.
   *
   * @throws SupervisorError (rejects) `already_registered` if a unique key is taken, even by the caller. Its `pid` is
   * the owner.
   * @throws (rejects) `badarg` outside a process
   */
  static async register(registry: RegistryRef, key: unknown, value?: unknown, options?: CallerOptions): Promise<void> {
    const self = requireCaller(options, 'Registry.register');
    const answer = await callRegistry(self, registry, ['register', key, value]);
    if (!isTagged(answer, ERROR, 2)) return;
    const why = answer[1] as readonly unknown[];
    const holder = isPid(why[1]) ? why[1] : undefined;
    throw new SupervisorError(
      ALREADY_REGISTERED.name,
      'request_refused',
      'Registry.register',
      tuple2(why[0], holder),
      holder,
    );
  }

  /**
   * Removes the calling process's entries under a key, if there are any.
   *
   * ```ts
   * await Registry.unregister('rooms', 'lobby');
   * ```
   *
   * Source: Elixir 1.14, `Registry.unregister/2`.
   */
  static async unregister(registry: RegistryRef, key: unknown, options?: CallerOptions): Promise<void> {
    const self = requireCaller(options, 'Registry.unregister');
    await callRegistry(self, registry, ['unregister', key]);
  }

  /**
   * Resolves to the entries under a key, oldest first.
   *
   * ```ts
   * const [entry] = await Registry.lookup('rooms', 'lobby');
   * ```
   *
   * Source: Elixir 1.14, `Registry.lookup/2`.
   */
  static lookup(registry: RegistryRef, key: unknown, options?: CallerOptions): Promise<RegistryEntry[]> {
    return read(registry, options, ['lookup', key], (server, [, asked]) => server.lookup(asked));
  }

  /**
   * Resolves to the keys of a process. A key appears once for each entry.
   *
   * ```ts
   * await Registry.keys('rooms', self.pid); // ['lobby']
   * ```
   *
   * Source: Elixir 1.14, `Registry.keys/2`.
   */
  static keys(registry: RegistryRef, process: Pid | Self, options?: CallerOptions): Promise<unknown[]> {
    const pid = unwrapSelf(process);
    return read(registry, options, ['keys', pid], (server) => server.keysOf(pid));
  }

  /**
   * Resolves to the number of entries. The entries of a dead process count until the registry receives its exit signal.
   * That takes a moment from another thread, and never happens if the process has unlinked itself.
   *
   * ```ts
   * await Registry.count('rooms'); // 1
   * ```
   *
   * Source: Elixir 1.14, `Registry.count/1`.
   */
  static count(registry: RegistryRef, options?: CallerOptions): Promise<number> {
    // Always use a call, which queues behind the EXIT messages that the registry has not handled yet.
    return read(registry, options, ['count']);
  }

  /**
   * Changes the value of the calling process's entry under a unique key. Resolves to the new value, or to undefined if
   * the caller has no such entry.
   *
   * ```ts
   * await Registry.updateValue('rooms', 'lobby', (room: { seats: number }) => ({ ...room, seats: 5 }));
   * ```
   *
   * Source: Elixir 1.14, `Registry.update_value/3`.
   *
   * @throws (rejects) `badarg` if the registry has duplicate keys
   */
  static async updateValue<Value>(
    registry: RegistryRef,
    key: unknown,
    change: (value: Value) => Value,
    options?: CallerOptions,
  ): Promise<Value | undefined> {
    const self = requireCaller(options, 'Registry.updateValue');
    const next = (): Promise<Value | undefined> => update(self, registry, key, change);
    const updated = lastUpdates.get(self)?.then(next, next) ?? next();
    lastUpdates.set(self, updated);
    return updated;
  }

  /**
   * Calls `fn` in the caller with the entries under a key, if there are any. Use it for publish/subscribe.
   *
   * ```ts
   * await Registry.dispatch('topics', 'news', (entries) => entries.forEach(({ pid }) => send(pid, 'hello')));
   * ```
   *
   * Source: Elixir 1.14, `Registry.dispatch/4`.
   */
  static async dispatch(
    registry: RegistryRef,
    key: unknown,
    fn: (entries: readonly RegistryEntry[]) => unknown,
    options?: CallerOptions,
  ): Promise<void> {
    const entries = await Registry.lookup(registry, key, options);
    if (entries.length > 0) await fn(entries);
  }

  /**
   * Stops the registry. Registered processes that do not trap exits then exit with `shutdown`. The caller is
   * unregistered first, so it keeps running.
   *
   * ```ts
   * await Registry.stop('rooms');
   * ```
   */
  static stop(registry: RegistryRef, options?: CallerOptions): Promise<void> {
    return inProcess(options, 'Registry.stop', CALLER_OPTIONS, async (self) => {
      for (const key of await Registry.keys(registry, self.pid, { self }))
        await Registry.unregister(registry, key, { self });
      await stopServer(self, registry);
    });
  }
}

/** Serializes the updates of each process, so that an update reads what the previous update wrote. */
const lastUpdates: WeakMap<Self, Promise<unknown>> = new WeakMap();

async function update<Value>(
  self: Self,
  registry: RegistryRef,
  key: unknown,
  change: (value: Value) => Value,
): Promise<Value | undefined> {
  if (isTagged(await callRegistry(self, registry, ['whereis', key]), ERROR, 2)) throw notUnique('Registry.updateValue');
  const [entry] = await Registry.lookup(registry, key, { self });
  if (entry?.pid.equals(self.pid) !== true) return undefined;
  const value = change(entry.value as Value);
  await callRegistry(self, registry, ['update', key, value]);
  return value;
}

function nodeWhereis(registry: RegistryRef): Pid | undefined {
  return scheduler().whereis(typeof registry === 'string' ? nameAtom(registry) : registry);
}

/** Reads the table directly if the registry is on this thread, and calls the registry otherwise. */
function read<T>(
  registry: RegistryRef,
  options: CallerOptions | undefined,
  request: readonly unknown[],
  direct?: (server: RegistryServer, request: readonly unknown[]) => T,
): Promise<T> {
  const ask = async (self: Self, _outside: boolean, sent: unknown): Promise<T> => {
    const server = RegistryServer.onThisThread(self.whereis(registry));
    if (server !== undefined && direct !== undefined) {
      const found = copyTerm(direct(server, sent as typeof request)) as T;
      return withTurnBudget(self, () => found);
    }
    if (typeof registry !== 'string' && !isAtom(registry)) {
      throw invalidType('Registry', 'registry', 'the name of a registry on this node', registry);
    }
    return (await callRegistry(self, registry, sent)) as T;
  };
  return inProcess(options, 'Registry', CALLER_OPTIONS, ask, request);
}
