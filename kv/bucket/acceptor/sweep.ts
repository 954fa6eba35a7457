/**
 * The slow look of a member over its own table, a piece at a time: entries that are not live for some seconds are to be
 * collected, and acceptances that are not known to be chosen after half a minute are to be settled, since the proposer
 * that made them is gone. So are such tombstones while a member is down and nothing can be collected: keys bound to
 * what was erased wait for that to be known.
 */
import type { TimerHandle } from '../../../runtime/index.ts';
import { KeyMap } from '../../key-map.ts';
import type { Acceptor } from '../../paxos/acceptor.ts';
import { sameBallot } from '../../paxos/ballot.ts';
import { isForgettable } from '../../paxos/change.ts';
import { bytesOf } from '../../paxos/entries.ts';
import type { Ballot, Entry, Key, KeyedEntry } from '../../paxos/messages.ts';
import type { Needs } from '../context.ts';

/** By `bytesOf`: two thousand small entries. */
const PIECE_BYTES = 128 * 1024;
const PAUSE_MS = 20;

/** An entry that had something to be done about it, as it stood when that was first seen. */
interface Suspect {
  readonly acceptedAt: Ballot;
  readonly sinceMs: number;
}

export interface SweepChores {
  collect(key: Key, acceptedAt: Ballot): void;
  settle(key: Key, acceptedAt: Ballot): void;
}

type Shared = Needs<'env' | 'sweepTimes' | 'proposer'>;

export class Sweep {
  readonly #shared: Shared;
  readonly #acceptor: Acceptor;
  readonly #chores: SweepChores;
  #suspects: Map<Key, Suspect> = new KeyMap();
  #found: Map<Key, Suspect> = new KeyMap();
  /** Where the present look is. */
  #at: Iterator<KeyedEntry> | null = null;
  #timer: TimerHandle | null = null;

  constructor(shared: Shared, acceptor: Acceptor, chores: SweepChores) {
    this.#shared = shared;
    this.#acceptor = acceptor;
    this.#chores = chores;
  }

  /** Begins a look unless one is under way. */
  begin(): void {
    if (this.#at !== null || !this.#acceptor.active) return;
    this.#at = this.#acceptor.keys.unsettled();
    this.#piece();
  }

  close(): void {
    this.#timer?.cancel();
  }

  readonly #piece = (): void => {
    this.#timer = null;
    const nowMs = this.#shared.env.now();
    const canForget = this.#shared.proposer?.isWhole() === true;
    let left = PIECE_BYTES;
    for (let next = this.#at?.next(); next?.done === false; next = this.#at?.next()) {
      const [key, entry] = next.value;
      const isOpen = entry.cell !== null && !entry.chosen;
      const collects = canForget && isForgettable(entry.cell);
      if (collects || isOpen) this.#suspect(key, entry, collects, nowMs);
      left -= bytesOf(key, entry);
      if (left > 0) continue;
      this.#timer = this.#shared.env.setTimer(PAUSE_MS, this.#piece, true);
      return;
    }
    this.#end();
  };

  #suspect(key: Key, { acceptedAt }: Entry, collects: boolean, nowMs: number): void {
    const before = this.#suspects.get(key);
    // promises may come and go: whoever leaves them here again and again must not keep the entry for ever
    const isSame = before !== undefined && sameBallot(before.acceptedAt, acceptedAt);
    const { collectAfterMs, settleAfterMs } = this.#shared.sweepTimes;
    const isDue = isSame && nowMs - before.sinceMs >= (collects ? collectAfterMs : settleAfterMs);
    // looked at anew after that: it may not go through
    this.#found.set(key, isSame && !isDue ? before : { acceptedAt, sinceMs: nowMs });
    if (!isDue) return;
    if (collects) this.#chores.collect(key, acceptedAt);
    else this.#chores.settle(key, acceptedAt);
  }

  #end(): void {
    this.#at = null;
    this.#suspects = this.#found;
    this.#found = new KeyMap();
  }
}
