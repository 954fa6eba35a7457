/**
 * The time series of the charts. Nodes report cumulative counters, and the browser computes rates from consecutive
 * polls. Only the browser keeps this history, for 15 minutes.
 */
import type { ActorTypeReport, ClusterResponse, NodeReport, ObservedNode, OperationReport } from '../api-types.ts';

export const SAMPLES_MAX = 450;

export interface Sample {
  readonly atMs: number;
  /** Operations per second, by kind. Null until a node has sent two reports. */
  readonly rates: Readonly<Record<OperationReport['kind'], number>> | null;
  readonly failedRate: number;
  /** The p50 and p99 latencies. Null if there were no operations. */
  readonly p50Ms: number | null;
  readonly p99Ms: number | null;
  /** For each node, the utilization of its busiest thread, from 0 to 1. */
  readonly busy: Readonly<Record<string, number>>;
  readonly delayMs: Readonly<Record<string, number>>;
  readonly heapBytes: Readonly<Record<string, number>>;
  readonly roundTripMs: number | null;
  readonly queuedBytes: number;
  readonly waiting: number | null;
  /** For each actor type, the calls, messages and timers per second. */
  readonly actorRates: Readonly<Record<string, ActorRuns>>;
}

type ActorRuns = Pick<ActorTypeReport, 'type' | 'done' | 'failed'>;
type Counters = Pick<NodeReport, 'nowAtMs' | 'threads' | 'buckets' | 'actorTypes'>;

/** The difference between the last two reports of a node. */
interface Change {
  readonly busy: number;
  readonly passedMs: number;
  readonly operations: readonly OperationReport[];
  readonly runs: readonly ActorRuns[];
}

interface Known {
  readonly report: Counters;
  readonly change: Change | null;
}

const KINDS = ['put', 'read', 'change'] as const;

export class History {
  readonly samples: Sample[] = [];
  /** The number of waiting lock requests at the last poll. */
  waiting: number | null = null;
  #known: ReadonlyMap<string, Known> = new Map();

  add({ nowAtMs, nodes, boundsMs }: ClusterResponse): void {
    const known = new Map<string, Known>();
    for (const { node, report, failure } of nodes) {
      const before = this.#known.get(node);
      if (report === null || failure !== null) continue;
      const isSame = before?.report.nowAtMs === report.nowAtMs;
      known.set(node, isSame ? before : { report, change: changeOf(report, before?.report) });
    }
    this.#known = known;
    this.samples.push({ ...sampleOf(nowAtMs, nodes, known, boundsMs), waiting: this.waiting });
    if (this.samples.length > SAMPLES_MAX) this.samples.shift();
  }
}

function sampleOf(
  atMs: number,
  nodes: readonly ObservedNode[],
  known: ReadonlyMap<string, Known>,
  boundsMs: readonly number[],
): Omit<Sample, 'waiting'> {
  const changes = [...known].flatMap(([node, { change }]) => (change === null ? [] : [[node, change] as const]));
  const rates = { put: 0, read: 0, change: 0 };
  const durations: number[] = [];
  let failedRate = 0;
  for (const [, { operations, passedMs }] of changes) {
    for (const { kind, count, failed, durations: own } of operations) {
      rates[kind] += (count / passedMs) * 1000;
      failedRate += (failed / passedMs) * 1000;
      own.forEach((more, i) => (durations[i] = (durations[i] ?? 0) + more));
    }
  }
  const peers = nodes.flatMap(({ report, failure }) => (failure === null ? (report?.peers ?? []) : []));
  const roundTrips = peers.flatMap(({ roundTripMs }) => roundTripMs ?? []);
  const byNode = (of: (threads: Counters['threads']) => number): Record<string, number> =>
    Object.fromEntries([...known].map(([node, { report }]) => [node, of(report.threads)]));
  return {
    atMs,
    rates: changes.length === 0 ? null : rates,
    failedRate,
    actorRates: actorRatesOf(changes.map(([, change]) => change)),
    p50Ms: quantile(durations, boundsMs, 0.5),
    p99Ms: quantile(durations, boundsMs, 0.99),
    busy: Object.fromEntries(changes.map(([node, { busy }]) => [node, busy])),
    delayMs: byNode((threads) => Math.max(0, ...threads.map(({ loopDelayMs }) => loopDelayMs))),
    heapBytes: byNode((threads) => threads.reduce((sum, { heapUsedBytes }) => sum + heapUsedBytes, 0)),
    roundTripMs: roundTrips.length === 0 ? null : roundTrips.reduce((sum, ms) => sum + ms, 0) / roundTrips.length,
    queuedBytes: peers.reduce((sum, { queuedBytes }) => sum + queuedBytes, 0),
  };
}

function changeOf(now: Counters, before: Counters | undefined): Change | null {
  const passedMs = now.nowAtMs - (before?.nowAtMs ?? now.nowAtMs);
  if (before === undefined || passedMs <= 0) return null;
  return {
    passedMs,
    busy: busiest(now, before, passedMs),
    operations: operationsSince(now, before),
    runs: runsSince(now, before),
  };
}

function runsSince(now: Counters, before: Counters): ActorRuns[] {
  return now.actorTypes.map(({ type, done, failed }) => {
    const last = before.actorTypes.find((one) => one.type === type);
    return { type, done: Math.max(0, done - (last?.done ?? 0)), failed: Math.max(0, failed - (last?.failed ?? 0)) };
  });
}

function actorRatesOf(changes: readonly Change[]): Sample['actorRates'] {
  const rates = new Map<string, ActorRuns>();
  for (const { runs, passedMs } of changes)
    for (const { type, done, failed } of runs) {
      const [known, perSecond] = [rates.get(type), 1000 / passedMs];
      rates.set(type, {
        type,
        done: (known?.done ?? 0) + done * perSecond,
        failed: (known?.failed ?? 0) + failed * perSecond,
      });
    }
  return Object.fromEntries(rates);
}

function busiest(now: Counters, before: Counters, passedMs: number): number {
  const shares = now.threads.map(({ thread, busyMs }) => {
    const former = before.threads.find((one) => one.thread === thread)?.busyMs ?? busyMs;
    return (busyMs - former) / passedMs;
  });
  return Math.min(1, Math.max(0, ...shares));
}

/** The operations between two reports. A counter that has decreased is skipped, because its node has restarted. */
function operationsSince(now: Counters, before: Counters): OperationReport[] {
  return now.buckets.flatMap(({ bucket, operations }) => {
    const former = before.buckets.find((one) => one.bucket === bucket)?.operations;
    return KINDS.flatMap((kind) => {
      const one = operations.find((operation) => operation.kind === kind);
      const last = former?.find((operation) => operation.kind === kind);
      if (one === undefined || last === undefined || one.count < last.count) return [];
      const durations = one.durations.map((count, i) => count - (last.durations[i] ?? 0));
      const [count, failed] = [one.count - last.count, one.failed - last.failed];
      return [{ kind, count, failed, durations, totalMs: one.totalMs - last.totalMs }];
    });
  });
}

/** Estimates a quantile from a latency histogram by linear interpolation between its bounds. Null if it is empty. */
export function quantile(durations: readonly number[], boundsMs: readonly number[], share: number): number | null {
  const all = durations.reduce((sum, count) => sum + count, 0);
  if (all <= 0) return null;
  let left = share * all;
  for (const [i, count] of durations.entries()) {
    if (count > 0 && left <= count) {
      const from = boundsMs[i - 1] ?? 0;
      return from + ((boundsMs[i] ?? 2 * from) - from) * (left / count);
    }
    left -= count;
  }
  return boundsMs.at(-1) ?? null;
}
