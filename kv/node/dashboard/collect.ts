/**
 * Collects reports from the whole cluster. The collector starts at one node and discovers the others from the reports.
 * A node that does not respond in time is shown with its last report.
 */
import { nameAtom, runProcess, tuple2, type Scheduler } from '../../../runtime/internal.ts';
import { CallError } from '../../../supervisors/index.ts';
import { callServer } from '../../../supervisors/server/call.ts';
import type { NodeFigures, ObservedNode, StoreStatus } from './answers.ts';
import { OBSERVER, type Question } from './reporter.ts';

/** The maximum number of nodes that are polled. */
const NODES_MAX = 300;
const ANSWER_MS = 1500;
/** The timeout of a query for which a node has to ask its threads or supervisors. */
const SEARCH_MS = 4000;

export type Silence = NonNullable<ObservedNode['failure']>;

export type Heard<T> = { readonly ok: true; readonly value: T } | { readonly ok: false; readonly failure: Silence };

interface Known {
  report: NodeFigures;
  reportedAtMs: number;
}

export class Collector {
  readonly #at: Scheduler;
  /** Returns the node at which discovery starts. By default, the dashboard shows that node's view of the cluster. */
  readonly first: () => string;
  readonly #last: Map<string, Known> = new Map();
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
  async ask<T>(node: string, question: Question): Promise<Heard<T>> {
    const server = tuple2(OBSERVER, nameAtom(node));
    const timeoutMs = question.kind === 'report' ? ANSWER_MS : SEARCH_MS;
    try {
      const value = (await runProcess(this.#at, (self) => callServer(self, server, question, timeoutMs))) as T | null;
      return value === null ? { ok: false, failure: 'timeout' } : { ok: true, value };
    } catch (error) {
      if (!(error instanceof CallError)) throw error;
      return { ok: false, failure: SILENCES[error.code] ?? 'timeout' };
    }
  }

  /** Queries all nodes of the cluster. */
  async askAll<T>(question: Question): Promise<readonly (readonly [node: string, heard: Heard<T>])[]> {
    if (this.#last.size === 0) await this.poll();
    return Promise.all(this.#names.map(async (node) => [node, await this.ask<T>(node, question)] as const));
  }

  /** Discovers the nodes of the cluster and fetches the report of each. */
  async poll(): Promise<readonly ObservedNode[]> {
    const heard = new Map<string, Silence | null>();
    for (let next = this.#names; next.length > 0; next = this.#newOnes(heard)) {
      await Promise.all(next.map(async (node) => heard.set(node, await this.#hear(node))));
    }
    const mentioned = this.#mentioned(heard);
    this.#names = [...heard.keys()].filter((node) => heard.get(node) === null || mentioned.has(node)).sort(byName);
    for (const node of this.#last.keys()) if (!this.#names.includes(node)) this.#last.delete(node);
    return this.#names.map((node) => this.#observed(node, heard.get(node) ?? null));
  }

  /** The cluster status in the node's last report. */
  statusOf(node: string): StoreStatus | null {
    return this.#last.get(node)?.report.status ?? null;
  }

  async #hear(node: string): Promise<Silence | null> {
    const answer = await this.ask<NodeFigures>(node, { kind: 'report' });
    if (!answer.ok) return answer.failure;
    this.#last.set(node, { report: answer.value, reportedAtMs: this.#at.env.systemTime() });
    return null;
  }

  #observed(node: string, failure: Silence | null): ObservedNode {
    const known = this.#last.get(node);
    if (known === undefined) return { node, report: null, failure, reportedAtMs: null };
    const { status: _status, ...report } = known.report;
    return { node, report, failure, reportedAtMs: known.reportedAtMs };
  }

  #newOnes(heard: ReadonlyMap<string, unknown>): readonly string[] {
    const room = NODES_MAX - heard.size;
    return [...this.#mentioned(heard)].filter((node) => !heard.has(node)).slice(0, room);
  }

  /** The nodes that the reports of this poll mention. If no node responded, the older reports are used. */
  #mentioned(heard: ReadonlyMap<string, unknown>): ReadonlySet<string> {
    const answering = [...this.#last].filter(([node]) => heard.get(node) === null);
    const said = answering.length === 0 ? [...this.#last] : answering;
    const names = said.flatMap(([, { report }]) => [
      ...(report.status?.configuration?.members.map(({ name }) => name) ?? []),
      ...(report.status?.nonVoters ?? []),
    ]);
    return new Set([this.first(), ...names]);
  }
}

const SILENCES: Readonly<Record<string, Silence>> = {
  noproc: 'no_reporter',
  noconnection: 'disconnected',
  timeout: 'timeout',
};

/** Sorts `n2` before `n10`. */
const byName = (a: string, b: string): number => a.localeCompare(b, 'en', { numeric: true });
