/**
 * The reporter is a process on every node that answers the queries of a dashboard on any node. It only reads, and its
 * replies have a bounded size. Between queries, it only records events.
 */
import { innerOf, nameAtom, runProcess } from '../../../runtime/internal.ts';
import type { Atom, Pid, Self, ThreadStats } from '../../../runtime/index.ts';
import { Next, Supervisor } from '../../../supervisors/index.ts';
import { replyTo } from '../../../supervisors/server/call.ts';
import type { Call, CallResult, CastResult, From } from '../../../supervisors/index.ts';
import { isText, union, type Shape } from '../../common/shape.ts';
import { StoreServer } from '../../common/store-server.ts';
import type { Branch, NodeFigures, ProcessAnswer } from './answers.ts';
import { pidOf, takeCensus, type Counted, type Order } from './census.ts';
import type { Diary } from './diary.ts';
import { Fresh } from './fresh.ts';
import { treesOf } from './trees.ts';
import { markInternal } from '../../common/processes.ts';

export const OBSERVER: Atom = nameAtom('Quorate.Reporter');

/** The number of processes that the dashboard lists. */
const PROCESSES_MAX = 60;
const LOOKING_MAX = 16;
const FRESH_MS = 500;
const FIND_MAX = 200;

export interface Figures {
  readonly kind: 'report';
}
export interface Trees {
  readonly kind: 'trees';
}
export interface Processes {
  readonly kind: 'processes';
  readonly by: Order;
  readonly find: string;
}
export interface OneProcess {
  readonly kind: 'process';
  readonly id: string;
}
export type Question = Figures | Trees | Processes | OneProcess;

type ObserverCall =
  | Call<Figures, NodeFigures | null>
  | Call<Trees, readonly Branch[] | null>
  | Call<Processes, Counted | null>
  | Call<OneProcess, ProcessAnswer | null>;

const isOrder: Shape = (value) => value === 'mailbox' || value === 'memory';
const isShort: Shape = (value) => isText(value) && (value as string).length <= FIND_MAX;
export const isQuestion: Shape = union({
  report: {},
  trees: {},
  processes: { by: isOrder, find: isShort },
  process: { id: isShort },
});

/** The cache key uses only the known fields, so a peer cannot bypass the cache by adding others. */
function keyOf(question: Question): string {
  if (question.kind === 'processes') return `${question.kind} ${question.by} ${question.find}`;
  return question.kind === 'process' ? `${question.kind} ${question.id}` : question.kind;
}

export interface ReporterArgs {
  readonly threads: () => Promise<readonly ThreadStats[]>;
  readonly diary: Diary;
  readonly report: () => Promise<NodeFigures>;
}

class Reporter extends StoreServer<null, ObserverCall, never, ReporterArgs> {
  protected override readonly asks: Shape = isQuestion;
  protected override readonly tells: Shape = () => false;
  #args!: ReporterArgs;
  #fresh!: Fresh;
  #looking = 0;

  protected override begin(args: ReporterArgs): ReturnType<typeof Next.ok<null>> {
    this.#args = args;
    this.#fresh = new Fresh(innerOf(this.self).scheduler.env, FRESH_MS);
    this.self.signal.addEventListener('abort', args.diary.begin());
    return Next.ok(null);
  }

  /**
   * Replies asynchronously, so that a slow query does not delay others. The reply is null if the query fails or is
   * refused.
   */
  protected override onCall(question: Question, from: From<never>): CallResult<null, null> {
    const { self } = this;
    const answer = (found: unknown): void => void (self.signal.aborted || replyTo(self, from as From, found));
    const timesLonger = question.kind === 'report' ? 1 : undefined;
    this.#fresh.get(keyOf(question), () => this.#find(question), timesLonger).then(answer, () => answer(null));
    return Next.noreply(null);
  }

  protected override onCast(): CastResult<null> {
    return Next.noreply(null);
  }

  #find(question: Question): Promise<unknown> {
    if (question.kind === 'report') return this.#args.report();
    // Each query scans all processes, including those of other queries, so the total cost is quadratic without a limit.
    if (this.#looking >= LOOKING_MAX) return Promise.reject(new Error('Too many concurrent dashboard queries.'));
    this.#looking += 1;
    const { scheduler } = innerOf(this.self);
    return runProcess<unknown>(scheduler, async (own) => {
      const threads = (await this.#args.threads()).map(({ thread }) => thread);
      switch (question.kind) {
        case 'trees':
          return treesOf(own, threads);
        case 'processes':
          return takeCensus(own, threads, { ...question, kind: 'top', most: PROCESSES_MAX });
        case 'process':
          return findOne(own, threads, question.id);
      }
    }).finally(() => (this.#looking -= 1));
  }
}

async function findOne(self: Self, threads: readonly number[], id: string): Promise<ProcessAnswer | null> {
  const [thread, count] = id.split('.').map(Number);
  if (pidOf(self.nodeAtom, id) === undefined || !threads.includes(thread as number)) return null;
  const found = await takeCensus<ProcessAnswer>(self, [thread as number], { kind: 'one', count: count as number });
  return found.rows.find((row) => row.id === id) ?? null;
}

/** Starts the reporter under its own supervisor. Must be called on the thread that started the node. */
export async function startReporter(self: Self, args: ReporterArgs): Promise<void> {
  const start = (own: Self): Promise<Pid> => {
    markInternal(own);
    return Reporter.startLink(args, { self: own, name: OBSERVER });
  };
  const supervisor = await Supervisor.startLink({ children: [{ id: 'reporter', start }] }, { self });
  self.unlink(supervisor);
}
