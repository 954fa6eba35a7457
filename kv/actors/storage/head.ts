/** The row with an actor's state, timers and recent results, and with what must be known without reading other rows. */
import { termToText, textToTerm } from '../../../runtime/internal.ts';
import { field, fieldsIn } from '../../shards/bytes.ts';
import type { StoredResults } from './results.ts';

/** The names that lead to a field through nested plain objects. */
export type FieldPath = readonly string[];

export interface ActorTimer {
  readonly name: string;
  readonly method: string;
  /** The encoded array of arguments. */
  readonly args: string;
  /** The system time of the next run. */
  readonly dueMs: number;
  /** The system time of the first run, which identifies the timer across retries. */
  readonly firstDueMs: number;
  readonly failures: number;
  /** See `Message`. */
  readonly starts?: number | undefined;
  /** Its id among the parked messages. */
  readonly parkedId?: string | undefined;
  /** It has ended its OS process too often or its failure was final, and it waits for an operator. */
  readonly isSuspended?: boolean | undefined;
  /** It has waited for a deploy for so long that it is reported like a parked message. */
  readonly isOverdue?: boolean | undefined;
}

/** What the class that wrote a state knew about it. */
export interface StateLayout {
  /** The `stateVersion` of that class. */
  readonly version: number;
  /** The fields of an initial state that the actor has deleted. Other missing fields belong to a later class. */
  readonly deleted: readonly FieldPath[];
  /** The top-level fields that `onActivate` has migrated away. A class that needs one of them is outdated. */
  readonly replaced: readonly string[];
}

export type Lanes = readonly [inbox: string, tasks: string];

/** What few actors have. All times are system times. */
export interface Notes {
  /** `destroy` begins a new generation of the actor's storage. */
  generation?: number;
  /** The number of calls that have written rows in this generation. */
  rowWrites?: number;
  /** When to delete the rows of earlier generations. */
  sweepMs?: number;
  /** An erasure has begun and not ended. The actor is loaded then, which continues the erasure. */
  eraseMs?: number;
  /** The lanes of the shard's schedules that have its inbox and its tasks, unless both are the default one. */
  lanes?: Lanes;
  /** When to remove the idempotency keys and events that have expired. */
  expiresMs?: number;
  /** Format 1 has forgotten the idempotency keys that were first sent until then. */
  keysForgottenMs?: number;
  /** The inbox waits until then, because its first message has failed. */
  retryMs?: number;
  parked?: number;
  /** The id of the parked message that holds up the later ones. */
  blockedBy?: string;
  /** The id of the message that has waited for a deploy for so long that it is reported like a parked one. */
  overdueId?: string;
  /** The repairs that were made while no host ran. The next host logs them. */
  repairs?: readonly (readonly [action: string, by: string])[];
  /** The digest of the event log, the number of its oldest event, and the number of its next one. */
  events?: readonly [digest: string, first: number, next: number];
}

/** The number of rows in a queue, and a time that none of them precedes. */
export type QueueSummary = readonly [count: number, firstMs: number];

/** The queues of an actor, the number of messages that it has ever queued, and the time of the latest in its inbox. */
export type MailSummary = readonly [
  inbox: QueueSummary,
  delayed: QueueSummary,
  tasks: QueueSummary,
  serial: number,
  latestMs: number,
];

export interface Head {
  /** The encoded state, or null for the initial state of the class. */
  readonly state: string | null;
  /** Missing without a state, and in a state that format 1 has stored. */
  readonly layout: StateLayout | undefined;
  readonly timers: readonly ActorTimer[];
  readonly results: StoredResults;
  /** The system time at which the results of an actor that does not exist are deleted. */
  readonly purgeMs: number | null;
  /** Null if the actor has never had a message. */
  readonly mail: MailSummary | null;
  /** The time under which the actor is in each schedule of its shard, or null. */
  readonly scheduled: readonly (number | null)[];
  readonly notes: Readonly<Notes>;
}

type StoredLayout = readonly [version: number, deleted: StateLayout['deleted'], replaced: StateLayout['replaced']];
type Fields = readonly [
  StoredLayout | null,
  Head['timers'],
  StoredResults,
  Head['purgeMs'],
  Head['mail'],
  Head['scheduled'],
  Notes,
];

/** The first byte is a digit with these two bits, so a listing needs no more. */
export const EXISTS_BYTES = 1;
export const EXISTING = 1;
export const HAS_MESSAGES = 2;

export function encodeHead(head: Head): string {
  const { state, layout, timers, results, purgeMs, mail, scheduled, notes } = head;
  const stored = layout === undefined ? null : ([layout.version, layout.deleted, layout.replaced] as const);
  const fields: Fields = [stored, timers, results, purgeMs, mail, scheduled, notes];
  const flags = (exists(head) ? EXISTING : 0) | (messagesOf(head) > 0 ? HAS_MESSAGES : 0);
  return String(flags) + field(termToText(fields)) + field(state);
}

export function headIn(row: string | null): Head | null {
  if (row === null) return null;
  const [fields, state = null] = fieldsIn(row, EXISTS_BYTES);
  const [stored, timers, results, purgeMs, mail, scheduled, notes] = textToTerm(fields as string) as Fields;
  const layout = stored === null ? undefined : { version: stored[0], deleted: stored[1], replaced: stored[2] };
  return { state, layout, timers, results, purgeMs, mail, scheduled, notes };
}

/** Whether the actor has been changed since it was created or destroyed. */
export function exists({ state, timers }: Pick<Head, 'state' | 'timers'>): boolean {
  return state !== null || timers.length > 0;
}

/** The number of its messages and tasks, including those that are delayed or parked. */
export function messagesOf({ mail, notes: { parked = 0 } }: Pick<Head, 'mail' | 'notes'>): number {
  return parked + (mail === null ? 0 : mail[0][0] + mail[1][0] + mail[2][0]);
}

export function hasAnyFlag(row: string, flags: number): boolean {
  return (Number(row.charAt(0)) & flags) !== 0;
}

/** A state that was stored without a version has version 1. */
export function stateVersionOf({ layout }: Pick<Head, 'layout'>): number {
  return layout?.version ?? 1;
}
