/**
 * The keys of the registers that belong to an actor besides its head. Each is created once, under a name that is never
 * used again, so a late write of a former owner cannot replace a register or bring one back.
 */
import { createHash } from 'node:crypto';
import { canonicalKey } from '../../runtime/internal.ts';
import { nameInKey, prefixOf, registerKey, selectorOf, type RegisterKey } from '../backends/registers.ts';
import { shardOfActor } from '../coordination/placement/choice.ts';
import { rangeOfPrefix, sortPrefixOf, type KeyRange } from '../order.ts';

export interface Address {
  readonly type: string;
  readonly key: string;
}

/** The epoch of an activation, which increases with each claim, and a number that the activation has used once. */
export type Serial = readonly [epoch: number, number: number];

/** The place of an entry in a mailbox. `number` counts the messages of the sender, and `count` those of the entry. */
export type Position = readonly [sentMs: number, sender: string, number: number, count: number];

export type Wakeup = readonly [dueMs: number, ...Serial];

export const PAGES = '$page';
export const MAIL = '$mail';
export const WAKEUPS = '$wakeup';
/** The flags of hosts (abandoned.ts). */
export const HOSTS = '$host';
export const WAKEUP_PREFIX: RegisterKey = prefixOf(WAKEUPS);
/** The marks of actors with parked messages precede the mailboxes, so that one scan finds both. */
export const PARKED_SHARD = -1;

const TAG_LENGTH_MAX = 40;

/** Only the first bytes of a name are ordered, so a long key is replaced by its digest, and is repeated at the end. */
function tagOf(key: string): string {
  return key.length <= TAG_LENGTH_MAX ? key : createHash('sha256').update(key, 'utf16le').digest('base64url');
}

function tailOf(key: string): string[] {
  return key.length <= TAG_LENGTH_MAX ? [] : [key];
}

/** The registers of a space whose names begin with these elements. */
export function rangeIn(space: string, type: string, ...first: readonly unknown[]): KeyRange {
  const ofName = first.length === 0 ? '' : sortPrefixOf({ kind: 'prefix', prefix: canonicalKey(first) });
  return rangeOfPrefix(sortPrefixOf(selectorOf(space, type)) + ofName);
}

export function pageKey({ type, key }: Address, id: Serial): RegisterKey {
  return registerKey(type, PAGES, type, [tagOf(key), ...id]);
}

/** The pages that follow `last`, and were written before an epoch. */
export function pagesBetween({ type, key }: Address, last: Serial | undefined, epoch: number): KeyRange {
  const tag = tagOf(key);
  const from = last === undefined ? rangeIn(PAGES, type, tag).from : rangeIn(PAGES, type, tag, ...last).to;
  return { from, to: rangeIn(PAGES, type, tag, epoch).from };
}

export function entryKey({ type, key }: Address, position: Position): RegisterKey {
  return registerKey(type, MAIL, type, [shardOfActor(key), tagOf(key), ...position, ...tailOf(key)]);
}

export function mailboxRange({ type, key }: Address): KeyRange {
  return rangeIn(MAIL, type, shardOfActor(key), tagOf(key));
}

export function positionInKey(entry: RegisterKey): Position {
  return (nameInKey(entry) as readonly unknown[]).slice(2, 6) as unknown as Position;
}

export function parkedMarkKey({ type, key }: Address, serial: Serial): RegisterKey {
  return registerKey(type, MAIL, type, [PARKED_SHARD, tagOf(key), ...serial, 0, 0, ...tailOf(key)]);
}

/** The marks that were written before an epoch. */
export function parkedMarksBefore({ type, key }: Address, epoch: number): KeyRange {
  const tag = tagOf(key);
  return { from: rangeIn(MAIL, type, PARKED_SHARD, tag).from, to: rangeIn(MAIL, type, PARKED_SHARD, tag, epoch).from };
}

/** Parses the key of an entry or of a mark. */
export function parseMailKey(register: RegisterKey): { readonly shard: number; readonly key: string } {
  const [shard, tag, , , , , key = tag] = nameInKey(register) as [number, string, ...Position, string?];
  return { shard, key };
}

export function wakeupKey({ type, key }: Address, wakeup: Wakeup): RegisterKey {
  return registerKey(type, WAKEUPS, type, [shardOfActor(key), ...wakeup, key]);
}

/**
 * A name that is only the actor's key is due at once, and has no place in a shard. Format 1 and a restore write those.
 */
export function parseWakeupKey(register: RegisterKey): { key: string; dueMs: number; shard: number | null } {
  const name = nameInKey(register) as string | [number, ...Wakeup, string];
  return typeof name === 'string'
    ? { key: name, dueMs: 0, shard: null }
    : { key: name[4], dueMs: name[1], shard: name[0] };
}
