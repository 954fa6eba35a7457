/**
 * What must hold of locks after every event, by what their holders believe and by what the members' tables say: one
 * holder, tokens that grow, and the order of the queue.
 */
import type { KeyTable } from '../../../kv/storage/keys/key-table.ts';
import { compareBallots, describeBallot, isLower, sameBallot, tokenOf } from '../../../kv/paxos/ballot.ts';
import type { Ballot, Cell, KeyedEntry, Ticket } from '../../../kv/paxos/messages.ts';
import { ticketsOf } from '../../../kv/paxos/tickets.ts';
import { Violation } from '../invariants.ts';
import type { Life } from '../../../kv/testing/life.ts';
import type { LockParameters, PlannedAsk } from './lock-plan.ts';
import type { Hold, Key } from './system.ts';
import type { World } from './world.ts';

export interface Holder {
  readonly ask: PlannedAsk;
  readonly life: Life;
  readonly hold: Hold;
  /** Its process has ended. */
  readonly isOver: () => boolean;
  /** True time until which nobody else can have the lock, as the holder was told last. */
  promisedMs: number;
}

/** One who takes the lock from others: from when on, nobody knows before he has it. */
export interface Steal {
  readonly key: number;
  token: string | null;
}

interface Grant {
  readonly life: Ballot;
  readonly token: Ballot;
}

export class LockChecks {
  readonly steals: Set<Steal> = new Set();
  readonly #world: World;
  readonly #times: LockParameters['times'];
  readonly #onGranted: () => void;
  /** By the number of the lock: all that had it, in the order in which they got it. */
  readonly #holders: Map<number, Holder[]> = new Map();
  readonly #keys: Set<Key> = new Set();
  readonly #seen: WeakSet<Cell> = new WeakSet();
  readonly #grants: Map<Key, Map<string, Grant>> = new Map();
  /** Grants that a member knows of, chosen or not. */
  readonly #heardOf: Set<string> = new Set();
  /** By owner and number of a ticket, the life that it was queued with: those with another one prove no order. */
  readonly #firstLives: Map<string, Ballot> = new Map();

  /** `onGranted`: some member was told that somebody got a lock. */
  constructor(world: World, times: LockParameters['times'], onGranted: () => void) {
    this.#world = world;
    this.#times = times;
    this.#onGranted = onGranted;
  }

  onHeld(holder: Holder): void {
    const { key } = holder.ask;
    const holders = this.#holders.get(key) ?? [];
    this.#holders.set(key, holders);
    for (const other of holders) this.#compare(holder, other);
    holders.push(holder);
  }

  look(): void {
    for (const holders of this.#holders.values()) this.#exclusion(holders);
    for (const site of this.#world.sites) {
      const acceptor = this.#world.tableOf(site, this.#world.bucket);
      if (acceptor?.active !== true) continue;
      for (const [key, { cell, chosen }] of this.#entriesOf(acceptor.keys)) {
        if (cell === null || this.#seen.has(cell)) continue;
        if (chosen) this.#seen.add(cell);
        this.#queue(key, ticketsOf(cell), chosen);
      }
    }
  }

  /** Going through a table packs all that is in it: after each event that is dear, and hides faults of the unpacked. */
  #entriesOf(table: KeyTable): readonly KeyedEntry[] {
    const found: KeyedEntry[] = [];
    for (const key of this.#keys) {
      const entry = table.peek(key);
      if (entry !== undefined) found.push([key, entry]);
    }
    if (found.length === table.size) return found;
    for (const key of table.keys()) this.#keys.add(key);
    return [...table];
  }

  /** Whoever was queued first got it first. */
  finish(): void {
    if ((this.#world.parameters.locks?.steals ?? 0) > 0) return;
    for (const grants of this.#grants.values()) {
      const list = [...grants.values()];
      list.sort((a, b) => compareBallots(a.token, b.token) || compareBallots(a.life, b.life));
      for (const [i, { life, token }] of list.entries()) {
        const before = list[i - 1];
        if (before === undefined || isLower(before.life, life)) continue;
        const [first, second] = [describeBallot(life), describeBallot(before.life)];
        throw new Violation(`the ticket ${first} got the lock at ${describeBallot(token)}, after ${second} had it`);
      }
    }
  }

  /** Who has the lock now, as far as he knows and can act; those who lost it to a steal hear of it a little later. */
  #believers(holders: readonly Holder[]): readonly Holder[] {
    return holders.filter(
      (one) =>
        (one.hold.state === 'held' || one.hold.state === 'doubtful') &&
        !one.isOver() &&
        !one.life.isOver &&
        !one.life.isFrozen &&
        (one.hold.remainingMs() > 0 || this.#timersHaveRun(one.life)) &&
        !this.#isFree(one),
    );
  }

  /** Who stood still past his time acts on until his timer has run: that much is documented. */
  #timersHaveRun({ woke }: Life): boolean {
    const { stopMs, beatMs } = this.#times;
    return woke.atMs + stopMs + (woke.wasAsleep ? beatMs : 0) <= this.#world.nowMs;
  }

  /** Only its token orders it with the others. */
  #isFree({ ask, hold }: Holder): boolean {
    if (ask.isFenced) return true;
    for (const { key, token } of this.steals)
      if (key === ask.key && (token === null || token > hold.token)) return true;
    return false;
  }

  #exclusion(holders: readonly Holder[]): void {
    if (holders.length === 0) return;
    const believers = this.#believers(holders);
    for (const one of believers) one.promisedMs = this.#world.nowMs + one.hold.remainingMs() / one.life.machine.rate;
    if (believers.length <= Math.min(...believers.map(({ ask }) => ask.permits))) return;
    throw new Violation(`${believers.map(describeHolder).join(' and ')} have lock ${believers[0]?.ask.key} at once`);
  }

  /** `other` had it before. */
  #compare(holder: Holder, other: Holder): void {
    if (holder.ask.permits > 1 && other.ask.permits > 1) return;
    if (this.#isFree(holder) || this.#isFree(other)) return;
    if (holder.hold.token <= other.hold.token)
      throw new Violation(
        `${describeHolder(holder)} got a token that does not exceed the one of ${describeHolder(other)}`,
      );
    const why = String(other.hold.signal.reason);
    const wasLost =
      why.includes('no quorum') || (why.includes('taken away') && this.#world.parameters.locks?.steals === 0);
    const leftMs = other.promisedMs - this.#world.nowMs;
    if (!wasLost || leftMs <= 0) return;
    throw new Violation(
      `${describeHolder(holder)} has a lock that ${describeHolder(other)} was promised ${leftMs} ms more`,
    );
  }

  #hear(grant: string): void {
    if (this.#heardOf.has(grant)) return;
    this.#heardOf.add(grant);
    this.#onGranted();
  }

  #queue(key: Key, tickets: readonly Ticket[], isChosen: boolean): void {
    const grants = this.#grants.get(key) ?? new Map<string, Grant>();
    this.#grants.set(key, grants);
    let last: Ticket | null = null;
    for (const ticket of tickets) {
      const { life, token } = ticket;
      if (token !== null) this.#hear(`${describeBallot(life)} ${describeBallot(token)}`);
      const name = `${ticket.pid.key} ${ticket.id}`;
      const firstLife = this.#firstLives.get(name) ?? life;
      this.#firstLives.set(name, firstLife);
      if (!isChosen || !sameBallot(life, firstLife)) continue;
      if (token !== null) grants.set(describeBallot(life), { life, token });
      if (last !== null && last.token === null && (token !== null || !isLower(last.life, life)))
        throw new Violation(`the queue of a lock is out of order: ${tickets.map(describeTicket).join(', ')}`);
      last = ticket;
    }
  }
}

function describeHolder({ ask, life, hold }: Holder): string {
  return `ask ${ask.id} on ${life.machine.name} (${hold.state}, token ${hold.token})`;
}

function describeTicket({ life, token }: Ticket): string {
  return `${describeBallot(life)} ${token === null ? 'waits' : `has it since ${tokenOf(token)}`}`;
}
