/** Paces the handover of actors and singletons to other hosts, so that a host that joins is not flooded. */
import type { Self } from '../../../runtime/index.ts';
import { innerOf, sleep } from '../../../runtime/internal.ts';

/** A host hands over at most `movesMax` actors or singletons, and then waits for `roundMs`. */
export interface Pace {
  readonly roundMs: number;
  readonly movesMax: number;
}

/** Goes through what a host runs, hands over what belongs elsewhere, and yields after each move. It must not throw. */
type Pass = () => Iterable<void> | AsyncIterable<void>;

export class Rebalancer {
  readonly #owner: Self;
  readonly #pace: Pace;
  readonly #pass: Pass;
  #lastPass: Promise<void> = Promise.resolve();
  #isRequested = false;

  /** The rebalancer stops when `owner` exits. */
  constructor(owner: Self, pace: Pace, pass: Pass) {
    this.#owner = owner;
    this.#pace = pace;
    this.#pass = pass;
  }

  /** Starts a pass one round from now, or one round after the running pass. Requests until then share that pass. */
  request(): void {
    if (this.#isRequested) return;
    this.#isRequested = true;
    this.#lastPass = this.#lastPass.then(() => this.#run());
  }

  async #run(): Promise<void> {
    if (!(await this.#awaitRound())) return;
    this.#isRequested = false;
    let moves = 0;
    for await (const _ of this.#pass()) if (++moves % this.#pace.movesMax === 0 && !(await this.#awaitRound())) return;
  }

  /** Resolves to whether the owner is still alive. */
  async #awaitRound(): Promise<boolean> {
    await sleep(innerOf(this.#owner).scheduler.env, this.#pace.roundMs, true);
    return !this.#owner.signal.aborted;
  }
}
