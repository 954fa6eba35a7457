/**
 * What formats 1 and 2 have stored for actors. Each actor has a head with the roots of two trees of pages: its storage,
 * and a ledger. Its waiting messages are in entries. Format 1 has only heads.
 */
import { isTuple } from '../../../runtime/index.ts';
import { nameInKey, termIn, type ListedRegister, type RegisterState } from '../../backends/registers.ts';
import type { Outcome } from '../outcome.ts';
import type { ActorTimer, Notes, StateLayout } from '../storage/head.ts';

export const OLD_HEADS = '$actor';
export const OLD_PAGES = '$page';
export const OLD_MAIL = '$mail';
/** These registers only helped hosts to find work. */
export const OLD_HINTS: readonly string[] = ['$wakeup', '$host'];

/** The first letters of the rows of a ledger. Those with `g` list garbage. */
export const LEDGER = { delayed: 'd', event: 'e', key: 'k', outbox: 'o', parked: 'p', retry: 'r', task: 't' } as const;

export type PageId = readonly [epoch: number, number: number];
/** A leaf has height 0. */
export type Subtree = readonly [id: PageId, height: number];
/** The changes are newer than the pages. Null deletes a row. */
export type OldTree = readonly [root: Subtree | null, changes: readonly (readonly [string, string | null])[]];

/** The place of an entry in a mailbox. `number` counts the messages of the sender, and `count` those of the entry. */
export type Position = readonly [sentMs: number, sender: string, number: number, count: number];

type KeyOfFormat1 = readonly [digest: string, sentAtMs: number, outcome: Outcome | null, args?: string];

export interface OldHead {
  readonly state: string | null;
  readonly layout?: StateLayout | undefined;
  readonly timers: readonly ActorTimer[];
  /** The sessions are of no use, because their callers cannot reach the store any more. */
  readonly results: readonly [sessions: unknown, forgottenMs: number, KeyOfFormat1[], keysForgottenMs: number];
  readonly rows?: OldTree;
  readonly ledger?: OldTree;
  /** The number of messages that the actor has taken from each entry that may still exist. -1 stands for all. */
  readonly taken?: readonly (readonly [Position, count: number])[];
  readonly notes?: Pick<Notes, 'expiresMs' | 'retryMs' | 'repairs' | 'events'> & { readonly isOverdue?: true };
}

/** A message in an entry. */
export interface SentMessage {
  readonly method: string;
  readonly args: string;
  readonly dueMs?: number | undefined;
  readonly idempotencyKey?: string;
  readonly trace?: unknown;
}

/** A message in a ledger. */
export interface HeldMessage extends SentMessage {
  readonly id: string;
  readonly sentMs: number;
  readonly attempts: number;
  readonly awaitsDeploy?: { readonly sinceMs: number; readonly outcome: Outcome } | undefined;
  readonly isStarted?: true;
}

export interface OldParkedRow extends HeldMessage {
  readonly outcome: Outcome;
  readonly parkedMs: number;
  readonly isBlocking: boolean;
}

export type OldKeyRow = readonly [untilMs: number, outcome: Outcome | null, args?: string];
export type OldEventRow = readonly [untilMs: number, number: number, event: string, before: string];

export interface OldEntry {
  /** The key of the receiver. */
  readonly key: string;
  readonly position: Position;
  readonly messages: readonly SentMessage[];
  /** If it is not null, the messages count as sent only if the outbox of this actor has the position. */
  readonly preparer: readonly [type: string, key: string] | null;
}

/** The marks of actors with parked messages are among the entries, with this shard. */
const PARKED_SHARD = -1;

export function oldHeadIn(register: RegisterState): OldHead | null {
  const term = termIn(register);
  return (isTuple(term) ? term[1] : term) as OldHead | null;
}

/** Returns null for the mark of a parked message. */
export function oldEntryIn(register: ListedRegister): OldEntry | null {
  const name = nameInKey(register.key) as [shard: number, tag: string, ...Position, longKey?: string];
  const [shard, tag, sentMs, sender, number, count, key = tag] = name;
  if (shard === PARKED_SHARD) return null;
  const [messages, preparer] = termIn(register) as [OldEntry['messages'], OldEntry['preparer']];
  return { key, position: [sentMs, sender, number, count], messages, preparer };
}

/** The id of a message of an entry. */
export function idOf([, sender, number]: Position, index = 0): string {
  return sender + (number + index).toString(16).padStart(10, '0');
}

/** The items are the values of a leaf, or the children of a branch. The key of a child is the lowest key below it. */
export function oldPageIn(register: RegisterState): readonly [keys: string[], items: string[] | PageId[]] {
  const [lengths, joined, children] = termIn(register) as [number[], Uint8Array, PageId[] | null];
  const all = Buffer.from(joined).toString('latin1');
  let end = 0;
  const texts = lengths.map((length) => all.slice(end, (end += length)));
  const items = children ?? texts.splice(texts.length / 2);
  return [texts, items];
}
