/**
 * The process and table of a `Registry`. A request is a list such as `['register', key, value]`, and the process that
 * sends it owns the entry.
 */
import { assertKnown, innerOf, invalidArgument, nameAtom, samePid, tuple2 } from '../../runtime/internal.ts';
import { Exit, isExit, isPid, tuple, type Atom, type Pid, type QuorateError } from '../../runtime/index.ts';
import { otpError } from '../errors.ts';
import { canonicalId } from '../start/canonical-id.ts';
import { ERROR, OK } from '../atoms.ts';
import { GenServer } from '../server/gen-server.ts';
import { PidTable, type PidEntry } from './pid-table.ts';
import {
  Next,
  type Call,
  type CallResult,
  type CastResult,
  type From,
  type InitResult,
} from '../server/gen-server-types.ts';
import { UNKNOWN } from './call-registry.ts';

/**
 * The configuration of a registry.
 *
 * Source: Elixir 1.14, the options of `Registry.start_link/1`.
 */
export interface RegistryOptions {
  /** The name of the registry on this node. */
  readonly name: string | Atom;
  /** With `unique`, a key has at most one entry. With `duplicate`, it has any number, even of the same process. */
  readonly keys: 'unique' | 'duplicate';
  /**
   * The registered names of processes that receive `{register, Registry, Key, Pid, Value}` and
   * `{unregister, Registry, Key, Pid}`. Unlike in Elixir, `unregister` is sent once per entry, and also when the
   * registered process exits. Default: none.
   */
  readonly listeners?: readonly (string | Atom)[];
}

/** A registered process and the value that it stored with its key. */
export interface RegistryEntry {
  readonly pid: Pid;
  readonly value: unknown;
}

interface KeyedEntry extends PidEntry {
  readonly key: unknown;
  value: unknown;
}

export const ALREADY_REGISTERED: Atom = nameAtom('already_registered');
const REGISTER: Atom = nameAtom('register');
const UNREGISTER: Atom = nameAtom('unregister');
/** The reply to an invalid request. Crashing instead would also end every registered process through its link. */
const REFUSED = tuple2(ERROR, nameAtom('badarg'));
const NOT_LOCAL: Atom = nameAtom('not_local');

/** The registries on this thread, by pid key. */
const servers = new Map<string, RegistryServer>();

export class RegistryServer extends GenServer<
  object,
  Call<readonly unknown[], unknown>,
  never,
  unknown,
  RegistryOptions
> {
  static readonly module: string = import.meta.url;
  readonly #entries = new PidTable<KeyedEntry>();
  #name: Atom = nameAtom('registry');
  #count = 0;
  #unique = true;
  #listeners: readonly (string | Atom)[] = [];
  /** The processes that were linked to the registry at its start. Unregistering must not remove these links. */
  #parents: readonly Pid[] = [];

  /** Returns the registry with this pid, if it runs on this thread. */
  static onThisThread(pid: Pid | undefined): RegistryServer | undefined {
    return pid === undefined ? undefined : servers.get(pid.key);
  }

  override init(options: RegistryOptions): InitResult<object> {
    assertKnown(options, { name: true, keys: true, listeners: true }, 'Registry');
    const { name, keys, listeners = [] } = options;
    if (keys !== 'unique' && keys !== 'duplicate') {
      throw invalidArgument('Registry', 'keys', "'unique' or 'duplicate'", keys);
    }
    const { self } = this;
    self.trapExit(true);
    this.#parents = self.processInfo().links;
    this.#name = typeof name === 'string' ? nameAtom(name) : name;
    this.#unique = keys === 'unique';
    this.#listeners = listeners;
    servers.set(self.pid.key, this);
    self.signal.addEventListener('abort', () => servers.delete(self.pid.key));
    return Next.ok({ name, keys });
  }

  override handleCall(request: readonly unknown[], from: From, state: object): CallResult<object, unknown> {
    return Next.reply(this.#answer(request, from[0]), state);
  }

  override handleCast(_message: never, state: object): CastResult<object> {
    return Next.noreply(state);
  }

  override handleInfo(message: unknown, state: object): CastResult<object> {
    if (isExit()(message)) this.#drop([...this.#entries.withPid((message as { pid: Pid }).pid)]);
    return Next.noreply(state);
  }

  /**
   * A link does not propagate a `normal` exit, so stop the registered processes explicitly. Otherwise they would keep
   * running without their keys.
   */
  override terminate(reason: unknown): void {
    if (reason !== Exit.normal) return;
    const pids = new Map(
      [...this.#entries.groups()].flatMap((group) => Array.from(group, ({ pid }) => [pid.key, pid])),
    );
    for (const pid of pids.values()) {
      this.self.unlink(pid);
      this.self.exit(pid, Exit.shutdown);
    }
  }

  #answer(request: readonly unknown[], caller: Pid): unknown {
    const [what, subject, value] = Array.isArray(request) ? (request as unknown[]) : [];
    switch (what) {
      case 'register':
        return this.#register(subject, caller, value);
      case 'unregister':
        return this.#unregister(subject, caller);
      case 'update':
        return this.#unique ? this.#update(subject, caller, value) : REFUSED;
      case 'lookup':
        return this.lookup(subject);
      case 'whereis':
        return this.#unique ? this.whereis(subject) : REFUSED;
      case 'keys':
        return isPid(subject) ? this.keysOf(subject) : REFUSED;
      case 'count':
        return this.#count;
      default:
        return UNKNOWN;
    }
  }

  /** Returns the owner of a unique key. A dead owner is ignored even if its EXIT has not been handled yet. */
  whereis(key: unknown): Pid | undefined {
    if (!this.#unique) throw notUnique();
    return this.#living(this.#entries.withKey(canonicalId(key)))[0]?.pid;
  }

  lookup(key: unknown): RegistryEntry[] {
    return this.#living(this.#entries.withKey(canonicalId(key))).map(({ pid, value }) => ({ pid, value }));
  }

  keysOf(pid: Pid): unknown[] {
    return Array.from(this.#entries.withPid(pid), ({ key }) => key);
  }

  #living(entries: ReadonlySet<KeyedEntry>): KeyedEntry[] {
    const { scheduler } = innerOf(this.self);
    return [...entries].filter(({ pid }) => scheduler.isAlive(pid));
  }

  #register(key: unknown, pid: Pid, value: unknown): unknown {
    if (pid.nodeAtom !== this.self.nodeAtom) return tuple2(ERROR, tuple2(NOT_LOCAL, pid));
    const id = canonicalId(key);
    if (this.#unique) {
      const [holder] = this.#entries.withKey(id);
      if (holder !== undefined) {
        if (innerOf(this.self).scheduler.isAlive(holder.pid)) {
          return tuple2(ERROR, tuple2(ALREADY_REGISTERED, holder.pid));
        }
        // Replace the entry of a dead owner. Its EXIT will then find no entry under this key.
        this.#drop([holder]);
      }
    }
    this.#entries.add({ id, key, pid, value });
    this.#count += 1;
    this.self.link(pid);
    this.#notify(tuple(REGISTER, this.#name, key, pid, value));
    return OK;
  }

  #unregister(key: unknown, pid: Pid): unknown {
    const found = [...this.#entries.withPidAndKey(pid, canonicalId(key))];
    this.#drop(found);
    const isLast = found.length > 0 && this.#entries.withPid(pid).size === 0;
    if (isLast && !this.#parents.some((one) => samePid(one, pid))) this.self.unlink(pid);
    return OK;
  }

  #update(key: unknown, pid: Pid, value: unknown): unknown {
    for (const entry of this.#entries.withPidAndKey(pid, canonicalId(key))) entry.value = value;
    return OK;
  }

  #drop(entries: readonly KeyedEntry[]): void {
    for (const entry of entries) {
      this.#entries.delete(entry);
      this.#count -= 1;
      this.#notify(tuple(UNREGISTER, this.#name, entry.key, entry.pid));
    }
  }

  #notify(message: unknown): void {
    for (const listener of this.#listeners) {
      const pid = this.self.whereis(listener);
      if (pid !== undefined) this.self.send(pid, message);
    }
  }
}

export function notUnique(operation = 'Registry.via'): QuorateError {
  return otpError('keys_not_unique', { operation });
}
