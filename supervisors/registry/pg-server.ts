/**
 * The process of a `Pg` scope, which speaks the protocol of OTP's `pg`.
 *
 * Scopes with the same name find each other with `{discover, Scope}` and reply with `{sync, Scope, Groups}`. Each scope
 * then broadcasts `{join, Scope, Group, Pids}` and `{leave, Scope, Pids, Groups}` for its local members. Scopes monitor
 * each other, and remove the members of a scope that exits or becomes unreachable.
 */
import { innerOf, nameAtom, SteadyMap, textOf, tuple2, tuple3 } from '../../runtime/internal.ts';
import { canonicalId } from '../start/canonical-id.ts';
import {
  Exit,
  isAtom,
  isDown,
  isPid,
  isRef,
  isTagged,
  isTuple,
  tuple,
  type Atom,
  type Down,
  type Pid,
  type Ref,
} from '../../runtime/index.ts';
import { GEN_CAST, OK } from '../atoms.ts';
import { GenServer } from '../server/gen-server.ts';
import {
  Next,
  type Call,
  type CallResult,
  type CastResult,
  type From,
  type InitResult,
} from '../server/gen-server-types.ts';
import { UNKNOWN } from './call-registry.ts';
import { Groups } from './pg-groups.ts';
import { PidTable, type PidEntry } from './pid-table.ts';

const DISCOVER: Atom = nameAtom('discover');
const SYNC: Atom = nameAtom('sync');
const JOIN: Atom = nameAtom('join');
const LEAVE: Atom = nameAtom('leave');
const NODEUP: Atom = nameAtom('nodeup');
const NOT_JOINED: Atom = nameAtom('not_joined');
const NOLOCAL: Atom = nameAtom('nolocal');
const BADARG: Atom = nameAtom('badarg');
const AGAIN: Atom = nameAtom('$discover_again');

/**
 * The number of attempts to rediscover a scope that exited. A restarted Erlang scope does not discover hidden nodes.
 */
const SEARCHES = 10;
const SEARCH_DELAY_MS = 500;

interface Peer {
  readonly pid: Pid;
  readonly monitor: Ref;
  groups: Groups;
}

/** A caller of `Pg.monitor` or `Pg.monitorScope`. Its `id` is the key of the group, or `ALL_GROUPS`. */
interface Watcher extends PidEntry {
  readonly ref: Ref;
  readonly monitor: Ref;
}

/** This cannot collide with a group, because no term has an empty key. */
const ALL_GROUPS = '';

export class PgServer extends GenServer<object, Call<unknown, unknown>, unknown, unknown, string | Atom> {
  static readonly module: string = import.meta.url;
  #scope: Atom = nameAtom('pg');
  readonly #all = new Groups();
  readonly #local = new Groups();
  readonly #monitors = new SteadyMap<string, { readonly pid: Pid; readonly ref: Ref }>();
  readonly #peers = new Map<string, Peer>();
  readonly #watchers = new PidTable<Watcher>();
  readonly #watchersByRef = new Map<string, Watcher>();

  override init(scope: string | Atom): InitResult<object> {
    const { self } = this;
    this.#scope = typeof scope === 'string' ? nameAtom(scope) : scope;
    const { scheduler } = innerOf(self);
    const stop = scheduler.outside.onNodeUp((node) => scheduler.send(self.pid, self.pid, tuple2(NODEUP, node)));
    self.signal.addEventListener('abort', stop);
    scheduler.outside.connectAll();
    return Next.ok({ scope: this.#scope });
  }

  #discover(node: Atom): void {
    this.self.send(tuple2(this.#scope, node), tuple2(DISCOVER, this.self.pid));
  }

  override handleCall(request: unknown, from: From, state: object): CallResult<object, unknown> {
    return Next.reply(this.#answer(request, from[0]), state);
  }

  #answer(request: unknown, caller: Pid): unknown {
    if (request === nameAtom('which_groups')) return this.#all.names();
    if (request === nameAtom('monitor')) return tuple2(this.#watch(caller, ALL_GROUPS), this.#all.terms());
    if (!isTuple(request)) return UNKNOWN;
    const [what, subject, pids] = request;
    switch (textOf(what)) {
      case 'join_local':
        return this.#join(subject, pids);
      case 'leave_local':
        return this.#leave(subject, listOf(pids));
      case 'get_members':
        return this.#all.members(subject);
      case 'get_local_members':
        return this.#local.members(subject);
      case 'monitor':
        return tuple2(this.#watch(caller, canonicalId(subject)), this.#all.members(subject));
      case 'demonitor':
        return this.#unwatch(subject);
      default:
        return UNKNOWN;
    }
  }

  override handleCast(message: unknown, state: object): CastResult<object> {
    if (isTagged(message, SYNC, 3) && isPid(message[1]) && Array.isArray(message[2]))
      this.#sync(message[1], message[2]);
    return Next.noreply(state);
  }

  override handleInfo(message: unknown, state: object): CastResult<object> {
    if (isDown()(message)) this.#onDown(message);
    else if (isTagged(message, DISCOVER) && isPid(message[1])) this.#onDiscover(message[1]);
    else if (isTagged(message, JOIN, 4) && isPid(message[1])) this.#onJoin(message[1], message[2], listOf(message[3]));
    else if (isTagged(message, LEAVE, 4) && isPid(message[1]) && Array.isArray(message[3])) {
      this.#onLeave(message[1], listOf(message[2]), message[3]);
    } else if (isTagged(message, NODEUP, 2) && isAtom(message[1])) this.#discover(message[1]);
    else if (isTagged(message, AGAIN, 3) && isAtom(message[1]) && typeof message[2] === 'number')
      this.#searchAgain(message[1], message[2]);
    return Next.noreply(state);
  }

  // Members of this node

  #join(group: unknown, given: unknown): unknown {
    const pids = listOf(given);
    if (pids.length === 0) return Array.isArray(given) && given.length === 0 ? OK : BADARG;
    if (pids.some((pid) => pid.nodeAtom !== this.self.nodeAtom)) return NOLOCAL;
    this.#local.add(group, pids);
    for (const pid of pids) {
      if (!this.#monitors.has(pid.key)) this.#monitors.set(pid.key, { pid, ref: this.self.monitor(pid) });
    }
    this.#added(group, pids);
    this.#broadcast(tuple(JOIN, this.self.pid, group, given));
    return OK;
  }

  #leave(group: unknown, pids: readonly Pid[]): unknown {
    const left = this.#local.remove(group, pids);
    if (left.length === 0) return NOT_JOINED;
    for (const pid of left) {
      const held = this.#monitors.get(pid.key);
      if (held === undefined || this.#local.has(pid)) continue;
      this.self.demonitor(held.ref);
      this.#monitors.delete(pid.key);
    }
    this.#removed(group, left);
    this.#broadcast(tuple(LEAVE, this.self.pid, left, [group]));
    return OK;
  }

  #onLocalEnd(pid: Pid): void {
    this.#monitors.delete(pid.key);
    const left = this.#local.removePid(pid);
    if (left.length === 0) return;
    this.#all.removePid(pid);
    for (const { group, id } of left) this.#notify(LEAVE, group, [pid], id);
    const groups = left.map(({ group }) => group);
    this.#broadcast(tuple(LEAVE, this.self.pid, pid, groups));
  }

  #broadcast(message: unknown): void {
    for (const { pid } of this.#peers.values()) this.self.send(pid, message);
  }

  // Other scopes

  #onDiscover(pid: Pid): void {
    this.self.send(pid, tuple2(GEN_CAST, tuple3(SYNC, this.self.pid, this.#local.terms())));
    if (this.#peers.has(pid.key)) return;
    this.#addPeer(pid);
    this.self.send(pid, tuple2(DISCOVER, this.self.pid));
  }

  #addPeer(pid: Pid): Peer {
    const peer = { pid, monitor: this.self.monitor(pid), groups: new Groups() };
    this.#peers.set(pid.key, peer);
    return peer;
  }

  /** Replaces the peer's memberships, and notifies watchers of the differences only. */
  #sync(pid: Pid, terms: readonly unknown[]): void {
    const peer = this.#peers.get(pid.key) ?? this.#addPeer(pid);
    const before = peer.groups;
    const now = new Groups();
    for (const term of terms) if (isTuple(term)) now.add(term[0], listOf(term[1]));
    for (const { group, pids } of now.entries()) this.#added(group, without(pids, before.members(group)));
    for (const { group, pids } of before.entries()) this.#removed(group, without(pids, now.members(group)));
    peer.groups = now;
  }

  #onJoin(scope: Pid, group: unknown, pids: readonly Pid[]): void {
    const peer = this.#peers.get(scope.key);
    // The scope is no longer a peer.
    if (peer === undefined) return;
    peer.groups.add(group, pids);
    this.#added(group, pids);
  }

  #onLeave(scope: Pid, pids: readonly Pid[], groups: readonly unknown[]): void {
    const peer = this.#peers.get(scope.key);
    // A scope sends either several pids or several groups. A message with both would cost their product.
    if (peer === undefined || (pids.length > 1 && groups.length > 1)) return;
    const leaving = new Groups();
    for (const group of groups) leaving.add(group, pids);
    for (const { group, pids: all } of leaving.entries()) {
      const id = canonicalId(group);
      const left = peer.groups.remove(group, all);
      this.#all.remove(group, left);
      // Notify once for each occurrence of the group in the message.
      for (let at = 0; at < left.length; at += pids.length)
        this.#notify(LEAVE, group, left.slice(at, at + pids.length), id);
    }
  }

  #onDown({ ref, object, reason }: Down): void {
    if (!isPid(object)) return;
    for (const watcher of [...this.#watchers.withPid(object)]) this.#removeWatcher(watcher);
    if (this.#monitors.get(object.key)?.ref.equals(ref) === true) return this.#onLocalEnd(object);
    const peer = this.#peers.get(object.key);
    if (peer === undefined) return;
    this.#peers.delete(object.key);
    for (const { group, pids } of peer.groups.entries()) this.#removed(group, pids);
    if (reason !== Exit.noconnection) this.#searchLater(object.nodeAtom, SEARCHES);
  }

  #searchLater(node: Atom, left: number): void {
    this.self.sendAfter(SEARCH_DELAY_MS, this.self.pid, tuple3(AGAIN, node, left));
  }

  #searchAgain(node: Atom, left: number): void {
    const known = [...this.#peers.values()].some(({ pid }) => pid.nodeAtom === node);
    const connected = this.self.nodes().includes(node.name);
    if (known || !connected || left === 0) return;
    this.#discover(node);
    this.#searchLater(node, left - 1);
  }

  // Watchers

  #added(group: unknown, pids: readonly Pid[]): void {
    this.#all.add(group, pids);
    this.#notify(JOIN, group, pids);
  }

  #removed(group: unknown, pids: readonly Pid[]): void {
    this.#all.remove(group, pids);
    this.#notify(LEAVE, group, pids);
  }

  #notify(what: Atom, group: unknown, pids: readonly Pid[], groupId: string = canonicalId(group)): void {
    if (pids.length === 0) return;
    for (const id of [ALL_GROUPS, groupId]) {
      for (const { ref, pid } of this.#watchers.withKey(id)) this.self.send(pid, tuple(ref, what, group, [...pids]));
    }
  }

  #watch(pid: Pid, id: string): Ref {
    const watcher = { id, pid, ref: this.self.makeRef(), monitor: this.self.monitor(pid) };
    this.#watchers.add(watcher);
    this.#watchersByRef.set(watcher.ref.key, watcher);
    return watcher.ref;
  }

  #removeWatcher(watcher: Watcher): void {
    this.#watchers.delete(watcher);
    this.#watchersByRef.delete(watcher.ref.key);
  }

  #unwatch(ref: unknown): unknown {
    const watcher = isRef(ref) ? this.#watchersByRef.get(ref.key) : undefined;
    if (watcher === undefined) return false;
    this.self.demonitor(watcher.monitor);
    this.#removeWatcher(watcher);
    return OK;
  }
}

/** Returns an empty list if the value is neither a pid nor a list of pids. */
function listOf(given: unknown): readonly Pid[] {
  const all: readonly unknown[] = Array.isArray(given) ? given : [given];
  return all.every(isPid) ? all : [];
}

/** Multiset difference: each element of `taken` removes one occurrence from `pids`. */
function without(pids: readonly Pid[], taken: readonly Pid[]): Pid[] {
  const left = new Map<string, number>();
  for (const { key } of taken) left.set(key, (left.get(key) ?? 0) + 1);
  return pids.filter(({ key }) => {
    const times = left.get(key) ?? 0;
    if (times > 0) left.set(key, times - 1);
    return times === 0;
  });
}
