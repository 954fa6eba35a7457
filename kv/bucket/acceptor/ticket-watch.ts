/**
 * What one acceptor observes of those who hold locks and wait for them (PROTOCOL.md, 10.3 and 10.4). The end of a
 * process counts at once. A node that is not heard is another matter: it may work on, so its tickets count as ended
 * only when its own clock must have told it long ago to stop. What is heard is the node's lock server: the next one
 * knows nothing of its tickets, and does not speak for them.
 */
import {
  Exit,
  isDown,
  isPid,
  type Down,
  type Env,
  type Pid,
  type Ref,
  type Self,
  type TimerHandle,
} from '../../../runtime/index.ts';
import { KeyMap } from '../../key-map.ts';
import type { AcceptorEffect } from '../../paxos/acceptor.ts';
import { sameBallot, ZERO } from '../../paxos/ballot.ts';
import { hasLife } from '../../paxos/change.ts';
import { observe } from '../../paxos/lifetimes.ts';
import { indexOfLife } from '../../paxos/lives.ts';
import type { Ballot, Cell, Key, Ticket } from '../../paxos/messages.ts';
import { ticketsOf } from '../../paxos/tickets.ts';
import type { Storage } from '../../storage/storage.ts';
import type { Table } from '../../storage/table.ts';
import type { Witness } from './witness.ts';

/** How often silence is looked for. A longer time between two looks was this thread's own standstill. */
const LOOK_MS = 10;
const LOOK_MS_MAX = 3 * LOOK_MS;
/** A node that has not been heard for so long has no ticket any more that it believes in. */
const FORGET_NODE_MS = 60_000;

const isAnyDown = isDown();

interface Watched {
  readonly key: Key;
  readonly ticket: Ticket;
  readonly life: Ballot;
  readonly owner: Owner;
  sinceMs: number;
  isOver: boolean;
  /** Too few others had observed that. Whoever completes the majority tries by himself (5.2). */
  isDisputed?: boolean;
}

/** A process with tickets of one lock server. */
interface Owner {
  readonly pid: Pid;
  readonly peer: Peer;
  readonly tickets: Set<Watched>;
  /** Null: it has ended, or the connection was lost and nothing has been heard since. */
  ref: Ref | null;
  hasEnded: boolean;
}

/** A lock server that has queued tickets. */
interface Peer {
  readonly server: Pid;
  /** That of this node sends no beats here: it counts as heard while it is monitored. Null: another, or ended. */
  ref: Ref | null;
  heardMs: number;
  /** The shortest takeover time that a ticket of it has had: after less silence none of them need be looked at. */
  leastMs: number;
  readonly owners: Set<Owner>;
  /** Those of them whose monitor ended with the connection. */
  readonly unwatched: Set<Owner>;
}

interface Shared {
  readonly env: Env;
  readonly storage: Storage;
  readonly table: Table;
}

export class TicketWatch {
  readonly #shared: Shared;
  readonly #self: Self;
  readonly #witness: Witness;
  readonly #byKey: Map<Key, readonly Watched[]> = new KeyMap();
  readonly #owners: Map<string, Owner> = new Map();
  readonly #byRef: Map<string, Owner> = new Map();
  readonly #peers: Map<string, Peer> = new Map();
  /** Runs only while this thread does: what was not heard in a standstill may have been said. */
  #clockMs = 0;
  #lookedMs: number;
  #timer: TimerHandle | null = null;
  readonly #startedMs: number;

  constructor(shared: Shared, self: Self, witness: Witness) {
    this.#shared = shared;
    this.#self = self;
    this.#witness = witness;
    this.#startedMs = this.#lookedMs = shared.env.now();
  }

  /** Is the key a lock, or was it one before this cell? */
  knows(key: Key, cell: Cell | null = null): boolean {
    return ticketsOf(cell).length > 0 || this.#byKey.has(key);
  }

  /** What was observed is filed with the key only now, before a promise has to tell it: that wakes the entry. */
  onPrepare(key: Key): void {
    const watched = this.#byKey.get(key);
    if (watched !== undefined) this.#file(key, watched, []);
  }

  /** Watches the tickets of this cell instead of those of the key's cell before. */
  watch(key: Key, cell: Cell): void {
    const before = this.#byKey.get(key) ?? [];
    let next = 0;
    const now = ticketsOf(cell).map((ticket) => {
      // they stand in the same order as before: mostly it is the next one
      const at = sameBallot(before[next]?.life ?? ZERO, ticket.life) ? next : indexOfLife(before, ticket.life);
      if (at >= 0) next = at + 1;
      return before[at] ?? this.#begin(key, ticket);
    });
    const kept = new Set(now);
    for (const one of before) if (!kept.has(one)) this.#end(one);
    if (now.length > 0) this.#byKey.set(key, now);
    else this.#byKey.delete(key);
    // the entry may have come from other members meanwhile, who do not hand on what they observed
    this.#file(
      key,
      now,
      now.some(({ isOver, isDisputed }) => isOver && isDisputed !== true) ? this.#witness.effects : [],
    );
  }

  /** Only the sweep tries again: an erase after each change of the queue would be in the way of the next. */
  onGaveUp(key: Key): void {
    for (const one of this.#byKey.get(key) ?? []) one.isDisputed = one.isOver;
  }

  #file(key: Key, watched: readonly Watched[], effects: AcceptorEffect[]): void {
    const lives = watched.filter(({ isOver }) => isOver).map(({ life }) => life);
    if (lives.length > 0) observe(this.#witness.core, key, lives, effects);
  }

  /** True when the message was the end of a process with tickets, or of this node's lock server. */
  onMessage(message: unknown): boolean {
    if (!isAnyDown(message)) return false;
    const owner = this.#byRef.get(message.ref.key);
    if (owner === undefined) return this.#onServerEnd(message);
    this.#byRef.delete(message.ref.key);
    owner.ref = null;
    const isLost = message.reason === Exit.noconnection;
    owner.hasEnded = !isLost;
    if (isLost) owner.peer.unwatched.add(owner);
    this.#witness.turns.each([...owner.tickets], (one) => {
      if (!owner.tickets.has(one)) return;
      if (!isLost || one.ticket.isFenced) this.#observe(one, isLost);
    });
    return true;
  }

  /** A beat of that lock server. What is held against its node's tickets, in the order in which it was observed. */
  heard(from: Pid): readonly Ballot[] {
    const peer = this.#peers.get(from.key);
    if (peer !== undefined) {
      this.#tick();
      peer.heardMs = this.#clockMs;
      this.#witness.turns.sweep(peer.unwatched, peer.unwatched, (owner) => this.#monitor(owner));
    }
    return this.#shared.table.doubts.get(placeOf(from))?.lives ?? [];
  }

  /** Repeats erases that did not go through. */
  sweep(upkeep: { willErase(key: Key): boolean }): void {
    this.#witness.turns.sweep(this.#byKey, this.#byKey.values(), (watched) => {
      for (const one of watched) if (!one.isOver && this.#isFormer(one.ticket)) this.#observe(one, true);
      const over = watched.find(({ isOver }) => isOver);
      if (over === undefined || upkeep.willErase(over.key)) return;
      const { key, ticket } = over;
      if (hasLife(this.#witness.core.keys.get(key)?.cell ?? null, ticket.life))
        this.#witness.effects.push({ kind: 'eraseSoon', key, life: ticket.life });
    });
    this.#witness.turns.sweep(
      this.#owners,
      this.#owners.values(),
      (owner) => owner.tickets.size === 0 && this.#forget(owner),
    );
    const { doubts } = this.#shared.table;
    const nowMs = this.#shared.env.now();
    const places = new Set([...this.#peers.values()].map(({ server }) => placeOf(server)));
    for (const [at, { atMs }] of doubts) if (nowMs - atMs > FORGET_NODE_MS && !places.has(at)) doubts.delete(at);
  }

  close(): void {
    this.#timer?.cancel();
    if (!this.#self.signal.aborted) for (const owner of [...this.#owners.values()]) this.#forget(owner);
  }

  /** A reset may bring back tickets that were released long ago, and no heartbeat speaks for those (10.11). */
  #isFormer({ life, takeoverMs }: Ticket): boolean {
    const resetEpoch = this.#witness.core.config?.resetEpoch ?? 0;
    return life.epoch < resetEpoch && this.#shared.env.now() - this.#startedMs >= takeoverMs;
  }

  #begin(key: Key, ticket: Ticket): Watched {
    const owner = this.#ownerOf(ticket);
    this.#tick();
    const watched: Watched = { key, ticket, life: ticket.life, owner, sinceMs: this.#clockMs, isOver: owner.hasEnded };
    owner.tickets.add(watched);
    owner.peer.leastMs = Math.min(owner.peer.leastMs, ticket.takeoverMs);
    this.#monitor(owner);
    if (owner.peer.ref === null) this.#lookSoon();
    return watched;
  }

  /** Its holders may not know yet: it is silent from now on, as one of another node would be. */
  #onServerEnd({ ref, object }: Down): boolean {
    const peer = isPid(object) ? this.#peers.get(object.key) : undefined;
    if (peer?.ref?.equals(ref) !== true) return false;
    this.#tick();
    peer.ref = null;
    peer.heardMs = this.#clockMs;
    this.#lookSoon();
    return true;
  }

  #lookSoon(): void {
    this.#timer ??= this.#shared.env.setTimer(LOOK_MS, this.#onTime, true);
  }

  /** Whoever gives one back soon has another: he is watched on until the next sweep. */
  #end(watched: Watched): void {
    watched.owner.tickets.delete(watched);
  }

  #forget(owner: Owner): void {
    const { peer } = owner;
    this.#owners.delete(ownerKey(owner.pid, peer.server));
    if (owner.ref !== null && this.#byRef.delete(owner.ref.key)) this.#self.demonitor(owner.ref);
    peer.owners.delete(owner);
    peer.unwatched.delete(owner);
    if (peer.owners.size > 0) return;
    this.#peers.delete(peer.server.key);
    if (peer.ref !== null) this.#self.demonitor(peer.ref);
  }

  #ownerOf({ pid, server }: Ticket): Owner {
    const key = ownerKey(pid, server);
    const known = this.#owners.get(key);
    if (known !== undefined) return known;
    let peer = this.#peers.get(server.key);
    if (peer === undefined) {
      peer = {
        server,
        ref: server.nodeAtom === this.#self.nodeAtom ? this.#self.monitor(server) : null,
        heardMs: -Infinity,
        leastMs: Infinity,
        owners: new Set(),
        unwatched: new Set(),
      };
      this.#peers.set(server.key, peer);
    }
    const owner: Owner = { pid, peer, tickets: new Set(), ref: null, hasEnded: false };
    peer.owners.add(owner);
    this.#owners.set(key, owner);
    return owner;
  }

  /** Unless it is monitored. A lost connection is told once: whoever got a ticket later asks again. */
  #monitor(owner: Owner): void {
    if (owner.ref !== null || owner.hasEnded) return;
    owner.peer.unwatched.delete(owner);
    owner.ref = this.#self.monitor(owner.pid);
    this.#byRef.set(owner.ref.key, owner);
  }

  readonly #onTime = (): void => {
    this.#timer = null;
    this.#tick();
    let isWatching = false;
    for (const peer of this.#peers.values()) {
      if (peer.ref !== null) continue;
      isWatching = true;
      if (this.#clockMs - peer.heardMs < Math.max(LOOK_MS_MAX, peer.leastMs)) continue;
      this.#witness.turns.sweep(peer, watchedOf(peer), (one) => {
        const silentMs = this.#clockMs - Math.max(peer.heardMs, one.sinceMs);
        if (!one.isOver && silentMs >= one.ticket.takeoverMs) this.#observe(one, true);
      });
    }
    if (isWatching) this.#lookSoon();
    this.#witness.carryOut();
  };

  #tick(): void {
    const nowMs = this.#shared.env.now();
    this.#clockMs += Math.min(nowMs - this.#lookedMs, LOOK_MS_MAX);
    this.#lookedMs = nowMs;
  }

  /** `isLost`: its process may live, and is told with every answer to a beat that this member has given it up. */
  #observe(watched: Watched, isLost: boolean): void {
    const { key, ticket, isOver } = watched;
    watched.isOver = true;
    if (isLost && !isOver) {
      const { env, storage, table } = this.#shared;
      const node = placeOf(ticket.pid);
      table.addDoubt(node, ticket.life, env.now());
      storage.record(table, { kind: 'doubt', node, life: ticket.life });
    }
    this.#witness.effects.push({ kind: 'eraseSoon', key, life: ticket.life });
  }
}

function* watchedOf(peer: Peer): Generator<Watched> {
  for (const { tickets } of peer.owners) yield* tickets;
}

function ownerKey(pid: Pid, server: Pid): string {
  return `${pid.key} ${server.key}`;
}

/** One run of a node. */
function placeOf({ node, creation }: Pid): string {
  return `${node} ${creation}`;
}
