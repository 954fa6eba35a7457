/**
 * Casts of a thread that a singleton has not yet said it has taken. A server says so before it handles one or hands it
 * over, and its end comes after that: what is left here then was on its way, and is for the next one.
 */
import { GEN_CAST } from '../../runtime/process/message.ts';
import type { Scheduler } from '../../runtime/process/scheduler.ts';
import type { Pid } from '../../runtime/term/pid.ts';
import { isTuple, tuple2, tuple3 } from '../../runtime/term/tuple.ts';

/** Of a name whose processes all end as soon as they have started. */
const TRIES_MAX = 5;

interface Cast {
  /** It keeps its place among what that one sends. */
  readonly sender: Pid;
  readonly message: unknown;
  readonly tries: number;
}

export class Unheard {
  /** Who hears what is taken. */
  readonly #looker: Pid;
  readonly #casts: Map<number, Cast> = new Map();
  #count = 0;

  constructor(looker: Pid) {
    this.#looker = looker;
  }

  get isEmpty(): boolean {
    return this.#casts.size === 0;
  }

  /** Gives what is to be sent. */
  add(sender: Pid, message: unknown): unknown {
    this.#casts.set(++this.#count, { sender, message, tries: 1 });
    return this.#termOf(this.#count, message);
  }

  onMessage(message: unknown): void {
    if (isTuple(message)) this.#casts.delete(message[0] as number);
  }

  /** Those that a former process of the name has left; they are sent at once if the present one is known. */
  inherit(former: Unheard, at: Scheduler, to: Pid | null): void {
    for (const { sender, message, tries } of former.#casts.values()) {
      if (tries === TRIES_MAX) continue;
      this.#casts.set(++this.#count, { sender, message, tries: tries + 1 });
      if (to !== null) at.send(sender, to, this.#termOf(this.#count, message));
    }
  }

  sendAll(at: Scheduler, to: Pid): void {
    for (const [number, { sender, message }] of this.#casts) at.send(sender, to, this.#termOf(number, message));
  }

  #termOf(number: number, message: unknown): unknown {
    return tuple3(GEN_CAST, message, tuple2(this.#looker, number));
  }
}
