/**
 * Interns the values of a search as small numbers. Two values with the same text get the same number. States consist of
 * these numbers, so they are cheap to compare and store, and each step of a core is computed once per distinct input.
 */
import { historyOf } from '../../../kv/paxos/change.ts';
import type { Ballot, Cell } from '../../../kv/paxos/messages.ts';

/** A state encodes each number as one UTF-16 code unit. */
const NUMBERS_MAX = 0xffff;

export class Interner<T> {
  readonly #what: string;
  readonly #ids: Map<string, number> = new Map();
  readonly #values: T[] = [];

  constructor(what: string) {
    this.#what = what;
  }

  id(text: string, make: () => T): number {
    const known = this.#ids.get(text);
    if (known !== undefined) return known;
    const id = this.#values.length;
    if (id > NUMBERS_MAX)
      throw new Error(`the scenario is too large: more than ${NUMBERS_MAX} different ${this.#what}`);
    this.#ids.set(text, id);
    this.#values.push(make());
    return id;
  }

  at(id: number): T {
    return this.#values[id] as T;
  }
}

const cellTexts = new WeakMap<Cell, string>();

export function ballotText(b: Ballot): string {
  return b.round === 0 && b.proposer === 0 && b.epoch === 0 ? '-' : `${b.epoch}.${b.round}.${b.proposer}`;
}

/** Returns a readable text that identifies a cell by its value, its history and its lifetime. */
export function cellText(cell: Cell | null): string {
  if (cell === null) return 'nothing';
  let text = cellTexts.get(cell);
  if (text === undefined) {
    const history = historyOf(cell).map(ballotText).join(' ');
    const cut = cell.historyCut.round === 0 ? '' : `, cut ${ballotText(cell.historyCut)}`;
    const bind = cell.bind === null ? '' : `, bound to ${String(cell.bind.node)}`;
    const value = cell.live ? `[${String(cell.value)}] of ${ballotText(cell.created)}` : 'tombstone';
    text = `${value} (${history}${cut}${bind})`;
    cellTexts.set(cell, text);
  }
  return text;
}
