/**
 * The dashboard's components on each node: the event log, the reporter, and the HTTP servers of `quorate.observe()`.
 * This file also builds the node's report from the metrics that the node collects anyway.
 */
import type { LocalNode, ThreadStats } from '../../../runtime/index.ts';
import { logTextOf, runProcess, type LogLine } from '../../../runtime/internal.ts';
import type { ProposerMetrics } from '../../bucket/proposer/proposer-server.ts';
import { CONDITIONS } from '../../membership/log-messages.ts';
import { isAnswered, type ClusterStatus } from '../../membership/status.ts';
import type { BucketFigures, Happening, NodeFigures, OperationFigures, PeerFigures, StoreStatus } from './answers.ts';
import { Diary } from './diary.ts';
import { serveObserver, type ObserveOptions, type ObserverPage } from './observe.ts';
import { startReporter, type ReporterArgs } from './reporter.ts';

export class Observatory {
  readonly #node: LocalNode;
  readonly #diary: Diary;
  readonly #measure: () => Promise<Measured>;
  readonly #reasons: () => readonly Reason[];
  readonly #pages: Set<ObserverPage> = new Set();
  #isOver = false;

  constructor(node: LocalNode, measure: () => Promise<Measured>, reasons: () => readonly Reason[]) {
    this.#node = node;
    this.#measure = measure;
    this.#reasons = reasons;
    this.#diary = new Diary(node, () => node.scheduler.env.systemTime());
  }

  start(threads: ReporterArgs['threads']): Promise<void> {
    const reporter = { threads, diary: this.#diary, report: () => this.#figures() };
    return runProcess(this.#node.scheduler, (self) => startReporter(self, reporter));
  }

  async #figures(): Promise<NodeFigures> {
    const node = this.#node.name;
    const nowAtMs = this.#node.scheduler.env.systemTime();
    return nodeFigures(await this.#measure(), { node, nowAtMs, reasons: this.#reasons(), events: this.#diary.lines });
  }

  /** Adds a line of the node's log to the event log. */
  onLog([level, text, fields]: LogLine): void {
    // Quorum changes are skipped, because the dashboard's header shows the quorum.
    if (!('hasQuorum' in fields)) this.#diary.add({ kind: 'log', subject: '', text, isError: level === 'error' });
  }

  async serve(options: ObserveOptions): Promise<ObserverPage> {
    const page = await serveObserver(this.#node, () => this.#node.name, options);
    this.#pages.add(page);
    if (this.#isOver) await page.stop();
    return page;
  }

  async stop(): Promise<void> {
    this.#isOver = true;
    await Promise.all(Array.from(this.#pages, (page) => page.stop()));
  }
}

type MeasuredBucket = ProposerMetrics & { readonly bucket: string };

/** The part of the result of `quorate.metrics()` that a report needs. */
export interface Measured {
  readonly cluster: ClusterStatus | null;
  readonly threads: readonly ThreadStats[];
  readonly peers: readonly PeerFigures[];
  readonly buckets: readonly MeasuredBucket[];
}

export interface Reason {
  readonly code: string;
  readonly message: string;
}

interface Moment {
  readonly node: string;
  readonly nowAtMs: number;
  /** The node's health reasons: the conditions of the cluster, or why the store cannot report them. */
  readonly reasons: readonly Reason[];
  readonly events: readonly Happening[];
}

/** The kinds of operations that applications request. The other kinds are the store's background work. */
const ASKED_FOR = ['put', 'read', 'change'] as const;
/** The successful outcomes. `applied` means that the operation took effect and the key has changed again since. */
const DONE: readonly string[] = ['ok', 'applied'];

function nodeFigures({ cluster, threads, peers, buckets }: Measured, { reasons, ...moment }: Moment): NodeFigures {
  return {
    ...moment,
    startedAtMs: moment.nowAtMs - process.uptime() * 1000,
    osProcess: { pid: process.pid, node: process.version },
    threads: threads.map(({ exits, queuedBytes: _queuedBytes, ...own }) => ({ ...own, crashed: exits.crashed })),
    peers,
    buckets: buckets.map(bucketFigures),
    status: cluster === null ? null : storeStatus(cluster, reasons),
  };
}

function bucketFigures({ bucket, keys, tombstones, operations }: MeasuredBucket): BucketFigures {
  return {
    bucket,
    keys: keys - tombstones,
    tombstones,
    operations: ASKED_FOR.map((kind) => operationFigures(kind, operations)),
  };
}

function operationFigures(kind: OperationFigures['kind'], operations: ProposerMetrics['operations']): OperationFigures {
  const all = operations.filter((one) => one.kind === kind);
  const durations: number[] = [];
  for (const one of all) one.durations.forEach((count, i) => (durations[i] = (durations[i] ?? 0) + count));
  const count = all.reduce((sum, one) => sum + one.count, 0);
  const well = all.reduce((sum, one) => sum + (DONE.includes(one.outcome) ? one.count : 0), 0);
  return { kind, count, failed: count - well, totalMs: all.reduce((sum, one) => sum + one.totalMs, 0), durations };
}

function storeStatus(status: ClusterStatus, reasons: readonly Reason[]): StoreStatus {
  const { cluster, backend = null, connected, clusterSize, configuration, nonVoters, buckets } = status;
  const warnings = status.warnings.map((warning) => ({ code: warning.code, message: logTextOf(CONDITIONS, warning) }));
  const conditions = [...reasons, ...warnings].map(({ code, message }) => ({ code, text: message }));
  const hasQuorum = isAnswered(status);
  return { cluster, backend, hasQuorum, connected, clusterSize, conditions, configuration, nonVoters, buckets };
}
