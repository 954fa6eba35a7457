/**
 * Detects, for one acceptor, when the lifetime of a key ends: a process exits, a node goes down, a TTL expires or
 * another key is deleted. The end is recorded as this acceptor's own observation (PROTOCOL.md, 5.1), and an erase is
 * scheduled. A periodic sweep retries the erase while the key still exists. All state here can be rebuilt from the
 * table.
 */
import {
  isDown,
  isNodeDown,
  isPid,
  type Atom,
  type Env,
  type Ref,
  type Self,
  type TimerHandle,
} from '../../../runtime/index.ts';
import { nameAtom, SteadyMap } from '../../../runtime/internal.ts';
import type { TimeSlicer } from '../../servers/time-slicing.ts';
import { KeyMap } from '../../key-map.ts';
import { isName } from '../../key.ts';
import type { Acceptor, AcceptorEffect } from '../../paxos/acceptor.ts';
import { describeBallot, sameBallot } from '../../paxos/ballot.ts';
import { hasLife } from '../../paxos/change.ts';
import { isIncarnationGone, observe } from '../../paxos/lifetimes.ts';
import type { Ballot, Bind, Key, NodeName } from '../../paxos/messages.ts';
import type { KeyTable } from '../../storage/keys/key-table.ts';
import { BoundKeys } from './bound-keys.ts';
import { MassExpiry, type Eraser } from './mass-expiry.ts';

/** The parts of an acceptor that `LifetimeWatch` uses. */
export interface AcceptorAccess {
  readonly core: Acceptor;
  /** These effects are applied when the call into the acceptor returns, or at the end of a time slice. */
  readonly effects: AcceptorEffect[];
  readonly slicer: TimeSlicer;
  /** Applies the effects now. Timer callbacks must call it. */
  applyEffects(): void;
}

const isAnyNodeDown = isNodeDown();
const isAnyDown = isDown();

/**
 * The slot widths of a hierarchical timing wheel (Varghese and Lauck, "Hashed and hierarchical timing wheels", 1987).
 * Keys that expire far in the future share the timer of a wide slot. Shortly before that slot begins, they move to
 * narrower slots.
 */
const SLOTS_MS: readonly number[] = [2 ** 20, 2 ** 11];

/** Timers use the monotonic clock. They are reset when the system clock has jumped ahead of it by this much. */
const CLOCK_JUMP_MS_MAX = 500;

/** The system times at which a key that expires at `until` is checked, earliest first. */
function checkTimesOf(until: number): number[] {
  return [...SLOTS_MS.map((widthMs) => (Math.floor(until / widthMs) - 1 / 4) * widthMs), until];
}

/**
 * Groups keys by the process, node, time or key that they are bound to. Each group has one monitor or timer, which is
 * removed with the group's last key.
 */
class OwnerGroups<Id, Watch> {
  readonly all: SteadyMap<Id, { readonly keys: BoundKeys; watch: Watch }> = new SteadyMap();
  readonly #unwatch: (watch: Watch) => void;

  constructor(unwatch: (watch: Watch) => void) {
    this.#unwatch = unwatch;
  }

  keysOf(id: Id, watch: () => Watch): BoundKeys {
    let group = this.all.get(id);
    if (group === undefined) this.all.set(id, (group = { keys: new BoundKeys(), watch: watch() }));
    return group.keys;
  }

  drop(id: Id, key: Key): void {
    const group = this.all.get(id);
    group?.keys.delete(key);
    if (group?.keys.isEmpty !== true) return;
    this.all.delete(id);
    this.#unwatch(group.watch);
  }

  /**
   * Removes and returns the keys of a group whose owner has ended. Keys that are bound to it later form a new group.
   */
  take(id: Id): BoundKeys {
    const keys = this.all.get(id)?.keys ?? new BoundKeys();
    this.all.delete(id);
    return keys;
  }

  clear(): void {
    for (const { watch } of this.all.values()) this.#unwatch(watch);
    this.all.clear();
  }
}

interface Spreader {
  /** Makes all connected members accept the chosen value of the key. */
  spread(key: Key): void;
}

export class LifetimeWatch {
  readonly #env: Env;
  readonly #self: Self;
  readonly #acceptor: AcceptorAccess;
  readonly #maintenance: Eraser & Spreader;
  readonly #pids = new OwnerGroups<string, Ref>((ref) => this.#self.demonitor(ref));
  readonly #nodes = new OwnerGroups<NodeName, Atom>((node) => this.#self.monitorNode(node, false));
  readonly #times = new OwnerGroups<number, TimerHandle>((timer) => timer.cancel());
  /** The keys that are bound to another key, grouped by that key and then by its incarnation. */
  readonly #parentKeys: Map<Key, OwnerGroups<string, Ballot>> = new KeyMap();
  readonly #overdue: OverdueKeys = new OverdueKeys();
  readonly #massExpiry: MassExpiry;
  /** The smallest difference between system time and monotonic time at which a timer was set. */
  #offsetMs = Infinity;

  constructor(env: Env, self: Self, acceptor: AcceptorAccess, maintenance: Eraser & Spreader) {
    this.#env = env;
    this.#self = self;
    this.#acceptor = acceptor;
    this.#maintenance = maintenance;
    this.#massExpiry = new MassExpiry(env, acceptor.core, maintenance, (key, life) => this.#overdue.add(key, life));
  }

  /** Watches the key's new lifetime `bind`, and stops watching its previous lifetime `before`. */
  watch(key: Key, bind: Bind | null, before: Bind | null): void {
    if (before !== null) this.#drop(key, before);
    if (bind === null) return;
    const { life, node, until } = bind;
    const pid = bind.pid ?? bind.anchor;
    if (pid !== undefined) this.#pids.keysOf(pid.key, () => this.#self.monitor(pid)).add(key, life);
    if (node !== null) this.#watchNode(key, life, node);
    if (until !== null) this.#watchTime(key, life, until);
    if (bind.key !== null) this.#watchParent(key, life, bind.key.key, bind.key.created);
  }

  /** Returns true for any DOWN or nodedown message, even if no key is bound to its subject any more. */
  onMessage(message: unknown): boolean {
    if (isAnyDown(message)) {
      const id = isPid(message.object) ? message.object.key : '';
      if (this.#pids.all.get(id)?.watch.equals(message.ref) === true) this.#onOwnerEnded(this.#pids, id);
    } else if (isAnyNodeDown(message)) this.#onOwnerEnded(this.#nodes, message[1].name);
    else return false;
    return true;
  }

  /** Must be called before a Prepare is answered, so that the promise includes any deferred observation of the key. */
  onPrepare(key: Key): void {
    this.#massExpiry.onPrepare(key);
  }

  /** Called when a value of the key is chosen or the key is purged. Keys that are bound to it may have ended. */
  onKeyChanged(key: Key): void {
    this.#checkParent(key);
  }

  /**
   * Retries failed erases. Also rechecks the keys that are bound to other keys, because a `chosen` hint may be lost.
   */
  sweep(connected: number): void {
    const { slicer, effects, core } = this.#acceptor;
    const spread = new KeyMap<true>();
    slicer.sweep(this.#overdue, this.#overdue.sweep(`${core.epoch} ${core.active} ${connected}`), ([key, life]) => {
      if (life === null || this.#maintenance.willErase(key)) return;
      const cell = this.#table.peek(key)?.cell ?? null;
      if (!hasLife(cell, life)) return this.#overdue.delete(key);
      effects.push({ kind: 'eraseSoon', key, life });
      // The erase needs a majority of observers, and other members may have missed the deletion of the parent key.
      const other = cell?.bind?.key?.key;
      if (other !== undefined && !spread.has(other) && spread.set(other, true)) this.#maintenance.spread(other);
    });
    slicer.sweep(this.#parentKeys, this.#parentKeys.keys(), (other) => this.#checkParent(other));
    this.#adjustToClockJump();
  }

  close(): void {
    this.#times.clear();
    this.#massExpiry.clear();
    if (!this.#self.signal.aborted) for (const monitored of [this.#pids, this.#nodes]) monitored.clear();
  }

  get #table(): KeyTable {
    return this.#acceptor.core.keys as KeyTable;
  }

  #onOwnerEnded<Watch>(groups: OwnerGroups<string, Watch>, id: string): void {
    const keys = groups.take(id);
    if (!this.#massExpiry.take(id, keys)) this.#observeAll(keys);
  }

  #observeAll(keys: Iterable<[Key, Ballot]>): void {
    this.#acceptor.slicer.each(keys, ([key, life]) => this.#observe(key, life));
  }

  /** Records the end of a lifetime, unless the key has received another lifetime meanwhile. */
  #observe(key: Key, life: Ballot): void {
    const { core, effects } = this.#acceptor;
    if (!hasLife(core.keys.get(key)?.cell ?? null, life)) return;
    this.#overdue.add(key, life);
    observe(core, key, life, effects);
  }

  #watchParent(key: Key, life: Ballot, other: Key, created: Ballot): void {
    const incarnations = this.#parentKeys.get(other) ?? new OwnerGroups<string, Ballot>(() => undefined);
    this.#parentKeys.set(other, incarnations);
    incarnations.keysOf(describeBallot(created), () => created).add(key, life);
    this.#checkParent(other);
  }

  #checkParent(other: Key): void {
    for (const { watch: created } of this.#parentKeys.get(other)?.all.values() ?? []) {
      if (isIncarnationGone(this.#acceptor.core, other, created)) this.#onParentGone(other, created);
    }
  }

  #onParentGone(other: Key, created: Ballot): void {
    this.#observeAll(this.#parentKeys.get(other)?.take(describeBallot(created)) ?? []);
    this.#dropParentIfUnused(other);
  }

  #dropParentIfUnused(other: Key): void {
    if (this.#parentKeys.get(other)?.all.size === 0) this.#parentKeys.delete(other);
  }

  #watchNode(key: Key, life: Ballot, node: NodeName): void {
    if (node === this.#self.node) return; // This node is up for as long as this acceptor runs.
    // A faulty peer may have stored an invalid node name. Monitoring it would crash this acceptor after every restart.
    if (!isName(node)) return this.#observe(key, life);
    if (!this.#nodes.all.has(node)) this.#self.monitorNode(nameAtom(node), true);
    this.#nodes.keysOf(node, () => nameAtom(node)).add(key, life);
  }

  /** Uses a timer even if the time has passed, so that the end is not recorded inside the step that stored the cell. */
  #watchTime(key: Key, life: Ballot, until: number): void {
    const nowMs = this.#env.systemTime();
    const atMs = checkTimesOf(until).find((moment) => moment > nowMs) ?? nowMs;
    this.#times.keysOf(atMs, () => this.#timerFor(atMs, nowMs)).add(key, life);
  }

  #timerFor(atMs: number, nowMs: number): TimerHandle {
    this.#offsetMs = Math.min(this.#offsetMs, nowMs - this.#env.now());
    return this.#env.setTimer(Math.max(0, atMs - nowMs), () => this.#onTime(atMs), true);
  }

  /** Resets the timers if the system clock was set forward or the machine was suspended. */
  #adjustToClockJump(): void {
    if (this.#env.systemTime() - this.#env.now() - this.#offsetMs < CLOCK_JUMP_MS_MAX) return;
    this.#offsetMs = Infinity;
    this.#acceptor.slicer.each([...this.#times.all], ([atMs, group]) => {
      if (group !== this.#times.all.get(atMs)) return;
      group.watch.cancel();
      group.watch = this.#timerFor(atMs, this.#env.systemTime());
    });
  }

  #onTime(atMs: number): void {
    this.#acceptor.slicer.each(this.#times.take(atMs), ([key, life]) => {
      const bind = this.#table.peek(key)?.cell?.bind;
      if (bind?.until == null || !sameBallot(bind.life, life)) return;
      if (bind.until > this.#env.systemTime()) this.#watchTime(key, life, bind.until);
      else this.#observe(key, life);
    });
    this.#acceptor.applyEffects();
  }

  #drop(key: Key, bind: Bind): void {
    const { pid, anchor, node, until, key: other } = bind;
    this.#overdue.delete(key);
    this.#massExpiry.drop(key, bind);
    const owner = pid ?? anchor;
    if (owner !== undefined) this.#pids.drop(owner.key, key);
    if (node !== null) this.#nodes.drop(node, key);
    if (until !== null) for (const atMs of checkTimesOf(until)) this.#times.drop(atMs, key);
    if (other === null) return;
    this.#parentKeys.get(other.key)?.drop(describeBallot(other.created), key);
    this.#dropParentIfUnused(other.key);
  }
}

/** The most sweeps between two attempts to erase a key. */
const RETRY_SWEEPS_MAX = 1024;

interface OverdueKey {
  readonly life: Ballot;
  /** The number of the last sweep before the end was observed. */
  readonly since: number;
}

/**
 * Keys that still exist although this member has observed the end of their lifetime. The erase is retried with
 * exponential backoff, because each attempt costs every member a write, and it keeps failing if only this member has
 * lost its connection to a live process. The member whose observation completes the majority makes its own attempt
 * (PROTOCOL.md, 5.2).
 */
class OverdueKeys {
  readonly #keys: Map<Key, OverdueKey> = new KeyMap();
  #sweeps = 0;
  #members = '';
  #changedAt = 0;

  add(key: Key, life: Ballot): void {
    this.#keys.set(key, { life, since: this.#sweeps });
  }

  delete(key: Key): void {
    this.#keys.delete(key);
  }

  clear(): void {
    this.#keys.clear();
  }

  /** Yields each key, with its lifetime if a retry is due. The backoff restarts when the connected `members` change. */
  *sweep(members: string): Generator<readonly [Key, Ballot | null]> {
    if (members !== this.#members) [this.#members, this.#changedAt] = [members, this.#sweeps];
    const sweep = (this.#sweeps += 1);
    for (const [key, { life, since }] of this.#keys) {
      const age = sweep - Math.max(since, this.#changedAt);
      const isDue = age > 0 && ((age & (age - 1)) === 0 || age % RETRY_SWEEPS_MAX === 0);
      yield [key, isDue ? life : null];
    }
  }
}
