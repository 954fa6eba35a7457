/**
 * What a watcher knows of each key, and what it tells of a cell that it hears of: pure. A cell may come from a feed or
 * from a read, late, twice, and in any order between the two.
 *
 * The newest change in a cell says how new the cell is, and the change before it whether something is missing between
 * what was told last and now.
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
  /** The newest change that was told; ZERO: nothing was there. */
  last: Ballot;
  isLive: boolean;
  /** A gap was told since: what is found next follows on it. */
  isOpen: boolean;
  /** A read has found it forgotten since, while changes of it may have been on their way. */
  isReadAhead?: boolean;
  /** The change that was fed last. */
  fed?: Ballot;
}

const UNTRACKED: Track = { last: ZERO, isLive: false, isOpen: false };
const ERASED: Told = { kind: 'erased' };

/**
 * So many tracks of forgotten keys are kept for a reader that is behind. Beyond them an old value of such a key may
 * follow its `erased`.
 */
const LEFT_OVER_MAX = 100_000;

/** The tombstone of a key of which nothing was told. */
interface Untold {
  readonly newest: Ballot;
  /** It is from before the watch, or from before a gap. */
  readonly isExcused: boolean;
}

export class Tracks {
  readonly #tracks: Map<Key, Track> = new KeyMap();
  /** Those of the last listing. */
  #untold: Map<Key, Untold> = new KeyMap();

  /** A first look at a key: what is there is told, and nothing is missing. */
  first(key: Key, cell: Cell | null): Told[] {
    const track = this.#tracks.get(key);
    if (track !== undefined) return this.take(key, cell);
    const isLive = cell !== null && cell.live;
    this.#tracks.set(key, { last: newestChange(cell), isLive, isOpen: false });
    return isLive ? [{ kind: 'value', cell }] : [];
  }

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

  /** As `take`, of a read, which is never late: when that is older than what was told, the bucket has begun anew. */
  read(key: Key, cell: Cell | null): Told[] {
    const track = this.#trackOf(key);
    track.isReadAhead = cell === null;
    if (cell === null || !(isLower(newestChange(cell), track.last) || isOfEndedLife(track, cell)))
      return this.take(key, cell);
    const told = this.#takeNothing(track);
    track.last = ZERO;
    return [...told, ...this.take(key, cell)];
  }

  /** A gap was told: of all keys, what is found next follows on it. */
  open(): void {
    for (const track of this.#tracks.values()) track.isOpen = true;
  }

  /** All were looked at since, also those that had nothing new: what is missed from now on is another gap. */
  close(): void {
    for (const track of this.#tracks.values()) track.isOpen = false;
  }

  /**
   * The keys at which a listing of all shows something new. `isCalm`: it follows neither on the start nor on a gap, and
   * all that was fed has been taken. What came and went is news the second time: it may have been fed meanwhile.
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

  /** Would changes go untold if this came next? */
  skips(key: Key, cell: Cell | null): boolean {
    const track = this.#tracks.get(key) ?? UNTRACKED;
    return cell === null ? track.isLive : isLower(track.last, newestChange(cell)) && isMissing(track, cell);
  }

  /** Where any key may come and go, what is forgotten needs no track: unless what a read has told is yet to be fed. */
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

  /** The key is forgotten: whoever was told of its end knows all. */
  #takeNothing(track: Track): Told[] {
    const told: Told[] = [];
    if (track.isLive && !track.isOpen) told.push({ kind: 'gap', reason: 'forgotten' });
    if (track.isLive) told.push(ERASED);
    track.isLive = false;
    track.isOpen = false;
    return told;
  }
}

/** Of a life whose end was told. */
function isOfEndedLife(track: Track, cell: Cell): boolean {
  return cell.live && !track.isLive && !isLower(track.last, cell.created);
}

/** Was anything made between what was told last and this cell? */
function isMissing(track: Track, cell: Cell): boolean {
  const before = historyOf(cell)[1];
  if (before !== undefined) return !sameBallot(before, track.last);
  // The first change of a life, with no history: nothing was there, or it had been erased and forgotten.
  // Only a fence begins with a tombstone.
  return track.isLive || !isZero(cell.historyCut) || (!cell.live && cell.guard === undefined);
}
