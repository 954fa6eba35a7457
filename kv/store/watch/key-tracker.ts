/**
 * Tracks what a watch has reported for each key, and decides which events a new cell causes. This module is pure. Cells
 * come from the feed and from reads, so they may arrive late, twice or out of order.
 *
 * The newest change in a cell's history orders the cell. The change before it shows whether the watch has missed
 * anything since its last event.
 */
import { KeyMap } from '../../key-map.ts';
import { isLower, isZero, sameBallot, ZERO } from '../../paxos/ballot.ts';
import { historyOf, newestChange } from '../../paxos/change.ts';
import type { Ballot, Cell, Key } from '../../paxos/messages.ts';
import type { GapReason } from '../../bucket/learner/learner.ts';

export type KeyEvent =
  | { readonly kind: 'value'; readonly cell: Cell }
  | { readonly kind: 'erased' }
  | { readonly kind: 'gap'; readonly reason: GapReason };

interface KeyState {
  /** The newest change that was processed, or ZERO if the key was absent. */
  last: Ballot;
  isLive: boolean;
  /** A gap was reported, so the next cell needs no further gap. */
  isAfterGap: boolean;
  /** A read has found the key purged, while the feed may still deliver its older changes. */
  isReadAhead?: boolean;
  /** The last change that the feed delivered. */
  lastFed?: Ballot;
}

const UNTRACKED: KeyState = { last: ZERO, isLive: false, isAfterGap: false };
const ERASED: KeyEvent = { kind: 'erased' };

/**
 * The most states of purged keys that are kept for a reader that is behind. Beyond this limit, an old value of such a
 * key may be reported after its `erased` event.
 */
const PURGED_STATES_MAX = 100_000;

/** A tombstone that a listing showed for a key that the watch has never reported. */
interface UnreportedTombstone {
  readonly newest: Ballot;
  /** True if the tombstone may predate the watch or a reported gap, so that it needs no gap of its own. */
  readonly needsNoGap: boolean;
}

export class KeyTracker {
  readonly #states: Map<Key, KeyState> = new KeyMap();
  /** The unreported tombstones of the last listing. */
  #unreported: Map<Key, UnreportedTombstone> = new KeyMap();

  /** Handles the initial read of a key. It reports the current value, without a gap. */
  first(key: Key, cell: Cell | null): KeyEvent[] {
    const state = this.#states.get(key);
    if (state !== undefined) return this.take(key, cell);
    const isLive = cell !== null && cell.live;
    this.#states.set(key, { last: newestChange(cell), isLive, isAfterGap: false });
    return isLive ? [{ kind: 'value', cell }] : [];
  }

  /**
   * Handles a cell from the feed, or null if the key was purged. A cell that is not newer than the last one is ignored.
   */
  take(key: Key, cell: Cell | null): KeyEvent[] {
    const state = this.#stateOf(key);
    if (cell === null) return this.#takePurged(state);
    const newest = newestChange(cell);
    if (!isLower(state.last, newest)) {
      state.isAfterGap = false;
      return [];
    }
    if (state.isReadAhead === true && isFromDeletedIncarnation(state, cell)) {
      state.last = newest;
      return [];
    }
    const events: KeyEvent[] = [];
    if (!state.isAfterGap && hasMissedChange(state, cell)) events.push({ kind: 'gap', reason: 'missed' });
    if (cell.live) events.push({ kind: 'value', cell });
    else if (state.isLive || events.length > 0) events.push(ERASED);
    state.last = newest;
    state.isLive = cell.live;
    state.isAfterGap = state.isReadAhead = false;
    return events;
  }

  /**
   * Like `take`, for the result of a read. A read is never stale, so a cell that is older than the last reported one
   * means that the bucket has restarted empty.
   */
  read(key: Key, cell: Cell | null): KeyEvent[] {
    const state = this.#stateOf(key);
    state.isReadAhead = cell === null;
    if (cell === null || !(isLower(newestChange(cell), state.last) || isFromDeletedIncarnation(state, cell)))
      return this.take(key, cell);
    const events = this.#takePurged(state);
    state.last = ZERO;
    return [...events, ...this.take(key, cell)];
  }

  /** Records that a gap was reported for all keys. */
  markGap(): void {
    for (const state of this.#states.values()) state.isAfterGap = true;
  }

  /** Records that all keys were polled after a gap. Any change that is missed from now on is a new gap. */
  clearGap(): void {
    for (const state of this.#states.values()) state.isAfterGap = false;
  }

  /**
   * Returns the keys for which a complete listing differs from what was reported. `isPeriodic` means that the listing
   * follows neither the start of the watch nor a gap, and that the feed has been consumed.
   *
   * A key that was created and deleted unnoticed is returned only if a second listing shows it too, because the feed
   * may deliver its changes in between.
   */
  changedKeys(cells: ReadonlyMap<Key, Cell>, isPeriodic: boolean): Key[] {
    const keys: Key[] = [];
    const before = this.#unreported;
    this.#unreported = new KeyMap();
    for (const [key, cell] of cells) {
      const [state, newest, seen] = [this.#states.get(key), newestChange(cell), before.get(key)];
      if (state === undefined && !cell.live) {
        const isRepeated = seen !== undefined && sameBallot(seen.newest, newest);
        const needsNoGap = !isPeriodic || isZero(newest) || (isRepeated && seen.needsNoGap);
        this.#unreported.set(key, { newest, needsNoGap });
        if (isRepeated && !needsNoGap) keys.push(key);
      } else if (state?.isLive !== cell.live || !sameBallot(state.last, newest)) keys.push(key);
    }
    const isPruned = isPeriodic || this.#states.size > cells.size + PURGED_STATES_MAX;
    for (const [key, { isLive }] of this.#states) {
      if (cells.has(key)) continue;
      if (isLive) keys.push(key);
      else if (isPruned) this.#states.delete(key);
    }
    return keys;
  }

  /** Whether reporting this cell next would skip changes. */
  wouldSkipChanges(key: Key, cell: Cell | null): boolean {
    const state = this.#states.get(key) ?? UNTRACKED;
    return cell === null ? state.isLive : isLower(state.last, newestChange(cell)) && hasMissedChange(state, cell);
  }

  /**
   * Drops the state of a purged key, so that a prefix watch does not grow without bound. The state is kept while the
   * feed has yet to deliver changes that a read has already reported.
   */
  pruneAfterFeed(key: Key, cell: Cell | null): void {
    const state = this.#stateOf(key);
    if (cell !== null) state.lastFed = newestChange(cell);
    else if (!state.isLive && !isLower(state.lastFed ?? ZERO, state.last)) this.#states.delete(key);
  }

  #stateOf(key: Key): KeyState {
    const known = this.#states.get(key);
    if (known !== undefined) return known;
    const fresh = { ...UNTRACKED };
    this.#states.set(key, fresh);
    return fresh;
  }

  /** Handles a purged key. It causes no event if its deletion was already reported. */
  #takePurged(state: KeyState): KeyEvent[] {
    const events: KeyEvent[] = [];
    if (state.isLive && !state.isAfterGap) events.push({ kind: 'gap', reason: 'forgotten' });
    if (state.isLive) events.push(ERASED);
    state.isLive = false;
    state.isAfterGap = false;
    return events;
  }
}

/** Whether the cell belongs to an incarnation of the key whose deletion was already reported. */
function isFromDeletedIncarnation(state: KeyState, cell: Cell): boolean {
  return cell.live && !state.isLive && !isLower(state.last, cell.created);
}

/** Whether there was a change between the last reported one and this cell. */
function hasMissedChange(state: KeyState, cell: Cell): boolean {
  const before = historyOf(cell)[1];
  if (before !== undefined) return !sameBallot(before, state.last);
  // The cell has no predecessor, so the key was absent or purged before it. A watch that still has the key as live has
  // missed the deletion. A tombstone without a predecessor implies a missed value, unless a fence created it.
  return state.isLive || !isZero(cell.historyCut) || (!cell.live && cell.fencing === undefined);
}
