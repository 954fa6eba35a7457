/** What runs below a singleton, as far as its supervisors are on this thread: none of it may outlast the lock. */
import type { ServerFace } from '../../runtime/process/crash.ts';
import { innerOf } from '../../runtime/process/inner.ts';
import type { Scheduler } from '../../runtime/process/scheduler.ts';
import type { Self } from '../../runtime/process/self.ts';
import { Exit } from '../../runtime/term/exit-reason.ts';
import type { Pid } from '../../runtime/term/pid.ts';
import { endChildren, isStartingChild } from '../../supervisors/supervisor/start-child.ts';

/** A supervisor that is killed does not wait for its children, and those that trap exits go on for a while. */
export class Tree {
  readonly #runner: Self;
  readonly #parent: Pid | null;
  #pid: Pid | null = null;
  /** It knows its children also when it was killed. */
  #top: ServerFace | null = null;
  #noted: readonly Pid[] = [];

  constructor(runner: Self, parent: Pid | null) {
    this.#runner = runner;
    this.#parent = parent;
  }

  onStarted(top: Pid): void {
    const process = findOpen(innerOf(this.#runner).scheduler, top);
    this.#top = process?.server ?? null;
    this.#pid = top;
    if (this.#top?.kind === 'supervisor') process?.signal.addEventListener('abort', () => this.note());
  }

  /** Also before it is told to end: it may kill supervisors below it then. */
  note(): void {
    const { scheduler, pid } = innerOf(this.#runner);
    const found =
      this.#pid === null
        ? below(scheduler, pid, [], this.#parent)
        : below(scheduler, this.#pid, this.#top?.children, pid);
    this.#noted = this.#noted.concat(found);
  }

  /** All of it, at once, also while it starts. */
  kill(): void {
    this.note();
    const { scheduler, pid: own } = innerOf(this.#runner); // which may have ended with its node
    for (const pid of [this.#pid, ...this.#noted]) if (pid !== null) scheduler.exit(own, pid, Exit.kill);
  }

  /** When its top has ended: kills what is left, and resolves when that is gone. */
  async end(): Promise<void> {
    const { env } = innerOf(this.#runner).scheduler;
    const children = this.#noted.map((pid) => ({ pid, shutdown: 'brutalKill' as const }));
    await endChildren(this.#runner, children, () => env.now());
    [this.#pid, this.#top, this.#noted] = [null, null, []];
  }
}

/**
 * Its children and theirs, from above. Who is only linked is no child; but one that is being started is known by
 * nothing else, so then links count too, other than those to servers that somebody else has started.
 */
function below(at: Scheduler, top: Pid, known: readonly Pid[] | undefined, parent: Pid | null): Pid[] {
  const process = findOpen(at, top);
  const links = process !== undefined && isStartingChild(process) ? process.info().links : [];
  const begun = links.filter((pid) => !pid.equals(parent) && at.find(pid)?.server?.parent.equals(top) !== false);
  const children = new Map([...(known ?? []), ...begun].map((pid) => [pid.key, pid]));
  return [...children.values()].flatMap((pid) => [pid, ...below(at, pid, findOpen(at, pid)?.server?.children, top)]);
}

/** Whoever may not end a process does not get at its children either: their pids would not tell who named them. */
function findOpen(at: Scheduler, pid: Pid): ReturnType<Scheduler['find']> {
  const process = at.find(pid);
  return process?.isOpenTo(pid) === true ? process : undefined;
}
