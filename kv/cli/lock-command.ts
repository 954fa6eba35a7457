/**
 * `quorate lock NAME -- COMMAND...`: runs a program while the lock is held, and ends as it does. When the lock is lost
 * the program is ended by the clock of this machine, before anybody else gets the lock.
 */
import { hasCode, type Env } from '../../runtime/index.ts';
import { realEnv } from '../../runtime/internal.ts';
import type { Hold } from '../locks/hold.ts';
import { withLock } from '../locks/paxtor.ts';
import type { LockTimes } from '../locks/times.ts';
import { CommandError } from './exit-codes.ts';
import { guestTimes, startGuest, TAKEOVER_MS } from './guest.ts';
import type { LockCommand } from './commands.ts';
import { exitCodeOf, ProgramGroup } from './program-group.ts';
import { tell } from './print.ts';

const SIGNALS = ['SIGINT', 'SIGTERM', 'SIGHUP', 'SIGQUIT'] as const;
/** How long what a program leaves behind may take to end before it is killed. */
const LEFT_BEHIND_MS = 1000;
const WORTH_TELLING_MS = 1000;
/** Of the time that a program may take to end, for the killing. */
const KILL_MS = 30;
/** When the lock was taken away: `quorate locks --release` keeps it for so long, and somewhat longer. */
const TAKEN_MS = 0.7 * TAKEOVER_MS;

export async function runLockCommand(command: LockCommand): Promise<number> {
  const work = new LockedWork(command, realEnv);
  // before the lock was asked for there is nothing to give back
  let onSignal = (signal: NodeJS.Signals): void => process.exit(exitCodeOf(signal));
  const listener = (signal: NodeJS.Signals): void => onSignal(signal);
  for (const signal of SIGNALS) process.on(signal, listener);
  // a holder that is stopped from the keyboard would only lose its lock
  process.on('SIGTSTP', () => undefined);
  const guest = await startGuest({ ...command, quorumMs: command.waitMs ?? 0 }, guestTimes(command.takeoverMs));
  onSignal = (signal) => work.onSignal(signal);
  try {
    return await work.run();
  } finally {
    await guest.stop();
    for (const signal of SIGNALS) process.off(signal, listener);
  }
}

/** Nothing for the mails of cron: there the exit code says it. */
function tellPerson(text: string): void {
  if (process.stderr.isTTY) tell(text);
}

class LockedWork {
  readonly #command: LockCommand;
  readonly #env: Env;
  readonly #giveUp: AbortController = new AbortController();
  #interruptedBy: NodeJS.Signals = 'SIGINT';
  #program: ProgramGroup | null = null;
  #ended: Promise<number> | null = null;

  constructor(command: LockCommand, env: Env) {
    this.#command = command;
    this.#env = env;
  }

  onSignal(signal: NodeJS.Signals): void {
    if (this.#program !== null) return void this.#program.kill(signal);
    this.#interruptedBy = signal;
    this.#giveUp.abort();
  }

  async run(): Promise<number> {
    const { key, permits, isShared, ifAvailable, waitMs, busyCode } = this.#command;
    const options = {
      ifAvailable: ifAvailable || waitMs === 0,
      signal: this.#giveUp.signal,
      ...(permits === undefined ? {} : { permits }),
      ...(isShared ? { mode: 'shared' as const } : {}),
      ...(waitMs === undefined || waitMs === 0 ? {} : { timeoutMs: waitMs }),
    };
    const waiting = this.#env.setTimer(WORTH_TELLING_MS, () => tellPerson(`waiting for the lock ${key}`));
    try {
      return await withLock(key, options, (hold: Hold | null) => {
        waiting.cancel();
        if (hold === null) {
          tellPerson(`the lock ${key} is not free`);
          return busyCode;
        }
        this.#ended = this.#runUnder(hold);
        return this.#ended;
      });
    } catch (error) {
      if (hasCode(error, 'aborted')) return exitCodeOf(this.#interruptedBy);
      const { message } = error as Error;
      if (hasCode(error, 'timeout')) {
        tellPerson(message);
        return busyCode;
      }
      if (this.#ended === null) throw new CommandError('unreachable', message, error);
      // not before: a write to a pipe that is full holds up this thread, which has yet to kill the program
      return await this.#ended.finally(() => tell(message));
    } finally {
      waiting.cancel();
    }
  }

  async #runUnder(hold: Hold): Promise<number> {
    const program = new ProgramGroup(this.#env, this.#command.run, { QUORATE_LOCK_TOKEN: hold.token });
    this.#program = program;
    const forget = endWhenLost(program, hold, guestTimes(this.#command.takeoverMs), this.#env);
    const code = await program.ended;
    await program.end(LEFT_BEHIND_MS);
    program.close();
    forget();
    return code;
  }
}

/**
 * Ends the program when the lock is lost, and at once when this process stood still for so long that others may have
 * it.
 */
export function endWhenLost(
  program: Pick<ProgramGroup, 'end'>,
  hold: Pick<Hold, 'remainingMs' | 'signal'>,
  { beatMs, stopMs }: LockTimes,
  env: Env,
): () => void {
  // only the clock of the system shows a sleep
  const countDown = (): (() => number) => {
    const [leftMs, nowMs, systemMs] = [hold.remainingMs() + stopMs - KILL_MS, env.now(), env.systemTime()];
    return () => leftMs - Math.max(env.now() - nowMs, env.systemTime() - systemMs);
  };
  let left = countDown();
  const end = (): void => {
    const leftMs = Math.max(0, left());
    // lost before its time was over
    const isTaken = leftMs > stopMs;
    void program.end(isTaken ? Math.min(leftMs, TAKEN_MS) : leftMs);
  };
  const look = (): void => {
    // 0 does not say since when
    if (hold.remainingMs() > 0) left = countDown();
    else if (left() < 0) return end();
    timer = env.setTimer(beatMs, look);
  };
  let timer = env.setTimer(beatMs, look);
  hold.signal.addEventListener('abort', end);
  return () => {
    timer.cancel();
    hold.signal.removeEventListener('abort', end);
  };
}
