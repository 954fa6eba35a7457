/**
 * A registry of processes under keys of any kind, on one node: unique keys, as names of servers, or duplicate keys, as
 * lists of subscribers.
 *
 * ```ts
 * await Registry.startLink({ name: 'rooms', keys: 'unique' });
 * await Room.startLink('lobby', { name: Registry.via('rooms', 'lobby') });
 * await Room.call(Registry.via('rooms', 'lobby'), 'members');
 * ```
 *
 * A registry is a process with a name of the node. What is registered is linked to it: an entry goes with its process,
 * and the processes go with their registry, so that a registry that is started again never misses what lives. On its
 * own thread a registry is read without a message; on others reads are calls.
 *
 * Source: Elixir 1.14, Registry.
 */
import {
  copyTerm,
  definedOf,
  givingWay,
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

/** A registry by its name on this node. */
export type RegistryRef = string | Atom;

/** What stands in a via name: the registry, the key, and the value that the entry gets. */
type ViaKey = TupleOf<readonly [RegistryRef, unknown, unknown]>;

/** The names of all registries, as `{ via }` takes them. */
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
 * Names of any term for the processes of this node. Unlike in the store, -0 is a float and so another key than 0.
 *
 * ```ts
 * await Registry.startLink({ name: 'rooms', keys: 'unique' });
 * await Room.start('lobby', { name: Registry.via('rooms', 'lobby') });
 * ```
 */
export class Registry {
  /**
   * Starts a registry, linked to the caller.
   *
   * ```ts
   * await Registry.startLink({ name: 'rooms', keys: 'unique' });
   * ```
   *
   * @throws StartError (rejects), `badarg`
   */
  static startLink(options: RegistryOptions, start: Omit<StartOptions, 'name'> = {}): Promise<Pid> {
    const { name } = options;
    return RegistryServer.startLink(options, { ...start, name });
  }

  /**
   * The spec of a registry as a child, before those that register with it.
   *
   * ```ts
   * const children = [Registry.childSpec({ name: 'rooms', keys: 'unique' }), Rooms.childSpec()];
   * ```
   */
  static childSpec(options: RegistryOptions, child: Omit<ChildOptions, 'name'> = {}): ChildSpec {
    const { name } = options;
    return RegistryServer.childSpec(options, { id: name, ...definedOf(child), name });
  }

  /**
   * A name for `start`, `call`, `cast` and `stop`, kept by a registry with unique keys. `value` goes into the entry.
   *
   * ```ts
   * await Room.call(Registry.via('rooms', 'lobby'), 'who');
   * ```
   *
   * @throws `not_sendable` for a key that is no term
   */
  static via(registry: RegistryRef, key: unknown, value?: unknown): ViaName {
    return { via: registryNames, name: [registry, copyTerm(key), value] };
  }

  /**
   * Registers the calling process.
   *
   * ```ts
   * await Registry.register('rooms', 'lobby', { seats: 4 });
   * ```
   *
   * @throws SupervisorError (rejects) `already_registered` with `pid`: a unique key has another holder, or the caller
   * has it already; CallError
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
   * Takes away the caller's entries under the key. Fine when there are none. It goes through those of the caller or
   * those of the key, whichever are fewer.
   *
   * ```ts
   * await Registry.unregister('rooms', 'lobby');
   * ```
   */
  static async unregister(registry: RegistryRef, key: unknown, options?: CallerOptions): Promise<void> {
    const self = requireCaller(options, 'Registry.unregister');
    await callRegistry(self, registry, ['unregister', key]);
  }

  /**
   * The entries under a key, oldest first.
   *
   * ```ts
   * const [entry] = await Registry.lookup('rooms', 'lobby');
   * ```
   */
  static lookup(registry: RegistryRef, key: unknown, options?: CallerOptions): Promise<RegistryEntry[]> {
    return read(registry, options, ['lookup', key], (server, [, asked]) => server.lookup(asked));
  }

  /**
   * The keys of a process, each as often as it has it.
   *
   * ```ts
   * await Registry.keys('rooms', self.pid); // ['lobby']
   * ```
   */
  static keys(registry: RegistryRef, process: Pid | Self, options?: CallerOptions): Promise<unknown[]> {
    const pid = unwrapSelf(process);
    return read(registry, options, ['keys', pid], (server) => server.keysOf(pid));
  }

  /**
   * How many entries there are. As in Elixir, those of a process count until its link tells of its end: a moment later
   * on another thread, and never if it has unlinked.
   *
   * ```ts
   * await Registry.count('rooms'); // 1
   * ```
   */
  static count(registry: RegistryRef, options?: CallerOptions): Promise<number> {
    // in its mailbox, behind the ends that it has not seen yet
    return read(registry, options, ['count']);
  }

  /**
   * Changes the value of the caller's entry under a unique key; resolves to the new one, or undefined when it has none.
   * Rejects with `badarg` where keys are `duplicate`.
   *
   * ```ts
   * await Registry.updateValue('rooms', 'lobby', (room: { seats: number }) => ({ ...room, seats: 5 }));
   * ```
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
   * Calls `fn` with the entries under a key, if there are any: publish and subscribe in one line.
   *
   * ```ts
   * await Registry.dispatch('topics', 'news', (entries) => entries.forEach(({ pid }) => send(pid, 'hello')));
   * ```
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
   * Ends the registry, and with it the processes that are registered with it and do not trap exits, with the reason
   * `shutdown`. The caller's own entries are taken out first.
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

/** Those of one process go one after the other: each reads what the one before wrote. */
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

/** From the table when it is on this thread, else by a call. */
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
      return givingWay(self, () => found);
    }
    if (typeof registry !== 'string' && !isAtom(registry)) {
      throw invalidType('Registry', 'registry', 'the name of a registry on this node', registry);
    }
    return (await callRegistry(self, registry, sent)) as T;
  };
  return inProcess(options, 'Registry', CALLER_OPTIONS, ask, request);
}
