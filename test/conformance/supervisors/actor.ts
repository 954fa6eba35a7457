/**
 * A process that runs submitted jobs one at a time. The driver, parent and clients of a scenario are such processes.
 */
import { hasCode } from '../../../runtime/errors.ts';
import { ProcessExit, ProcessError, reasonOf } from '../../../runtime/process/exit.ts';
import type { Scheduler } from '../../../runtime/process/scheduler.ts';
import type { Self } from '../../../runtime/process/self.ts';
import { atom } from '../../../runtime/term/atom.ts';
import { Ref } from '../../../runtime/term/ref.ts';
import type { Pid } from '../../../runtime/term/pid.ts';
import type { Result } from './log.ts';

type Job = (self: Self) => unknown;

export interface Actor {
  readonly pid: Pid;
  /** Resolves to the result of `job`. If `job` throws, the actor exits. Never settles if the actor is killed. */
  run<T>(job: (self: Self) => T | Promise<T>): Promise<T>;
}

/**
 * Spawns a process that runs jobs one at a time. `onMessage` receives the messages that arrive between jobs. Messages
 * that match `keep` stay in the mailbox.
 */
export function createActor(
  scheduler: Scheduler,
  trapExit: boolean,
  onMessage: (message: unknown) => void,
  keep: (message: unknown) => boolean = () => false,
): Actor {
  const jobs: { job: Job; resolve: (value: unknown) => void; reject: (error: unknown) => void }[] = [];
  const wake = scheduler.makeRef();
  const pid = scheduler.spawn(
    async (self) => {
      for (;;) {
        const message = await self.receive((one): one is NonNullable<unknown> | null | undefined => !keep(one));
        if (!(message instanceof Ref && message.equals(wake))) {
          onMessage(message);
          continue;
        }
        const next = jobs.shift();
        if (next === undefined) continue;
        try {
          next.resolve(await next.job(self));
        } catch (error) {
          next.reject(error);
          throw error;
        }
      }
    },
    { trapExit },
  );
  return {
    pid,
    run: <T>(job: (self: Self) => T | Promise<T>): Promise<T> =>
      new Promise<T>((resolve, reject) => {
        jobs.push({ job, resolve: resolve as (value: unknown) => void, reject });
        scheduler.send(pid, pid, wake);
      }),
  };
}

/** Calls `fn` and returns its value, exit reason or error in the kit's format. */
export async function resultOf(fn: () => unknown): Promise<Result> {
  try {
    return { value: await fn() };
  } catch (thrown) {
    if (thrown instanceof ProcessExit) return { exit: thrown.reason };
    if (thrown instanceof ProcessError) return { error: thrown.reason };
    if (hasCode(thrown, 'badarg')) return { error: atom('badarg') };
    return { error: reasonOf(thrown) };
  }
}
