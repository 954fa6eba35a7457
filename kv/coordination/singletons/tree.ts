/** The processes of one singleton, as far as its supervisors run on this thread. None of them may outlive the lock. */
import { Exit, type Pid, type Self } from '../../../runtime/index.ts';
import { innerOf, retriedOnNoproc, type Scheduler } from '../../../runtime/internal.ts';
import { watchOrphans } from '../../../supervisors/supervisor/orphans.ts';
import { startingChildren, endChildren, mayBeAlive } from '../../../supervisors/supervisor/start-child.ts';

export class SingletonTree {
  readonly #runner: Self;
  readonly #at: Scheduler;
  #top: Pid | null = null;
  /** The children of supervisors that were killed. */
  readonly #orphans = new Map<string, Pid>();

  constructor(runner: Self) {
    this.#runner = runner;
    this.#at = innerOf(runner).scheduler;
    watchOrphans(runner, this.#adopt);
  }

  onStarted(top: Pid): void {
    const process = this.#at.find(top);
    this.#top = top;
    if (process !== undefined) retriedOnNoproc.add(process.pid);
    if (process?.server?.kind === 'supervisor') watchOrphans(process, this.#adopt);
  }

  /** Ends all processes at once, even if they trap exits or are still starting. */
  endNow(reason: unknown): void {
    const tops = this.#top === null ? startingChildren(this.#runner) : [this.#top];
    for (const pid of this.#descendants(tops)) {
      const process = this.#at.find(pid);
      if (process === undefined) this.#at.exit(this.#runner.pid, pid, Exit.kill);
      else innerOf(process).end(reason);
    }
  }

  /** After the top process has exited, kills what is left and waits until it is gone. */
  async killOrphans(): Promise<void> {
    const children = this.#descendants([]).map((pid) => ({ pid, shutdown: 'brutalKill' as const }));
    await endChildren(this.#runner, children, () => this.#at.env.now());
  }

  readonly #adopt = (pids: readonly Pid[]): void => {
    for (const [key, pid] of this.#orphans) if (!mayBeAlive(this.#runner, pid)) this.#orphans.delete(key);
    for (const pid of pids) this.#orphans.set(pid.key, pid);
  };

  /** These processes, the orphans, and all of their descendants, with parents first. */
  #descendants(tops: readonly Pid[]): Pid[] {
    const found = new Map([...tops, ...this.#orphans.values()].map((pid) => [pid.key, pid]));
    for (const pid of found.values())
      for (const child of this.#at.find(pid)?.server?.children ?? []) found.set(child.key, child);
    return [...found.values()].filter((pid) => mayBeAlive(this.#runner, pid));
  }
}
