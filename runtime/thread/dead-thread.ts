/** When a thread counts as lost, and what is answered in its place. */
import { realEnv } from '../env.ts';
import type { Scheduler } from '../process/scheduler.ts';
import { disown } from '../process/spawn/spawn-requests.ts';
import { nameAtom } from '../term/atom.ts';
import { Exit } from '../term/exit-reason.ts';
import type { Signal } from '../term/signal.ts';

const NOCONNECTION = nameAtom('noconnection');
/** One whose port is open for longer waits for the system, as in `execSync`, and runs no code after that. */
const CLOSE_MS = 1000;

interface Loss {
  isClosed: boolean;
  why: { readonly reason: unknown } | null;
  readonly done: (() => void)[];
}

/** A thread is lost when all that it had sent has come, and it is known why it ended: either may be first. */
export class ThreadLosses {
  readonly #losses = new Map<number, Loss>();
  readonly #onLost: (thread: number, reason: unknown) => void;

  constructor(onLost: (thread: number, reason: unknown) => void) {
    this.#onLost = onLost;
  }

  /** Resolves after `onLost`. `detach` closes the port to it; null: there is none. */
  onEnded(thread: number, reason: unknown, detach: (() => void) | null): Promise<void> {
    return new Promise((resolve) => {
      const loss = this.#lossOf(thread);
      loss.why = { reason };
      loss.done.push(resolve);
      if (detach === null || loss.isClosed) return this.onClosed(thread);
      const timer = realEnv.setTimer(CLOSE_MS, detach);
      loss.done.push(() => timer.cancel());
    });
  }

  onClosed(thread: number): void {
    const loss = this.#lossOf(thread);
    loss.isClosed = true;
    if (loss.why === null) return;
    this.#losses.delete(thread);
    this.#onLost(thread, loss.why.reason);
    for (const done of loss.done) done();
  }

  /** Not while its loss is still to be told: until then its processes have their links and names. */
  whenLost(thread: number, then: () => void): void {
    const loss = this.#losses.get(thread);
    if (loss === undefined) then();
    else loss.done.push(then);
  }

  #lossOf(thread: number): Loss {
    const loss = this.#losses.get(thread) ?? { isClosed: false, why: null, done: [] };
    this.#losses.set(thread, loss);
    return loss;
  }
}

/** Whoever waits for a thread that is not there gets what a dead process gives. */
export function answerForDead(scheduler: Scheduler, signal: Signal): void {
  if (signal.kind === 'link') {
    scheduler.route(signal.from, { kind: 'linkExit', from: signal.to, to: signal.from, reason: Exit.noproc });
  } else if (signal.kind === 'monitor') {
    const { from, to, ref } = signal;
    scheduler.route(from, { kind: 'down', from: to, to: from, ref, reason: Exit.noproc });
  } else if (signal.kind === 'unlink' && signal.id !== null) {
    scheduler.route(signal.from, { kind: 'unlinkAck', id: signal.id, from: signal.to, to: signal.from });
  } else if (signal.kind === 'spawnRequest') {
    const { ref, from } = signal;
    const reply = { kind: 'spawnReply', ref, to: from, linked: false, monitored: false, result: NOCONNECTION } as const;
    scheduler.route(from, reply);
  } else if (signal.kind === 'spawnReply') disown(scheduler, signal);
}
