/** What a node knows of one ticket of its processes. */
import type { Pid } from '../../runtime/index.ts';
import type { Settled } from '../bucket/requests.ts';
import { describeBallot, isLower, sameBallot, tokenOf, ZERO } from '../paxos/ballot.ts';
import { newestChange } from '../paxos/change.ts';
import type { Ballot, Cell, Ticket } from '../paxos/messages.ts';
import { isTicketOf, type Wish } from '../paxos/tickets.ts';
import type { AcquireCast, HoldEvent } from './messages.ts';
import type { Beating } from './pulse.ts';
import { fencedTakeoverMs, isLittleLeft, leastLeftMs, type LockTimes } from './times.ts';

/** `asking`: its ticket is being queued. `ending`: the ticket is being taken out. */
type Phase = 'asking' | 'waiting' | 'held' | 'ending';

export interface Entry extends Beating {
  readonly wish: AcquireCast;
  readonly queuedMs: number;
  phase: Phase;
  ticket: Ticket | null;
  /** Members may have heard of it. */
  isSent: boolean;
  lastChange: { readonly beganMs: number; readonly tookMs: number } | null;
  /** It has left its place to those behind it, as its time was nearly up. */
  hasMadeWay: boolean;
  /** It is lost, and its holder may still be at work: nothing takes it out of the queue yet. */
  isStopping: boolean;
  /**
   * The newest life of its ticket that was granted or robbed while it was being queued. What became of a former one
   * does not count: two who steal would rob each other for ever.
   */
  changed: Ballot;
  /** A member may have given up a life of its ticket that this node does not know of: it needs another one. */
  isStale: boolean;
  /** Its holder was told that it may be lost soon. */
  isDoubtful: boolean;
  /** Nobody answered whether it took the lock away from others. */
  mayHaveStolen: boolean;
}

/** `nowMs` is before the first change that may queue it. */
export function createEntry(wish: AcquireCast, nowMs: number, queuedMs: number): Entry {
  return {
    wish,
    queuedMs,
    phase: 'asking',
    ticket: null,
    isSent: false,
    lastChange: null,
    hasMadeWay: false,
    isStopping: false,
    changed: ZERO,
    isStale: false,
    isDoubtful: false,
    mayHaveStolen: false,
    sinceMs: nowMs,
    doubters: null,
  };
}

export function ticketIn(tickets: readonly Ticket[], { wish }: Entry): Ticket | undefined {
  return tickets.find((ticket) => isTicketOf(ticket, wish.pid, wish.id));
}

export function isOfAny(ticket: Ticket, entries: readonly Entry[]): boolean {
  return entries.some(({ wish }) => isTicketOf(ticket, wish.pid, wish.id));
}

/** What its ticket is to say in the queue. */
export function ticketWish({ wish, queuedMs }: Entry, server: Pid, times: LockTimes): Wish {
  const { pid, id, permits, isFenced } = wish;
  const takeoverMs = isFenced ? fencedTakeoverMs(times) : times.takeoverMs;
  return { pid, server, id, permits, takeoverMs, isFenced, sinceMs: queuedMs };
}

/**
 * What to tell when a change of its queue was not decided. Null: it is tried again. Who does not want to wait for the
 * lock does not want to wait for a quorum.
 */
export function refusalOf(entry: Entry, settled: Settled['kind']): HoldEvent | null {
  const { manner } = entry.wish;
  const isUndone = settled === 'no_quorum';
  if (!isUndone) entry.mayHaveStolen = manner === 'steal';
  if (entry.phase !== 'asking' || manner === 'wait' || !isUndone) return null;
  return { kind: 'unavailable', why: entry.mayHaveStolen ? 'unknown' : 'no_quorum' };
}

/** A ticket that waits is known by its life; one that has the lock may be given another life, and keeps its token. */
export function isSameTurn({ phase, ticket }: Entry, { life, token }: Ticket): boolean {
  if (ticket === null) return false;
  return phase === 'waiting' ? sameBallot(ticket.life, life) : sameBallot(ticket.token ?? ZERO, token ?? ZERO);
}

/**
 * Does a chosen cell tell anything of the entry's ticket? `now` is that ticket in it; undefined: others took it out.
 */
export function isNewsOf({ ticket, phase }: Entry, now: Ticket | undefined, cell: Cell): boolean {
  if (ticket === null || phase === 'ending' || phase === 'asking') return false;
  const newest = newestChange(cell);
  if (isLower(newest, ticket.life)) return false; // older than the ticket
  return now !== undefined || isLower(ticket.token ?? ticket.life, newest);
}

/** True when the ticket has a life that was not known: whoever watches that began after `startedMs`. */
export function takeTicket(entry: Entry, ticket: Ticket, startedMs: number): boolean {
  const isKnown = entry.ticket !== null && sameBallot(entry.ticket.life, ticket.life);
  entry.ticket = ticket;
  if (isKnown) return false;
  entry.sinceMs = startedMs;
  entry.doubters = null;
  return true;
}

/** What a holder is told when it gets the lock. */
export function heldEvent({ sinceMs }: Entry, token: Ballot, times: LockTimes, atMs: number): HoldEvent {
  const { stopMs, fenceMs } = times;
  return { kind: 'held', token: tokenOf(token), leastMs: leastLeftMs(times), stopMs, atMs, untilMs: sinceMs + fenceMs };
}

/** What the holder of a ticket that members have given up has to be told about his time; null: he knows it. */
export function newsOfLeft(entry: Entry, leftMs: number, times: LockTimes): HoldEvent | null {
  if (entry.phase !== 'held') return null;
  const isDoubtful = entry.doubters !== null && isLittleLeft(times, leftMs);
  // again and again: it may be less than it was before
  if (!isDoubtful && !entry.isDoubtful) return null;
  entry.isDoubtful = isDoubtful;
  return isDoubtful ? { kind: 'doubtful', leftMs: Math.max(0, leftMs) } : { kind: 'sure' };
}

/** Is it about this one when a member has given up the lives that are `named`? */
export function isMeant(entry: Entry, named: ReadonlySet<string>): boolean {
  const { ticket, phase, doubters } = entry;
  // one of them may be the life that its ticket is being given, also beside the one that it has
  const isUnsure = phase === 'asking' || (phase === 'held' && doubters !== null);
  if (isUnsure) entry.isStale = true;
  return isUnsure || (ticket !== null && named.has(describeBallot(ticket.life)));
}
