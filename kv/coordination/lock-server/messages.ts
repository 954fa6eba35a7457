/** The messages between the threads of a node and its lock server. Nodes talk to each other only through registers. */
import { isPid, type Atom, type Pid } from '../../../runtime/index.ts';
import { nameAtom } from '../../../runtime/internal.ts';
import type { RegisterKey } from '../../backends/registers.ts';
import { StoreError } from '../../errors.ts';
import { isCount, isBoolean, isString, listOf, orNull, union, type Shape } from '../../servers/shape.ts';
import type { AcquireMode, LockKind, QueueEntry } from './queue.ts';

/** The bucket of leases, locks, singletons and schedules. */
export const LOCK_BUCKET = 'Paxtor';
export const LOCK_SERVER: Atom = nameAtom('Paxtor.Locks');

export interface LockRequest {
  readonly key: RegisterKey;
  readonly lockKind: LockKind;
  /** The process that holds the lock, or null if a function does. */
  readonly owner: Pid | null;
  readonly permits: number;
  readonly mode: AcquireMode;
  readonly isFenced: boolean;
  /** Whether the request comes from a function that got its own lock during the graceful shutdown. */
  readonly isNested: boolean;
  readonly data: unknown;
  /** When the caller will stop waiting. The server does not enforce it. */
  readonly timeoutMs: number;
}

/** Each of these opens a channel, on which the server sends events until it is closed. A call gets one reply. */
export type OpenChannel =
  | ServiceCall
  | ({ readonly kind: 'acquire' } & LockRequest)
  | { readonly kind: 'watchHolder'; readonly key: RegisterKey };

export type ChannelCommand =
  OpenChannel | { readonly kind: 'setData'; readonly data: unknown } | { readonly kind: 'close' };

export type ServiceCast = ChannelCommand & { readonly client: Pid; readonly id: number };

/** Why a hold ended. Each is a condition in error-messages.ts. */
export type LossReason = 'lease_lost' | 'lock_stolen' | 'lock_stopped' | 'holder_exited' | 'holder_blocked';

/** `unavailable`, `failed`, `lost` and `released` close the channel. */
export type LockEvent =
  | { readonly kind: 'granted'; readonly token: number }
  | { readonly kind: 'unavailable' }
  | { readonly kind: 'failed'; readonly error: SentError }
  | { readonly kind: 'dataSet'; readonly error: SentError | null }
  | { readonly kind: 'stopping' }
  /** The hold must not count as valid from `suspended` until `resumed` (blocked-hosts.ts). */
  | { readonly kind: 'suspended' | 'resumed' }
  | { readonly kind: 'lost'; readonly reason: LossReason }
  | { readonly kind: 'released' };

/** `version` is 0 if the register does not exist. */
export interface HolderEvent {
  readonly kind: 'holder';
  readonly holder: QueueEntry | null;
  readonly version: number;
}

export type ChannelEvent = LockEvent | HolderEvent | ServiceReply;

/** Events that concern all holds of a thread, so that their cost does not depend on the number of holds. */
export type LeaseEvent =
  | { readonly kind: 'renewed'; readonly leaseMs: number; readonly remainingMs: number; readonly systemMs: number }
  | { readonly kind: 'leaseLost' };

export type ServiceCall =
  | { readonly kind: 'queue'; readonly key: RegisterKey }
  | { readonly kind: 'queues'; readonly lockKind: LockKind; readonly prefix: string | null }
  /** Those of the leases that have not expired. */
  | { readonly kind: 'liveLeases'; readonly leases: readonly string[] }
  /** The id of the node's lease, or null. */
  | { readonly kind: 'lease' }
  /** The bounded part of a graceful shutdown. The reply describes the locks that are still in use. */
  | { readonly kind: 'drain' }
  /** Follows `drain`. It waits until no lock is in use, and ends the lease. */
  | { readonly kind: 'finish' };

/** An entry whose lease has not expired. */
export interface LiveEntry extends QueueEntry {
  readonly leaseMs: number;
}

export interface LiveQueue {
  readonly key: RegisterKey;
  readonly entries: readonly LiveEntry[];
}

export interface ServiceReplies {
  queue: LiveQueue;
  queues: LiveQueue[];
  liveLeases: string[];
  lease: string | null;
  drain: string[];
  finish: null;
}

export type ServiceReply =
  { readonly kind: 'reply'; readonly value: unknown } | { readonly kind: 'failed'; readonly error: SentError };

/** A `StoreError` in a form that can be sent between threads. */
export type SentError = Pick<StoreError, 'code' | 'outcome' | 'message' | 'details'>;

export function toSentError({ code, outcome, message, details }: StoreError): SentError {
  return { code, outcome, message, details };
}

export function fromSentError({ code, outcome, message, details }: SentError): StoreError {
  return new StoreError(code, outcome, message, { details });
}

const CHANNEL = { client: isPid, id: isCount };

export const isServiceCast: Shape = union({
  acquire: {
    ...CHANNEL,
    key: isString,
    lockKind: isString,
    owner: orNull(isPid),
    permits: isCount,
    mode: isString,
    isFenced: isBoolean,
  },
  watchHolder: { ...CHANNEL, key: isString },
  setData: CHANNEL,
  close: CHANNEL,
  queue: { ...CHANNEL, key: isString },
  queues: { ...CHANNEL, lockKind: isString, prefix: orNull(isString) },
  liveLeases: { ...CHANNEL, leases: listOf(isString) },
  lease: CHANNEL,
  drain: CHANNEL,
  finish: CHANNEL,
});
