/** The dashboard's JSON API: routes each request to the function that collects its data, and caches the results. */
import type { LocalNode } from '../../../runtime/index.ts';
import { runProcess } from '../../../runtime/internal.ts';
import { DURATIONS_MS } from '../../bucket/proposer/operation-counts.ts';
import { DEFAULT_BUCKET } from '../../bucket/operations/kv-options.ts';
import { act, isAction, stopRefusal } from './actions.ts';
import { findActors, observeActor, sampleActors } from './actors.ts';
import { adviceFor } from './advice.ts';
import type {
  Action,
  Branch,
  ClusterAnswer,
  ProcessAnswer,
  ObservedProcess,
  ProcessesAnswer,
  TreesAnswer,
} from './answers.ts';
import type { Counted } from './census.ts';
import { Collector } from './collect.ts';
import { Fresh } from './fresh.ts';
import { allKeys, observeKey, observeKeys } from './keys.ts';
import type { OneProcess, Processes } from './reporter.ts';
import { observeWork } from './work.ts';

const FRESH_MS = 900;
const FIND_MAX = 200;
const PROCESSES_MAX = 60;

export class Answers {
  readonly #node: LocalNode;
  readonly #mayAct: boolean;
  readonly #nodes: Collector;
  readonly #fresh: Fresh;

  constructor(node: LocalNode, first: () => string, mayAct: boolean) {
    this.#node = node;
    this.#mayAct = mayAct;
    this.#nodes = new Collector(node.scheduler, first);
    this.#fresh = new Fresh(node.scheduler.env, FRESH_MS);
  }

  /** Handles `GET data/<path>`. Returns undefined for an unknown path. */
  find(path: string, query: URLSearchParams): Promise<unknown> | undefined {
    const given = (name: string): string => (query.get(name) ?? '').slice(0, FIND_MAX);
    const bucket = given('bucket') || DEFAULT_BUCKET;
    const at = this.#node.scheduler;
    switch (path) {
      case 'cluster':
        return this.#cluster(given('from') || this.#nodes.first());
      case 'work':
        return this.#fresh.get(`work ${given('find')}`, () =>
          runProcess(at, () => observeWork(at.env.systemTime(), given('find'))),
        );
      case 'keys':
        return this.#fresh
          .get(`keys ${bucket}`, () => runProcess(at, () => allKeys(bucket)))
          .then((all) => observeKeys(bucket, all, given('find')));
      case 'key':
        // The id is not truncated like the other parameters, because it is the encoded key.
        return runProcess(at, () => observeKey(bucket, query.get('id') ?? ''));
      case 'actors':
        return this.#fresh
          .get('actors', () => runProcess(at, () => sampleActors(at)))
          .then((samples) => findActors(at, samples, query.get('find') ?? ''));
      case 'actor':
        return runProcess(at, () => observeActor(at, query.get('type') ?? '', query.get('key') ?? ''));
      case 'trees':
        return this.#fresh.get('trees', () => this.#trees(), 1);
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
    return runProcess(this.#node.scheduler, (self) => act(self, asked, this.#nodes.names));
  }

  async #cluster(from: string): Promise<ClusterAnswer> {
    const nodes = await this.#fresh.get('cluster', () => this.#nodes.poll(), 1);
    const nowAtMs = this.#node.scheduler.env.systemTime();
    // The selected node stays selected after a timeout, so that a short stall does not switch the view to another node.
    const isThere = nodes.some(
      ({ node, report, failure }) => node === from && report !== null && failure !== 'disconnected',
    );
    const seenFrom = isThere ? from : (nodes.find(({ failure }) => failure === null)?.node ?? from);
    const status = this.#nodes.statusOf(seenFrom);
    const advice = adviceFor(status, nodes, nowAtMs);
    return { nowAtMs, seenFrom, status, advice, nodes, mayAct: this.#mayAct, boundsMs: DURATIONS_MS };
  }

  async #trees(): Promise<TreesAnswer> {
    const heard = await this.#nodes.askAll<readonly Branch[]>({ kind: 'trees' });
    return { nodes: heard.map(([node, answer]) => ({ node, trees: answer.ok ? answer.value : null })) };
  }

  async #processes(question: Processes): Promise<ProcessesAnswer> {
    const heard = await this.#fresh.get(
      `processes ${question.by} ${question.find}`,
      () => this.#nodes.askAll<Counted>(question),
      1,
    );
    const found = heard.flatMap(([, answer]) => (answer.ok ? [answer.value] : []));
    const weight = (one: ObservedProcess): number => (question.by === 'memory' ? one.bytes : one.mailbox);
    // Without a search term, only processes that have messages or state are listed.
    const isWanted = (one: ObservedProcess): boolean => question.find !== '' || one.mailbox > 0 || one.bytes > 0;
    const rows = found
      .flatMap(({ rows: own }) => own.filter(isWanted))
      .sort((a, b) => weight(b) - weight(a) || b.bytes - a.bytes);
    return {
      total: found.reduce((sum, { total }) => sum + total, 0),
      shown: rows.slice(0, PROCESSES_MAX),
      unresponsive: heard.flatMap(([node, answer]) => (answer.ok ? [] : [node])),
    };
  }

  /** Resolves to null if the process has exited or its node does not respond. */
  async #process(node: string, question: OneProcess): Promise<ProcessAnswer | null> {
    if (!this.#nodes.names.includes(node)) return null;
    const answer = await this.#nodes.ask(node, question);
    return answer.ok ? (answer.value as ProcessAnswer | null) : null;
  }
}
