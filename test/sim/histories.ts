/**
 * Records the calls and results of clients, and checks three properties:
 *
 * - The history of each key is linearizable (history.ts).
 * - Reads are monotonic. Once any client has observed a version, every later call observes that version or a newer one.
 *   A version is the ballot of the newest change, so this also covers fencing tokens. The check comes from Gryadka.
 * - Each incarnation of a key is created by one operation.
 */
import { historyOf } from '../../kv/paxos/change.ts';
import { describeBallot, isLower, sameBallot, ZERO } from '../../kv/paxos/ballot.ts';
import { describeCell } from './describe.ts';
import { History } from './history.ts';
import { Violation } from './invariants.ts';
import type { Ballot, Cell, Key } from '../../kv/paxos/messages.ts';
import type { Invariants } from './invariants.ts';
import type { HistoryOperation, Value } from './linearizable.ts';

interface Observed {
  /** The highest version that was observed, even if the key has been erased since. */
  readonly version: Ballot;
  /** The live cell at that version, or null if the key did not exist. */
  readonly cell: Cell | null;
}

export interface Called {
  readonly key: Key;
  readonly operation: HistoryOperation;
  /** What clients had observed when the call began. */
  readonly known: Observed;
  /** The number of times that the cluster had lost all state when the call began. */
  readonly losses: number;
}

const NOTHING_KNOWN: Observed = { version: ZERO, cell: null };

export class Histories {
  readonly #invariants: Invariants;
  readonly #history = new History();
  readonly #known = new Map<Key, Observed>();
  readonly #creators = new Map<string, number>();
  #losses = 0;

  constructor(invariants: Invariants) {
    this.#invariants = invariants;
  }

  call(key: Key, id: number, kind: HistoryOperation['kind'], more: { target?: number; expected?: Value } = {}): Called {
    const operation = this.#history.call(key, id, kind, more.target, more.expected);
    return { key, operation, known: this.#known.get(key) ?? NOTHING_KNOWN, losses: this.#losses };
  }

  /** Records a result. `cell` is the cell that the result refers to, or undefined if the result does not include it. */
  answer(called: Called, result: Value | undefined, cell: Cell | null | undefined): void {
    this.#history.answer(called.operation, result);
    if (cell === undefined || called.losses !== this.#losses) return;
    this.#checkMonotonic(called, cell);
    this.#recordObserved(called.key, cell);
  }

  /** Removes an operation that reported that it had no effect. The history must be linearizable without it. */
  withdraw(called: Called): void {
    this.#history.withdraw(called.key, called.operation);
  }

  /** Returns the newest live cell that any client has observed. */
  known(key: Key): Cell | null {
    return this.#known.get(key)?.cell ?? null;
  }

  /** Records that all members lose their data. Every key becomes empty between `beginLoss` and `endLoss`. */
  beginLoss(keys: readonly Key[]): readonly Called[] {
    return keys.map((key) => this.call(key, -1, 'lost'));
  }

  endLoss(lost: readonly Called[]): void {
    this.#losses += 1;
    this.#known.clear();
    for (const called of lost) this.answer(called, null, undefined);
  }

  finish(): void {
    this.#history.finish();
  }

  #checkMonotonic({ key, known, operation }: Called, cell: Cell | null): void {
    const description = `${operation.kind} ${operation.id} of ${key} observed ${describeCell(cell)}`;
    if (cell === null || !cell.live) {
      const { cell: before } = known;
      if (before === null || this.#invariants.isErasable(key, before.created)) return;
      throw new Violation(
        `${description}, but ${describeCell(before)} was observed before the call and was never erased`,
      );
    }
    const version = versionOf(cell);
    if (isLower(version, known.version)) {
      throw new Violation(`${description}, but version ${describeBallot(known.version)} was observed before the call`);
    }
    if (known.cell === null && !isLower(known.version, cell.created)) {
      throw new Violation(`${description}, which was erased before the call`);
    }
    this.#checkCreator(key, cell);
  }

  /** Checks that only one operation has created this incarnation. */
  #checkCreator(key: Key, cell: Cell): void {
    const creator = (cell.value as readonly number[])[0] as number;
    const name = `${key} ${describeBallot(cell.created)}`;
    const known = this.#creators.get(name);
    if (known !== undefined && known !== creator) {
      throw new Violation(`operations ${known} and ${creator} both created the incarnation ${name}`);
    }
    this.#creators.set(name, creator);
  }

  #recordObserved(key: Key, cell: Cell | null): void {
    const known = this.#known.get(key) ?? NOTHING_KNOWN;
    if (cell === null) {
      // A result without a cell has no version, so it cannot be ordered against the known version.
      return;
    }
    const version = versionOf(cell);
    if (isLower(version, known.version)) return;
    if (sameBallot(version, known.version) && known.cell === null) return;
    this.#known.set(key, { version, cell: cell.live ? cell : null });
  }
}

function versionOf(cell: Cell): Ballot {
  return historyOf(cell)[0] ?? ZERO;
}
