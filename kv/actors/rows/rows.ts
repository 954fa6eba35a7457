/**
 * Ordered rows that commit with an actor's head. The head holds the root of a tree and the recent changes. When those
 * have grown, a write first spills them into new pages.
 */
import type { KeyRange, SortKey } from '../../order.ts';
import type { Serial } from '../addresses.ts';
import { isPageMissing, type Pages } from './pages.ts';
import { findRow, mergeRows, rewrite, walk, type Rewritten, type Row, type RowChange, type Subtree } from './tree.ts';

export type StoredRows = readonly [root: Subtree | null, changes: readonly RowChange[]];

/** Changes that are not in the rows yet. */
export type Overlay = ReadonlyMap<SortKey, string | null>;

export interface Spill extends Rewritten {
  /** Must be called when a head with the new root has been committed. */
  commit(): void;
}

const CHANGE_BYTES = 16;
const CHANGES_BYTES_MAX = 8192;

const sizeOf = (key: SortKey, value: string | null): number => CHANGE_BYTES + key.length + (value?.length ?? 0);
const byKey = ([a]: RowChange, [b]: RowChange): number => (a < b ? -1 : 1);

/** A read sees the rows as they were when it was called. It rejects with a `StoreError`. */
export class Rows {
  root: Subtree | null;
  /** The size of the recent changes. */
  bytes = 0;
  readonly #pages: Pages;
  readonly #changes = new Map<SortKey, string | null>();
  /** The changed keys that are known to be missing in the tree. Deleting them leaves nothing behind. */
  #added: Set<SortKey> | null = null;
  #isSpilling = false;

  constructor(pages: Pages, [root, changes]: StoredRows = [null, []]) {
    this.#pages = pages;
    this.root = root;
    for (const [key, value] of changes) this.#change(key, value);
  }

  get isEmpty(): boolean {
    return this.root === null && this.#changes.size === 0;
  }

  get mayHavePages(): boolean {
    return this.root !== null || this.#isSpilling;
  }

  get isDueToSpill(): boolean {
    return this.bytes > CHANGES_BYTES_MAX;
  }

  /** Whether the tree may still have rows that are deleted. */
  get hasDeletions(): boolean {
    return [...this.#changes.values()].includes(null);
  }

  /** The result is a promise only if a page has to be read. */
  get(key: SortKey): string | null | Promise<string | null> {
    const { root } = this;
    const changed = this.#changes.get(key);
    if (changed !== undefined || root === null) return changed ?? null;
    const found = findRow(this.#pages.read, root, key);
    return found instanceof Promise ? found.catch(this.#orAgain(root, () => this.get(key))) : found;
  }

  list(range: KeyRange, limit: number, isReverse = false, overlay: Overlay | null = null): Promise<Row[]> {
    const { root } = this;
    const all = overlay === null ? this.#changes : new Map([...this.#changes, ...overlay]);
    const changes = [...all].filter(([key]) => key >= range.from && key < range.to).sort(byKey);
    if (isReverse) changes.reverse();
    const again = (): Promise<Row[]> => this.list(range, limit, isReverse, overlay);
    return this.#merge(root, range, limit, isReverse, changes).catch(this.#orAgain(root, again));
  }

  set(key: SortKey, value: string | null): void {
    const isInTree = this.mayHavePages && this.#added?.has(key) !== true;
    if (value === null && !isInTree) this.#forget(key);
    else this.#change(key, value);
  }

  /** Sets a key that has never had a row. */
  add(key: SortKey, value: string): void {
    (this.#added ??= new Set()).add(key);
    this.#change(key, value);
  }

  /** Returns undefined if there are no rows. */
  toStored(): StoredRows | undefined {
    return this.isEmpty ? undefined : [this.root, [...this.#changes]];
  }

  /** The copy keeps its contents for as long as its pages exist. */
  copy(): Rows {
    return new Rows(this.#pages, this.toStored());
  }

  /** Computes the tree that has the changes so far. Later changes stay recent. Spills must not overlap. */
  async spill(nextId: () => Serial): Promise<Spill> {
    const changes = [...this.#changes].sort(byKey);
    [this.#isSpilling, this.#added] = [true, null];
    const rewritten = await rewrite(this.#pages.read, this.root, changes, nextId);
    const commit = (): void => {
      [this.root, this.#isSpilling] = [rewritten.root, false];
      for (const [key, value] of changes) if (this.#changes.get(key) === value) this.#forget(key);
    };
    return { ...rewritten, commit };
  }

  #change(key: SortKey, value: string | null): void {
    const before = this.#changes.get(key);
    this.bytes += sizeOf(key, value) - (before === undefined ? 0 : sizeOf(key, before));
    this.#changes.set(key, value);
  }

  #forget(key: SortKey): void {
    const before = this.#changes.get(key);
    if (before !== undefined) this.bytes -= sizeOf(key, before);
    this.#changes.delete(key);
    this.#added?.delete(key);
  }

  /** A spill may replace the pages that a read is about to visit. */
  #orAgain<T>(root: Subtree | null, again: () => T): (error: unknown) => T {
    return (error) => {
      if (!isPageMissing(error) || this.root === root) throw error;
      return again();
    };
  }

  async #merge(
    root: Subtree | null,
    range: KeyRange,
    limit: number,
    isReverse: boolean,
    changes: RowChange[],
  ): Promise<Row[]> {
    const listed: Row[] = [];
    for await (const rows of root === null ? [] : walk(this.#pages.read, root, range, isReverse)) {
      const last = rows.at(-1)?.[0];
      if (last === undefined) continue;
      const beyond = changes.findIndex(([key]) => (isReverse ? key < last : key > last));
      for (const row of mergeRows(rows, changes.splice(0, beyond === -1 ? Infinity : beyond), isReverse))
        if (listed.push(row) === limit) return listed;
    }
    return listed.concat(mergeRows([], changes, isReverse)).slice(0, limit);
  }
}
