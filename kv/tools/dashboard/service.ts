/**
 * The dashboard's components on each node: the event log, the reporter, and the HTTP servers of `quorate.observe()`.
 * This file also builds the node's report from the metrics that the node collects anyway.
 */
import type { LocalNode, ThreadStats } from '../../../runtime/index.ts';
import { logTextOf, runProcess, type LogLine } from '../../../runtime/internal.ts';
import type { ProposerMetrics } from '../../bucket/proposer/proposer-server.ts';
import { CONDITIONS } from '../../membership/log-messages.ts';
import { isAnswered, type ClusterStatus } from '../../membership/status.ts';
import type { BucketReport, NodeEvent, NodeReport, OperationReport, PeerReport, StoreStatus } from './api-types.ts';
import { EventLog } from './event-log.ts';
import { startDashboard, type DashboardOptions, type Dashboard } from './server.ts';
import { startReporter, type ReporterArgs } from './reporter.ts';

export class DashboardService {
  readonly #node: LocalNode;
  readonly #eventLog: EventLog;
  readonly #measure: () => Promise<Measured>;
  readonly #reasons: () => readonly Reason[];
  readonly #dashboards: Set<Dashboard> = new Set();
  #isStopped = false;

  constructor(node: LocalNode, measure: () => Promise<Measured>, reasons: () => readonly Reason[]) {
    this.#node = node;
    this.#measure = measure;
    this.#reasons = reasons;
    this.#eventLog = new EventLog(node, () => node.scheduler.env.systemTime());
  }

  start(threads: ReporterArgs['threads']): Promise<void> {
    const reporter = { threads, eventLog: this.#eventLog, report: () => this.#report() };
    return runProcess(this.#node.scheduler, (self) => startReporter(self, reporter));
  }

  async #report(): Promise<NodeReport> {
    const node = this.#node.name;
    const nowAtMs = this.#node.scheduler.env.systemTime();
    return nodeReport(await this.#measure(), {
      node,
      nowAtMs,
      reasons: this.#reasons(),
      events: this.#eventLog.events,
    });
  }

  /** Adds a line of the node's log to the event log. */
  onLog([level, text, fields]: LogLine): void {
    // Quorum changes are skipped, because the dashboard's header shows the quorum.
    if (!('hasQuorum' in fields)) this.#eventLog.add({ kind: 'log', subject: '', text, isError: level === 'error' });
  }

  async serve(options: DashboardOptions): Promise<Dashboard> {
    const page = await startDashboard(this.#node, () => this.#node.name, options);
    this.#dashboards.add(page);
    if (this.#isStopped) await page.stop();
    return page;
  }

  async stop(): Promise<void> {
    this.#isStopped = true;
    await Promise.all(Array.from(this.#dashboards, (page) => page.stop()));
  }
}

type MeasuredBucket = ProposerMetrics & { readonly bucket: string };

/** The part of the result of `quorate.metrics()` that a report needs. */
export interface Measured {
  readonly cluster: ClusterStatus | null;
  readonly threads: readonly ThreadStats[];
  readonly peers: readonly PeerReport[];
  readonly buckets: readonly MeasuredBucket[];
}

export interface Reason {
  readonly code: string;
  readonly message: string;
}

interface ReportContext {
  readonly node: string;
  readonly nowAtMs: number;
  /** The node's health reasons: the conditions of the cluster, or why the store cannot report them. */
  readonly reasons: readonly Reason[];
  readonly events: readonly NodeEvent[];
}

/** The kinds of operations that applications request. The other kinds are the store's background work. */
const REQUEST_KINDS = ['put', 'read', 'change'] as const;
/** The successful outcomes. `applied` means that the operation took effect and the key has changed again since. */
const DONE: readonly string[] = ['ok', 'applied'];

function nodeReport({ cluster, threads, peers, buckets }: Measured, { reasons, ...moment }: ReportContext): NodeReport {
  return {
    ...moment,
    startedAtMs: moment.nowAtMs - process.uptime() * 1000,
    osProcess: { pid: process.pid, node: process.version },
    threads: threads.map(({ exits, queuedBytes: _queuedBytes, ...own }) => ({ ...own, crashed: exits.crashed })),
    peers,
    buckets: buckets.map(bucketReport),
    status: cluster === null ? null : storeStatus(cluster, reasons),
  };
}

function bucketReport({ bucket, keys, tombstones, operations }: MeasuredBucket): BucketReport {
  return {
    bucket,
    keys: keys - tombstones,
    tombstones,
    operations: REQUEST_KINDS.map((kind) => operationReport(kind, operations)),
  };
}

function operationReport(kind: OperationReport['kind'], operations: ProposerMetrics['operations']): OperationReport {
  const all = operations.filter((one) => one.kind === kind);
  const durations: number[] = [];
  for (const one of all) one.durations.forEach((count, i) => (durations[i] = (durations[i] ?? 0) + count));
  const count = all.reduce((sum, one) => sum + one.count, 0);
  const succeeded = all.reduce((sum, one) => sum + (DONE.includes(one.outcome) ? one.count : 0), 0);
  return { kind, count, failed: count - succeeded, totalMs: all.reduce((sum, one) => sum + one.totalMs, 0), durations };
}

function storeStatus(status: ClusterStatus, reasons: readonly Reason[]): StoreStatus {
  const { cluster, backend = null, connected, clusterSize, configuration, nonVoters, buckets } = status;
  const warnings = status.warnings.map((warning) => ({ code: warning.code, message: logTextOf(CONDITIONS, warning) }));
  const conditions = [...reasons, ...warnings].map(({ code, message }) => ({ code, text: message }));
  const hasQuorum = isAnswered(status);
  return { cluster, backend, hasQuorum, connected, clusterSize, conditions, configuration, nonVoters, buckets };
}
