/** Tells when the disk of an acceptor hangs, and when it goes on. */
import { HANGS, LOOKS_MAX } from '../../cluster/record/hang.ts';

export class Standstill {
  /** In words, while it hangs. */
  why: string | null = null;
  readonly #place: string;
  readonly #onChange: (why: string | null) => unknown;
  #done: string | null = null;
  #looks = 0;

  constructor(place: string, onChange: (why: string | null) => unknown) {
    this.#place = place;
    this.#onChange = onChange;
  }

  /** `done`: changes whenever the disk has done something; null: nothing is waited for. */
  look(done: string | null): void {
    this.#looks = done !== null && done === this.#done ? this.#looks + 1 : 0;
    this.#done = done;
    const why = this.#looks < LOOKS_MAX ? null : `cannot write to ${this.#place} (${HANGS}): see to that disk`;
    if (why !== this.why) this.#onChange((this.why = why));
  }
}
