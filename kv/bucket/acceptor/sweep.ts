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
import { isPurgeable } from '../../paxos/change.ts';
import { bytesOf } from '../../paxos/entries.ts';
import type { Ballot, Entry, Key, KeyedEntry } from '../../paxos/messages.ts';
import type { Needs } from '../context.ts';

/** The size of the entries that are scanned between two pauses. This is about 2,000 small entries. */
const SLICE_BYTES = 128 * 1024;
const PAUSE_MS = 20;

/** An entry that may need maintenance, and the time at which it was first seen in this state. */
interface Candidate {
  readonly acceptedAt: Ballot;
  readonly sinceMs: number;
}

export interface SweepTasks {
  collect(key: Key, acceptedAt: Ballot): void;
  settle(key: Key, acceptedAt: Ballot): void;
}

type Shared = Needs<'env' | 'sweepTimes' | 'proposer'>;

export class Sweep {
  readonly #shared: Shared;
  readonly #acceptor: Acceptor;
  readonly #tasks: SweepTasks;
  #previousCandidates: Map<Key, Candidate> = new KeyMap();
  #candidates: Map<Key, Candidate> = new KeyMap();
  /** The position of the scan in progress, or null between scans. */
  #cursor: Iterator<KeyedEntry> | null = null;
  #timer: TimerHandle | null = null;

  constructor(shared: Shared, acceptor: Acceptor, tasks: SweepTasks) {
    this.#shared = shared;
    this.#acceptor = acceptor;
    this.#tasks = tasks;
  }

  /** Starts a scan unless one is in progress. */
  begin(): void {
    if (this.#cursor !== null || !this.#acceptor.active) return;
    this.#cursor = this.#acceptor.keys.unsettled();
    this.#scanSlice();
  }

  close(): void {
    this.#timer?.cancel();
  }

  readonly #scanSlice = (): void => {
    this.#timer = null;
    const nowMs = this.#shared.env.now();
    const canPurge = this.#shared.proposer?.areAllConnected() === true;
    let left = SLICE_BYTES;
    for (let next = this.#cursor?.next(); next?.done === false; next = this.#cursor?.next()) {
      const [key, entry] = next.value;
      const isUnsettled = entry.cell !== null && !entry.chosen;
      const collects = canPurge && isPurgeable(entry.cell);
      if (collects || isUnsettled) this.#consider(key, entry, collects, nowMs);
      left -= bytesOf(key, entry);
      if (left > 0) continue;
      this.#timer = this.#shared.env.setTimer(PAUSE_MS, this.#scanSlice, true);
      return;
    }
    this.#end();
  };

  #consider(key: Key, { acceptedAt }: Entry, collects: boolean, nowMs: number): void {
    const before = this.#previousCandidates.get(key);
    // Only acceptances are compared. If promises counted, repeated Prepares could keep the entry forever.
    const isSame = before !== undefined && sameBallot(before.acceptedAt, acceptedAt);
    const { collectAfterMs, settleAfterMs } = this.#shared.sweepTimes;
    const isDue = isSame && nowMs - before.sinceMs >= (collects ? collectAfterMs : settleAfterMs);
    // The wait restarts when a task is scheduled, so that a failed task is repeated later.
    this.#candidates.set(key, isSame && !isDue ? before : { acceptedAt, sinceMs: nowMs });
    if (!isDue) return;
    if (collects) this.#tasks.collect(key, acceptedAt);
    else this.#tasks.settle(key, acceptedAt);
  }

  #end(): void {
    this.#cursor = null;
    this.#previousCandidates = this.#candidates;
    this.#candidates = new KeyMap();
  }
}
