/**
 * Watches what live cells are bound to, for one acceptor: monitors of pids, nodedown, clocks, and other keys. What it
 * sees is filed as this acceptor's own observation; the erase is asked of the upkeep, and again by a slow sweep while
 * the key is still there. It holds nothing that cannot be made again from the table.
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
import type { TimeSlicer } from '../../common/time-slicing.ts';
import { KeyMap } from '../../key-map.ts';
import { isName } from '../../key.ts';
import type { Acceptor, AcceptorEffect } from '../../paxos/acceptor.ts';
import { describeBallot, sameBallot } from '../../paxos/ballot.ts';
import { hasLife } from '../../paxos/change.ts';
import { isIncarnationGone, observe } from '../../paxos/lifetimes.ts';
import type { Ballot, Bind, Key, NodeName } from '../../paxos/messages.ts';
import type { KeyTable } from '../../storage/keys/key-table.ts';
import { BoundKeys } from './bound-keys.ts';
import { MassEnds, type Eraser } from './mass-ends.ts';

/** The parts of an acceptor that `LifetimeWatch` uses. */
export interface AcceptorAccess {
  readonly core: Acceptor;
  /** These effects are carried out when the call into the acceptor returns, or at the end of a time slice. */
  readonly effects: AcceptorEffect[];
  readonly slicer: TimeSlicer;
  /** Carries out the effects now. Timer callbacks must call it. */
  carryOut(): void;
}

const isAnyNodeDown = isNodeDown();
const isAnyDown = isDown();

/**
 * Keys whose time is far off wait together, in the widest of these slots that is still to come, and are sorted into
 * narrower ones a little before it begins (Varghese and Lauck, "Hashed and hierarchical timing wheels", 1987).
 */
const SLOTS_MS: readonly number[] = [2 ** 20, 2 ** 11];

/** Timers go by elapsed time: they are set anew when the system's clock has got ahead of that by so much. */
const AHEAD_MS_MAX = 500;

/** When a key of that time is looked at, the earliest first. */
function momentsOf(until: number): number[] {
  return [...SLOTS_MS.map((widthMs) => (Math.floor(until / widthMs) - 1 / 4) * widthMs), until];
}

/** What keys are bound to, of one kind: each is watched once, for as long as it has any. */
class Causes<Id, Watch> {
  readonly all: SteadyMap<Id, { readonly keys: BoundKeys; watch: Watch }> = new SteadyMap();
  readonly #unwatch: (watch: Watch) => void;

  constructor(unwatch: (watch: Watch) => void) {
    this.#unwatch = unwatch;
  }

  keysOf(id: Id, watch: () => Watch): BoundKeys {
    let cause = this.all.get(id);
    if (cause === undefined) this.all.set(id, (cause = { keys: new BoundKeys(), watch: watch() }));
    return cause.keys;
  }

  drop(id: Id, key: Key): void {
    const cause = this.all.get(id);
    cause?.keys.delete(key);
    if (cause?.keys.isEmpty !== true) return;
    this.all.delete(id);
    this.#unwatch(cause.watch);
  }

  /** It has ended. What is bound to it from now on is watched anew. */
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
  readonly #upkeep: Eraser & Spreader;
  readonly #pids = new Causes<string, Ref>((ref) => this.#self.demonitor(ref));
  readonly #nodes = new Causes<NodeName, Atom>((node) => this.#self.monitorNode(node, false));
  readonly #times = new Causes<number, TimerHandle>((timer) => timer.cancel());
  /** The incarnations of other keys. */
  readonly #others: Map<Key, Causes<string, Ballot>> = new KeyMap();
  readonly #over: OverdueKeys = new OverdueKeys();
  readonly #masses: MassEnds;
  /** System time less elapsed time: the least at which a timer was set. */
  #offsetMs = Infinity;

  constructor(env: Env, self: Self, acceptor: AcceptorAccess, upkeep: Eraser & Spreader) {
    this.#env = env;
    this.#self = self;
    this.#acceptor = acceptor;
    this.#upkeep = upkeep;
    this.#masses = new MassEnds(env, acceptor.core, upkeep, (key, life) => this.#over.add(key, life));
  }

  /** Watches what the key is bound to instead of what it was bound to before. */
  watch(key: Key, bind: Bind | null, before: Bind | null): void {
    if (before !== null) this.#drop(key, before);
    if (bind === null) return;
    const { life, node, until } = bind;
    const pid = bind.pid ?? bind.anchor;
    if (pid !== undefined) this.#pids.keysOf(pid.key, () => this.#self.monitor(pid)).add(key, life);
    if (node !== null) this.#watchNode(key, life, node);
    if (until !== null) this.#watchTime(key, life, until);
    if (bind.key !== null) this.#watchOther(key, life, bind.key.key, bind.key.created);
  }

  /** True when the message was about a lifetime, whether or not a key still waits for it. */
  onMessage(message: unknown): boolean {
    if (isAnyDown(message)) {
      const id = isPid(message.object) ? message.object.key : '';
      if (this.#pids.all.get(id)?.watch.equals(message.ref) === true) this.#onEnd(this.#pids, id);
    } else if (isAnyNodeDown(message)) this.#onEnd(this.#nodes, message[1].name);
    else return false;
    return true;
  }

  /** Before a Prepare is answered: what was observed of the key has to be in the promise. */
  onPrepare(key: Key): void {
    this.#masses.onPrepare(key);
  }

  /** The key is another incarnation, a tombstone or forgotten: keys bound to it may go too. */
  onKeyChanged(key: Key): void {
    this.#lookAtOther(key);
  }

  /** Repeats erases that did not go through, and looks again at keys bound to keys (a hint may have been lost). */
  sweep(connected: number): void {
    const { slicer, effects, core } = this.#acceptor;
    const spread = new KeyMap<true>();
    slicer.sweep(this.#over, this.#over.sweep(`${core.epoch} ${core.active} ${connected}`), ([key, life]) => {
      if (life === null || this.#upkeep.willErase(key)) return;
      const cell = this.#table.peek(key)?.cell ?? null;
      if (!hasLife(cell, life)) return this.#over.delete(key);
      effects.push({ kind: 'eraseSoon', key, life });
      // those who have to agree may have missed the end of the other key
      const other = cell?.bind?.key?.key;
      if (other !== undefined && !spread.has(other) && spread.set(other, true)) this.#upkeep.spread(other);
    });
    slicer.sweep(this.#others, this.#others.keys(), (other) => this.#lookAtOther(other));
    this.#followClock();
  }

  close(): void {
    this.#times.clear();
    this.#masses.clear();
    if (!this.#self.signal.aborted) for (const monitored of [this.#pids, this.#nodes]) monitored.clear();
  }

  get #table(): KeyTable {
    return this.#acceptor.core.keys as KeyTable;
  }

  #onEnd<Watch>(causes: Causes<string, Watch>, id: string): void {
    const keys = causes.take(id);
    if (!this.#masses.take(id, keys)) this.#observeAll(keys);
  }

  #observeAll(keys: Iterable<[Key, Ballot]>): void {
    this.#acceptor.slicer.each(keys, ([key, life]) => this.#observe(key, life));
  }

  /** Unless it has another lifetime by now. */
  #observe(key: Key, life: Ballot): void {
    const { core, effects } = this.#acceptor;
    if (!hasLife(core.keys.get(key)?.cell ?? null, life)) return;
    this.#over.add(key, life);
    observe(core, key, life, effects);
  }

  #watchOther(key: Key, life: Ballot, other: Key, created: Ballot): void {
    const incarnations = this.#others.get(other) ?? new Causes<string, Ballot>(() => undefined);
    this.#others.set(other, incarnations);
    incarnations.keysOf(describeBallot(created), () => created).add(key, life);
    this.#lookAtOther(other);
  }

  #lookAtOther(other: Key): void {
    for (const { watch: created } of this.#others.get(other)?.all.values() ?? []) {
      if (isIncarnationGone(this.#acceptor.core, other, created)) this.#onOtherGone(other, created);
    }
  }

  #onOtherGone(other: Key, created: Ballot): void {
    this.#observeAll(this.#others.get(other)?.take(describeBallot(created)) ?? []);
    this.#forgetIfFree(other);
  }

  #forgetIfFree(other: Key): void {
    if (this.#others.get(other)?.all.size === 0) this.#others.delete(other);
  }

  #watchNode(key: Key, life: Ballot, node: NodeName): void {
    if (node === this.#self.node) return; // while this acceptor lives, its node is up
    // whatever another node let through must not end this acceptor again and again
    if (!isName(node)) return this.#observe(key, life);
    if (!this.#nodes.all.has(node)) this.#self.monitorNode(nameAtom(node), true);
    this.#nodes.keysOf(node, () => nameAtom(node)).add(key, life);
  }

  /** By a timer also when it is over: not inside the step that brought the cell. */
  #watchTime(key: Key, life: Ballot, until: number): void {
    const nowMs = this.#env.systemTime();
    const atMs = momentsOf(until).find((moment) => moment > nowMs) ?? nowMs;
    this.#times.keysOf(atMs, () => this.#timerFor(atMs, nowMs)).add(key, life);
  }

  #timerFor(atMs: number, nowMs: number): TimerHandle {
    this.#offsetMs = Math.min(this.#offsetMs, nowMs - this.#env.now());
    return this.#env.setTimer(Math.max(0, atMs - nowMs), () => this.#onTime(atMs), true);
  }

  /** The clock may have been set ahead, or the machine has slept. */
  #followClock(): void {
    if (this.#env.systemTime() - this.#env.now() - this.#offsetMs < AHEAD_MS_MAX) return;
    this.#offsetMs = Infinity;
    this.#acceptor.slicer.each([...this.#times.all], ([atMs, cause]) => {
      if (cause !== this.#times.all.get(atMs)) return;
      cause.watch.cancel();
      cause.watch = this.#timerFor(atMs, this.#env.systemTime());
    });
  }

  #onTime(atMs: number): void {
    this.#acceptor.slicer.each(this.#times.take(atMs), ([key, life]) => {
      const bind = this.#table.peek(key)?.cell?.bind;
      if (bind?.until == null || !sameBallot(bind.life, life)) return;
      if (bind.until > this.#env.systemTime()) this.#watchTime(key, life, bind.until);
      else this.#observe(key, life);
    });
    this.#acceptor.carryOut();
  }

  #drop(key: Key, bind: Bind): void {
    const { pid, anchor, node, until, key: other } = bind;
    this.#over.delete(key);
    this.#masses.drop(key, bind);
    const owner = pid ?? anchor;
    if (owner !== undefined) this.#pids.drop(owner.key, key);
    if (node !== null) this.#nodes.drop(node, key);
    if (until !== null) for (const atMs of momentsOf(until)) this.#times.drop(atMs, key);
    if (other === null) return;
    this.#others.get(other.key)?.drop(describeBallot(other.created), key);
    this.#forgetIfFree(other.key);
  }
}

/** The most sweeps between two attempts to erase a key. */
const RETRY_SWEEPS_MAX = 1024;

interface Ended {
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
  readonly #keys: Map<Key, Ended> = new KeyMap();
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
