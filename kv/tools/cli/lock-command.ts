/**
 * `quorate lock NAME -- COMMAND...` runs a child process while it holds a lock, and exits with the child's exit code.
 * If the lease cannot be renewed, it stops the child before another node can get the lock.
 */
import { hasCode, type Env } from '../../../runtime/index.ts';
import { realEnv } from '../../../runtime/internal.ts';
import { Deadline } from '../../coordination/leases/lease.ts';
import type { Hold } from '../../coordination/locks/hold.ts';
import { withLock } from '../../coordination/locks/with-lock.ts';
import { CommandError } from './exit-codes.ts';
import { startGuest } from './guest.ts';
import type { LockCommand } from './commands.ts';
import { exitCodeOf, ProcessGroup } from './process-group.ts';
import { printNotice } from './print.ts';

const SIGNALS = ['SIGINT', 'SIGTERM', 'SIGHUP', 'SIGQUIT'] as const;
/** The time between SIGTERM and SIGKILL for the processes that the child leaves behind. */
const LEFT_BEHIND_MS = 1000;
const REPORT_WAIT_AFTER_MS = 1000;
/** Fractions of the lease duration. A longer grace period would make a stall of half the lease stop the child. */
const GRACE = 0.16;
const POLL = 0.01;

export async function runLockCommand(command: LockCommand): Promise<number> {
  // Until the lock is requested, there is nothing to release.
  let onSignal = (signal: NodeJS.Signals): void => process.exit(exitCodeOf(signal));
  const listener = (signal: NodeJS.Signals): void => onSignal(signal);
  for (const signal of SIGNALS) process.on(signal, listener);
  // Ctrl-Z would suspend the renewals, but not the child.
  process.on('SIGTSTP', () => undefined);
  const guest = await startGuest({ ...command, quorumMs: command.waitMs ?? 0 });
  const work = new LockedWork(command, guest.leaseMs, realEnv);
  onSignal = (signal) => work.onSignal(signal);
  try {
    return await work.run();
  } finally {
    await guest.stop();
    for (const signal of SIGNALS) process.off(signal, listener);
  }
}

/** Prints only on a terminal, because cron sends mail for any output. Scripts have the exit code. */
function printOnTerminal(text: string): void {
  if (process.stderr.isTTY) printNotice(text);
}

class LockedWork {
  readonly #command: LockCommand;
  readonly #leaseMs: number;
  readonly #env: Env;
  readonly #waiting: AbortController = new AbortController();
  #interruptedBy: NodeJS.Signals = 'SIGINT';
  #program: ProcessGroup | null = null;
  #ended: Promise<number> | null = null;

  constructor(command: LockCommand, leaseMs: number, env: Env) {
    this.#leaseMs = leaseMs;
    this.#command = command;
    this.#env = env;
  }

  onSignal(signal: NodeJS.Signals): void {
    if (this.#program !== null) return void this.#program.kill(signal);
    this.#interruptedBy = signal;
    this.#waiting.abort();
  }

  async run(): Promise<number> {
    const { key, permits, isShared, ifAvailable, waitMs, busyCode } = this.#command;
    const options = {
      ifAvailable: ifAvailable || waitMs === 0,
      signal: this.#waiting.signal,
      ...(permits === undefined ? {} : { permits }),
      ...(isShared ? { mode: 'shared' as const } : {}),
      ...(waitMs === undefined || waitMs === 0 ? {} : { timeoutMs: waitMs }),
    };
    const waiting = this.#env.setTimer(REPORT_WAIT_AFTER_MS, () => printOnTerminal(`Waiting for lock ${key}.`));
    try {
      return await withLock(key, options, (hold: Hold | null) => {
        waiting.cancel();
        if (hold === null) {
          printOnTerminal(`Lock ${key} is not available.`);
          return busyCode;
        }
        this.#ended = this.#runUnder(hold);
        return this.#ended;
      });
    } catch (error) {
      if (hasCode(error, 'aborted')) return exitCodeOf(this.#interruptedBy);
      const { message } = error as Error;
      if (hasCode(error, 'timeout')) {
        printOnTerminal(message);
        return busyCode;
      }
      if (this.#ended === null) throw new CommandError('unreachable', message, error);
      return await this.#ended;
    } finally {
      waiting.cancel();
    }
  }

  async #runUnder(hold: Hold): Promise<number> {
    const program = new ProcessGroup(this.#env, this.#command.run, { QUORATE_LOCK_TOKEN: String(hold.token) });
    this.#program = program;
    const stopWatching = endBeforeExpiry(program, hold, this.#leaseMs, this.#env);
    const code = await program.ended;
    await program.end(LEFT_BEHIND_MS);
    program.close();
    // The message must wait until the child is gone: a write to a full pipe would block the thread that kills it.
    if (stopWatching())
      printNotice(`Stopped the command, because lock ${this.#command.key} was lost or about to expire.`);
    return code;
  }
}

/**
 * Sends SIGTERM when the lease is about to expire or the lock is lost, and SIGKILL at the lease's deadline at the
 * latest. Returns a function that stops watching and returns whether the child was signaled.
 */
export function endBeforeExpiry(
  program: Pick<ProcessGroup, 'end'>,
  hold: Pick<Hold, 'remainingMs' | 'signal'>,
  leaseMs: number,
  env: Env,
): () => boolean {
  const graceMs = GRACE * leaseMs;
  // `remainingMs()` returns 0 once the lock is lost, so the last known deadline is kept here.
  let deadline = new Deadline(env, hold.remainingMs());
  let isEnding = false;
  const end = (): void => {
    if (!isEnding) void program.end(Math.max(0, Math.min(graceMs, deadline.remainingMs())));
    isEnding = true;
  };
  const poll = (): void => {
    deadline = new Deadline(env, hold.remainingMs());
    if (deadline.remainingMs() <= graceMs) end();
    else timer = env.setTimer(POLL * leaseMs, poll);
  };
  let timer = env.setTimer(POLL * leaseMs, poll);
  hold.signal.addEventListener('abort', end);
  return () => {
    timer.cancel();
    hold.signal.removeEventListener('abort', end);
    return isEnding;
  };
}
