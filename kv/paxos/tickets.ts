/**
 * The queue of a lock (PROTOCOL.md, 10): tickets, first come first served, in the lifetimes of the lock's cell. Whoever
 * changes the queue grants what can be granted in the same change, so that no waiter has to ask.
 */
import { sameBallot } from './ballot.ts';
import { TOMBSTONE } from './change.ts';
import type { Change, Draft } from './change.ts';
import type { Ballot, Cell, Lifetime, Ticket } from './messages.ts';
import type { Pid } from '../../runtime/term/pid.ts';

/** What a new ticket says; the ballots come from the change that queues it. */
export type Wish = Omit<Ticket, 'life' | 'token'>;

/** `ifAvailable`: granted at once or not queued at all. `steal`: granted at once, whoever holds the lock loses it. */
export type Manner = 'wait' | 'ifAvailable' | 'steal';

/** The own ticket, null when it was not to be had at once, and those that a steal took the lock from. */
export interface Acquired {
  readonly ticket: Ticket | null;
  readonly robbed: readonly Ticket[];
}

const NONE: readonly Ticket[] = [];

export function ticketsOf(cell: Cell | null): readonly Ticket[] {
  return cell?.bind?.tickets ?? NONE;
}

export function isTicketOf(ticket: Ticket, pid: Pid, id: number): boolean {
  return ticket.id === id && ticket.pid.equals(pid);
}

/**
 * Queues a ticket, so that it can be tried again: one that is there already keeps its place. With
 * `isRenewing` its life begins anew.
 */
export function acquireChange(wish: Wish, manner: Manner, isRenewing = false): Change {
  const renew = renewChange(wish.pid, wish.id, false);
  return (cell, b) => {
    const tickets = ticketsOf(cell);
    const known = tickets.find((ticket) => isTicketOf(ticket, wish.pid, wish.id));
    if (known !== undefined) {
      const { draft, result } = isRenewing ? renew(cell, b) : { draft: null, result: known };
      return { draft, result: { ticket: result as Ticket, robbed: NONE } satisfies Acquired };
    }
    const robbed = manner === 'steal' ? tickets.filter(({ token }) => token !== null) : NONE;
    const { pid, server, id, permits, takeoverMs, isFenced, sinceMs } = wish;
    const fresh: Ticket = { life: b, pid, server, id, permits, takeoverMs, isFenced, sinceMs, token: null };
    const waiting =
      manner === 'steal' ? [fresh, ...tickets.filter(({ token }) => token === null)] : [...tickets, fresh];
    const next = grant(waiting, b, wish.sinceMs);
    const ticket = next.find(({ life }) => life === b) as Ticket;
    if (manner === 'ifAvailable' && ticket.token === null)
      return { draft: null, result: { ticket: null, robbed } satisfies Acquired };
    return { draft: draftOf(next), result: { ticket, robbed } satisfies Acquired };
  };
}

/**
 * Takes tickets out, whether they hold the lock or wait. It writes also when none is there: a change that queues one
 * may be under way, and must not come after this one. The result says whether all of them were there.
 */
export function releaseChange(gone: readonly Pick<Ticket, 'pid' | 'id'>[], systemMs: number): Change {
  return (cell, b) => {
    const isOver = (ticket: Ticket): boolean => gone.some(({ pid, id }) => isTicketOf(ticket, pid, id));
    const found = ticketsOf(cell).filter(isOver).length;
    return { draft: withoutTickets(cell, isOver, b, systemMs), result: found === gone.length };
  };
}

/**
 * Begins the life of a ticket anew, since members may have given the old one up. Its place stays, and so does its
 * token, unless nobody has had that and it is of another epoch: higher ones may have been given and lost since (10.11).
 * The result is the ticket; null: it is not there any more.
 */
export function renewChange(pid: Pid, id: number, isHeld = true): Change {
  return (cell, b) => {
    const tickets = ticketsOf(cell);
    const old = tickets.find((ticket) => isTicketOf(ticket, pid, id));
    if (old === undefined) return { draft: null, result: null };
    const isStale = !isHeld && old.token !== null && old.token.epoch < b.epoch;
    const ticket: Ticket = { ...old, life: b, token: isStale ? b : old.token };
    return { draft: draftOf(tickets.map((one) => (one === old ? ticket : one))), result: ticket };
  };
}

export function withoutTickets(cell: Cell | null, isOver: (one: Ticket) => boolean, b: Ballot, nowMs: number): Draft {
  const left = ticketsOf(cell).filter((ticket) => !isOver(ticket));
  return draftOf(grant(left, b, nowMs));
}

/** The tickets that were granted by the newest change of the cell, at `b`. */
export function grantedAt(cell: Cell, b: Ballot): readonly Ticket[] {
  return ticketsOf(cell).filter(({ token }) => token !== null && sameBallot(token, b));
}

function draftOf(tickets: readonly Ticket[]): Draft {
  if (tickets.length === 0) return TOMBSTONE;
  const bind: Lifetime = { pid: null, node: null, key: null, until: null, tickets };
  return { live: true, value: null, bind };
}

/**
 * In the order of the queue: the lock goes to the next one as long as he and all who have it bear so many holders.
 * Nobody passes one who waits.
 */
function grant(tickets: readonly Ticket[], b: Ballot, sinceMs: number): readonly Ticket[] {
  const holders = tickets.filter(({ token }) => token !== null);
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
