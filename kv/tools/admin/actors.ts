/** What an operator can read of single actors, also while no host runs. The functions reject with a `StoreError`. */
import type { Scheduler } from '../../../runtime/internal.ts';
import type { Address } from '../../actors/address.ts';
import { channelAt } from '../../actors/client/channel.ts';
import { readEvents } from '../../actors/client/events.ts';
import { readHead } from '../../actors/client/stored-actors.ts';
import { contentsEtagOf, etagOf } from '../../actors/hosting/repair.ts';
import { messageIn, parcelsIn, type Message } from '../../actors/message.ts';
import { listFailing } from '../../actors/messages/failing.ts';
import { parkedIn } from '../../actors/messages/parked.ts';
import { failureOf } from '../../actors/outcome.ts';
import { rowsBelow } from '../../actors/rows/storage.ts';
import { exists, stateVersionOf, type ActorTimer, type Head } from '../../actors/storage/head.ts';
import { PARKED, QUEUES, storagePrefix, tagOf } from '../../actors/storage/row-keys.ts';
import { shardOfActor } from '../../coordination/placement/choice.ts';
import { registersAt } from '../../coordination/registers.ts';
import { decodeValue } from '../../key.ts';
import { ALL_KEYS, firstStringOf, rangeAfter, rangeOfPrefix, type SortKey } from '../../order.ts';
import { Mailboxes } from '../../shards/mailboxes.ts';
import { listRows as listFirstRows, scanRows, type RowSource } from '../../shards/pages.ts';
import { ownerOf } from '../../shards/shard-map.ts';
import { askHosts, hostsOf } from './actor-types.ts';

export interface InboxMessage {
  readonly id: string;
  readonly status: 'running' | 'parked' | 'retrying' | 'delayed' | 'task' | 'waiting';
  readonly method: string;
  readonly args: unknown;
  readonly dueMs: number | null;
  /** The message of the latest error, or null. */
  readonly error: string | null;
  /** What a task has saved. */
  readonly progress?: unknown;
}

export interface InspectedActor extends Address {
  /** The node that has its shard, or null. */
  readonly node: string | null;
  readonly exists: boolean;
  /** Identifies the state, the timers and the rows together. */
  readonly contentsEtag: string;
  /** The state as it is stored, before any migration. Null if the actor has stored none. */
  readonly state: {
    readonly value: unknown;
    readonly bytes: number;
    readonly version: number;
    readonly etag: string;
  } | null;
  readonly timers: readonly (Pick<ActorTimer, 'name' | 'method' | 'dueMs' | 'firstDueMs' | 'failures'> & {
    readonly args: unknown;
    readonly error: string | null;
  })[];
  readonly inbox: readonly InboxMessage[];
  /** Whether the inbox has more messages than those listed. */
  readonly hasMoreInbox: boolean;
}

export interface ActorRow {
  readonly collection: string;
  readonly key: unknown;
  readonly value: unknown;
}

const INBOX_MAX = 100;

/** Resolves to a function that names the node with the shard of an actor. */
export async function locateActors(at: Scheduler, type: string): Promise<(key: string) => string | null> {
  const [hosts, map] = await Promise.all([hostsOf(at, type), channelAt(at, type).router.map.read()]);
  // The map names a node that has crashed until its log has been recovered.
  return (key) => hosts.find(({ pid }) => pid.equals(ownerOf(map, shardOfActor(key))))?.pid.node ?? null;
}

export async function inspectActor(at: Scheduler, address: Address): Promise<InspectedActor> {
  const { type, key } = address;
  const [nodeOf, head, { reports }, errors] = await Promise.all([
    locateActors(at, type),
    readHead(at, address),
    askHosts(at, type, key),
    errorsOf(at, address),
  ]);
  const running = new Set(reports.flatMap(({ tasks, messageId }) => [messageId, ...tasks.map(({ id }) => id)]));
  const inbox = (await inboxOf(at, address, head)).map((one): InboxMessage => {
    const error = one.error ?? errors.get(`message ${one.id}`) ?? null;
    return running.has(one.id) ? { ...one, error, status: 'running', dueMs: null } : { ...one, error };
  });
  const { state = null, timers = [] } = head ?? {};
  return {
    ...address,
    node: nodeOf(key),
    exists: head !== null && exists(head),
    contentsEtag: head === null ? '' : contentsEtagOf(head),
    state:
      head === null || state === null
        ? null
        : { value: decodeValue(state), bytes: state.length, version: stateVersionOf(head), etag: etagOf(head) },
    timers: timers
      .map(({ name, method, args, dueMs, firstDueMs, failures }) => {
        const error = errors.get(`timer ${name}`) ?? null;
        return { name, method, args: decodeValue(args), dueMs, firstDueMs, failures, error };
      })
      .sort((a, b) => a.dueMs - b.dueMs),
    inbox: inbox.slice(0, INBOX_MAX),
    hasMoreInbox: inbox.length > INBOX_MAX,
  };
}

/** Yields the rows of all collections with their positions, in order. */
export async function* listRows(
  at: Scheduler,
  address: Address,
  after: SortKey | null = null,
): AsyncGenerator<readonly [SortKey, ActorRow], void> {
  const { generation = 0 } = (await readHead(at, address))?.notes ?? {};
  const { page } = rowsBelow(rowsOf(at, address), storagePrefix(tagOf(address.key), generation));
  for await (const [sortKey, row] of scanRows(page, after === null ? ALL_KEYS : rangeAfter(ALL_KEYS, after))) {
    const [key, value] = decodeValue(row) as [unknown, unknown];
    yield [sortKey, { collection: firstStringOf(sortKey), key, value }];
  }
}

/** The newest events of an actor with their numbers, oldest first. */
export async function latestEvents(
  at: Scheduler,
  address: Address,
  count: number,
): Promise<(readonly [number, unknown])[]> {
  const [, , next = 0] = (await readHead(at, address))?.notes.events ?? [];
  const rows = await readEvents(at, address, Math.max(0, next - count), next);
  return rows.map(({ number, event }) => [number, decodeValue(event)]);
}

function rowsOf(at: Scheduler, { type, key }: Address): RowSource {
  const [{ committed }, shard] = [channelAt(at, type), shardOfActor(key)];
  return { get: (row) => committed.get(shard, row), page: (query) => committed.page(shard, query) };
}

async function errorsOf(at: Scheduler, { type, key }: Address): Promise<Map<string, string>> {
  const errors = new Map<string, string>();
  for await (const { id, timer, error } of listFailing(channelAt(at, type).committed, key))
    errors.set(timer === null ? `message ${id}` : `timer ${timer}`, error);
  return errors;
}

/** A message that moves on while the queues are read is listed once. */
async function inboxOf(at: Scheduler, address: Address, head: Head | null): Promise<InboxMessage[]> {
  const inbox = new Map<string, InboxMessage>();
  const add = (message: Message, status: InboxMessage['status'], dueMs: number | null, error?: string): void => {
    const { id, method, args, progress } = message;
    const saved = progress === undefined ? {} : { progress: decodeValue(progress) };
    if (!inbox.has(id))
      inbox.set(id, { id, status, method, args: decodeValue(args), dueMs, error: error ?? null, ...saved });
  };
  const first = async (letter: string): Promise<string[]> => {
    const query = { range: rangeOfPrefix(letter + tagOf(address.key)), limit: INBOX_MAX + 1 };
    return head === null ? [] : (await listFirstRows(rowsOf(at, address).page, query)).map(([, row]) => row);
  };
  const [parked, queued, tasks, delayed] = await Promise.all(
    [PARKED, QUEUES.inbox, QUEUES.tasks, QUEUES.delayed].map(first),
  );
  const [retrying, waiting] = [true, false].map((hasFailed) =>
    queued?.map(messageIn).filter(({ retryMs }) => (retryMs !== undefined) === hasFailed),
  );
  for (const message of retrying ?? []) add(message, 'retrying', message.retryMs ?? null);
  for (const { message, outcome } of parked?.map(parkedIn) ?? [])
    add(message, 'parked', null, failureOf(outcome).detail);
  for (const task of tasks?.map(messageIn) ?? [])
    add(task, task.attempts === undefined ? 'task' : 'retrying', task.retryMs ?? task.sentMs);
  for (const message of delayed?.map(messageIn) ?? []) add(message, 'delayed', message.sentMs);
  for (const message of waiting ?? []) add(message, 'waiting', null);
  for await (const [, { bytes }] of new Mailboxes(registersAt(at), address.type).entriesOf(shardOfActor(address.key))) {
    if (inbox.size > INBOX_MAX) break;
    for (const [, key, isDelayed, row] of parcelsIn(bytes)[1])
      if (key === address.key) add(messageIn(row), 'waiting', isDelayed ? messageIn(row).sentMs : null);
  }
  return [...inbox.values()];
}
