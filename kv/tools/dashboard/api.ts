/** The dashboard's JSON API: routes each request to the function that collects its data, and caches the results. */
import type { LocalNode } from '../../../runtime/index.ts';
import { runProcess } from '../../../runtime/internal.ts';
import { DURATIONS_MS } from '../../bucket/proposer/operation-counts.ts';
import { DEFAULT_BUCKET } from '../../bucket/operations/kv-options.ts';
import { runAction, isAction, stopRefusal } from './actions.ts';
import { findActors, observeActor, sampleActors } from './actors.ts';
import { adviceFor } from './advice.ts';
import type {
  Action,
  Branch,
  ClusterResponse,
  ProcessResponse,
  ObservedProcess,
  ProcessesResponse,
  TreesResponse,
} from './api-types.ts';
import type { ProcessRows } from './processes.ts';
import { Collector } from './collector.ts';
import { QueryCache } from './query-cache.ts';
import { allKeys, observeKey, observeKeys } from './keys.ts';
import type { ProcessDetailQuery, ProcessesQuery } from './reporter.ts';
import { observeCoordination } from './coordination.ts';

const CACHE_MS = 900;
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
    const given = (name: string): string => (query.get(name) ?? '').slice(0, FIND_MAX);
    const bucket = given('bucket') || DEFAULT_BUCKET;
    const at = this.#node.scheduler;
    switch (path) {
      case 'cluster':
        return this.#cluster(given('from') || this.#collector.first());
      case 'work':
        return this.#cache.get(`work ${given('find')}`, () =>
          runProcess(at, () => observeCoordination(at.env.systemTime(), given('find'))),
        );
      case 'keys':
        return this.#cache
          .get(`keys ${bucket}`, () => runProcess(at, () => allKeys(bucket)))
          .then((all) => observeKeys(bucket, all, given('find')));
      case 'key':
        // The id is not truncated like the other parameters, because it is the encoded key.
        return runProcess(at, () => observeKey(bucket, query.get('id') ?? ''));
      case 'actors':
        return this.#cache
          .get('actors', () => runProcess(at, () => sampleActors(at)))
          .then((samples) => findActors(at, samples, query.get('find') ?? ''));
      case 'actor':
        return runProcess(at, () => observeActor(at, query.get('type') ?? '', query.get('key') ?? ''));
      case 'trees':
        return this.#cache.get('trees', () => this.#trees(), 1);
      case 'processes':
        return this.#processes({
          kind: 'processes',
          by: given('by') === 'memory' ? 'memory' : 'mailbox',
          find: given('find'),
        });
      case 'process':
        return this.#process(given('node'), { kind: 'process', id: given('id') });
      default:
        return undefined;
    }
  }

  /** Handles `POST do`. Resolves to null if the body is not a valid action. */
  async act(action: unknown): Promise<unknown> {
    if (!isAction(action)) return null;
    const asked = action as Action;
    if (asked.kind === 'stop') {
      const refusal = stopRefusal(await this.#process(asked.node, { kind: 'process', id: asked.id }));
      if (refusal !== null) return refusal;
    }
    return runProcess(this.#node.scheduler, (self) => runAction(self, asked, this.#collector.names));
  }

  async #cluster(from: string): Promise<ClusterResponse> {
    const nodes = await this.#cache.get('cluster', () => this.#collector.poll(), 1);
    const nowAtMs = this.#node.scheduler.env.systemTime();
    // The selected node stays selected after a timeout, so that a short stall does not switch the view to another node.
    const isAvailable = nodes.some(
      ({ node, report, failure }) => node === from && report !== null && failure !== 'disconnected',
    );
    const seenFrom = isAvailable ? from : (nodes.find(({ failure }) => failure === null)?.node ?? from);
    const status = this.#collector.statusOf(seenFrom);
    const advice = adviceFor(status, nodes, nowAtMs);
    return { nowAtMs, seenFrom, status, advice, nodes, mayAct: this.#mayAct, boundsMs: DURATIONS_MS };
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

  /** Resolves to null if the process has exited or its node does not respond. */
  async #process(node: string, question: ProcessDetailQuery): Promise<ProcessResponse | null> {
    if (!this.#collector.names.includes(node)) return null;
    const answer = await this.#collector.ask(node, question);
    return answer.ok ? (answer.value as ProcessResponse | null) : null;
  }
}
