/**
 * Follows one register. Change hints make it quick, and polls make up for the hints that are lost. The state never goes
 * back in time, whether it comes from a hint, a read or a change that was made through the follower. A read that fails
 * is repeated until the follower is stopped.
 */
import type { Env, TimerHandle } from '../../runtime/index.ts';
import { asStoreError } from '../errors.ts';
import {
  MISSING,
  type HintListener,
  type RegisterChange,
  type RegisterKey,
  type Registers,
  type RegisterState,
  type Swapped,
} from './registers.ts';

export interface FollowerListener {
  /** The time until the next poll. `quietPolls` counts the polls since the register last changed. */
  pollMs(quietPolls: number): number;
  /** Called after each read or change, also if the state is the same, and for each hint that brings a newer state. */
  onState(state: RegisterState): void;
}

const RETRY_MS = 100;

export class Follower {
  /** Until the first operation has ended, the register counts as missing. */
  state: RegisterState = MISSING;
  readonly #registers: Registers;
  readonly #env: Env;
  readonly #key: RegisterKey;
  readonly #listener: FollowerListener;
  /** The register must be read while this is above the version of the state. */
  #wantedVersion = 0;
  #waiting: (() => void)[] = [];
  #operations = 0;
  #quietPolls = 0;
  #timer: TimerHandle | null = null;
  #unsubscribe: (() => void) | null = null;
  #isStopped = false;

  constructor(registers: Registers, env: Env, key: RegisterKey, listener: FollowerListener) {
    this.#registers = registers;
    this.#env = env;
    this.#key = key;
    this.#listener = listener;
  }

  get isFollowing(): boolean {
    return this.#unsubscribe !== null;
  }

  /**
   * Starts the hints and the polls, and refreshes the state. A later call only applies a changed `pollMs`, unless it
   * has an `onFresh` for `refresh`.
   */
  follow(onFresh?: () => void): void {
    if (this.#isStopped) return;
    const isFirst = !this.isFollowing;
    this.#unsubscribe ??= this.#registers.onChange({ kind: 'key', key: this.#key }, this.#onHint);
    if (isFirst || onFresh !== undefined) this.refresh(onFresh);
    else this.#continue();
  }

  /** Calls `onFresh` as soon as the state includes all writes that finished before this call. */
  refresh(onFresh?: () => void): void {
    if (onFresh !== undefined) this.#waiting.push(onFresh);
    this.#wantedVersion = Infinity;
    this.#continue();
  }

  /** Like `Registers.change`. */
  change(change: RegisterChange): Promise<Swapped> {
    return this.#run(this.#registers.change(this.#key, change)).finally(() => this.#continue());
  }

  stop(): void {
    this.#isStopped = true;
    this.#timer?.cancel();
    this.#unsubscribe?.();
  }

  readonly #onHint: HintListener = (hint) => {
    if (hint === null) return this.refresh();
    const { bytes, version } = hint;
    if (version <= this.state.version) return;
    // Version 0 does not tell when the register was deleted, so the hint may be older than that.
    if (bytes === undefined || this.state.version === 0) this.#wantedVersion = Math.max(this.#wantedVersion, version);
    else this.#setState({ bytes, version });
    this.#continue();
  };

  /** Reads if that is needed, and otherwise schedules the next poll. */
  #continue(): void {
    if (this.#operations > 0 || this.#isStopped) return;
    this.#timer?.cancel();
    if (this.#wantedVersion > this.state.version) return this.#read();
    if (!this.isFollowing) return;
    const poll = (): void => {
      this.#quietPolls += 1;
      this.refresh();
    };
    this.#timer = this.#env.setTimer(this.#listener.pollMs(this.#quietPolls), poll, true);
  }

  #read(): void {
    const retry = (error: unknown): void => {
      asStoreError(error);
      this.#timer?.cancel();
      if (!this.#isStopped)
        this.#timer = this.#env.setTimer(RETRY_MS * (1 + this.#env.random()), () => this.#continue());
    };
    const read = this.#registers.read(this.#key).then((current) => ({ isWritten: false, current }));
    this.#run(read).then(() => this.#continue(), retry);
  }

  /** Takes the state from an operation that has just started. */
  async #run(operation: Promise<Swapped>): Promise<Swapped> {
    const [before, wantedVersion, waiting] = [this.state, this.#wantedVersion, this.#waiting];
    [this.#wantedVersion, this.#waiting] = [0, []];
    this.#operations += 1;
    let result;
    try {
      result = await operation;
    } catch (error) {
      this.#wantedVersion = Math.max(this.#wantedVersion, wantedVersion);
      this.#waiting.push(...waiting);
      throw error;
    } finally {
      this.#operations -= 1;
    }
    const { current, isWritten } = result;
    // If the state was replaced meanwhile, only the versions can tell which is newer. Version 0 cannot: a slow read
    // returns version 6 after the register has gone from 5 to deleted and forgotten, or it returns 0 before a creation.
    const isReplaced = this.state !== before;
    const isForgotten = this.state.version === 0 && before.version > 0 && !isWritten;
    const isUnordered = isReplaced && (current.version === 0 || isForgotten);
    const isNewest = !isReplaced || (!isUnordered && current.version > this.state.version);
    if (isUnordered) {
      this.#wantedVersion = Infinity;
      this.#waiting.push(...waiting.splice(0));
    }
    this.#setState(isNewest ? current : this.state);
    for (const onFresh of waiting) if (!this.#isStopped) onFresh();
    return result;
  }

  #setState(state: RegisterState): void {
    if (state.version !== this.state.version) this.#quietPolls = 0;
    this.state = state;
    if (!this.#isStopped) this.#listener.onState(state);
  }
}
