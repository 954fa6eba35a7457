/**
 * Change functions, which describe what an operation does to a cell, and the history that a cell keeps of its changes.
 *
 * A change function receives the current cell (null if none was chosen, a tombstone if the key was erased) and the
 * ballot of the attempt. It either keeps the cell or returns a draft of the next one. It may be called several times
 * for one operation. It must not throw, and must not retain or modify the cell.
 */
import { isLower, maxBallot, sameBallot, ZERO } from './ballot.ts';
import type { Ballot, Bind, Cell, FencingRecord, Holding, Lifetime } from './messages.ts';

/** The number of ballots in a cell's history. A smaller number is also safe, but more retries end as `unknown`. */
export const HISTORY_MAX = 16;

/** The next cell, without the version and history that the protocol adds. */
export interface Draft {
  readonly live: boolean;
  /** Whether the key is write-once. Only the draft that creates the key determines this. */
  readonly once?: boolean;
  readonly value: unknown;
  /** A `Bind` continues the cell's lifetime, and a `Lifetime` starts a new one. Null for none, and in a tombstone. */
  readonly bind: Bind | Lifetime | null;
  /** Undefined keeps the key's fencing record, and null removes it. */
  readonly fencing?: FencingRecord | null;
  /** Whether the draft is the result of several changes, whose intermediate values are never stored. */
  readonly isCombined?: boolean;
}

/** The result of a change function. If `draft` is null, the cell stays as it is. */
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

/** What a member reports for a key that is not in its table. */
export const NOTHING_HELD: Holding = {
  acceptedAt: ZERO,
  fast: false,
  cell: null,
  chosen: false,
  acceptedEpoch: 0,
  lowWaterBefore: ZERO,
};

const KEPT: Changed = { draft: null, result: undefined };
export const TOMBSTONE: Draft = { live: false, value: null, bind: null };
const PURGEABLE: Draft = { ...TOMBSTONE, fencing: null };
/** How long a deleted key keeps its fencing record (10.7). */
const RETAIN_MS = 24 * 60 * 60 * 1000;
const UNBOUND: Lifetime = { pid: null, node: null, key: null, until: null };

/** Creates a write-once value if the key has no value. The result is the value that the key has afterwards. */
export function putChange(value: unknown, bind: Lifetime | null): Change {
  const created: Changed = { draft: { live: true, once: true, value, bind }, result: value };
  return (cell) => (cell !== null && cell.live ? { draft: null, result: cell.value } : created);
}

/** Keeps the cell. The cell in the operation's outcome is the cell that was read. */
export const readChange: Change = () => KEPT;

/**
 * Turns a cell into a tombstone if it has the lifetime `life`. `decide` requires a quorum of observations first (5.2).
 * If the cell is already a tombstone, its lifetime is the retention period of its fencing record, which is then
 * removed.
 */
export function eraseChange(life: Ballot): Change {
  return (cell) =>
    hasLife(cell, life) ? { draft: cell?.live === true ? TOMBSTONE : PURGEABLE, result: undefined } : KEPT;
}

/** Whether the key has neither a value nor a fencing record to retain. */
export function isPurgeable(cell: Cell | null): boolean {
  return cell === null || (!cell.live && cell.bind === null);
}

/** Whether `life` names the cell's current lifetime. */
export function hasLife(cell: Cell | null, life: Ballot): boolean {
  return cell !== null && cell.bind !== null && sameBallot(cell.bind.life, life);
}

/** The precondition of a write: the ballot of the cell's newest change, that the key has no value, or none. */
export type Expected = Ballot | 'absent' | 'any';

/**
 * The result of a write. Every result except `written` means that nothing changed:
 *
 * - `unexpected`: the precondition does not hold.
 * - `absent`: there is no value to delete or touch.
 * - `write_once`: the value was created by a put.
 * - `fenced`: the fencing record names a higher token or another lock.
 */
export type Written = 'written' | 'unexpected' | 'absent' | 'write_once' | 'fenced';

/** Returns the lifetime of a live cell, or null. */
export function bindOf(cell: Cell | null): Bind | null {
  return cell !== null && cell.live ? cell.bind : null;
}

/**
 * Returns the ballot of the cell's newest change, which identifies the cell among those of its key. It is `ZERO` if the
 * key was never written.
 */
export function newestChange(cell: Cell | null): Ballot {
  return cell === null ? ZERO : (historyOf(cell)[0] ?? ZERO);
}

/** The version of a cell, which is also its fencing token (1.4). It is 0 if the key was never written. */
export function versionOf(cell: Cell | null): number {
  return newestChange(cell).round;
}

const NO_HISTORY: readonly Ballot[] = [];

/** Returns the ballots of the cell's recent changes, newest first. */
export function historyOf(cell: Cell): readonly Ballot[] {
  return cell.live && cell.history.length === 0 ? [cell.created] : cell.history;
}

/**
 * A new lifetime is named by the ballot that sets it (5.1). If it were named by the incarnation: the key's owner exits,
 * a change gives the key another owner, and the delayed erase for the first owner deletes the key.
 */
function bindAt(given: Bind | Lifetime | null, b: Ballot): Bind | null {
  return given === null || 'life' in given ? given : withLife(given, b);
}

/**
 * Returns the lifetime with `life` added. The fields are listed because, on Node.js 20, a spread followed by another
 * field takes as long as a whole vote.
 */
export function withLife({ pid, node, key, until, anchor }: Lifetime, life: Ballot): Bind {
  return anchor === undefined ? { pid, node, key, until, life } : { pid, node, key, until, anchor, life };
}

/** Builds the cell that replaces `before` when `draft` is proposed at ballot `b` and system time `systemMs`. */
export function makeCell(draft: Draft, before: Cell | null, b: Ballot, systemMs = 0): Cell {
  const { live, value } = draft;
  const isSame = live && before !== null && before.live;
  const created = !live ? ZERO : isSame ? before.created : b;
  const once = live && (isSame ? before.once : draft.once === true);
  const fencing = draft.fencing === undefined ? before?.fencing : draft.fencing;
  const hasFence = fencing !== undefined && fencing !== null;
  const bind = !live && hasFence ? { ...UNBOUND, until: systemMs + RETAIN_MS, life: b } : bindAt(draft.bind, b);
  let history = draft.isCombined === true ? [b, b] : live ? NO_HISTORY : [b];
  let historyCut = ZERO;
  if (before !== null) {
    const all = [b, ...historyOf(before)];
    // Only the newest change is listed twice if it is combined (2.4), so that older changes keep their places.
    if (all.length > 2 && sameBallot(all[1] as Ballot, all[2] as Ballot)) all.splice(1, 1);
    if (draft.isCombined === true) all.unshift(b);
    historyCut = before.historyCut;
    while (all.length > HISTORY_MAX) historyCut = maxBallot(historyCut, dropOldest(all));
    history = all;
  }
  const cell: Cell = { live, once, value, created, bind, history, historyCut };
  return hasFence ? { ...cell, fencing } : cell;
}

/**
 * Removes one ballot from the history and returns it (2.4). A retry looks for its proposer's newest change, so this
 * prefers the oldest change whose proposer has a newer one, and otherwise takes the oldest of all. The second newest
 * change always stays, because a watch uses it to detect missed changes.
 */
function dropOldest(history: Ballot[]): Ballot {
  const at = history.findLastIndex(({ proposer }, i) => history.findIndex((h) => h.proposer === proposer) < i);
  return history.splice(at > 1 ? at : -1, 1)[0] ?? ZERO;
}

/**
 * Whether the history may have dropped a change at ballot `b` (3.13). `dropOldest` drops the changes of one proposer in
 * order. It drops a proposer's last change only if the history names at least `HISTORY_MAX - 1` proposers, and the
 * history never names fewer after that.
 */
export function mayHaveDropped({ history, historyCut }: Cell, b: Ballot): boolean {
  const own = history.findLast(({ proposer }) => proposer === b.proposer);
  const hasManyProposers = new Set(history.map(({ proposer }) => proposer)).size >= HISTORY_MAX - 1;
  if (isLower(historyCut, b) || (own === undefined && !hasManyProposers)) return false;
  return !isLower(own ?? history.at(-1) ?? b, b);
}
