/**
 * A periodic, incremental scan of a member's table for entries that need maintenance (PROTOCOL.md, 6.4).
 *
 * - An entry without a live value is garbage-collected once it has been unchanged for `collectAfterMs`.
 * - An acceptance that is still not known to be chosen after `settleAfterMs` is settled, because its proposer is
 *   presumably gone.
 *
 * While a member is down, nothing can be collected. Tombstones are then settled too, because keys that are bound to a
 * deleted key end only when its tombstone is known to be chosen.
 */
import type { TimerHandle } from '../../../runtime/index.ts';
import { KeyMap } from '../../key-map.ts';
import type { Acceptor } from '../../paxos/acceptor.ts';
import { sameBallot } from '../../paxos/ballot.ts';
import { isForgettable } from '../../paxos/change.ts';
import { bytesOf } from '../../paxos/entries.ts';
import type { Ballot, Entry, Key, KeyedEntry } from '../../paxos/messages.ts';
import type { Needs } from '../context.ts';

/** The size of the entries that are scanned between two pauses. This is about 2,000 small entries. */
const PIECE_BYTES = 128 * 1024;
const PAUSE_MS = 20;

/** An entry that may need maintenance, and the time at which it was first seen in this state. */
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
  /** The position of the scan in progress, or null between scans. */
  #at: Iterator<KeyedEntry> | null = null;
  #timer: TimerHandle | null = null;

  constructor(shared: Shared, acceptor: Acceptor, chores: SweepChores) {
    this.#shared = shared;
    this.#acceptor = acceptor;
    this.#chores = chores;
  }

  /** Starts a scan unless one is in progress. */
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
    // Only acceptances are compared. If promises counted, repeated Prepares could keep the entry forever.
    const isSame = before !== undefined && sameBallot(before.acceptedAt, acceptedAt);
    const { collectAfterMs, settleAfterMs } = this.#shared.sweepTimes;
    const isDue = isSame && nowMs - before.sinceMs >= (collects ? collectAfterMs : settleAfterMs);
    // The wait restarts when a task is scheduled, so that a failed task is repeated later.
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
