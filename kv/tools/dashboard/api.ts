/** The dashboard's JSON API: routes each request to the function that collects its data, and caches the results. */
import type { LocalNode } from '../../../runtime/index.ts';
import { runProcess } from '../../../runtime/internal.ts';
import { DURATIONS_MS } from '../../bucket/proposer/operation-counts.ts';
import { DEFAULT_BUCKET } from '../../bucket/operations/kv-options.ts';
import { StoreError } from '../../errors.ts';
import { within } from '../../waiting.ts';
import { listActorTypes } from '../admin/actors.ts';
import { runAction, isAction } from './actions.ts';
import { addressOf, findActors, observeActor, observeParked, observeRows } from './actors.ts';
import { adviceFor } from './advice.ts';
import type {
  Action,
  Branch,
  ClusterResponse,
  ObservedNode,
  ProcessResponse,
  ObservedProcess,
  ProcessesResponse,
  TreesResponse,
} from './api-types.ts';
import type { ProcessRows } from './processes.ts';
import { Collector } from './collector.ts';
import { QueryCache } from './query-cache.ts';
import { findKeys, observeKey } from './keys.ts';
import type { ProcessesQuery } from './reporter.ts';
import { observeLock, pageOfWork, readWork } from './coordination.ts';
import { mergeDepartures } from './roster.ts';
import { ownStatus } from './store-status.ts';

const CACHE_MS = 900;
const STORE_MS = 8000;
const FIND_MAX = 200;
const PROCESSES_MAX = 60;

export class DashboardApi {
  readonly #node: LocalNode;
  readonly #mayAct: boolean;
  readonly #collector: Collector;
  readonly #cache: QueryCache;

  constructor(node: LocalNode, first: () => string, mayAct: boolean) {
    this.#node = node;
    this.#mayAct = mayAct;
    this.#collector = new Collector(node.scheduler, first);
    this.#cache = new QueryCache(node.scheduler.env, CACHE_MS);
  }

  /** Handles `GET data/<path>`. Returns undefined for an unknown path. */
  find(path: string, query: URLSearchParams): Promise<unknown> | undefined {
    const given = (name: string): string => query.get(name) ?? '';
    const [at, bucket, type, id] = [
      this.#node.scheduler,
      given('bucket') || DEFAULT_BUCKET,
      given('type'),
      given('id'),
    ];
    const search = { find: given('find').trim().slice(0, FIND_MAX), cursor: given('cursor') };
    const cached = <T>(read: (signal: AbortSignal) => Promise<T>, name = `${path} ${query.toString()}`): Promise<T> =>
      this.#cache.get(name, () => this.#read(read));
    switch (path) {
      case 'cluster':
        return this.#cluster(given('from') || this.#collector.first());
      case 'work':
        return cached(() => readWork(at), path).then((work) =>
          this.#read(() => pageOfWork(work, search.find, Math.max(0, Number(search.cursor) || 0), at.env.systemTime())),
        );
      case 'lock':
        return this.#read(() => observeLock(at, id));
      case 'keys':
        return cached((signal) => findKeys(bucket, search, signal));
      case 'key':
        return this.#read(() => observeKey(bucket, id));
      case 'actor-types':
        return cached(() => listActorTypes(at));
      case 'actors':
        return cached((signal) => findActors(at, type, search, signal));
      case 'parked':
        return cached(() => observeParked(at, type, search.cursor));
      case 'actor':
        return this.#read(() => observeActor(at, addressOf(type, id)));
      case 'rows':
        return this.#read(() => observeRows(at, addressOf(type, id), search.cursor));
      case 'trees':
        return this.#cache.get('trees', () => this.#trees(), 1);
      case 'processes':
        return this.#processes({
          kind: 'processes',
          by: given('by') === 'memory' ? 'memory' : 'mailbox',
          find: search.find,
        });
      case 'process':
        return this.#process(given('node'), id);
      default:
        return undefined;
    }
  }

  /** Handles `POST do`. Resolves to null if the body is not a valid action. */
  async act(action: unknown): Promise<unknown> {
    if (!isAction(action)) return null;
    const context = { nodes: () => this.#nodes(), process: (node: string, id: string) => this.#process(node, id) };
    try {
      return await runProcess(this.#node.scheduler, (self) => runAction({ ...context, self }, action as Action));
    } finally {
      this.#cache.clear();
    }
  }

  /** Runs a query of the store. Rejects with a `StoreError`, also if the store is slow. */
  #read<T>(read: (signal: AbortSignal) => Promise<T>): Promise<T> {
    return runProcess(this.#node.scheduler, async (self) => {
      const found = await within(read(self.signal), this.#node.scheduler.env, STORE_MS);
      if (found === null)
        throw new StoreError('timeout', 'not-applied', `The store has not answered within ${STORE_MS / 1000} s.`);
      return found;
    });
  }

  #nodes(): Promise<readonly ObservedNode[]> {
    return this.#cache.get('cluster', () => this.#collector.poll(), 1);
  }

  async #cluster(from: string): Promise<ClusterResponse> {
    const nodes = (await this.#nodes()).filter(
      ({ node, failure }) => node !== this.#node.name || failure !== 'no_reporter',
    );
    const nowAtMs = this.#node.scheduler.env.systemTime();
    // The selected node stays selected after a timeout, so that a short stall does not switch the view to another node.
    const isAvailable = nodes.some(
      ({ node, report, failure }) => node === from && report !== null && failure !== 'disconnected',
    );
    const seenFrom = isAvailable ? from : (nodes.find(({ failure }) => failure === null)?.node ?? from);
    const isAlone = nodes.every(({ failure }) => failure === 'disconnected');
    const status = isAlone
      ? await ownStatus(this.#node.scheduler).catch(() => null)
      : this.#collector.statusOf(seenFrom);
    const advice = adviceFor(status, nodes, nowAtMs);
    return {
      nowAtMs,
      seenFrom,
      status,
      advice,
      nodes,
      departures: mergeDepartures(nodes),
      mayAct: this.#mayAct,
      boundsMs: DURATIONS_MS,
    };
  }

  async #trees(): Promise<TreesResponse> {
    const results = await this.#collector.askAll<readonly Branch[]>({ kind: 'trees' });
    return { nodes: results.map(([node, answer]) => ({ node, trees: answer.ok ? answer.value : null })) };
  }

  async #processes(question: ProcessesQuery): Promise<ProcessesResponse> {
    const results = await this.#cache.get(
      `processes ${question.by} ${question.find}`,
      () => this.#collector.askAll<ProcessRows>(question),
      1,
    );
    const found = results.flatMap(([, answer]) => (answer.ok ? [answer.value] : []));
    const weight = (one: ObservedProcess): number => (question.by === 'memory' ? one.bytes : one.mailbox);
    // Without a search term, only processes that have messages or state are listed.
    const isWanted = (one: ObservedProcess): boolean => question.find !== '' || one.mailbox > 0 || one.bytes > 0;
    const rows = found
      .flatMap(({ rows: own }) => own.filter(isWanted))
      .sort((a, b) => weight(b) - weight(a) || b.bytes - a.bytes);
    return {
      total: found.reduce((sum, { total }) => sum + total, 0),
      shown: rows.slice(0, PROCESSES_MAX),
      unresponsive: results.flatMap(([node, answer]) => (answer.ok ? [] : [node])),
    };
  }

  /** Resolves to null if the process has exited. Rejects if its node is slow. */
  async #process(node: string, id: string): Promise<ProcessResponse | null> {
    if (!this.#collector.names.includes(node)) return null;
    const answer = await this.#collector.ask<ProcessResponse[]>(node, { kind: 'process', id: id.slice(0, FIND_MAX) });
    if (!answer.ok && answer.failure === 'timeout')
      throw new StoreError('timeout', 'not-applied', `${node} does not respond.`);
    return answer.ok ? (answer.value[0] ?? null) : null;
  }
}
