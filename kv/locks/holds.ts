/**
 * The tickets of a node's processes: queued, granted, given back. Everything here is tried again until it is decided,
 * so that a lock is never left to somebody who does not know of it.
 */
import type { Pid, Self, TimerHandle } from '../../runtime/index.ts';
import type { Settled } from '../bucket/requests.ts';
import type { LockDesk, Needs } from '../bucket/context.ts';
import { describeBallot, isLower, maxBallot, ZERO } from '../paxos/ballot.ts';
import { newestChange } from '../paxos/change.ts';
import type { Ballot, Cell, Key, Ticket } from '../paxos/messages.ts';
import { acquireStep, grantedAt, holdersOf, isTicketOf, renewStep, ticketsOf } from '../paxos/tickets.ts';
import { Turns } from '../server/turns.ts';
import { Changes, leaveStep, type Part, type Parts } from './changes.ts';
import { Losers } from './deaf.ts';
import { Drain, untilOut } from './drain.ts';
import { Entries } from './entries.ts';
import {
  createEntry,
  heldEvent,
  isMeant,
  isNewsOf,
  isOfAny,
  isSameTurn,
  newsOfLeft,
  refusalOf,
  takeTicket,
  ticketIn,
  ticketWish,
  type Entry,
} from './entry.ts';
import { Heartbeat, type Beaters } from './heartbeat.ts';
import {
  ALL,
  holdTerm,
  noticeTerm,
  type AcquireCast,
  type HoldEvent,
  type LossReason,
  type Notice,
} from './messages.ts';
import type { Beating } from './pulse.ts';
import { Queues } from './queues.ts';
import { Retries } from './retries.ts';
import { marginMs, type LockTimes } from './times.ts';
import { WaitingRoom } from './waiting-room.ts';

/** Who waits is told when it is his turn; this is for what was lost with a node that told it. */
const LOOK_MS = 5000;
const RELEASED: HoldEvent = { kind: 'released' };

type Shared = Needs<'bucket' | 'env' | 'acceptor' | 'proposer'>;

export class Holds implements LockDesk, Beaters, Parts {
  readonly heartbeat: Heartbeat;
  readonly marginMs: number;
  readonly #shared: Shared;
  readonly #self: Self;
  readonly #times: LockTimes;
  readonly #entries: Entries = new Entries();
  readonly losers: Losers = new Losers();
  readonly #room: WaitingRoom;
  readonly #queues: Queues;
  readonly #retries: Retries<Entry>;
  readonly #changes: Changes;
  readonly #turns: Turns;
  #look: TimerHandle | null = null;
  /** Null: the node does not stop. */
  #drain: Drain | null = null;

  constructor(shared: Shared, self: Self, times: LockTimes) {
    this.#shared = shared;
    this.#self = self;
    this.#times = times;
    this.marginMs = marginMs(times);
    this.heartbeat = new Heartbeat(shared, self, times, this);
    this.#queues = new Queues(shared, self);
    this.#retries = new Retries(shared.env, this.#queues, (entry) => this.#changes.want(entry));
    this.#turns = new Turns(shared.env, self.signal);
    this.#room = new WaitingRoom(this.#entries, this.#turns.next);
    this.#changes = new Changes(shared.env, this.#entries, this.#queues, this);
  }

  get size(): number {
    return this.#entries.size;
  }

  acquire(wish: AcquireCast): void {
    if (this.#drain?.refuses(wish) === true) return this.#tell(wish, RELEASED);
    if (!this.#room.keeps(wish)) this.#enter(wish);
  }

  readonly #enter = (wish: AcquireCast): void => {
    const entry = createEntry(wish, this.heartbeat.now(), this.#shared.env.systemTime());
    this.#entries.add(entry);
    this.heartbeat.start();
    this.#look ??= this.#shared.env.setTimer(LOOK_MS, this.#onLook, true);
    this.#changes.want(entry);
  };

  /** The node stops: see drain.ts. */
  drain(isFinal: boolean, onDrained: () => void): void {
    this.#drain = new Drain(this.#entries, isFinal, this.#drain, onDrained);
    if (isFinal) for (const wish of this.#room.removeAll()) this.#tell(wish, RELEASED);
    for (const entry of this.#entries) {
      if (entry.phase === 'held') this.#tell(entry.wish, { kind: 'ending' });
      else if (this.#drain.refuses(entry.wish)) this.#end(entry);
    }
    this.#drain.look();
  }

  /** Also for one that still waits. */
  release(which: { readonly pid: Pid; readonly id: number }): void {
    this.losers.forget(which);
    const entry = this.#entries.get(which);
    if (entry !== undefined) return this.#end(entry);
    const wish = this.#room.remove(which);
    if (wish !== undefined) this.#tell(wish, RELEASED);
  }

  #tell({ client, id }: AcquireCast, event: HoldEvent): void {
    this.#self.send(client, holdTerm(id, event));
  }

  /** For a thread that stood still: what is over is told before it is answered. */
  check(client: Pid): void {
    this.heartbeat.check();
    this.#self.send(client, holdTerm(ALL, { kind: 'checked', atMs: this.#shared.env.systemTime() }));
  }

  /** The process has ended: its tickets are free. */
  onEnded(pid: Pid): void {
    this.heartbeat.forgetClient(pid);
    this.#room.removeAll(pid);
    this.#turns.each(this.#entries.ofPid(pid), (entry) => this.#end(entry, true));
  }

  onNotice({ kind, key, ticket }: Notice): void {
    const { nodeAtom: node } = ticket.pid;
    if (node !== this.#self.nodeAtom) {
      // whoever sent it cannot reach that node, and asked all members
      if (this.#self.nodes().includes(node.name)) this.#notify(kind, key, [ticket]);
      return;
    }
    for (const entry of this.#entries.ofKey(key)) {
      if (!isTicketOf(ticket, entry.wish.pid, entry.wish.id)) continue;
      if (entry.phase === 'asking') entry.changed = maxBallot(entry.changed, ticket.life);
      else if (!isSameTurn(entry, ticket))
        continue; // it was under way for long, and the ticket is another one now
      else if (kind === 'granted') this.#grant(entry, ticket);
      else if (entry.phase === 'waiting') this.#askAnew(entry);
      else this.#lose(entry, 'stolen');
    }
  }

  /** The members know this cell to be chosen. */
  onLearned(key: Key, cell: Cell): void {
    const entries = this.#entries.ofKey(key);
    if (entries.size === 0) return;
    const tickets = new Map(ticketsOf(cell).map((ticket) => [this.#entries.get(ticket), ticket]));
    for (const entry of entries) {
      const ticket = tickets.get(entry);
      if (!isNewsOf(entry, ticket, cell)) continue;
      if (ticket !== undefined) this.#grant(entry, ticket);
      else if (entry.phase === 'held') this.#lose(entry, 'stolen');
      else this.#askAnew(entry);
    }
  }

  onErased(key: Key, cell: Cell): void {
    this.#notify('granted', key, grantedAt(ticketsOf(cell), newestChange(cell)));
  }

  onDoubted(lives: readonly Ballot[], doubt: (one: Beating) => void): void {
    const named = new Set(lives.map(describeBallot));
    for (const entry of this.#entries) {
      if (!isMeant(entry, named)) continue;
      doubt(entry);
      if (!entry.isDoubtful) this.onDoubtful(entry);
      if (entry.phase === 'held') this.#retries.add(entry);
    }
  }

  onDoubtful(entry: Entry): void {
    const leftMs = this.heartbeat.leftMs(entry);
    const news = newsOfLeft(entry, leftMs, this.#times);
    if (news !== null) this.#tell(entry.wish, news);
    if (entry.phase === 'held' && entry.doubters !== null && !entry.isDoubtful) this.heartbeat.promiseAtMost(leftMs);
  }

  onOverdue(): number {
    let nextMs = Infinity;
    for (const entry of this.#entries) {
      if (entry.phase !== 'held' && entry.phase !== 'ending') continue;
      const leftMs = this.heartbeat.leftMs(entry);
      if (leftMs > 0) nextMs = Math.min(nextMs, leftMs);
      else if (entry.phase === 'held') this.#lose(entry, 'silence');
      // it is given back when a quorum is there again, and over now: nobody has to wait for that
      else this.#tell(entry.wish, RELEASED);
    }
    return nextMs;
  }

  /**
   * Nobody here has a lock any more. Resolves when the members know that, or cannot be told soon: what is left in a
   * queue would hold up the others until they take this node for lost.
   */
  async stop(): Promise<void> {
    for (const entry of this.#entries) this.#lose(entry, 'stopped');
    await untilOut(this.#entries, this.#shared, this.#times.stopMs);
  }

  close(): void {
    this.heartbeat.stop();
    this.#retries.stop();
    this.#look?.cancel();
    this.#entries.clear();
  }

  #end(entry: Entry, isOneOfMany = false): void {
    if (entry.phase === 'ending') return;
    const isHeld = entry.phase === 'held';
    entry.phase = 'ending';
    if (!entry.isSent) {
      this.#drop(entry);
      this.#tell(entry.wish, RELEASED);
    } else if (isHeld && isOneOfMany) this.#retries.soon(entry);
    else this.#changes.want(entry, isHeld);
    this.#drain?.look();
  }

  #lose(entry: Entry, reason: LossReason): void {
    if (entry.phase === 'ending') return;
    const isHeld = entry.phase === 'held';
    if (isHeld || reason === 'stopped') this.#tell(entry.wish, { kind: 'lost', reason });
    if (!isHeld || reason === 'stolen') this.#end(entry, true);
    // whoever works under it may take so long to stop, and until then nobody else may have it
    else {
      entry.phase = 'ending';
      entry.isStopping = true;
      this.#drain?.look();
    }
    if (!isHeld) return;
    const keepMs = reason === 'silence' ? this.heartbeat.promisedMs() - this.#times.stopMs : 0;
    this.losers.stop(this.#self, entry.wish, this.#times, () => this.#onStopped(entry, keepMs));
  }

  #onStopped(entry: Entry, keepMs = 0): void {
    if (keepMs > 0) return void this.#shared.env.setTimer(keepMs, () => this.#onStopped(entry), true);
    entry.isStopping = false;
    if (this.#entries.get(entry.wish) !== undefined) this.#retries.soon(entry);
  }

  #grant(entry: Entry, ticket: Ticket): void {
    if (entry.phase === 'held' || entry.phase === 'ending' || ticket.token === null) return;
    entry.ticket = ticket;
    this.heartbeat.noticeSleep();
    const leftMs = this.heartbeat.leftMs(entry);
    // it comes too late: the others are about to give it to the next one
    if (leftMs <= 0) return this.#askAnew(entry);
    // or they have, and those who answer now do not know it
    if (ticket.life.epoch < this.heartbeat.epoch) return this.#askAnew(entry, entry.phase === 'waiting');
    entry.phase = 'held';
    this.#tell(entry.wish, heldEvent(entry, ticket.token, this.#times, this.#shared.env.systemTime()));
    this.onDoubtful(entry);
    this.heartbeat.fence(entry.wish.client, leftMs);
    if (entry.doubters !== null) this.#retries.add(entry);
    this.#room.open(entry.wish.key, this.#enter);
  }

  /** Its ticket gets another life when it is still there, and else another place. */
  #askAnew(entry: Entry, isUrgent = false): void {
    entry.phase = 'asking';
    this.#tryAgain(entry, isUrgent);
  }

  takeOut(key: Key, gone: readonly Entry[], late: readonly Entry[]): Part {
    const isGone = (ticket: Ticket): boolean => isOfAny(ticket, gone);
    for (const entry of late) entry.hasMadeWay = true;
    const onDecided: Part['onDecided'] = ({ before, after, ballot }, isOvertaken) => {
      const wereThere = before.filter(isGone).length === gone.length;
      for (const entry of gone) this.#drop(entry);
      for (const entry of late) if (entry.phase === 'waiting' && !ticketIn(after, entry)) this.#askAnew(entry);
      this.#notify('granted', key, grantedAt(after, ballot));
      // only then: a program may end when it has released its lock
      const tell = (): void => gone.forEach(({ wish }) => this.#tell(wish, RELEASED));
      // when others took one out they may not have told the next one
      if (isOvertaken || !wereThere) this.#readAndTell(key, tell);
      else tell();
    };
    return { step: leaveStep(isGone, (one) => isOfAny(one, late), this.#shared.env.systemTime()), onDecided };
  }

  ask(entry: Entry): Part {
    const { key, manner } = entry.wish;
    const startedMs = this.heartbeat.now();
    const wasStale = entry.isStale;
    entry.isStale = false;
    entry.isSent = true;
    const onDecided: Part['onDecided'] = ({ before, after }, isOvertaken) => {
      const ticket = ticketIn(after, entry);
      if (manner === 'steal' && !ticketIn(before, entry)) this.#notify('robbed', key, holdersOf(before));
      if (entry.phase !== 'asking') return this.#changes.want(entry);
      if (ticket === undefined) {
        this.#tell(entry.wish, { kind: 'unavailable', why: 'taken' });
        // an earlier try may still queue it
        return wasStale ? this.#end(entry) : this.#drop(entry);
      }
      if (takeTicket(entry, ticket, startedMs)) this.heartbeat.forget(entry);
      // the answer is old: it may be its turn already, or taken away again
      const isOld = isOvertaken || !isLower(entry.changed, ticket.life) || entry.isStale;
      entry.changed = ZERO;
      if (isOld) this.#changes.want(entry);
      else if (ticket.token !== null) this.#grant(entry, ticket);
      else entry.phase = 'waiting';
    };
    return { step: acquireStep(ticketWish(entry, this.#self.pid, this.#times), manner, wasStale), onDecided };
  }

  /** Members have given its ticket up: with another life it counts for them again. */
  renew(entry: Entry): Part {
    const { pid, id } = entry.wish;
    const startedMs = this.heartbeat.now();
    entry.isStale = false;
    const onDecided: Part['onDecided'] = ({ after }) => {
      if (entry.phase !== 'held' || entry.isStale) return this.#changes.want(entry);
      const ticket = ticketIn(after, entry);
      if (ticket === undefined) return this.#lose(entry, 'silence');
      if (takeTicket(entry, ticket, startedMs)) this.heartbeat.forget(entry);
      this.onDoubtful(entry);
    };
    return { step: renewStep(pid, id), onDecided };
  }

  onUndecided(entry: Entry, kind: Settled['kind']): void {
    const refusal = refusalOf(entry, kind);
    if (refusal === null) return this.#tryAgain(entry);
    this.#tell(entry.wish, refusal);
    this.#end(entry); // it may be in the queue all the same
  }

  #tryAgain(entry: Entry, isUrgent = false): void {
    entry.isStale = true;
    if (isUrgent) this.#retries.soon(entry);
    else this.#retries.add(entry);
  }

  readonly #onLook = (): void => {
    this.#look = null;
    this.#turns.sweep(this.#entries, this.#entries.byKey, ([key, entries]) => {
      if ([...entries].some(({ phase }) => phase === 'waiting')) this.#readAndTell(key);
    });
    if (this.#entries.size > 0) this.#look = this.#shared.env.setTimer(LOOK_MS, this.#onLook, true);
  };

  /** For when it is not known who was told. */
  #readAndTell(key: Key, done: () => void = () => undefined): void {
    this.#queues.read(key, (settled) => {
      if (settled.kind === 'ok' && settled.cell !== null) {
        this.onLearned(key, settled.cell);
        this.#notify('granted', key, holdersOf(ticketsOf(settled.cell)));
      } else if (settled.kind === 'ok')
        for (const entry of this.#entries.ofKey(key)) if (entry.phase === 'waiting') this.#askAnew(entry);
      done();
    });
  }

  #notify(kind: Notice['kind'], key: Key, tickets: readonly Ticket[]): void {
    for (const ticket of tickets) {
      const { nodeAtom: node } = ticket.pid;
      if (node === this.#self.nodeAtom) this.onNotice({ kind, key, ticket });
      else this.heartbeat.sendTo(node, noticeTerm(kind, key, ticket));
    }
  }

  #drop(entry: Entry): void {
    this.#entries.delete(entry);
    this.#retries.delete(entry);
    this.heartbeat.forget(entry);
    this.#room.open(entry.wish.key, this.#enter);
  }
}
