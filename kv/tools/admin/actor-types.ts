/** What an operator can read of whole actor types. The functions reject with a `StoreError`. */
import type { Scheduler } from '../../../runtime/internal.ts';
import { channelAt } from '../../actors/client/channel.ts';
import { storedTypes } from '../../actors/client/logs.ts';
import type { HostReport, LimitName, RunningTask } from '../../actors/host-report.ts';
import { groupOfLane } from '../../actors/limits/lanes.ts';
import { parcelsIn } from '../../actors/message.ts';
import { whenMigrated } from '../../actors/migration/gate.ts';
import { FAILING, LANES, PARKED, SHARDS } from '../../actors/storage/row-keys.ts';
import { laneIn, type Backlog, type StoredShard } from '../../actors/storage/shard-record.ts';
import { liveEntries } from '../../coordination/lock-server/client.ts';
import type { LiveEntry } from '../../coordination/lock-server/messages.ts';
import { lockKey } from '../../coordination/lock-server/queue.ts';
import { listLocks } from '../../coordination/locks/query.ts';
import { registersAt } from '../../coordination/registers.ts';
import { rangeOfPrefix } from '../../order.ts';
import { Mailboxes } from '../../shards/mailboxes.ts';
import { listRows, scanRows, type Row } from '../../shards/pages.ts';
import { ALL_SHARDS, ownerOf } from '../../shards/shard-map.ts';

/** A count that may have been cut short. */
export interface Count {
  readonly count: number;
  readonly hasMore: boolean;
}

export interface TypeStatus {
  readonly type: string;
  /** The nodes that host it. */
  readonly hosts: readonly string[];
  /** By node, the number of shards that it owns. */
  readonly shards: Readonly<Record<string, number>>;
  readonly isPaused: boolean;
  /** The limits that hold back some of its work. */
  readonly throttledBy: readonly LimitName[];
  /** The messages that are due, including those that no host has taken yet. */
  readonly waitingMessages: Count;
  /** The tasks that have not finished. */
  readonly tasks: number;
  readonly failing: Count;
  readonly parked: Count;
  /** The hosts that have not answered. The figures below lack their share. */
  readonly silentHosts: readonly string[];
  readonly activeActors: number;
  readonly runningTasks: number;
  readonly oldestMessageMs: number;
}

export interface GroupBacklog {
  readonly group: string;
  readonly messages: number;
  readonly tasks: number;
  readonly throttledBy: LimitName | null;
}

interface Reports {
  readonly reports: readonly (HostReport & { readonly node: string })[];
  readonly silentHosts: readonly string[];
}

const REPORT_MS = 1500;
const COUNTED_MAX = 1000;
const MAIL_MAX = 10_000;

const sum = (numbers: readonly number[]): number => numbers.reduce((a, b) => a + b, 0);

export function hostsOf(at: Scheduler, type: string): Promise<readonly LiveEntry[]> {
  return liveEntries(at, lockKey('actors', 'actors', type));
}

/** The types that have a host, or have been used. */
export async function listActorTypes(at: Scheduler): Promise<string[]> {
  await whenMigrated(at);
  const [locks, stored] = await Promise.all([listLocks('actors'), storedTypes(at)]);
  return [...new Set([...stored, ...locks.map(({ key }) => key as string)])].sort();
}

/** Asks all hosts of a type about their work, or about that of one actor. */
export async function askHosts(at: Scheduler, type: string, key: string | null = null): Promise<Reports> {
  const { members, link } = channelAt(at, type).router;
  await members.read();
  const hosts = members.all.filter(({ version, status }) => version > 0 && status !== 'exited').map(({ pid }) => pid);
  const answers = await Promise.all(
    hosts.map(async (pid) => (members.isConnected(pid) ? link.ask(pid, 'report', key, 0, REPORT_MS) : null)),
  );
  return {
    reports: hosts.flatMap(({ node }, i) => (answers[i] == null ? [] : [{ ...answers[i], node }])),
    silentHosts: [...new Set(hosts.filter((_, i) => answers[i] === null).map(({ node }) => node))],
  };
}

export async function typeStatus(at: Scheduler, type: string): Promise<TypeStatus> {
  const [entries, map, { reports, silentHosts }, [messages, tasks], mail, failing, parked] = await Promise.all([
    hostsOf(at, type),
    channelAt(at, type).router.map.read(),
    askHosts(at, type),
    backlogOf(at, type),
    countMail(at, type),
    countRows(at, type, FAILING),
    countRows(at, type, PARKED),
  ]);
  // The map names a host that has crashed until its log has been recovered.
  const hosts = entries.filter(({ data }) => data !== 0).map(({ pid }) => pid);
  const shards = Object.fromEntries(hosts.map(({ node }) => [node, 0]));
  for (const owner of ALL_SHARDS.map((shard) => ownerOf(map, shard)))
    if (owner !== null && hosts.some((pid) => pid.equals(owner))) (shards[owner.node] as number) += 1;
  return {
    type,
    hosts: Object.keys(shards).sort(),
    shards,
    isPaused: map.isPaused === true,
    throttledBy: [...new Set(reports.flatMap(({ throttled }) => throttled.map(([, limit]) => limit)))].sort(),
    waitingMessages: { ...mail, count: messages + mail.count },
    tasks,
    failing,
    parked,
    silentHosts,
    activeActors: sum(reports.map(({ activeActors }) => activeActors)),
    runningTasks: sum(reports.map(({ runningTasks }) => runningTasks)),
    oldestMessageMs: Math.max(0, ...reports.map(({ oldestMessageMs }) => oldestMessageMs)),
  };
}

/** The largest backlog comes first. The actors without a group have the empty name. */
export async function listGroups(at: Scheduler, type: string): Promise<GroupBacklog[]> {
  const groups = new Map<string, Backlog>();
  const readLanes = async (): Promise<void> => {
    for await (const [, row] of rowsOf(at, type, LANES)) {
      const [lane, , , [messages, tasks]] = laneIn(row);
      const known = groups.get(groupOfLane(lane)) ?? [0, 0];
      groups.set(groupOfLane(lane), [known[0] + messages, known[1] + tasks]);
    }
  };
  const [{ reports }] = await Promise.all([askHosts(at, type), readLanes()]);
  const limits = new Map(reports.flatMap(({ throttled }) => throttled));
  return Array.from(groups, ([group, [messages, tasks]]) => {
    return { group, messages, tasks, throttledBy: limits.get(group) ?? null };
  }).sort((a, b) => b.messages + b.tasks - a.messages - a.tasks || (a.group < b.group ? -1 : 1));
}

export interface RunningTasks {
  /** The task that has run longest comes first. Each host lists up to 100. */
  readonly tasks: readonly (RunningTask & { readonly node: string })[];
  readonly total: number;
  readonly silentHosts: readonly string[];
}

export async function listRunningTasks(at: Scheduler, type: string): Promise<RunningTasks> {
  const { reports, silentHosts } = await askHosts(at, type);
  const tasks = reports.flatMap(({ node, tasks: own }) => own.map((task) => ({ ...task, node })));
  const total = sum(reports.map(({ runningTasks }) => runningTasks));
  return { tasks: tasks.sort((a, b) => a.startedMs - b.startedMs), total, silentHosts };
}

function rowsOf(at: Scheduler, type: string, prefix: string): AsyncIterable<Row<string>> {
  return scanRows((query) => channelAt(at, type).committed.page(null, query), rangeOfPrefix(prefix));
}

async function backlogOf(at: Scheduler, type: string): Promise<Backlog> {
  const backlog: Backlog = [0, 0];
  for await (const [, row] of rowsOf(at, type, SHARDS)) {
    const [, [messages, tasks]] = JSON.parse(row) as StoredShard;
    backlog[0] += messages;
    backlog[1] += tasks;
  }
  return backlog;
}

async function countRows(at: Scheduler, type: string, prefix: string): Promise<Count> {
  const query = { range: rangeOfPrefix(prefix), limit: COUNTED_MAX + 1, valueBytes: 0 };
  const { length } = await listRows((page) => channelAt(at, type).committed.page(null, page), query);
  return { count: Math.min(length, COUNTED_MAX), hasMore: length > COUNTED_MAX };
}

async function countMail(at: Scheduler, type: string): Promise<Count> {
  const mailboxes = new Mailboxes(registersAt(at), type);
  let [count, seen] = [0, 0];
  for await (const [, { bytes }] of mailboxes.entriesOf(null)) {
    if (seen >= MAIL_MAX) return { count, hasMore: true };
    const [, parcels] = parcelsIn(bytes);
    seen += parcels.length;
    count += parcels.filter(([, , isDelayed]) => !isDelayed).length;
  }
  return { count, hasMore: false };
}
