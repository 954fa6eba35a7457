/** The dashboard's JSON API: routes each request to the function that collects its data, and caches the results. */
import type { LocalNode } from '../../../runtime/index.ts';
import { runProcess } from '../../../runtime/internal.ts';
import { DURATIONS_MS } from '../../bucket/proposer/operation-counts.ts';
import { DEFAULT_BUCKET } from '../../bucket/operations/kv-options.ts';
import { StoreError } from '../../errors.ts';
import { within } from '../../waiting.ts';
import { runAction, isAction } from './actions.ts';
import { observeFailing, observeGroups, observeParked, observeTasks, observeTypes } from './actor-work.ts';
import { addressOf, findActors, observeActor, observeRows } from './actors.ts';
import { adviceFor } from './advice.ts';
import type {
  Action,
  Branch,
  ClusterResponse,
  Departure,
  ObservedNode,
  ProcessResponse,
  ObservedProcess,
  ProcessesResponse,
  TreesResponse,
} from './api-types.ts';
import type { ProcessRows } from './processes.ts';
import { Collector, type QueryResult } from './collector.ts';
import { QueryCache, type Dated } from './query-cache.ts';
import { findKeys, observeKey } from './keys.ts';
import type { ProcessesQuery, Query } from './reporter.ts';
import { observeLock, pageOfWork, readWork } from './coordination.ts';
import { mergeDepartures } from './roster.ts';
import { ownStatus } from './store-status.ts';

type Read<T> = (signal: AbortSignal) => Promise<T>;

const CACHE_MS = 900;
const STORE_MS = 8000;
const FIND_MAX = 200;
const PROCESSES_MAX = 60;

export class DashboardApi {
  readonly #node: LocalNode;
  readonly #mayAct: boolean;
  readonly #collector: Collector;
  readonly #cache: QueryCache;
  #departures: readonly Departure[] = [];

  constructor(node: LocalNode, first: () => string, mayAct: boolean) {
    this.#node = node;
    this.#mayAct = mayAct;
    this.#collector = new Collector(node.scheduler, first);
    this.#cache = new QueryCache(node.scheduler.env, CACHE_MS);
  }

  /** Handles `GET data/<path>`. Resolves to undefined for an unknown path. */
  async find(path: string, query: URLSearchParams): Promise<{ value: unknown; ageMs: number } | undefined> {
    const found = await this.#route(path, query);
    return found && { value: found.value, ageMs: Math.round(this.#node.scheduler.env.now() - found.atMs) };
  }

  #route(path: string, query: URLSearchParams): Promise<Dated<unknown>> | undefined {
    const given = (name: string): string => query.get(name) ?? '';
    const [at, bucket, type, id] = [
      this.#node.scheduler,
      given('bucket') || DEFAULT_BUCKET,
      given('type'),
      given('id'),
    ];
    const search = { find: given('find').trim().slice(0, FIND_MAX), cursor: given('cursor') };
    const cached = <T>(read: Read<T>, name = `${path} ${query.toString()}`): Promise<Dated<T>> =>
      this.#cache.get(name, () => this.#read(read));
    const fresh = async <T>(read: Read<T>, atMs = at.env.now()): Promise<Dated<T>> => ({
      value: await this.#read(read),
      atMs,
    });
    switch (path) {
      case 'cluster':
        return this.#cluster(given('from') || this.#collector.first());
      case 'work':
        return cached(() => readWork(at), path).then(({ value, atMs }) =>
          fresh(() => pageOfWork(value, search.find, Math.max(0, Number(search.cursor) || 0)), atMs),
        );
      case 'lock':
        return fresh(() => observeLock(at, id));
      case 'keys':
        return cached((signal) => findKeys(bucket, search, signal));
      case 'key':
        return fresh(() => observeKey(bucket, id));
      case 'actor-types':
        return cached(() => observeTypes(at));
      case 'actors':
        return cached((signal) => findActors(at, type, search, signal));
      case 'failing':
        return cached(() => observeFailing(at, type, search.cursor));
      case 'parked':
        return cached(() => observeParked(at, type, search.cursor));
      case 'tasks':
        return cached(() => observeTasks(at, type));
      case 'groups':
        return cached(() => observeGroups(at, type));
      case 'actor':
        return fresh(() => observeActor(at, addressOf(type, id)));
      case 'rows':
        return fresh(() => observeRows(at, addressOf(type, id), search.cursor));
      case 'trees':
        return this.#trees();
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
    const context = {
      nodes: async () => (await this.#nodes()).value,
      process: async (node: string, id: string) => (await this.#process(node, id)).value,
    };
    try {
      return await runProcess(this.#node.scheduler, (self) => runAction({ ...context, self }, action as Action));
    } finally {
      this.#cache.clear();
    }
  }

  /** Runs a query of the store. Rejects with a `StoreError`, also if the store is slow. */
  #read<T>(read: Read<T>): Promise<T> {
    return runProcess(this.#node.scheduler, async (self) => {
      const found = await within(read(self.signal), this.#node.scheduler.env, STORE_MS);
      if (found === null)
        throw new StoreError('timeout', 'not-applied', `The store has not answered within ${STORE_MS / 1000} s.`);
      return found;
    });
  }

  #nodes(): Promise<Dated<readonly ObservedNode[]>> {
    return this.#cache.get('cluster', () => this.#collector.poll(), 0);
  }

  async #cluster(from: string): Promise<Dated<ClusterResponse>> {
    const { value: polled, atMs } = await this.#nodes();
    const nodes = polled.filter(({ node, failure }) => node !== this.#node.name || failure !== 'no_reporter');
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
    const value = {
      nowAtMs,
      seenFrom,
      status,
      advice,
      nodes,
      departures: (this.#departures = mergeDepartures(this.#departures, nodes, status, nowAtMs)),
      mayAct: this.#mayAct,
      boundsMs: DURATIONS_MS,
    };
    return { value, atMs };
  }

  /** The answers are as old as the oldest of them. */
  async #askAll<T>(query: Query): Promise<Dated<readonly (readonly [node: string, QueryResult<T>])[]>> {
    const { value } = await this.#cache.get(JSON.stringify(query), () => this.#collector.askAll<T>(query), 0);
    const times = value.flatMap(([, answer]) => (answer.ok ? answer.atMs : []));
    return { value, atMs: Math.min(this.#node.scheduler.env.now(), ...times) };
  }

  async #trees(): Promise<Dated<TreesResponse>> {
    const { value, atMs } = await this.#askAll<readonly Branch[]>({ kind: 'trees' });
    return {
      value: { nodes: value.map(([node, answer]) => ({ node, trees: answer.ok ? answer.value : null })) },
      atMs,
    };
  }

  async #processes(question: ProcessesQuery): Promise<Dated<ProcessesResponse>> {
    const { value: results, atMs } = await this.#askAll<ProcessRows>(question);
    const found = results.flatMap(([, answer]) => (answer.ok ? [answer.value] : []));
    const weight = (one: ObservedProcess): number => (question.by === 'memory' ? one.bytes : one.mailbox);
    // Without a search term, only processes that have messages or state are listed.
    const isWanted = (one: ObservedProcess): boolean => question.find !== '' || one.mailbox > 0 || one.bytes > 0;
    const rows = found
      .flatMap(({ rows: own }) => own.filter(isWanted))
      .sort((a, b) => weight(b) - weight(a) || b.bytes - a.bytes);
    const value = {
      total: found.reduce((sum, { total }) => sum + total, 0),
      shown: rows.slice(0, PROCESSES_MAX),
      unresponsive: results.flatMap(([node, answer]) => (answer.ok ? [] : [node])),
    };
    return { value, atMs };
  }

  /** The value is null if the process has exited. Rejects if its node is slow. */
  async #process(node: string, id: string): Promise<Dated<ProcessResponse | null>> {
    const exited = { value: null, atMs: this.#node.scheduler.env.now() };
    if (!this.#collector.names.includes(node)) return exited;
    const answer = await this.#collector.ask<ProcessResponse[]>(node, { kind: 'process', id: id.slice(0, FIND_MAX) });
    if (!answer.ok && answer.failure === 'timeout')
      throw new StoreError('timeout', 'not-applied', `${node} does not respond.`);
    return answer.ok ? { value: answer.value[0] ?? null, atMs: answer.atMs } : exited;
  }
}
