/**
 * What an instance has seen of the database, on all of its connections. It tells from each reply whether the server has
 * changed, and whether the database has lost writes. It notices the loss of every write that the instance has made.
 * Versions do not commit in order, so it notices the loss of one that it has read only if no higher version is left.
 */
import {
  WRITER_RETENTION,
  type Exchange,
  type ServerChange,
  type StoreState,
  type WriterPosition,
} from './exchange.ts';

export interface Writer extends WriterPosition {
  /** A time of the database before the last confirmed batch. The reply may come much later than the batch's row. */
  readonly clock: number;
}

export interface WitnessListener {
  onDataLost(): void;
  /** Called when the instance learns of a change, which may be long past. Writes computed before are rejected. */
  onServerChange(change: ServerChange): void;
}

export class Witness {
  /** It increases with each change and each loss. A reply to an exchange of an earlier era must not be used. */
  era = 0;
  epoch = 0;
  /** The database's clock in the latest reply. */
  clock = 0;
  /** Set after a loss, until an exchange has told the database. */
  reset: Exchange['reset'] = null;
  readonly #listener: WitnessListener;
  #generation = 0;
  #version = 0;

  constructor(listener: WitnessListener) {
    this.#listener = listener;
  }

  see(version: number): void {
    if (version > this.#version) this.#version = version;
  }

  /** Returns whether the reply may be used. `writers` are those of the exchange. */
  check(state: StoreState, writers: readonly Writer[]): boolean {
    const { change, generation } = state;
    if (this.reset === null && this.#hasGoneBack(state, writers)) {
      this.era += 1;
      this.reset = { generation: this.#generation, versionMin: this.#version };
      this.#listener.onDataLost();
      return false;
    }
    if (this.reset !== null) this.#version = 0;
    this.reset = null;
    this.#generation = generation;
    this.clock = state.clock;
    if (change === null || change.epoch === this.epoch) return true;
    this.era += 1;
    this.epoch = change.epoch;
    this.#listener.onServerChange(change);
    return true;
  }

  #hasGoneBack({ clock, generation, change, versionBefore, batches }: StoreState, writers: readonly Writer[]): boolean {
    if (this.#generation !== 0 && generation !== this.#generation) return true;
    if (change?.epoch !== this.epoch && versionBefore < this.#version) return true;
    return writers.some((writer, i) => (batches[i] ?? 0) < writer.batch && writer.clock > clock - WRITER_RETENTION);
  }
}
