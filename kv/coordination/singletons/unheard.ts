/**
 * Casts of a thread to one name that no singleton has said it has taken, in their order. A server says so before it
 * handles one or hands it over, and its end comes after that: what is left here then is for the next one.
 */
import { GEN_CAST, tuple2, tuple3 } from '../../../runtime/internal.ts';
import { isTuple, type Pid } from '../../../runtime/index.ts';

/** Of a name whose processes all end before they take anything. */
const TRIES_MAX = 20;

/** In the name of who has cast it: so it keeps its place among what that one sends. */
export type Send = (to: Pid, cast: unknown) => void;

/** The present singleton, and who hears what it has taken. */
export interface Way {
  readonly to: Pid;
  readonly looker: Pid;
}

export class Unheard {
  readonly #casts: Map<number, { readonly message: unknown; readonly send: Send }> = new Map();
  #count = 0;
  /** Those up to this number were sent to the present one. */
  #sent = 0;
  #tries = 0;

  get isEmpty(): boolean {
    return this.#casts.size === 0;
  }

  /** Without a way it waits for `sendAll`. */
  add(message: unknown, send: Send, way: Way | null): void {
    this.#casts.set(++this.#count, { message, send });
    if (way !== null) this.#send(this.#count, message, send, way);
  }

  /** Counts a try. True when it is one too many for casts that were sent before, which are dropped. */
  giveUp(): boolean {
    if (++this.#tries <= TRIES_MAX) return false;
    const { size } = this.#casts;
    this.dropSent();
    return this.#casts.size < size;
  }

  sendAll(way: Way): void {
    for (const [number, { message, send }] of this.#casts) this.#send(number, message, send, way);
  }

  onMessage(message: unknown): void {
    if (isTuple(message) && this.#casts.delete(message[0] as number)) this.#tries = 0;
  }

  /** It is not known whether they were taken. */
  dropSent(): void {
    for (const number of this.#casts.keys()) if (number <= this.#sent) this.#casts.delete(number);
    this.#tries = 0;
  }

  #send(number: number, message: unknown, send: Send, { to, looker }: Way): void {
    this.#sent = number;
    send(to, tuple3(GEN_CAST, message, tuple2(looker, number)));
  }
}
