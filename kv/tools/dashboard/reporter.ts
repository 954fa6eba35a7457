/**
 * The reporter is a process on every node that answers the queries of a dashboard on any node. It only reads, and its
 * replies have a bounded size. Between queries, it only records events.
 */
import { innerOf, nameAtom, runProcess } from '../../../runtime/internal.ts';
import type { Atom, Pid, Self, ThreadStats } from '../../../runtime/index.ts';
import { Next, Supervisor } from '../../../supervisors/index.ts';
import { replyTo } from '../../../supervisors/server/call.ts';
import type { Call, CallResult, CastResult, From } from '../../../supervisors/index.ts';
import { isString, union, type Shape } from '../../servers/shape.ts';
import { StoreServer } from '../../servers/store-server.ts';
import type { Branch, NodeReport, ProcessResponse } from './api-types.ts';
import { pidOf, queryProcesses, type ProcessRows, type Order } from './processes.ts';
import type { EventLog } from './event-log.ts';
import { QueryCache } from './query-cache.ts';
import { isGreeting, REPORTER_NAME, type Greeting } from './roster.ts';
import { treesOf } from './trees.ts';
import { markInternal } from '../../servers/processes.ts';

export const REPORTER: Atom = nameAtom(REPORTER_NAME);

/** The number of processes that the dashboard lists. */
const PROCESSES_MAX = 60;
const SCANS_MAX = 16;
const CACHE_MS = 500;
const FIND_MAX = 200;

export interface ReportQuery {
  readonly kind: 'report';
}
export interface TreesQuery {
  readonly kind: 'trees';
}
export interface ProcessesQuery {
  readonly kind: 'processes';
  readonly by: Order;
  readonly find: string;
}
interface ProcessDetailQuery {
  readonly kind: 'process';
  readonly id: string;
}
export type Query = ReportQuery | TreesQuery | ProcessesQuery | ProcessDetailQuery;

/** Null if the query has failed or was refused. */
export type Reply<T> = { readonly value: T; readonly ageMs: number } | null;

type ReporterCall =
  | Call<ReportQuery, Reply<NodeReport>>
  | Call<TreesQuery, Reply<readonly Branch[]>>
  | Call<ProcessesQuery, Reply<ProcessRows>>
  | Call<ProcessDetailQuery, Reply<readonly ProcessResponse[]>>;

const isOrder: Shape = (value) => value === 'mailbox' || value === 'memory';
const isShort: Shape = (value) => isString(value) && (value as string).length <= FIND_MAX;
export const isQuery: Shape = union({
  report: {},
  trees: {},
  processes: { by: isOrder, find: isShort },
  process: { id: isShort },
});

/**
 * Returns the cache key of a query. It uses only the known fields, so a peer cannot bypass the cache by adding others.
 */
function keyOf(query: Query): string {
  if (query.kind === 'processes') return `${query.kind} ${query.by} ${query.find}`;
  return query.kind === 'process' ? `${query.kind} ${query.id}` : query.kind;
}

export interface ReporterArgs {
  readonly threads: () => Promise<readonly ThreadStats[]>;
  readonly eventLog: EventLog;
  readonly report: () => Promise<NodeReport>;
  readonly onGreeting: (greeting: Greeting) => void;
}

class Reporter extends StoreServer<null, ReporterCall, Greeting, ReporterArgs> {
  protected override readonly callShape: Shape = isQuery;
  protected override readonly castShape: Shape = isGreeting;
  #args!: ReporterArgs;
  #cache!: QueryCache;
  #scans = 0;

  protected override begin(args: ReporterArgs): ReturnType<typeof Next.ok<null>> {
    this.#args = args;
    this.#cache = new QueryCache(innerOf(this.self).scheduler.env, CACHE_MS);
    this.self.signal.addEventListener('abort', args.eventLog.start());
    return Next.ok(null);
  }

  /** Replies asynchronously, so that a slow query does not delay others. */
  protected override onCall(query: Query, from: From<never>): CallResult<null, null> {
    const { self } = this;
    const answer = (found: Reply<unknown>): void => void (self.signal.aborted || replyTo(self, from as From, found));
    const ttlFactor = query.kind === 'report' ? 0 : undefined;
    this.#cache
      .get(keyOf(query), () => this.#find(query), ttlFactor)
      .then(
        ({ value, atMs }) => answer({ value, ageMs: innerOf(self).scheduler.env.now() - atMs }),
        () => answer(null),
      );
    return Next.noreply(null);
  }

  protected override onCast(greeting: Greeting): CastResult<null> {
    this.#args.onGreeting(greeting);
    return Next.noreply(null);
  }

  #find(query: Query): Promise<unknown> {
    if (query.kind === 'report') return this.#args.report();
    // Each query scans all processes, including those of other queries, so the total cost is quadratic without a limit.
    if (this.#scans >= SCANS_MAX) return Promise.reject(new Error('Too many concurrent dashboard queries.'));
    this.#scans += 1;
    const { scheduler } = innerOf(this.self);
    return runProcess<unknown>(scheduler, async (own) => {
      const threads = (await this.#args.threads()).map(({ thread }) => thread);
      switch (query.kind) {
        case 'trees':
          return treesOf(own, threads);
        case 'processes':
          return queryProcesses(own, threads, { ...query, kind: 'top', most: PROCESSES_MAX });
        case 'process':
          return findOne(own, threads, query.id);
      }
    }).finally(() => (this.#scans -= 1));
  }
}

async function findOne(self: Self, threads: readonly number[], id: string): Promise<ProcessResponse[]> {
  const [thread, count] = id.split('.').map(Number);
  if (pidOf(self.nodeAtom, id) === undefined || !threads.includes(thread as number)) return [];
  const found = await queryProcesses<ProcessResponse>(self, [thread as number], {
    kind: 'one',
    count: count as number,
  });
  return found.rows.filter((row) => row.id === id);
}

/** Starts the reporter under its own supervisor. Must be called on the thread that started the node. */
export async function startReporter(self: Self, args: ReporterArgs): Promise<void> {
  const start = (own: Self): Promise<Pid> => {
    markInternal(own);
    return Reporter.startLink(args, { self: own, name: REPORTER });
  };
  const supervisor = await Supervisor.startLink({ children: [{ id: 'reporter', start }] }, { self });
  self.unlink(supervisor);
}
