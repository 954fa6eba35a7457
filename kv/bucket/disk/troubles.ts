/** What is wrong with the disk of an acceptor, in words. */
import { hasCode } from '../../../runtime/index.ts';
import { isFull } from '../../../runtime/internal.ts';
import { HANGS, LOOKS_MAX, TRIED_AGAIN } from '../../cluster/record/hang.ts';
import { remedyOf } from '../../cluster/record/record-file.ts';

/** What is to be said about it: why it cannot be written, and (null) that it can again. */
export type OnTrouble = (why: string | null) => void;

/** `bytes`: as many as wait to be written. */
export function whyUnwritable(place: string, error: unknown, bytes: number): string {
  const room = bytes > 0 ? `${Math.ceil(bytes / 1024)} KB` : 'room for another file';
  const needs = isFull(error) ? `it needs ${room} there, ` : '';
  const gone = 'if that folder is gone, bring it back before this node stops; ';
  const remedy = hasCode(error, 'ENOENT') ? gone : remedyOf(error);
  return `cannot write to ${place} (${(error as Error).message}): ${needs}${remedy}${TRIED_AGAIN}`;
}

/** A checkpoint has failed, and the logs go on. */
export function whyGrowing(place: string, error: unknown): string {
  const why = `cannot write a checkpoint to ${place} (${(error as Error).message})`;
  return `${why}: ${remedyOf(error)}until then its logs grow, and may fill the disk`;
}

export const WAITING_BYTES_MAX: number = 256 * 2 ** 20;
const SWAMPED = `${WAITING_BYTES_MAX / 2 ** 20} MiB wait for the disk`;

/** Tells when the disk hangs or stays swamped, and when it goes on. */
export class Standstill {
  /** In words, while it hangs. */
  why: string | null = null;
  readonly #place: string;
  readonly #onChange: (why: string | null) => unknown;
  #done: string | null = null;
  #checkpointBytes = 0;
  #looks = 0;

  constructor(place: string, onChange: (why: string | null) => unknown) {
    this.#place = place;
    this.#onChange = onChange;
  }

  /** `batch`: the last one written; null: nothing is waited for. A growing checkpoint counts until nothing is taken. */
  look(batch: string | null, checkpointBytes: number, waitingBytes: number): void {
    const isSwamped = waitingBytes > WAITING_BYTES_MAX;
    if (!isSwamped) this.#checkpointBytes = checkpointBytes;
    const done = batch && `${batch},${this.#checkpointBytes}`;
    this.#looks = done !== null && done === this.#done ? this.#looks + 1 : 0;
    this.#done = done;
    const why =
      this.#looks < LOOKS_MAX
        ? null
        : `cannot write to ${this.#place} (${isSwamped ? SWAMPED : HANGS}): see to that disk`;
    if (why !== this.why) this.#onChange((this.why = why));
  }
}
