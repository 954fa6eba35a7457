/** What an operator can read of durable actors. It needs only the store. The functions reject with a `StoreError`. */
import type { Atom } from '../../../runtime/index.ts';
import type { Scheduler } from '../../../runtime/internal.ts';
import { MAIL, mailboxRange, positionInKey, type Address } from '../../actors/addresses.ts';
import { readCommitted, type CommittedActor } from '../../actors/committed.ts';
import { entryIn, idOf, type Entry, type Message } from '../../actors/entry.ts';
import { ALL_TAKEN, exists, HEADS, stateVersionOf, type ActorTimer } from '../../actors/record.ts';
import { contentsEtagOf, etagOf } from '../../actors/repair.ts';
import { DELAYED, EVENTS, PARKED, RETRY, TASKS, type HeldMessage } from '../../actors/rows/ledger.ts';
import type { Row } from '../../actors/rows/tree.ts';
import { listGroups, listRegisters, rangeOf, selectorOf } from '../../backends/registers.ts';
import { liveEntries } from '../../coordination/lock-server/client.ts';
import type { LiveEntry } from '../../coordination/lock-server/messages.ts';
import { lockKey } from '../../coordination/lock-server/queue.ts';
import { listLocks } from '../../coordination/locks/query.ts';
import { registersAt } from '../../coordination/registers.ts';
import { decodeKey, decodeValue } from '../../key.ts';
import { ALL_KEYS, firstStringOf, rangeAfter, type KeyRange, type SortKey } from '../../order.ts';

export interface ActorType {
  readonly type: string;
  /** The nodes that host it. */
  readonly hosts: readonly string[];
}

export interface InboxMessage {
  readonly id: string;
  /** A message is `uncommitted` until its sender has confirmed it. */
  readonly status: 'parked' | 'retrying' | 'delayed' | 'task' | 'waiting' | 'uncommitted';
  readonly method: string;
  readonly args: unknown;
  readonly dueMs: number | null;
}

export interface InspectedActor extends Address {
  /** Where it is active, or null. */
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
  readonly timers: readonly (Omit<ActorTimer, 'args'> & { readonly args: unknown })[];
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
const ROWS_PER_READ = 256;

export function hostsOf(at: Scheduler, type: string): Promise<readonly LiveEntry[]> {
  return liveEntries(at, lockKey('actors', 'actors', type));
}

/** The types that have a host, a stored actor or a message. */
export async function listActorTypes(at: Scheduler): Promise<ActorType[]> {
  const typeOf = (register: string): string => (decodeKey(register) as [Atom, Atom])[1].name;
  const stored = [HEADS, MAIL].map((space) =>
    listGroups(registersAt(at), rangeOf(selectorOf(space)), typeOf, (type) => rangeOf(selectorOf(space, type))),
  );
  const [locks, ...groups] = await Promise.all([listLocks('actors'), ...stored]);
  const hosts = new Map(locks.map(({ key, holders }) => [key as string, holders]));
  const types = new Set([...groups.flat(), ...hosts.keys()]);
  return [...types].sort().map((type) => ({ type, hosts: hosts.get(type)?.map(({ node }) => node) ?? [] }));
}

export async function inspectActor(at: Scheduler, address: Address): Promise<InspectedActor> {
  const hosts = await hostsOf(at, address.type);
  return readCommitted(at, address, async (actor) => {
    const { stored } = actor;
    const inbox = await inboxOf(at, address, actor);
    return {
      ...address,
      // The head of an actor whose node has crashed names that node until the next activation.
      node: hosts.find(({ pid }) => pid.equals(stored?.owner))?.pid.node ?? null,
      exists: stored !== null && exists(stored),
      contentsEtag: stored === null ? '' : contentsEtagOf(stored, stored.rows),
      state:
        stored?.state == null
          ? null
          : {
              value: decodeValue(stored.state),
              bytes: stored.state.length,
              version: stateVersionOf(stored),
              etag: etagOf(stored),
            },
      timers: (stored?.timers ?? [])
        .map((timer) => ({ ...timer, args: decodeValue(timer.args) }))
        .sort((a, b) => a.dueMs - b.dueMs),
      inbox: inbox.slice(0, INBOX_MAX),
      hasMoreInbox: inbox.length > INBOX_MAX,
    };
  });
}

/** Yields the rows of all collections with their positions, in order. Each page belongs to one commit. */
export async function* listRows(
  at: Scheduler,
  address: Address,
  after: SortKey | null = null,
): AsyncGenerator<readonly [SortKey, ActorRow], void> {
  for (let rest: KeyRange | null = after === null ? ALL_KEYS : rangeAfter(ALL_KEYS, after); rest !== null;) {
    const range: KeyRange = rest;
    const page: Row[] = await readCommitted(at, address, ({ rows }) => rows.list(range, ROWS_PER_READ));
    for (const [sortKey, row] of page) {
      const [key, value] = decodeValue(row) as [unknown, unknown];
      yield [sortKey, { collection: firstStringOf(sortKey), key, value }];
    }
    rest = page.length < ROWS_PER_READ ? null : rangeAfter(range, (page.at(-1) as Row)[0]);
  }
}

/** The newest events of an actor with their numbers, oldest first. */
export function latestEvents(at: Scheduler, address: Address, count: number): Promise<(readonly [number, unknown])[]> {
  return readCommitted(at, address, async ({ stored, ledger }) => {
    const [, , next = 0] = stored?.notes?.events ?? [];
    const rows = await EVENTS.list(ledger, count, EVENTS.keyOf(Math.max(0, next - count - 1)));
    return rows.map(([, [, number, event]]) => [number, decodeValue(event)]);
  });
}

async function inboxOf(at: Scheduler, address: Address, { stored, ledger }: CommittedActor): Promise<InboxMessage[]> {
  const inbox: InboxMessage[] = [];
  const add = (id: string, status: InboxMessage['status'], { method, args, dueMs }: Message): number =>
    inbox.push({ id, status, method, args: decodeValue(args), dueMs: dueMs ?? null });
  const sections = [
    ['parked', PARKED],
    ['retrying', RETRY],
    ['task', TASKS],
    ['delayed', DELAYED],
  ] as const;
  for (const [status, section] of sections)
    for (const [, message] of (await section.list(ledger, INBOX_MAX + 1)) as [string, HeldMessage][])
      add(message.id, status, status === 'retrying' ? { ...message, dueMs: stored?.notes?.retryMs } : message);
  const taken = new Map(stored?.taken?.map(([position, count]) => [idOf(position), count]));
  for await (const register of listRegisters(registersAt(at), mailboxRange(address))) {
    if (inbox.length > INBOX_MAX) break;
    const [position, [messages, preparer]] = [positionInKey(register.key), entryIn(register) as Entry];
    const first = taken.get(idOf(position)) ?? 0;
    for (const [index, message] of messages.entries())
      if (first !== ALL_TAKEN && index >= first)
        add(idOf(position, index), preparer === null ? 'waiting' : 'uncommitted', message);
  }
  return inbox;
}
