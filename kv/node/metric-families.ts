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
export function familiesOf({ cluster, threads, peers, buckets }: Metrics): readonly Family[] {
  return [...clusterFamilies(cluster), ...bucketFamilies(buckets), ...threadFamilies(threads), ...peerFamilies(peers)];
}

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
  const members = new Family('members', 'gauge', 'Members of the cluster by state');
  for (const state of ['voting', 'catching_up', 'failed', 'missing'] as const)
    members.add(membersIn(cluster?.configuration ?? null, state).length, { state });
  return [
    new Family('quorum', 'gauge', '1 when enough members vote, in the cluster and in the buckets of startQuorate').add(
      cluster !== null && isAnswered(cluster) ? 1 : 0,
    ),
    new Family('connected_members', 'gauge', 'Members that are connected, this node included').add(
      cluster?.connected ?? 0,
    ),
    new Family('cluster_size', 'gauge', 'Members that the cluster is meant to have').add(cluster?.clusterSize ?? 0),
    members,
  ];
}

function bucketFamilies(buckets: readonly BucketMetrics[]): Family[] {
  const durations = new Family('operation_seconds', 'histogram', 'Time that operations took, by kind and outcome');
  const attempts = new Family(
    'operation_attempts_total',
    'counter',
    'Rounds of Paxos; more than operations: conflicts',
  );
  const keys = new Family('keys', 'gauge', 'Entries that the member on this node holds, with tombstones');
  const tombstones = new Family('tombstones', 'gauge', 'Entries of keys that ended and are not forgotten yet');
  const roundTrip = new Family('round_trip_seconds', 'gauge', 'Of a message to the other members, a moving average');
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
  const processes = new Family('processes', 'gauge', 'Processes that run');
  const mailbox = new Family('mailbox_messages_max', 'gauge', 'Messages in the fullest mailbox');
  const exits = new Family('process_exits_total', 'counter', 'Processes that ended, by how');
  const heap = new Family('heap_used_bytes', 'gauge', 'JavaScript heap in use');
  const busy = new Family(
    'thread_busy_seconds_total',
    'counter',
    'Time for which the thread worked rather than waited',
  );
  const delay = new Family('loop_delay_seconds', 'gauge', 'Longest delay of the event loop since the last scrape');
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

function peerFamilies(peers: readonly PeerMetrics[]): Family[] {
  const queued = new Family('peer_queued_bytes', 'gauge', 'What waits to be sent to a node');
  const roundTrip = new Family('peer_round_trip_seconds', 'gauge', 'How long a node took to answer; +Inf: over 1 s');
  for (const { node, queuedBytes, roundTripMs } of peers) {
    queued.add(queuedBytes, { node });
    roundTrip.add(roundTripMs === null ? Infinity : roundTripMs / 1000, { node });
  }
  return [queued, roundTrip];
}
