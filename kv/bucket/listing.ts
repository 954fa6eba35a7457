/** What a member says of its keys to whoever lists them: everything but the values. */
import type { Env } from '../../runtime/index.ts';
import { afterTurn } from '../../runtime/internal.ts';
import { sameBallot } from '../paxos/ballot.ts';
import type { Cell, Config, Holding, Key, KeyedEntry } from '../paxos/messages.ts';
import { knownChosen, quorumSize, type Choice } from '../paxos/quorum.ts';
import { readEntries, writeEntry } from '../storage/entry-fields.ts';
import { fieldsOf, malformed, readAll, readCount, writeCount } from '../storage/fields.ts';
import { bodyOf, commonPart, selectsOf, type Selector } from '../common/selector.ts';
import { assertEntry } from '../storage/storable.ts';

/** Whole shards, and which comes after them. */
export interface KeysPart {
  readonly next: number;
  readonly entries: readonly KeyedEntry[];
}

/** Encodes the heads of the selected keys, or of all keys if `selector` is null. */
export function writePart({ next, entries }: KeysPart, selector: Selector | null): Uint8Array {
  const selects = selector === null ? null : selectsOf(selector);
  return fieldsOf((writer) => {
    writeCount(writer, next);
    for (const [key, entry] of entries) {
      const { promised, acceptedAt, fast, cell, chosen, acceptedEpoch, floorBefore } = entry;
      if (cell === null || selects?.(key) === false) continue;
      writeEntry(writer, key, { promised, acceptedAt, fast, cell: headOf(cell), chosen, acceptedEpoch, floorBefore });
    }
  });
}

/**
 * Whether the key is there. The newest acceptance may be that of too few, and never be chosen. One that was chosen may
 * have been erased before the list began, and forgotten by who answered later (`paxos/read.ts`): but not if it is seen
 * again after that. And an end counts only when it is said to be chosen: members list what is not on their disks yet.
 */
export function isDisputed(newest: Choice, held: readonly Holding[], config: Config, isAgain: boolean): boolean {
  if (!newest.cell.live && !held.some((one) => one.chosen && sameBallot(one.acceptedAt, newest.acceptedAt)))
    return true;
  const alike = held.filter(({ cell }) => (cell?.live === true) === newest.cell.live).length;
  if (alike === held.length && !newest.fast) return false;
  return !knownChosen(newest, held, config) || (!isAgain && alike < quorumSize(config.size));
}

/** A part of a large table is thousands of entries: so many of them are looked at in one turn. */
export const ENTRIES_A_TURN = 500;

/** What `KeyTable.from` gives, in as many turns as it takes. */
export async function gatherPart(walk: Iterator<KeyedEntry, number>, env: Env): Promise<KeysPart> {
  const entries: KeyedEntry[] = [];
  for (let step = walk.next(); ; step = walk.next()) {
    if (step.done === true) return { next: step.value, entries };
    if (entries.push(step.value) % ENTRIES_A_TURN === 0) await afterTurn(env);
  }
}

/** So long it is waited for a part. */
export const PART_MS = 2000;
/** Of all that wait; who finds no room asks again, as after any answer that did not come. */
const WAITING_BYTES_MAX = 2 ** 25;
/** About what is kept of who asks, at most. */
const ASKER_BYTES = 2048;
const TURN_MS = 2;

interface Wish {
  readonly selector: Selector | null;
  readonly atMs: number;
  readonly answer: (part: Uint8Array) => void;
}

/**
 * One part after the other, beside the votes: many at once would fill the heap. It is gathered once for all who wait
 * for it, as each watch of a prefix does now and then, and not for those who have given up.
 */
export class Lister {
  readonly #env: Env;
  readonly #gather: (from: number) => Promise<KeysPart>;
  readonly #waiting: Map<number, Wish[]> = new Map();
  #bytes = 0;
  #isBusy = false;
  /** When its present turn began. */
  #turnMs = 0;

  constructor(env: Env, gather: (from: number) => Promise<KeysPart>) {
    this.#env = env;
    this.#gather = gather;
  }

  /** Rejects with what `gather` or an `answer` throws. */
  async ask(from: number, prefix: Key | null, answer: Wish['answer']): Promise<void> {
    const selector = prefix === null ? null : ({ kind: 'prefix', prefix } as const);
    if (this.#bytes + bytesOf(selector) > WAITING_BYTES_MAX) return;
    this.#bytes += bytesOf(selector);
    const wishes = this.#waiting.get(from) ?? [];
    wishes.push({ selector, atMs: this.#env.now(), answer });
    this.#waiting.set(from, wishes);
    if (this.#isBusy) return;
    this.#isBusy = true;
    // a Map that grows while it is walked is walked to its new end
    for (const [next, all] of this.#waiting) {
      this.#waiting.delete(next);
      await this.#serve(next, all);
    }
    this.#isBusy = false;
  }

  async #serve(from: number, wishes: readonly Wish[]): Promise<void> {
    const env = this.#env;
    let narrow: Narrow | null = null;
    for (const { selector, atMs, answer } of wishes) {
      if (env.now() - atMs < PART_MS) {
        narrow ??= narrowing(await this.#gather(from), wishes.length);
        answer(writePart(narrow(selector), selector));
      }
      this.#bytes -= bytesOf(selector);
      if (env.now() - this.#turnMs < TURN_MS) continue;
      await afterTurn(env);
      this.#turnMs = env.now();
    }
  }
}

/** Gives of a part no less than what is selected. */
type Narrow = (selector: Selector | null) => KeysPart;

/** For so many it is cheaper to sort a part than to look through it for each. */
const SORTED_FROM = 16;

function narrowing(part: KeysPart, askers: number): Narrow {
  if (askers < SORTED_FROM) return () => part;
  const sorted = part.entries.map((entry) => ({ body: bodyOf(entry[0]), entry }));
  sorted.sort((a, b) => (a.body < b.body ? -1 : 1));
  return (selector) => {
    const start = selector === null ? '' : commonPart(selector);
    let low = 0;
    for (let high = sorted.length; low < high;) {
      const middle = (low + high) >>> 1;
      if ((sorted[middle]?.body ?? '') < start) low = middle + 1;
      else high = middle;
    }
    let end = low;
    while (sorted[end]?.body.startsWith(start) === true) end += 1;
    return { next: part.next, entries: sorted.slice(low, end).map(({ entry }) => entry) };
  };
}

function bytesOf(selector: Selector | null): number {
  return ASKER_BYTES + (selector?.kind === 'prefix' ? selector.prefix.length : 0);
}

/** Spelt out, as above: on Node 20 the spreads took longer than all the rest. */
export function headOf({ live, once, created, history, historyCut, guard }: Cell): Cell {
  const head = { live, once, value: null, created, bind: null, history: history.slice(0, 1), historyCut };
  return guard === undefined ? head : { ...head, guard };
}

/** `from` and `selector`: what was asked for. Throws `bad_frame`, also when the part does not fit these. */
export function readPart(bytes: unknown, from = 0, selector: Selector | null = null): KeysPart {
  const part = readAll(bytes, (reader) => ({ next: readCount(reader), entries: readEntries(reader) }));
  if (part.next <= from) throw malformed('a list of keys that does not get on');
  const selects = selector === null ? null : selectsOf(selector);
  for (const entry of part.entries) {
    assertEntry(entry);
    if (selects?.(entry[0]) === false) throw malformed('a key that was not asked for');
  }
  return part;
}
