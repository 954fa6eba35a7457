/**
 * What an operation does to a cell, as data and pure functions.
 *
 * A change sees the present cell (null: nothing was ever chosen; a tombstone: erased) and the ballot of the
 * attempt, and either keeps the cell or gives a draft of the next one. It may be called several times for one
 * operation, must not throw, and must not keep or change the cell.
 */
import { isLower, maxBallot, sameBallot, ZERO } from './ballot.ts';
import type { Ballot, Bind, Cell, Guard, Holding, Lifetime } from './messages.ts';

/** How many ballots of changes a cell remembers. Fewer is safe too: more retries end in `unknown`. */
export const HISTORY_MAX = 16;

/** The next cell without what the protocol adds (version and history). */
export interface Draft {
  readonly live: boolean;
  /** Only what creates a key says whether it is write-once. */
  readonly once?: boolean;
  readonly value: unknown;
  /** The cell's own bind goes on; another lifetime begins with this change. Null in a tombstone. */
  readonly bind: Bind | Lifetime | null;
  /** Without it the key keeps the one that it has; null: none any more. */
  readonly guard?: Guard | null;
}

/** `draft` null: keep the cell as it is. */
export interface Changed {
  readonly draft: Draft | null;
  readonly result: unknown;
}

export type Change = (cell: Cell | null, b: Ballot) => Changed;

export const EMPTY: Cell = {
  live: false,
  once: false,
  value: null,
  created: ZERO,
  bind: null,
  history: [],
  historyCut: ZERO,
};

/** What a member says of a key that it knows nothing of. */
export const NOTHING_HELD: Holding = {
  acceptedAt: ZERO,
  fast: false,
  cell: null,
  chosen: false,
  acceptedEpoch: 0,
  floorBefore: ZERO,
};

const KEPT: Changed = { draft: null, result: undefined };
export const TOMBSTONE: Draft = { live: false, value: null, bind: null };
const FORGETTABLE: Draft = { ...TOMBSTONE, guard: null };
/** How long a key that has ended remembers its guard. */
const GUARD_MS = 24 * 60 * 60 * 1000;
const UNBOUND: Lifetime = { pid: null, node: null, key: null, until: null };

/** Creates when nothing is there; otherwise what is there stays, and is the result. */
export function putChange(value: unknown, bind: Lifetime | null): Change {
  const created: Changed = { draft: { live: true, once: true, value, bind }, result: value };
  return (cell) => (cell !== null && cell.live ? { draft: null, result: cell.value } : created);
}

/** Keeps whatever is there; the answer's cell is what was read. */
export const readChange: Change = () => KEPT;

/**
 * Turns a cell with the lifetime `life` into a tombstone; another one stays. Gated by observations (decide.ts). What
 * ends in a tombstone is the time for which its guard was to be remembered.
 */
export function eraseChange(life: Ballot): Change {
  return (cell) =>
    hasLife(cell, life) ? { draft: cell?.live === true ? TOMBSTONE : FORGETTABLE, result: undefined } : KEPT;
}

/** Nothing is there, and nothing has to be remembered of it. */
export function isForgettable(cell: Cell | null): boolean {
  return cell === null || (!cell.live && cell.bind === null);
}

/** Whether the cell has that lifetime now. */
export function hasLife(cell: Cell | null, life: Ballot): boolean {
  return cell !== null && cell.bind !== null && sameBallot(cell.bind.life, life);
}

/** What a write asks of the present cell: that its newest change is that one, that nothing is there, or nothing. */
export type Expected = Ballot | 'absent' | 'any';

/**
 * What a write did, or why it did nothing: the cell is not as expected, nothing is there to be ended or touched, or it
 * never changes, or a later holder of its lock has been there.
 */
export type Written = 'written' | 'unexpected' | 'absent' | 'write_once' | 'fenced';

const DONE: Changed = { draft: null, result: 'written' };
const UNEXPECTED: Changed = { draft: null, result: 'unexpected' };
const ABSENT: Changed = { draft: null, result: 'absent' };
const WRITE_ONCE: Changed = { draft: null, result: 'write_once' };

/**
 * Stores the value of a register if the cell is as expected; null ends it. Its lifetime goes on unless another one is
 * given (null: none).
 */
export function writeChange(expected: Expected, value: unknown, lifetime: Lifetime | null | 'kept'): Change {
  return (cell) => {
    const isThere = cell !== null && cell.live;
    if (isThere && cell.once) return WRITE_ONCE;
    if (!isExpected(cell, expected)) return UNEXPECTED;
    if (value === null) return isThere ? { draft: TOMBSTONE, result: 'written' } : ABSENT;
    const bind = lifetime === 'kept' ? bindOf(cell) : lifetime;
    return { draft: { live: true, value, bind }, result: 'written' };
  };
}

/** Gives a register another lifetime (null: none), and leaves its value. */
export function touchChange(lifetime: Lifetime | null): Change {
  return (cell) => {
    if (cell === null || !cell.live) return ABSENT;
    if (cell.once) return WRITE_ONCE;
    if (lifetime === null && cell.bind === null) return DONE;
    return { draft: { live: true, value: cell.value, bind: lifetime }, result: 'written' };
  };
}

function isExpected(cell: Cell | null, expected: Expected): boolean {
  if (expected === 'any') return true;
  if (cell === null || !cell.live) return expected === 'absent';
  return expected !== 'absent' && sameBallot(newestChange(cell), expected);
}

/** What the key's present life is bound to. */
export function bindOf(cell: Cell | null): Bind | null {
  return cell !== null && cell.live ? cell.bind : null;
}

/**
 * The ballot of the newest change in a cell: two cells of a key that have the same are the same. ZERO when nothing was
 * ever there.
 */
export function newestChange(cell: Cell | null): Ballot {
  return cell === null ? ZERO : (historyOf(cell)[0] ?? ZERO);
}

/** The version of a cell, which is also its fencing token (1.4). It is 0 if the key was never written. */
export function versionOf(cell: Cell | null): number {
  return newestChange(cell).round;
}

const NO_HISTORY: readonly Ballot[] = [];

/** Ballots of the newest changes of a cell, newest first. */
export function historyOf(cell: Cell): readonly Ballot[] {
  return cell.live && cell.history.length === 0 ? [cell.created] : cell.history;
}

/** Another lifetime is named by the ballot that sets it. */
function bindAt(given: Bind | Lifetime | null, b: Ballot): Bind | null {
  return given === null || 'life' in given ? given : withLife(given, b);
}

/** Spelt out: on Node 20 a spread with a further field behind it takes as long as a whole vote. */
export function withLife({ pid, node, key, until, anchor }: Lifetime, life: Ballot): Bind {
  return anchor === undefined ? { pid, node, key, until, life } : { pid, node, key, until, anchor, life };
}

/** The cell that a draft becomes when it is proposed at `b`, and at that system time, over `before`. */
export function makeCell(draft: Draft, before: Cell | null, b: Ballot, systemMs = 0): Cell {
  const { live, value } = draft;
  const isSame = live && before !== null && before.live;
  const created = !live ? ZERO : isSame ? before.created : b;
  const once = live && (isSame ? before.once : draft.once === true);
  const guard = draft.guard === undefined ? before?.guard : draft.guard;
  const isGuarded = guard !== undefined && guard !== null;
  const bind = !live && isGuarded ? { ...UNBOUND, until: systemMs + GUARD_MS, life: b } : bindAt(draft.bind, b);
  let history = live ? NO_HISTORY : [b];
  let historyCut = ZERO;
  if (before !== null) {
    const all = [b, ...historyOf(before)];
    const dropped = all.length > HISTORY_MAX ? dropOldest(all) : ZERO;
    historyCut = maxBallot(before.historyCut, dropped);
    history = all;
  }
  const cell: Cell = { live, once, value, created, bind, history, historyCut };
  return isGuarded ? { ...cell, guard } : cell;
}

/**
 * The oldest change whose proposer has a newer one here, if there is any: the newest of each is what its retry looks
 * for. But not the one before the newest, by which a watch tells whether it has missed any.
 */
function dropOldest(history: Ballot[]): Ballot {
  const at = history.findLastIndex(({ proposer }, i) => history.findIndex((h) => h.proposer === proposer) < i);
  return history.splice(at > 1 ? at : -1, 1)[0] ?? ZERO;
}

/**
 * May the cell have had a change at `b`, or a later one of its proposer, that the history no longer names (3.13)? By
 * `dropOldest` the changes of one proposer go in their order, and its last one only as the oldest of a crowd, which
 * never thins out again.
 */
export function mayHaveDropped({ history, historyCut }: Cell, b: Ballot): boolean {
  const own = history.findLast(({ proposer }) => proposer === b.proposer);
  const isCrowded = new Set(history.map(({ proposer }) => proposer)).size >= HISTORY_MAX - 1;
  if (isLower(historyCut, b) || (own === undefined && !isCrowded)) return false;
  return !isLower(own ?? history.at(-1) ?? b, b);
}
