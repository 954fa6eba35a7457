/** The timer that drives the failure detection of liveness.ts. */
import type { Env, TimerHandle } from '../env.ts';
import { checkIntervalMs } from './liveness.ts';

/** Checks all peers periodically, several times within the shortest silence timeout of any peer. */
export class LivenessTimer {
  readonly #env: Env;
  readonly #checkPeers: (nowMs: number, intervalMs: number) => void;
  #intervalMs = Infinity;
  #timer: TimerHandle | null = null;

  constructor(env: Env, checkPeers: (nowMs: number, intervalMs: number) => void) {
    this.#env = env;
    this.#checkPeers = checkPeers;
  }

  /** Shortens the check interval, if necessary, to suit this silence timeout. */
  within(silenceMs: number): void {
    const intervalMs = checkIntervalMs(silenceMs);
    if (intervalMs >= this.#intervalMs) return;
    this.#intervalMs = intervalMs;
    this.#timer?.cancel();
    this.#arm();
  }

  stop(): void {
    this.#timer?.cancel();
  }

  #arm(): void {
    this.#timer = this.#env.setTimer(
      this.#intervalMs,
      () => {
        this.#arm();
        this.#checkPeers(this.#env.now(), this.#intervalMs);
      },
      true,
    );
  }
}
