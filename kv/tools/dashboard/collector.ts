/**
 * Collects reports from the whole cluster. The collector starts at one node and discovers the others from the reports.
 * A node that does not respond in time is shown with its last report.
 */
import { nameAtom, runProcess, tuple2, type Scheduler } from '../../../runtime/internal.ts';
import { CallError } from '../../../supervisors/index.ts';
import { callServer } from '../../../supervisors/server/call.ts';
import type { NodeReport, ObservedNode, StoreStatus } from './api-types.ts';
import type { Dated } from './query-cache.ts';
import { REPORTER, type Query, type Reply } from './reporter.ts';

/** The maximum number of nodes that are polled. */
const NODES_MAX = 300;
const REPORT_TIMEOUT_MS = 1500;
/** The timeout of a query for which a node has to ask its threads or supervisors. */
const QUERY_TIMEOUT_MS = 4000;

export type PollFailure = NonNullable<ObservedNode['failure']>;

export type QueryResult<T> = ({ readonly ok: true } & Dated<T>) | { readonly ok: false; readonly failure: PollFailure };

interface LastReport {
  report: NodeReport;
  reportedAtMs: number;
}

export class Collector {
  readonly #at: Scheduler;
  /** Returns the node at which discovery starts. By default, the dashboard shows that node's view of the cluster. */
  readonly first: () => string;
  readonly #last: Map<string, LastReport> = new Map();
  #names: readonly string[];

  constructor(at: Scheduler, first: () => string) {
    this.#at = at;
    this.first = first;
    this.#names = [first()];
  }

  /** The nodes that the last poll discovered. */
  get names(): readonly string[] {
    return this.#names;
  }

  /** Queries one node. A timeout or a lost connection is returned as a result instead of a rejection. */
  async ask<T>(node: string, query: Query): Promise<QueryResult<T>> {
    const server = tuple2(REPORTER, nameAtom(node));
    const timeoutMs = query.kind === 'report' ? REPORT_TIMEOUT_MS : QUERY_TIMEOUT_MS;
    try {
      const reply = (await runProcess(this.#at, (self) => callServer(self, server, query, timeoutMs))) as Reply<T>;
      if (reply === null) return { ok: false, failure: 'timeout' };
      return { ok: true, value: reply.value, atMs: this.#at.env.now() - reply.ageMs };
    } catch (error) {
      if (!(error instanceof CallError)) throw error;
      return { ok: false, failure: FAILURES[error.code] ?? 'timeout' };
    }
  }

  /** Queries all nodes of the cluster. */
  async askAll<T>(query: Query): Promise<readonly (readonly [node: string, heard: QueryResult<T>])[]> {
    if (this.#last.size === 0) await this.poll();
    return Promise.all(this.#names.map(async (node) => [node, await this.ask<T>(node, query)] as const));
  }

  /** Discovers the nodes of the cluster and fetches the report of each. */
  async poll(): Promise<readonly ObservedNode[]> {
    const results = new Map<string, PollFailure | null>();
    for (let next = this.#names; next.length > 0; next = this.#unpolled(results)) {
      await Promise.all(next.map(async (node) => results.set(node, await this.#pollNode(node))));
    }
    const mentioned = this.#mentioned(results);
    this.#names = [...results.keys()].filter((node) => results.get(node) === null || mentioned.has(node)).sort(byName);
    for (const node of this.#last.keys()) if (!this.#names.includes(node)) this.#last.delete(node);
    return this.#names.map((node) => this.#observed(node, results.get(node) ?? null));
  }

  /** The cluster status in the node's last report. */
  statusOf(node: string): StoreStatus | null {
    return this.#last.get(node)?.report.status ?? null;
  }

  async #pollNode(node: string): Promise<PollFailure | null> {
    const answer = await this.ask<NodeReport>(node, { kind: 'report' });
    if (!answer.ok) return answer.failure;
    this.#last.set(node, { report: answer.value, reportedAtMs: this.#at.env.systemTime() });
    return null;
  }

  #observed(node: string, failure: PollFailure | null): ObservedNode {
    const known = this.#last.get(node);
    if (known === undefined) return { node, report: null, failure, reportedAtMs: null };
    const { status: _status, ...report } = known.report;
    return { node, report, failure, reportedAtMs: known.reportedAtMs };
  }

  #unpolled(results: ReadonlyMap<string, unknown>): readonly string[] {
    const remaining = NODES_MAX - results.size;
    return [...this.#mentioned(results)].filter((node) => !results.has(node)).slice(0, remaining);
  }

  /** The nodes that the reports of this poll mention. If no node responded, the older reports are used. */
  #mentioned(results: ReadonlyMap<string, unknown>): ReadonlySet<string> {
    const answering = [...this.#last].filter(([node]) => results.get(node) === null);
    const reports = answering.length === 0 ? [...this.#last] : answering;
    const names = reports.flatMap(([, { report }]) => [
      ...(report.status?.configuration?.members.map(({ name }) => name) ?? []),
      ...(report.status?.nonVoters ?? []),
    ]);
    return new Set([this.first(), ...names]);
  }
}

const FAILURES: Readonly<Record<string, PollFailure>> = {
  noproc: 'no_reporter',
  noconnection: 'disconnected',
  timeout: 'timeout',
};

/** Sorts `n2` before `n10`. */
const byName = (a: string, b: string): number => a.localeCompare(b, 'en', { numeric: true });
