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

export type Told =
  | { readonly kind: 'value'; readonly cell: Cell }
  | { readonly kind: 'erased' }
  | { readonly kind: 'gap'; readonly reason: GapReason };

interface Track {
  /** The newest change that was processed, or ZERO if the key was absent. */
  last: Ballot;
  isLive: boolean;
  /** A gap was reported, so the next cell needs no further gap. */
  isAfterGap: boolean;
  /** A read has found the key purged, while the feed may still deliver its older changes. */
  isReadAhead?: boolean;
  /** The last change that the feed delivered. */
  fed?: Ballot;
}

const UNTRACKED: Track = { last: ZERO, isLive: false, isAfterGap: false };
const ERASED: Told = { kind: 'erased' };

/**
 * The most states of purged keys that are kept for a reader that is behind. Beyond this limit, an old value of such a
 * key may be reported after its `erased` event.
 */
const LEFT_OVER_MAX = 100_000;

/** A tombstone that a listing showed for a key that the watch has never reported. */
interface Untold {
  readonly newest: Ballot;
  /** True if the tombstone may predate the watch or a reported gap, so that it needs no gap of its own. */
  readonly isExcused: boolean;
}

export class Tracks {
  readonly #tracks: Map<Key, Track> = new KeyMap();
  /** The unreported tombstones of the last listing. */
  #untold: Map<Key, Untold> = new KeyMap();

  /** Handles the initial read of a key. It reports the current value, without a gap. */
  first(key: Key, cell: Cell | null): Told[] {
    const state = this.#tracks.get(key);
    if (state !== undefined) return this.take(key, cell);
    const isLive = cell !== null && cell.live;
    this.#tracks.set(key, { last: newestChange(cell), isLive, isAfterGap: false });
    return isLive ? [{ kind: 'value', cell }] : [];
  }

  /**
   * Handles a cell from the feed, or null if the key was purged. A cell that is not newer than the last one is ignored.
   */
  take(key: Key, cell: Cell | null): Told[] {
    const state = this.#trackOf(key);
    if (cell === null) return this.#takeNothing(state);
    const newest = newestChange(cell);
    if (!isLower(state.last, newest)) {
      state.isAfterGap = false;
      return [];
    }
    if (state.isReadAhead === true && isOfEndedLife(state, cell)) {
      state.last = newest;
      return [];
    }
    const told: Told[] = [];
    if (!state.isAfterGap && hasMissedChange(state, cell)) told.push({ kind: 'gap', reason: 'missed' });
    if (cell.live) told.push({ kind: 'value', cell });
    else if (state.isLive || told.length > 0) told.push(ERASED);
    state.last = newest;
    state.isLive = cell.live;
    state.isAfterGap = state.isReadAhead = false;
    return told;
  }

  /**
   * Like `take`, for the result of a read. A read is never stale, so a cell that is older than the last reported one
   * means that the bucket has restarted empty.
   */
  read(key: Key, cell: Cell | null): Told[] {
    const state = this.#trackOf(key);
    state.isReadAhead = cell === null;
    if (cell === null || !(isLower(newestChange(cell), state.last) || isOfEndedLife(state, cell)))
      return this.take(key, cell);
    const told = this.#takeNothing(state);
    state.last = ZERO;
    return [...told, ...this.take(key, cell)];
  }

  /** Records that a gap was reported for all keys. */
  open(): void {
    for (const state of this.#tracks.values()) state.isAfterGap = true;
  }

  /** Records that all keys were polled after a gap. Any change that is missed from now on is a new gap. */
  close(): void {
    for (const state of this.#tracks.values()) state.isAfterGap = false;
  }

  /**
   * Returns the keys for which a complete listing differs from what was reported. `isPeriodic` means that the listing
   * follows neither the start of the watch nor a gap, and that the feed has been consumed.
   *
   * A key that was created and deleted unnoticed is returned only if a second listing shows it too, because the feed
   * may deliver its changes in between.
   */
  news(cells: ReadonlyMap<Key, Cell>, isCalm: boolean): Key[] {
    const keys: Key[] = [];
    const before = this.#untold;
    this.#untold = new KeyMap();
    for (const [key, cell] of cells) {
      const [state, newest, seen] = [this.#tracks.get(key), newestChange(cell), before.get(key)];
      if (state === undefined && !cell.live) {
        const isAgain = seen !== undefined && sameBallot(seen.newest, newest);
        const isExcused = !isCalm || isZero(newest) || (isAgain && seen.isExcused);
        this.#untold.set(key, { newest, isExcused });
        if (isAgain && !isExcused) keys.push(key);
      } else if (state?.isLive !== cell.live || !sameBallot(state.last, newest)) keys.push(key);
    }
    const isPruned = isCalm || this.#tracks.size > cells.size + LEFT_OVER_MAX;
    for (const [key, { isLive }] of this.#tracks) {
      if (cells.has(key)) continue;
      if (isLive) keys.push(key);
      else if (isPruned) this.#tracks.delete(key);
    }
    return keys;
  }

  /** Whether reporting this cell next would skip changes. */
  skips(key: Key, cell: Cell | null): boolean {
    const state = this.#tracks.get(key) ?? UNTRACKED;
    return cell === null ? state.isLive : isLower(state.last, newestChange(cell)) && hasMissedChange(state, cell);
  }

  /**
   * Drops the state of a purged key, so that a prefix watch does not grow without bound. The state is kept while the
   * feed has yet to deliver changes that a read has already reported.
   */
  tidyAfterFed(key: Key, cell: Cell | null): void {
    const state = this.#trackOf(key);
    if (cell !== null) state.fed = newestChange(cell);
    else if (!state.isLive && !isLower(state.fed ?? ZERO, state.last)) this.#tracks.delete(key);
  }

  #trackOf(key: Key): Track {
    const known = this.#tracks.get(key);
    if (known !== undefined) return known;
    const fresh = { ...UNTRACKED };
    this.#tracks.set(key, fresh);
    return fresh;
  }

  /** Handles a purged key. It causes no event if its deletion was already reported. */
  #takeNothing(state: Track): Told[] {
    const told: Told[] = [];
    if (state.isLive && !state.isAfterGap) told.push({ kind: 'gap', reason: 'forgotten' });
    if (state.isLive) told.push(ERASED);
    state.isLive = false;
    state.isAfterGap = false;
    return told;
  }
}

/** Whether the cell belongs to an incarnation of the key whose deletion was already reported. */
function isOfEndedLife(state: Track, cell: Cell): boolean {
  return cell.live && !state.isLive && !isLower(state.last, cell.created);
}

/** Whether there was a change between the last reported one and this cell. */
function hasMissedChange(state: Track, cell: Cell): boolean {
  const before = historyOf(cell)[1];
  if (before !== undefined) return !sameBallot(before, state.last);
  // The cell has no predecessor, so the key was absent or purged before it. A watch that still has the key as live has
  // missed the deletion. A tombstone without a predecessor implies a missed value, unless a fence created it.
  return state.isLive || !isZero(cell.historyCut) || (!cell.live && cell.guard === undefined);
}
