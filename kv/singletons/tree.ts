/** What runs below a singleton, as far as its supervisors are on this thread: none of it may outlast the lock. */
import type { ServerFace } from '../../runtime/process/crash.ts';
import { innerOf } from '../../runtime/process/inner.ts';
import type { Scheduler } from '../../runtime/process/scheduler.ts';
import type { Self } from '../../runtime/process/self.ts';
import { Exit } from '../../runtime/term/exit-reason.ts';
import type { Pid } from '../../runtime/term/pid.ts';
import { endChildren } from '../../supervisors/supervisor/start-child.ts';

/**
 * What `top` supervises, from above. It goes by links, so that a child which is being started counts; a server that
 * somebody else has started, as a registry that has the name of `top`, is no child.
 */
export function below(at: Scheduler, top: Pid, parent: Pid | null): Pid[] {
  return (at.find(top)?.info().links ?? []).flatMap((pid) => {
    const server = at.find(pid)?.server;
    if (pid.equals(parent) || server?.parent.equals(top) === false) return [];
    return server?.kind === 'supervisor' ? [pid, ...below(at, pid, top)] : [pid];
  });
}

/** A supervisor that is killed does not wait for its children, and those that trap exits go on for a while. */
export class Orphans {
  readonly #runner: Self;
  readonly #top: ServerFace | null;
  #noted: readonly Pid[] = [];

  constructor(runner: Self, top: Pid) {
    const process = innerOf(runner).scheduler.find(top);
    this.#runner = runner;
    this.#top = process?.server ?? null;
    if (this.#top?.kind === 'supervisor') process?.signal.addEventListener('abort', () => this.note());
  }

  /** Also before it is told to end: it may kill supervisors below it then. Who is only linked to one is no child. */
  note(): void {
    const { scheduler } = innerOf(this.#runner);
    const under = (server?: ServerFace | null): Pid[] =>
      (server?.children ?? []).flatMap((pid) => [pid, ...under(scheduler.find(pid)?.server)]);
    this.#noted = this.#noted.concat(under(this.#top));
  }

  kill(): void {
    for (const pid of this.#noted) this.#runner.exit(pid, Exit.kill);
  }

  /** Kills what is left, and resolves when that is gone. */
  end(): Promise<void> {
    const { env } = innerOf(this.#runner).scheduler;
    const children = this.#noted.map((pid) => ({ pid, shutdown: 'brutalKill' as const }));
    return endChildren(this.#runner, children, () => env.now());
  }
}
