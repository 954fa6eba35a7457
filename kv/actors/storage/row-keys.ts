/** The keys of all rows of a type. Their first letters are stored, and must never change. */
import { createHash } from 'node:crypto';
import { bytesOfText, sortable, textOfBytes } from '../../shards/bytes.ts';

/** The heads are in the order of the actors' keys, whatever their shards are. */
export const HEADS = 'a';
export const SHARDS = 's';
export const LANES = 'g';
export const PARKED = 'p';
export const FAILING = 'f';
/** The rows of a type's limiter, which belong to its first shard. */
export const LIMITER = 'l';
/** The progress of the migration from format 1 or 2. */
export const MIGRATION = 'm';

/** The other rows of an actor begin with one of these letters, followed by the actor's tag. */
export const STORAGE = 'r';
export const IDEMPOTENCY_KEYS = 'k';
export const EVENTS = 'e';
export const QUEUES = { inbox: 'i', delayed: 'd', tasks: 't' } as const;

const TAG_BYTES_MAX = 40;

export function headKey(key: string): string {
  return HEADS + bytesOfText(key);
}

export function actorOfHead(rowKey: string): string {
  return textOfBytes(rowKey.slice(HEADS.length));
}

/** A short name for an actor. No tag is a prefix of another. */
export function tagOf(key: string): string {
  const bytes = bytesOfText(key);
  if (bytes.length <= TAG_BYTES_MAX) return String.fromCharCode(48 + bytes.length) + bytes;
  return `~${createHash('sha256').update(bytes, 'latin1').digest('base64url')}`;
}

export function failingKey(tag: string, kind: 'message' | 'timer', id: string): string {
  return FAILING + tag + kind.charAt(0) + tagOf(id);
}

export function shardKey(shard: number): string {
  return SHARDS + sortable(shard);
}

export function storagePrefix(tag: string, generation: number): string {
  return STORAGE + tag + sortable(generation);
}

export function eventKey(tag: string, number: number): string {
  return EVENTS + tag + sortable(number);
}

export function schedulePrefix(schedule: number, shard: number, lane = ''): string {
  return lane === '' ? `w${schedule}${sortable(shard)}` : `v${schedule}${sortable(shard)}${tagOf(lane)}`;
}

/** The rows that describe the lanes of a shard begin with this, followed by the tag of the lane. */
export function lanePrefix(shard: number): string {
  return LANES + sortable(shard);
}

/** The outbox belongs to a log, and not to a shard. */
export function outboxPrefix(log: number): string {
  return `o${sortable(log)}`;
}
