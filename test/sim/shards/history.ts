/** The reference for one shard: a plain map of its rows after each transaction. */
import { isDeepStrictEqual } from 'node:util';
import { Violation } from '../invariants.ts';

export type Change = readonly [key: string, value: string | null];

export interface State {
  readonly id: number;
  readonly parent: State | null;
  readonly depth: number;
  readonly madeMs: number;
  readonly rows: ReadonlyMap<string, string>;
}

interface Read {
  readonly key: string;
  readonly value: string | null;
  /** The state that was known to be committed when the read began. */
  readonly floor: State;
  readonly beganMs: number;
  readonly endedMs: number;
}

/** Shortens the padding of keys and values. */
export const show = (value: unknown): string => JSON.stringify(value).replaceAll(/_{2,}/g, '_');

export class ShardHistory {
  /** The latest state that is known to be committed. */
  committed: State = { id: 0, parent: null, depth: 0, madeMs: 0, rows: new Map() };
  /** Every transaction writes its id into this row, which tells a new owner what it has inherited. */
  readonly idKey: string;
  readonly #states: State[] = [this.committed];
  readonly #reads: Read[] = [];

  constructor(idKey: string) {
    this.idKey = idKey;
  }

  get nextId(): number {
    return this.#states.length;
  }

  /** Records a transaction, which may never commit. */
  extend(parent: State, changes: readonly Change[], madeMs: number): State {
    const rows = new Map(parent.rows);
    for (const [key, value] of changes) value === null ? rows.delete(key) : rows.set(key, value);
    const state = { id: this.nextId, parent, depth: parent.depth + 1, madeMs, rows };
    this.#states.push(state);
    return state;
  }

  /** All committed states must be on one line. */
  onCommitted(state: State): void {
    const [older, newer] = state.depth < this.committed.depth ? [state, this.committed] : [this.committed, state];
    if (lineOf(newer)[older.depth] !== older)
      throw new Violation(`a commit was lost: neither of the transactions ${older.id} and ${newer.id} saw the other`);
    this.committed = newer;
  }

  /** Checks the rows that a new owner has found, and returns their state. */
  onInherited(rows: ReadonlyMap<string, string>): State {
    const state = this.#states[Number(rows.get(this.idKey) ?? 0)] as State;
    if (state.depth < this.committed.depth)
      throw new Violation(`a commit was lost: a new owner found transaction ${state.id}, not ${this.committed.id}`);
    if (!isDeepStrictEqual(rows, state.rows))
      throw new Violation(`wrong rows: a new owner found ${show([...rows])}, not ${show([...state.rows].sort())}`);
    this.onCommitted(state);
    return state;
  }

  /** The reads must be given in the order in which they end. */
  onRead(read: Read): void {
    this.#reads.push(read);
  }

  /** Checks that the reads of each row are linearizable. `committed` must be the final state. */
  checkReads(): void {
    const line = lineOf(this.committed);
    const earlier = new Map<string, (readonly [endedMs: number, depth: number])[]>();
    for (const { key, value, floor, beganMs, endedMs } of this.#reads) {
      const others = earlier.get(key) ?? [];
      let depth = others.reduce((most, [ms, seen]) => (ms < beganMs ? Math.max(most, seen) : most), floor.depth);
      while (depth < line.length && (line[depth]?.rows.get(key) ?? null) !== value) depth += 1;
      if ((line[depth]?.madeMs ?? Infinity) > endedMs)
        throw new Violation(`a wrong read: ${show(key)} was never ${show(value)} from ${beganMs} to ${endedMs} ms`);
      earlier.set(key, (others.push([endedMs, depth]), others));
    }
  }
}

function lineOf(last: State): State[] {
  const line: State[] = [];
  for (let state: State | null = last; state !== null; state = state.parent) line.push(state);
  return line.reverse();
}
