/** Converts the metrics of a node to metric families, for Prometheus and OpenTelemetry. */
import type { ThreadStats } from '../../runtime/index.ts';
import { plainText } from '../../runtime/internal.ts';
import { DURATIONS_MS } from '../bucket/proposer/operation-counts.ts';
import { isAnswered, membersIn, type ClusterStatus } from '../membership/status.ts';
import type { BucketMetrics, Metrics, PeerMetrics } from './metrics.ts';

type Labels = Readonly<Record<string, string | number>>;

interface Sample {
  readonly value: number;
  readonly labels: Labels;
  /** The suffix of a histogram sample's name, such as `_bucket`. It is empty for other types. */
  readonly suffix: string;
}

/** One metric with its samples. */
export class Family {
  readonly samples: Sample[] = [];
  readonly name: string;
  readonly type: 'counter' | 'gauge' | 'histogram';
  readonly help: string;

  constructor(name: string, type: Family['type'], help: string) {
    this.name = `quorate_${name}`;
    this.type = type;
    this.help = help;
  }

  add(value: number, labels: Labels = {}, suffix = ''): this {
    this.samples.push({ value, labels, suffix });
    return this;
  }
}

/** Returns all metric families, including those that have no samples. */
export function familiesOf({ cluster, threads, peers, buckets, actors, runs }: Metrics): readonly Family[] {
  return [
    ...clusterFamilies(cluster),
    ...bucketFamilies(buckets),
    ...threadFamilies(threads),
    ...peerFamilies(peers),
    ...actorFamilies(actors),
    ...runFamilies(runs),
  ];
}

export const NO_METRICS: Metrics = { cluster: null, threads: [], peers: [], buckets: [], actors: [], runs: [] };

/** Renders the metrics in the Prometheus text format. */
export function metricsText(metrics: Metrics): string {
  let text = '';
  for (const { name, type, help, samples } of familiesOf(metrics)) {
    text += `# HELP ${name} ${help}\n# TYPE ${name} ${type}\n`;
    for (const { value, labels, suffix } of samples) {
      const pairs = Object.entries(labels).map(([label, given]) => `${label}="${labelText(String(given))}"`);
      const shown = value === Infinity ? '+Inf' : value;
      text += `${name}${suffix}${pairs.length === 0 ? '' : `{${pairs.join(',')}}`} ${shown}\n`;
    }
  }
  return text;
}

/** Escapes a label value. The format has no escapes for most control characters, so `plainText` replaces them. */
function labelText(text: string): string {
  return plainText(text, Infinity).replace(/["\\]/g, '\\$&');
}

function clusterFamilies(cluster: ClusterStatus | null): Family[] {
  const members = new Family('members', 'gauge', 'Number of cluster members, by state');
  for (const state of ['voting', 'catching_up', 'failed', 'missing'] as const)
    members.add(membersIn(cluster?.configuration ?? null, state).length, { state });
  return [
    new Family('quorum', 'gauge', '1 if the cluster and the buckets of this node have a quorum, else 0').add(
      cluster !== null && isAnswered(cluster) ? 1 : 0,
    ),
    new Family('connected_members', 'gauge', 'Number of connected members, including this node').add(
      cluster?.connected ?? 0,
    ),
    new Family('cluster_size', 'gauge', 'Agreed number of voters').add(cluster?.clusterSize ?? 0),
    members,
  ];
}

function bucketFamilies(buckets: readonly BucketMetrics[]): Family[] {
  const durations = new Family('operation_seconds', 'histogram', 'Latency of store operations, by kind and outcome');
  const attempts = new Family(
    'operation_attempts_total',
    'counter',
    'Paxos attempts; more attempts than operations indicate conflicts',
  );
  const keys = new Family('keys', 'gauge', 'Number of keys stored on this node, including tombstones');
  const tombstones = new Family(
    'tombstones',
    'gauge',
    'Number of deleted or expired keys that await garbage collection',
  );
  const roundTrip = new Family(
    'round_trip_seconds',
    'gauge',
    'Moving average of the round-trip time to the other members',
  );
  for (const { bucket, operations, ...own } of buckets) {
    keys.add(own.keys, { bucket });
    tombstones.add(own.tombstones, { bucket });
    roundTrip.add(own.roundTripMs / 1000, { bucket });
    for (const { kind, outcome, count, attempts: rounds, totalMs, durations: classes } of operations) {
      const labels = { bucket, kind, outcome };
      attempts.add(rounds, labels);
      let upTo = 0;
      DURATIONS_MS.forEach((boundMs, i) => {
        upTo += classes[i] as number;
        durations.add(upTo, { ...labels, le: boundMs / 1000 }, '_bucket');
      });
      durations.add(count, { ...labels, le: '+Inf' }, '_bucket');
      durations.add(totalMs / 1000, labels, '_sum').add(count, labels, '_count');
    }
  }
  return [durations, attempts, keys, tombstones, roundTrip];
}

function threadFamilies(threads: readonly ThreadStats[]): Family[] {
  const processes = new Family('processes', 'gauge', 'Number of running processes');
  const mailbox = new Family('mailbox_messages_max', 'gauge', 'Number of messages in the largest mailbox');
  const exits = new Family('process_exits_total', 'counter', 'Number of process exits, by kind of exit');
  const heap = new Family('heap_used_bytes', 'gauge', 'JavaScript heap in use');
  const busy = new Family(
    'thread_busy_seconds_total',
    'counter',
    'Time that the thread has spent working instead of idle',
  );
  const delay = new Family('loop_delay_seconds', 'gauge', 'Longest event loop delay since the last scrape');
  for (const { thread, ...own } of threads) {
    delay.add(own.loopDelayMs / 1000, { thread });
    processes.add(own.processes, { thread });
    mailbox.add(own.mailboxMax, { thread });
    for (const [how, count] of Object.entries(own.exits)) exits.add(count, { thread, how });
    heap.add(own.heapUsedBytes, { thread });
    busy.add(own.busyMs / 1000, { thread });
  }
  return [processes, mailbox, exits, heap, busy, delay];
}

function actorFamilies(types: Metrics['actors']): Family[] {
  const active = new Family('actors_active', 'gauge', 'Number of actors in memory');
  const overdue = new Family(
    'actors_overdue',
    'gauge',
    'Number of actors that wait to be woken for a timer that is due',
  );
  const backlogged = new Family('actors_backlogged', 'gauge', 'Number of actors of this node with waiting messages');
  const messages = new Family('actor_messages_waiting', 'gauge', 'Number of messages that wait on this node');
  const tasks = new Family('actor_tasks_waiting', 'gauge', 'Number of unfinished tasks on this node');
  const oldest = new Family('actor_message_age_seconds', 'gauge', 'Age of the oldest waiting message on this node');
  const parked = new Family('actors_parked', 'gauge', 'Number of actors with parked messages, on all nodes');
  const blocked = new Family('actors_blocked', 'gauge', 'Number of actors whose messages wait for a parked one');
  for (const { type, ...own } of types) {
    active.add(own.activeActors, { type });
    overdue.add(own.overdueActors, { type });
    backlogged.add(own.backloggedActors, { type });
    messages.add(own.waitingMessages, { type });
    tasks.add(own.waitingTasks, { type });
    oldest.add(own.oldestMessageMs / 1000, { type });
    parked.add(own.parkedActors, { type });
    blocked.add(own.blockedActors, { type });
  }
  return [active, overdue, backlogged, messages, tasks, oldest, parked, blocked];
}

function runFamilies(runs: Metrics['runs']): Family[] {
  const methods = new Family('actor_runs_total', 'counter', 'Number of runs of actor methods, by cause and outcome');
  const jobs = new Family('cron_runs_total', 'counter', 'Number of runs of cron jobs, by outcome');
  for (const { kind, name, outcome, count } of runs) {
    if (kind === 'cron') jobs.add(count, { schedule: name, outcome });
    else methods.add(count, { type: name, kind, outcome });
  }
  return [methods, jobs];
}

function peerFamilies(peers: readonly PeerMetrics[]): Family[] {
  const queued = new Family('peer_queued_bytes', 'gauge', 'Bytes waiting to be sent to a node');
  const roundTrip = new Family(
    'peer_round_trip_seconds',
    'gauge',
    'Round-trip time to a node, or +Inf if it is over 1 s',
  );
  for (const { node, queuedBytes, roundTripMs } of peers) {
    queued.add(queuedBytes, { node });
    roundTrip.add(roundTripMs === null ? Infinity : roundTripMs / 1000, { node });
  }
  return [queued, roundTrip];
}
