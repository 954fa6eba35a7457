/**
 * Messages that are sent later, by the reference that `sendAfter` returned. As in OTP, those for a pid end with its
 * process, if that is of this thread.
 */
import { invalidArgument, invalidType } from '../invalid-argument.ts';
import { isAtom, type Atom } from '../term/atom.ts';
import { copyTerm } from '../term/copy.ts';
import { isPid, type Pid } from '../term/pid.ts';
import { isRef, refThread, type Ref } from '../term/ref.ts';
import { assertDestination } from './assert-options.ts';
import type { Places, Refs, Ways } from './home.ts';
import type { ProcessState } from './process-state.ts';
import type { Destination } from './self.ts';
import { toName } from './targets.ts';
import type { Timer, TimerQueue } from './timers.ts';

interface Sender extends Refs, Places, Pick<Ways, 'outside'> {
  readonly timers: TimerQueue;
  isOwnNode(node: Atom, creation: number): boolean;
  send(from: Pid, to: Destination, message: unknown): void;
}

interface Delayed {
  readonly timer: Timer;
  readonly receiver: ProcessState | undefined;
}

export class DelayedSends {
  readonly #scheduler: Sender;
  /** By the count of the reference. */
  readonly #delayed = new Map<number, Delayed>();

  constructor(scheduler: Sender) {
    this.#scheduler = scheduler;
  }

  sendAfter(from: Pid, delayMs: number, to: Destination, message: unknown): Ref {
    if (!(typeof delayMs === 'number' && delayMs >= 0)) {
      throw invalidArgument('sendAfter', 'delayMs', 'a number >= 0', delayMs);
    }
    assertDestination(to, 'sendAfter');
    const name = isAtom(to) || typeof to === 'string' ? toName(to, 'sendAfter') : null;
    const scheduler = this.#scheduler;
    const ref = scheduler.makeRef();
    const count = scheduler.countOf(ref);
    const copy = copyTerm(message);
    const receiver = isPid(to) ? scheduler.find(to) : undefined;
    if (isPid(to) && receiver === undefined && scheduler.locate(to) === scheduler.thread) return ref;
    const timer = scheduler.timers.add(delayMs, () => {
      this.#take(count);
      // looked up once: another thread may free the name at any moment
      const found = name === null ? to : scheduler.whereis(name);
      if (found !== undefined) scheduler.send(from, found, copy);
    });
    this.#delayed.set(count, { timer, receiver });
    if (receiver !== undefined) (receiver.delayed ??= new Set()).add(count);
    return ref;
  }

  /** Milliseconds that were left; false when it had run or never was, or when another thread has to be told. */
  cancel(ref: Ref): number | false {
    if (!isRef(ref)) throw invalidType('cancelTimer', 'ref', 'a reference returned by sendAfter', ref);
    const scheduler = this.#scheduler;
    if (!scheduler.isOwnNode(ref.nodeAtom, ref.creation)) return false;
    if (refThread(ref) === scheduler.thread) return this.#take(scheduler.countOf(ref));
    scheduler.outside.cancelTimer(ref);
    return false;
  }

  onEnd(process: ProcessState): void {
    if (process.delayed !== null) for (const count of process.delayed) this.#take(count);
  }

  #take(count: number): number | false {
    const { timer, receiver } = this.#delayed.get(count) ?? {};
    this.#delayed.delete(count);
    if (receiver?.delayed?.delete(count) === true && receiver.delayed.size === 0) receiver.delayed = null;
    return timer !== undefined && this.#scheduler.timers.cancel(timer);
  }
}
