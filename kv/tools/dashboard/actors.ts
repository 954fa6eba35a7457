/** Durable actors for the dashboard, on the queries that the CLI uses too. */
import { messageOf, type Scheduler } from '../../../runtime/internal.ts';
import { isActorKey, type Address } from '../../actors/address.ts';
import { channelAt } from '../../actors/client/channel.ts';
import { headsOf, readHead } from '../../actors/client/stored-actors.ts';
import { listParked, type ParkedMessage } from '../../actors/messages/parked.ts';
import { EXISTS_BYTES } from '../../actors/storage/head.ts';
import { decodeValue } from '../../key.ts';
import { inspectActor, latestEvents, listRows, locateActors } from '../admin/actors.ts';
import { toJson } from '../admin/json.ts';
import type { ListedActor, ObservedActor, ObservedParked, ObservedRow, Paged } from './api-types.ts';
import { causesOf } from './event-log.ts';
import { describeName, keyId, keyOfId } from './key-ids.ts';
import { firstPage, PAGE_SIZE, searchPage, type Search } from './search.ts';
import { callOf, fullTextOf, lineOf } from './values.ts';

const STATE_CHARACTERS = 100;
const ROW_CHARACTERS = 2000;
const EVENTS_MAX = 20;

export function addressOf(type: string, id: string): Address {
  return { type, key: String(keyOfId(id)) };
}

export async function findActors(
  at: Scheduler,
  type: string,
  search: Search,
  signal: AbortSignal,
): Promise<Paged<ListedActor>> {
  if (!isActorKey(search.find)) return { shown: [], next: null };
  const nodeOf = await locateActors(at, type);
  const { shown, next } = await searchPage(search, ({ prefix, after }) =>
    headsOf(at, type, { prefix, after: after as string | undefined, signal }, EXISTS_BYTES),
  );
  const listed = async (key: string): Promise<ListedActor> => {
    const { state = null, timers = [] } = (await readHead(at, { type, key })) ?? {};
    const line = state === null ? null : lineOf(decodeValue(state), STATE_CHARACTERS);
    return { type, id: keyId(key), key: describeName(key), node: nodeOf(key), state: line, timers: timers.length };
  };
  return { shown: await Promise.all(shown.map(([key]) => listed(key as string))), next };
}

export async function observeActor(at: Scheduler, address: Address): Promise<ObservedActor> {
  const [actor, events] = await Promise.all([inspectActor(at, address), latestEvents(at, address, EVENTS_MAX)]);
  const { key, node, exists, contentsEtag, state, timers, inbox, hasMoreInbox } = actor;
  return {
    key,
    node,
    exists,
    contentsEtag,
    state: state && {
      fullText: fullTextOf(state.value),
      json: JSON.stringify(toJson(state.value), null, 2),
      bytes: state.bytes,
      etag: state.etag,
    },
    timers: timers.map(({ name, method, dueMs, failures }) => ({ name, method, dueAtMs: dueMs, failures })),
    inbox: inbox.map(({ id, status, method, args, dueMs }) => ({
      id,
      status,
      call: callOf(method, args),
      dueAtMs: dueMs,
    })),
    hasMoreInbox,
    events: events.map(([number, event]) => ({ number, text: lineOf(event, ROW_CHARACTERS) })).toReversed(),
  };
}

export async function observeRows(at: Scheduler, address: Address, cursor: string): Promise<Paged<ObservedRow>> {
  const idOf = (position: string): string => Buffer.from(position, 'latin1').toString('base64url');
  const after = cursor === '' ? null : Buffer.from(cursor, 'base64url').toString('latin1');
  const { shown, next } = await firstPage(listRows(at, address, after), ([position]) => idOf(position));
  const rows = shown.map(([position, { collection, key, value }]) => {
    return { id: idOf(position), collection, key: describeName(key), value: lineOf(value, ROW_CHARACTERS) };
  });
  return { shown: rows, next };
}

/** The cursor is the number of messages to skip. */
export async function observeParked(at: Scheduler, type: string, cursor: string): Promise<Paged<ObservedParked>> {
  const from = Number(cursor) || 0;
  async function* rest(): AsyncGenerator<ParkedMessage> {
    let position = 0;
    for await (const message of listParked(channelAt(at, type).committed)) if (position++ >= from) yield message;
  }
  const { shown, next } = await firstPage(rest(), () => String(from + PAGE_SIZE));
  const messages = shown.map(({ key, id, method, args, error, attempts, parkedAt, isBlocking }) => {
    const actor = { id: keyId(key), key: describeName(key) };
    return {
      ...actor,
      message: id,
      call: callOf(method, args),
      error: [messageOf(error), ...causesOf(error)].join('. Caused by: '),
      attempts,
      parkedAtMs: parkedAt.getTime(),
      isBlocking,
    };
  });
  return { shown: messages, next };
}
