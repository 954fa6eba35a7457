/** Single actors for the dashboard, on the queries that the CLI uses too. */
import type { Scheduler } from '../../../runtime/internal.ts';
import { isActorKey, type Address } from '../../actors/address.ts';
import { headsOf, readHead } from '../../actors/client/stored-actors.ts';
import { EXISTING, EXISTS_BYTES, HAS_MESSAGES, messagesOf } from '../../actors/storage/head.ts';
import { decodeValue } from '../../key.ts';
import { inspectActor, latestEvents, listRows, locateActors } from '../admin/actors.ts';
import { toJson } from '../admin/json.ts';
import type { ListedActor, ObservedActor, ObservedRow, Paged } from './api-types.ts';
import { describeName, keyId, keyOfId } from './key-ids.ts';
import { firstPage, searchPage, type Search } from './search.ts';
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
    headsOf(at, type, { prefix, after: after as string | undefined, signal }, EXISTS_BYTES, EXISTING | HAS_MESSAGES),
  );
  const listed = async (key: string): Promise<ListedActor> => {
    const head = await readHead(at, { type, key });
    const { state = null, timers = [] } = head ?? {};
    const messages = head === null ? 0 : messagesOf(head);
    const line = state === null ? null : lineOf(decodeValue(state), STATE_CHARACTERS);
    return {
      type,
      id: keyId(key),
      key: describeName(key),
      node: nodeOf(key),
      state: line,
      timers: timers.length,
      messages,
    };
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
    timers: timers.map(({ name, method, dueMs, failures, error }) => ({
      name,
      method,
      dueAtMs: dueMs,
      failures,
      error,
    })),
    inbox: inbox.map(({ id, status, method, args, dueMs, error, progress }) => ({
      id,
      status,
      call: callOf(method, args),
      dueAtMs: dueMs,
      error,
      progress: progress === undefined ? null : lineOf(progress, STATE_CHARACTERS),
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
