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
  isOpen: boolean;
  /** A read has found the key purged, while the feed may still deliver its older changes. */
  isReadAhead?: boolean;
  /** The last change that the feed delivered. */
  fed?: Ballot;
}

const UNTRACKED: Track = { last: ZERO, isLive: false, isOpen: false };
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
    const track = this.#tracks.get(key);
    if (track !== undefined) return this.take(key, cell);
    const isLive = cell !== null && cell.live;
    this.#tracks.set(key, { last: newestChange(cell), isLive, isOpen: false });
    return isLive ? [{ kind: 'value', cell }] : [];
  }

  /**
   * Handles a cell from the feed, or null if the key was purged. A cell that is not newer than the last one is ignored.
   */
  take(key: Key, cell: Cell | null): Told[] {
    const track = this.#trackOf(key);
    if (cell === null) return this.#takeNothing(track);
    const newest = newestChange(cell);
    if (!isLower(track.last, newest)) {
      track.isOpen = false;
      return [];
    }
    if (track.isReadAhead === true && isOfEndedLife(track, cell)) {
      track.last = newest;
      return [];
    }
    const told: Told[] = [];
    if (!track.isOpen && isMissing(track, cell)) told.push({ kind: 'gap', reason: 'missed' });
    if (cell.live) told.push({ kind: 'value', cell });
    else if (track.isLive || told.length > 0) told.push(ERASED);
    track.last = newest;
    track.isLive = cell.live;
    track.isOpen = track.isReadAhead = false;
    return told;
  }

  /**
   * Like `take`, for the result of a read. A read is never stale, so a cell that is older than the last reported one
   * means that the bucket has restarted empty.
   */
  read(key: Key, cell: Cell | null): Told[] {
    const track = this.#trackOf(key);
    track.isReadAhead = cell === null;
    if (cell === null || !(isLower(newestChange(cell), track.last) || isOfEndedLife(track, cell)))
      return this.take(key, cell);
    const told = this.#takeNothing(track);
    track.last = ZERO;
    return [...told, ...this.take(key, cell)];
  }

  /** Records that a gap was reported for all keys. */
  open(): void {
    for (const track of this.#tracks.values()) track.isOpen = true;
  }

  /** Records that all keys were polled after a gap. Any change that is missed from now on is a new gap. */
  close(): void {
    for (const track of this.#tracks.values()) track.isOpen = false;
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
      const [track, newest, seen] = [this.#tracks.get(key), newestChange(cell), before.get(key)];
      if (track === undefined && !cell.live) {
        const isAgain = seen !== undefined && sameBallot(seen.newest, newest);
        const isExcused = !isCalm || isZero(newest) || (isAgain && seen.isExcused);
        this.#untold.set(key, { newest, isExcused });
        if (isAgain && !isExcused) keys.push(key);
      } else if (track?.isLive !== cell.live || !sameBallot(track.last, newest)) keys.push(key);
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
    const track = this.#tracks.get(key) ?? UNTRACKED;
    return cell === null ? track.isLive : isLower(track.last, newestChange(cell)) && isMissing(track, cell);
  }

  /**
   * Drops the state of a purged key, so that a prefix watch does not grow without bound. The state is kept while the
   * feed has yet to deliver changes that a read has already reported.
   */
  tidyAfterFed(key: Key, cell: Cell | null): void {
    const track = this.#trackOf(key);
    if (cell !== null) track.fed = newestChange(cell);
    else if (!track.isLive && !isLower(track.fed ?? ZERO, track.last)) this.#tracks.delete(key);
  }

  #trackOf(key: Key): Track {
    const known = this.#tracks.get(key);
    if (known !== undefined) return known;
    const fresh = { ...UNTRACKED };
    this.#tracks.set(key, fresh);
    return fresh;
  }

  /** Handles a purged key. It causes no event if its deletion was already reported. */
  #takeNothing(track: Track): Told[] {
    const told: Told[] = [];
    if (track.isLive && !track.isOpen) told.push({ kind: 'gap', reason: 'forgotten' });
    if (track.isLive) told.push(ERASED);
    track.isLive = false;
    track.isOpen = false;
    return told;
  }
}

/** Whether the cell belongs to an incarnation of the key whose deletion was already reported. */
function isOfEndedLife(track: Track, cell: Cell): boolean {
  return cell.live && !track.isLive && !isLower(track.last, cell.created);
}

/** Whether there was a change between the last reported one and this cell. */
function isMissing(track: Track, cell: Cell): boolean {
  const before = historyOf(cell)[1];
  if (before !== undefined) return !sameBallot(before, track.last);
  // The cell has no predecessor, so the key was absent or purged before it. A watch that still has the key as live has
  // missed the deletion. A tombstone without a predecessor implies a missed value, unless a fence created it.
  return track.isLive || !isZero(cell.historyCut) || (!cell.live && cell.guard === undefined);
}
