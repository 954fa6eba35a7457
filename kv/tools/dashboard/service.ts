/**
 * The dashboard's components on each node: the event log, the reporter, and the HTTP servers of `quorate.observe()`.
 * This file also builds the node's report from the metrics that the node collects anyway.
 */
import { realEnv, runProcess, type LogLine } from '../../../runtime/internal.ts';
import type { ProposerMetrics } from '../../bucket/proposer/proposer-server.ts';
import { schedulesAt } from '../../coordination/cron/cron.ts';
import type { ClusterStatus } from '../../membership/status.ts';
import type { Metrics } from '../../node/metrics.ts';
import type { Dashboard, DashboardOptions, Observed, Observer } from '../../node/observer.ts';
import type { ActorTypeReport, BucketReport, NodeReport, OperationReport } from './api-types.ts';
import { EventLog } from './event-log.ts';
import { startDashboard } from './server.ts';
import { startReporter, type ReporterArgs } from './reporter.ts';
import { ownOsProcess, Roster } from './roster.ts';
import { storeStatus, type Reason } from './store-status.ts';

export class DashboardService implements Observer {
  readonly #observed: Observed;
  readonly #eventLog: EventLog;
  readonly #dashboards: Set<Dashboard> = new Set();
  /** A simulated node has none, because it has no host and no OS process of its own. */
  readonly #roster: Roster | null;
  #isReporting = false;
  #status: ClusterStatus | null = null;
  #isStopped = false;

  constructor(observed: Observed) {
    const { node } = observed;
    this.#observed = observed;
    this.#roster = node.scheduler.env === realEnv ? new Roster(node) : null;
    this.#eventLog = new EventLog(node, () => node.scheduler.env.systemTime());
  }

  async start(): Promise<void> {
    const { node, threads } = this.#observed;
    const reporter: ReporterArgs = {
      threads,
      eventLog: this.#eventLog,
      report: () => this.#report(),
      onGreeting: (greeting) => this.#roster?.onGreeting(greeting),
    };
    await runProcess(node.scheduler, (self) => startReporter(self, reporter));
    this.#isReporting = true;
    if (this.#status !== null) this.onStatus(this.#status);
  }

  async #report(): Promise<NodeReport> {
    const { node, measure, reasons } = this.#observed;
    return nodeReport(await measure(), {
      node: node.name,
      nowAtMs: node.scheduler.env.systemTime(),
      reasons: reasons(),
      events: this.#eventLog.events,
      schedules: schedulesAt(node.scheduler),
      departures: this.#roster?.departures ?? [],
    });
  }

  onStatus(status: ClusterStatus): void {
    this.#status = status;
    if (this.#isReporting && !this.#isStopped) this.#roster?.onStatus(status);
  }

  /** Adds a line of the node's log to the event log. */
  onLog([level, text, fields]: LogLine): void {
    const { peer, host, osPid } = fields;
    if (fields.code === 'lease_expired')
      this.#roster?.onLeaseExpired(String(peer), typeof host === 'string' ? { host, pid: Number(osPid) } : null);
    // Quorum changes are skipped, because the dashboard's header shows the quorum.
    if (!('hasQuorum' in fields))
      this.#eventLog.add({ kind: 'log', subject: fields.code, text, isError: level === 'error' });
  }

  async serve(options: DashboardOptions): Promise<Dashboard> {
    const { node } = this.#observed;
    const page = await startDashboard(node, () => node.name, options);
    this.#dashboards.add(page);
    if (this.#isStopped) await page.stop();
    return page;
  }

  async stop(): Promise<void> {
    this.#isStopped = true;
    this.#roster?.sayGoodbye();
    await Promise.all(Array.from(this.#dashboards, (page) => page.stop()));
  }
}

interface ReportContext extends Pick<NodeReport, 'node' | 'nowAtMs' | 'events' | 'schedules' | 'departures'> {
  /** The node's health reasons: the conditions of the cluster, or why the store cannot report them. */
  readonly reasons: readonly Reason[];
}

/** The kinds of operations that applications request. The other kinds are the store's background work. */
const REQUEST_KINDS = ['put', 'read', 'change'] as const;
/** The successful outcomes. `applied` means that the operation took effect and the key has changed again since. */
const DONE: readonly string[] = ['ok', 'applied'];

function nodeReport(metrics: Metrics, { reasons, ...moment }: ReportContext): NodeReport {
  const { cluster, threads, peers, buckets } = metrics;
  return {
    ...moment,
    startedAtMs: moment.nowAtMs - process.uptime() * 1000,
    osProcess: ownOsProcess(),
    nodeVersion: process.version,
    threads: threads.map(({ exits, queuedBytes: _queuedBytes, ...own }) => ({ ...own, crashed: exits.crashed })),
    peers,
    buckets: buckets.map(bucketReport),
    actorTypes: actorTypeReports(metrics),
    links: cluster?.links ?? {},
    status: cluster === null ? null : storeStatus(cluster, reasons),
  };
}

function actorTypeReports({ actors, runs }: Metrics): ActorTypeReport[] {
  return actors.map(({ type }) => {
    const own = runs.filter(({ kind, name }) => kind !== 'cron' && name === type);
    const sum = (outcome: string): number =>
      own.reduce((all, one) => all + (one.outcome === outcome ? one.count : 0), 0);
    return { type, done: sum('done'), failed: sum('failed') };
  });
}

function bucketReport({ bucket, keys, tombstones, operations }: Metrics['buckets'][number]): BucketReport {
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
