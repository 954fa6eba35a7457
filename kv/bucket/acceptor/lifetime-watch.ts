/**
 * Watches what live cells are bound to, for one acceptor: monitors of pids, nodedown, clocks, and other keys. What it
 * sees is filed as this acceptor's own observation; the erase is asked of the upkeep, and again by a slow sweep while
 * the key is still there. It holds nothing that cannot be made again from the table.
 */
import { isDown, isNodeDown } from '../../../runtime/process/message.ts';
import type { Self } from '../../../runtime/process/self.ts';
import { nameAtom } from '../../../runtime/term/atom.ts';
import type { Pid } from '../../../runtime/term/pid.ts';
import type { Ref } from '../../../runtime/term/ref.ts';
import { sameBallot } from '../../paxos/ballot.ts';
import { hasLife } from '../../paxos/change.ts';
import { isIncarnationGone, observe } from '../../paxos/lifetimes.ts';
import type { Ballot, Cell, Key, NodeName } from '../../paxos/messages.ts';
import type { Env, TimerHandle } from '../../../runtime/env.ts';
import { isName } from '../../key.ts';
import { addTo, removeFrom } from '../../sets.ts';
import { FarKeys, readKeyGone } from './far-keys.ts';
import type { Needs } from '../partition.ts';
import type { Witness } from './witness.ts';

const isAnyNodeDown = isNodeDown();
const isAnyDown = isDown();

interface Watch {
  readonly key: Key;
  readonly life: Ballot;
  readonly owner: Owner | null;
  readonly node: NodeName | null;
  readonly otherKey: Key | null;
  readonly otherVer: Ballot | null;
  readonly moment: Moment | null;
  /** The end was observed; the erase is repeated until the key is gone. */
  isOver: boolean;
  isDropped: boolean;
}

/** A process that keys are bound to: one monitor for all of them. */
interface Owner {
  readonly pid: Pid;
  readonly ref: Ref;
  readonly watches: Set<Watch>;
}

/** A time that keys are bound to: one timer for all of them. */
interface Moment {
  readonly atMs: number;
  timer: TimerHandle;
  readonly watches: Set<Watch>;
}

export class LifetimeWatch {
  readonly #env: Env;
  readonly #self: Self;
  readonly #witness: Witness;
  readonly #watches: Map<Key, Watch> = new Map();
  readonly #byPid: Map<string, Owner> = new Map();
  readonly #byRef: Map<string, Owner> = new Map();
  readonly #byNode: Map<NodeName, Set<Watch>> = new Map();
  readonly #byKey: Map<Key, Set<Watch>> = new Map();
  readonly #byTime: Map<number, Moment> = new Map();
  readonly #over: Set<Watch> = new Set();
  readonly #far: FarKeys;

  constructor(shared: Needs<'bucket' | 'partition' | 'partitions' | 'env'>, self: Self, witness: Witness) {
    this.#env = shared.env;
    this.#self = self;
    this.#witness = witness;
    this.#far = new FarKeys(shared, self, witness.core);
  }

  /** Watches what this cell is bound to instead of what the key's cell before was bound to. */
  watch(key: Key, cell: Cell): void {
    const before = this.#watches.get(key);
    if (before !== undefined) this.#drop(before);
    const { bind } = cell;
    if (bind === null) return;
    const pid = bind.pid ?? bind.anchor;
    const watch: Watch = {
      key,
      life: bind.life,
      owner: pid === undefined ? null : this.#ownerOf(pid),
      node: bind.node,
      otherKey: bind.key?.key ?? null,
      otherVer: bind.key?.created ?? null,
      moment: bind.until === null ? null : this.#momentOf(bind.until),
      isOver: false,
      isDropped: false,
    };
    this.#watches.set(key, watch);
    watch.owner?.watches.add(watch);
    if (bind.node !== null) this.#watchNode(watch, bind.node);
    if (watch.otherKey !== null) addTo(this.#byKey, watch.otherKey, watch);
    watch.moment?.watches.add(watch);
    this.#lookAtOther(watch);
  }

  /** True when the message was about a lifetime, whether or not a watch still waits for it. */
  onMessage(message: unknown): boolean {
    if (this.#far.onMessage(message)) return true;
    const gone = readKeyGone(message);
    if (gone !== null) {
      this.#far.answered(gone.key, gone.created);
      this.#each(this.#byKey.get(gone.key), (watch) => {
        if (watch.otherVer !== null && sameBallot(watch.otherVer, gone.created)) this.#observe(watch);
      });
      return true;
    }
    if (isAnyDown(message)) {
      const owner = this.#byRef.get(message.ref.key);
      if (owner !== undefined) this.#forget(owner);
      this.#each(owner?.watches, (watch) => this.#observe(watch));
      return true;
    }
    if (!isAnyNodeDown(message)) return false;
    const node = message[1].name;
    const watches = this.#byNode.get(node);
    this.#byNode.delete(node);
    this.#each(watches, (watch) => this.#observe(watch));
    return true;
  }

  /** The key is another incarnation, a tombstone or forgotten: keys bound to it may go too. */
  onKeyChanged(key: Key): void {
    this.#far.onKeyChanged(key);
    const bound = this.#byKey.get(key);
    if (bound !== undefined) this.#each(bound, (watch) => this.#lookAtOther(watch));
  }

  /** Repeats erases that did not go through, and looks again at keys bound to keys (a hint may have been lost). */
  sweep(upkeep: { willErase(key: Key): boolean }): void {
    this.#each(this.#over, (watch) => {
      if (upkeep.willErase(watch.key)) return;
      const cell = this.#witness.core.keys.get(watch.key)?.cell ?? null;
      if (hasLife(cell, watch.life))
        this.#witness.effects.push({ kind: 'eraseSoon', key: watch.key, life: watch.life });
      else this.#drop(watch);
    });
    this.#witness.turns.each(this.#byKey.values(), (bound) =>
      this.#each(bound, (watch) => watch.isOver || this.#lookAtOther(watch)),
    );
    this.#far.sweep(this.#witness.turns);
  }

  /** The table was emptied. */
  clear(): void {
    for (const watch of [...this.#watches.values()]) this.#drop(watch);
  }

  close(): void {
    for (const { timer } of this.#byTime.values()) timer.cancel();
  }

  /** Those of them that are still watched when it is their turn. */
  #each(watches: Iterable<Watch> = [], step: (watch: Watch) => void): void {
    this.#witness.turns.each(watches, (watch) => watch.isDropped || step(watch));
  }

  #ownerOf(pid: Pid): Owner {
    const known = this.#byPid.get(pid.key);
    if (known !== undefined) return known;
    const owner: Owner = { pid, ref: this.#self.monitor(pid), watches: new Set() };
    this.#byPid.set(pid.key, owner);
    this.#byRef.set(owner.ref.key, owner);
    return owner;
  }

  /** False: it was forgotten before. */
  #forget({ pid, ref }: Owner): boolean {
    return this.#byRef.delete(ref.key) && this.#byPid.delete(pid.key);
  }

  #observe(watch: Watch): void {
    watch.isOver = true;
    this.#over.add(watch);
    observe(this.#witness.core, watch.key, watch.life, this.#witness.effects);
  }

  #lookAtOther(watch: Watch): void {
    const { otherKey, otherVer } = watch;
    if (otherKey === null || otherVer === null) return;
    if (this.#far.isFar(otherKey)) this.#far.ask(otherKey, otherVer);
    else if (isIncarnationGone(this.#witness.core, otherKey, otherVer)) this.#observe(watch);
  }

  #watchNode(watch: Watch, node: NodeName): void {
    if (node === this.#self.node) return; // while this acceptor lives, its node is up
    // whatever another node let through must not end this acceptor again and again
    if (!isName(node)) return this.#observe(watch);
    const isFirst = !this.#byNode.has(node);
    addTo(this.#byNode, node, watch);
    if (isFirst) this.#self.monitorNode(nameAtom(node), true);
  }

  #momentOf(until: number): Moment {
    const atMs = Math.max(until, this.#env.systemTime());
    const known = this.#byTime.get(atMs);
    if (known !== undefined) return known;
    // not inside the step that brought the cell
    const wait = (): TimerHandle => this.#env.setTimer(Math.max(0, atMs - this.#env.systemTime()), onTime, true);
    const onTime = (): void => {
      if (this.#env.systemTime() < atMs) return void (moment.timer = wait());
      this.#byTime.delete(atMs);
      this.#each(moment.watches, (watch) => this.#observe(watch));
      this.#witness.carryOut();
    };
    const moment: Moment = { atMs, timer: wait(), watches: new Set() };
    this.#byTime.set(atMs, moment);
    return moment;
  }

  #drop(watch: Watch): void {
    const { owner, moment } = watch;
    watch.isDropped = true;
    this.#watches.delete(watch.key);
    this.#over.delete(watch);
    moment?.watches.delete(watch);
    if (moment?.watches.size === 0 && this.#byTime.get(moment.atMs) === moment) {
      this.#byTime.delete(moment.atMs);
      moment.timer.cancel();
    }
    owner?.watches.delete(watch);
    if (owner?.watches.size === 0 && this.#forget(owner)) this.#self.demonitor(owner.ref);
    if (watch.otherKey !== null && removeFrom(this.#byKey, watch.otherKey, watch)) this.#far.drop(watch.otherKey);
    if (watch.node === null) return;
    if (removeFrom(this.#byNode, watch.node, watch)) this.#self.monitorNode(nameAtom(watch.node), false);
  }
}
