/**
 * The queue of a lock (PROTOCOL.md, 10): tickets, first come first served, in the lifetimes of the lock's cell. Whoever
 * changes the queue grants what can be granted in the same change, so that no waiter has to ask.
 */
import { sameBallot } from './ballot.ts';
import { TOMBSTONE } from './change.ts';
import type { Change, Draft } from './change.ts';
import type { Ballot, Cell, Lifetime, Ticket } from './messages.ts';
import type { Pid } from '../../runtime/index.ts';

/** What a new ticket says; the ballots come from the change that queues it. */
export type Wish = Omit<Ticket, 'life' | 'token'>;

/** `ifAvailable`: granted at once or not queued at all. `steal`: granted at once, whoever holds the lock loses it. */
export type Manner = 'wait' | 'ifAvailable' | 'steal';

/** What one ticket, or all that go, make of the queue at that ballot. The same list: nothing has to be written. */
export type Step = (tickets: readonly Ticket[], b: Ballot) => readonly Ticket[];

/** The result of a change has one for each of its steps. */
export interface Stepped {
  readonly before: readonly Ticket[];
  readonly after: readonly Ticket[];
  readonly ballot: Ballot;
}

/** Of one change. No proposer has a lower number. */
export const STEPS_MAX = 128;

const NONE: readonly Ticket[] = [];

export function ticketsOf(cell: Cell | null): readonly Ticket[] {
  return cell?.bind?.tickets ?? NONE;
}

export function isTicketOf(ticket: Ticket, pid: Pid, id: number): boolean {
  return ticket.id === id && ticket.pid.equals(pid);
}

/**
 * Many steps as one change. Each has a ballot of its own to name lives and tokens by: the last one that of the change,
 * the others those just below it (10.1).
 */
export function queueChange(steps: readonly Step[]): Change {
  return (cell, { epoch, round, proposer }) => {
    let tickets = ticketsOf(cell);
    const result = steps.map((step, i): Stepped => {
      const ballot = { epoch, round, proposer: proposer - (steps.length - 1 - i) };
      const before = tickets;
      tickets = step(before, ballot);
      return { before, after: tickets, ballot };
    });
    return { draft: tickets === ticketsOf(cell) ? null : draftOf(tickets), result };
  };
}

/**
 * Queues a ticket, so that it can be tried again: one that is there already keeps its place. With
 * `isRenewing` its life begins anew.
 */
export function acquireStep(wish: Wish, manner: Manner, isRenewing = false): Step {
  const { pid, server, id, permits, takeoverMs, isFenced, sinceMs } = wish;
  return (tickets, b) => {
    if (tickets.some((ticket) => isTicketOf(ticket, pid, id)))
      return isRenewing ? renewStep(pid, id, false)(tickets, b) : tickets;
    const fresh: Ticket = { life: b, pid, server, id, permits, takeoverMs, isFenced, sinceMs, token: null };
    if (manner === 'steal') return grant([fresh, ...tickets.filter(({ token }) => token === null)], b, sinceMs);
    const next = grant([...tickets, fresh], b, sinceMs);
    return manner === 'ifAvailable' && next.at(-1)?.token === null ? tickets : next;
  };
}

/**
 * Takes tickets out. It writes also when none is there: a change that queues one may be under way, and must not come
 * after this one.
 */
export function releaseStep(isOver: (one: Ticket) => boolean, systemMs: number): Step {
  return (tickets, b) => {
    const left = tickets.filter((ticket) => !isOver(ticket));
    return grant(left, b, systemMs);
  };
}

/**
 * Begins the life of a ticket anew, since members may have given the old one up. Its place stays, and so does its
 * token, unless nobody has had that and it is of another epoch: higher ones may have been given and lost since (10.11).
 */
export function renewStep(pid: Pid, id: number, isHeld = true): Step {
  return (tickets, b) => {
    const old = tickets.find((ticket) => isTicketOf(ticket, pid, id));
    if (old === undefined) return tickets;
    const isStale = !isHeld && old.token !== null && old.token.epoch < b.epoch;
    return tickets.map((one) => (one === old ? { ...old, life: b, token: isStale ? b : old.token } : one));
  };
}

export const holdersOf = (tickets: readonly Ticket[]): readonly Ticket[] => tickets.filter((one) => one.token !== null);

export function grantedAt(tickets: readonly Ticket[], b: Ballot): readonly Ticket[] {
  return tickets.filter(({ token }) => token !== null && sameBallot(token, b));
}

export function draftOf(tickets: readonly Ticket[]): Draft {
  if (tickets.length === 0) return TOMBSTONE;
  const bind: Lifetime = { pid: null, node: null, key: null, until: null, tickets };
  return { live: true, value: null, bind };
}

/**
 * In the order of the queue: the lock goes to the next one as long as he and all who have it bear so many holders.
 * Nobody passes one who waits.
 */
function grant(tickets: readonly Ticket[], b: Ballot, sinceMs: number): readonly Ticket[] {
  const holders = holdersOf(tickets);
  let count = holders.length;
  let most = holders.reduce((least, { permits }) => Math.min(least, permits), Infinity);
  let isBlocked = false;
  return tickets.map((ticket) => {
    if (ticket.token !== null || isBlocked) return ticket;
    most = Math.min(most, ticket.permits);
    isBlocked = count >= most;
    if (isBlocked) return ticket;
    count += 1;
    return { ...ticket, token: b, sinceMs };
  });
}
