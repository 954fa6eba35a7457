/**
 * What the threads of a node, its lock server and those of other nodes say to each other about locks.
 *
 *   casts     { kind: 'acquire' | 'release', ... }    from a thread to the server of its node
 *   { $hold, Id, Event }                              from the server to the thread
 *   { $granted, Key, Ticket }                         from the server of another node: this ticket is next
 *   { $robbed, Key, Ticket }                          it took the lock away
 *
 * Nodes that do not reach each other say the last two by way of the members.
 */
import { isTagged, tuple, type Atom, type Pid } from '../../runtime/index.ts';
import { nameAtom, tuple3 } from '../../runtime/internal.ts';
import { assertKey } from '../storage/storable.ts';
import { fieldsOf, readAll, readTicket, writeTicket } from '../storage/fields.ts';
import type { Key, Ticket } from '../paxos/messages.ts';
import type { Manner } from '../paxos/tickets.ts';
import { isCount, isFlag, isPid, isText, union, type Shape } from '../server/shape.ts';

/** The bucket of locks and singletons. */
export const LOCK_BUCKET = 'Paxtor';
export const LOCK_SERVER: Atom = nameAtom('Paxtor.Locks');
/** Registered on another thread for as long as that server comes back when its own is lost. */
export const LOCK_STAND_IN = 'Paxtor.Locks.StandIn';

export interface AcquireCast {
  readonly kind: 'acquire';
  /** The process of the thread that gets the events. */
  readonly client: Pid;
  readonly id: number;
  /** Whose end releases the lock. */
  readonly pid: Pid;
  readonly key: Key;
  readonly permits: number;
  readonly manner: Manner;
  /** When it was asked for, in system time, and after how long its caller gives up; Infinity: that is not known. */
  readonly askedMs: number;
  readonly timeoutMs: number;
  /** Hand over as soon as the connection is lost: who writes elsewhere checks the token. */
  readonly isFenced: boolean;
  /** Of a leader, a singleton or a schedule: a node that stops leaves these to others at once. */
  readonly isRole: boolean;
  /** For work under another lock that was let in while the node stops. */
  readonly isNested: boolean;
}

export interface ReleaseCast {
  readonly kind: 'release';
  readonly id: number;
  readonly pid: Pid;
}

/** The thread stood still, and asks whether what it was told still holds: the answer comes after what does not. */
export interface CheckCast {
  readonly kind: 'check';
  readonly client: Pid;
}

/** `worker` is to be killed when `holder` loses its lock. */
export interface WorksForCast {
  readonly kind: 'worksFor';
  readonly holder: Pid;
  readonly worker: Pid;
}

export type LockCast = AcquireCast | ReleaseCast | CheckCast | WorksForCast;

const isNumber: Shape = (value) => typeof value === 'number';
const isManner: Shape = (value) => value === 'wait' || value === 'ifAvailable' || value === 'steal';

export const isLockCast: Shape = union({
  acquire: {
    client: isPid,
    id: isCount,
    pid: isPid,
    key: isText,
    permits: isCount,
    manner: isManner,
    askedMs: isNumber,
    timeoutMs: isNumber,
    isFenced: isFlag,
    isRole: isFlag,
    isNested: isFlag,
  },
  release: { id: isCount, pid: isPid },
  check: { client: isPid },
  worksFor: { holder: isPid, worker: isPid },
});

/** What happens to one that waits for a lock, or has it. */
export type HoldEvent =
  /** It has the lock now, and for so long at least from any moment on, until another event says otherwise. */
  | {
      readonly kind: 'held';
      readonly token: string;
      readonly leastMs: number;
      readonly stopMs: number;
      readonly atMs: number;
      /** By the server's clock: until then it holds, if nobody hears this node ever again. */
      readonly untilMs: number;
    }
  /** Members have given its ticket up: in so many milliseconds the lock is lost. */
  | { readonly kind: 'doubtful'; readonly leftMs: number }
  /** It counts for a quorum again. */
  | { readonly kind: 'sure' }
  /** The node stops: whoever works under the lock may finish, and should soon. */
  | { readonly kind: 'ending' }
  /** Somebody else may have it. */
  | { readonly kind: 'lost'; readonly reason: LossReason }
  /**
   * To all, with every beat while no quorum answers; null: one does again. Other threads than the server's are told
   * always, so that they keep the time themselves when that stands still.
   */
  | { readonly kind: 'silence'; readonly silence: Silence | null }
  /** To all: what was told to the thread holds, as of then. */
  | { readonly kind: 'checked'; readonly atMs: number }
  /** To one who does not want to wait. `unknown`: no quorum says any more whether it was stolen. */
  | { readonly kind: 'unavailable'; readonly why: 'taken' | 'no_quorum' | 'unknown' }
  | { readonly kind: 'released' };

/** `silence`: no quorum heard this node. `stolen`. `stopped`: the node stops. `ended`: who worked under it was. */
export type LossReason = 'silence' | 'stolen' | 'stopped' | 'ended';

/** By the server's clock. */
export interface Silence {
  readonly nowMs: number;
  /** Then locks are lost, but for those that were asked for since. */
  readonly untilMs: number;
  /** Who has less time than until then is in doubt. */
  readonly soonMs: number;
}

/** In the place of an id. */
export const ALL = 0;

const HOLD: Atom = nameAtom('$hold');
const GRANTED: Atom = nameAtom('$granted');
const ROBBED: Atom = nameAtom('$robbed');

export function holdTerm(id: number, event: HoldEvent): unknown {
  return tuple3(HOLD, id, event);
}

export function isHoldTerm(term: unknown): term is readonly [Atom, number, HoldEvent] {
  return isTagged(term, HOLD, 3);
}

export function noticeTerm(kind: 'granted' | 'robbed', key: Key, ticket: Ticket): unknown {
  return tuple(
    kind === 'granted' ? GRANTED : ROBBED,
    key,
    fieldsOf((writer) => writeTicket(writer, ticket)),
  );
}

export interface Notice {
  readonly kind: 'granted' | 'robbed';
  readonly key: Key;
  readonly ticket: Ticket;
}

export function isNoticeTerm(term: unknown): term is readonly [Atom, Key, unknown] {
  return (isTagged(term, GRANTED, 3) || isTagged(term, ROBBED, 3)) && isText(term[1]);
}

/** Throws `bad_frame`. */
export function readNotice([tag, key, ticket]: readonly [Atom, Key, unknown]): Notice {
  const kind = tag === GRANTED ? 'granted' : 'robbed';
  assertKey(key); // it may be sent on
  return { kind, key, ticket: readAll(ticket, readTicket) };
}
