/**
 * Transactions under READ COMMITTED. A transaction sees committed rows and its own changes, and keeps its row locks
 * until it ends. The key of a missing row can be locked too, as an INSERT does through the primary key.
 */

/**
 * Work on the server. Other sessions may run at each `yield`. A yielded transaction has a lock that the work needs.
 * `before-lock` marks the step at which a write has a version, but has not locked its register yet.
 */
export type Steps<Result = void> = Generator<Transaction | 'before-lock' | undefined, Result, void>;

/** A statement that writes takes `row-exclusive`, which conflicts only with the other mode. */
type TableLock = 'row-exclusive' | 'share-row-exclusive';

export class Table<Row> {
  committed: Map<string, Row> = new Map();
  /** Each lock with the row as its owner sees it. */
  readonly locks: Map<string, { readonly owner: Transaction; readonly row: Row | undefined }> = new Map();
  readonly tableLocks: Map<Transaction, TableLock> = new Map();
}

/** After it has ended, the same object serves as the next transaction of its session. */
export class Transaction {
  waitsFor: Transaction | null = null;
  readonly #atEnd: ((isCommitted: boolean) => void)[] = [];

  get<Row>(table: Table<Row>, key: string): Row | undefined {
    const lock = table.locks.get(key);
    return lock?.owner === this ? lock.row : table.committed.get(key);
  }

  /** Waits for the lock, and returns the newest version of the row. */
  *lock<Row>(table: Table<Row>, key: string): Steps<Row | undefined> {
    while (!this.#tryLock(table, key)) yield table.locks.get(key)?.owner;
    return this.get(table, key);
  }

  *lockTable<Row>({ tableLocks }: Table<Row>, mode: TableLock): Steps {
    const findBlocker = (): Transaction | undefined =>
      [...tableLocks].find(([owner, held]) => owner !== this && [held, mode].includes('share-row-exclusive'))?.[0];
    for (let blocker; (blocker = findBlocker()) !== undefined;) yield blocker;
    if (tableLocks.get(this) !== 'share-row-exclusive') tableLocks.set(this, mode);
    this.atEnd(() => tableLocks.delete(this));
  }

  /** Changes a row that the transaction has locked, or inserts one with a unique key. Undefined deletes the row. */
  set<Row>(table: Table<Row>, key: string, row: Row | undefined): void {
    if (!this.#tryLock(table, key)) throw new Error(`Another transaction has locked the row ${key}.`);
    table.locks.set(key, { owner: this, row });
  }

  /** Deletes the rows that match and are not locked, as with SKIP LOCKED, and returns them. */
  deleteUnlocked<Row>(table: Table<Row>, matches: (row: Row, key: string) => boolean, limit: number = Infinity): Row[] {
    const found = [...table.committed].filter(([key, row]) => !table.locks.has(key) && matches(row, key));
    return found.slice(0, limit).map(([key, row]) => (this.set(table, key, undefined), row));
  }

  atEnd(callback: (isCommitted: boolean) => void): void {
    this.#atEnd.push(callback);
  }

  /** The locks are held while the commit waits for the disk. */
  *commit(): Steps {
    yield;
    this.#end(true);
  }

  rollBack(): void {
    this.#end(false);
  }

  #end(isCommitted: boolean): void {
    for (const callback of this.#atEnd.splice(0)) callback(isCommitted);
  }

  #tryLock<Row>(table: Table<Row>, key: string): boolean {
    if (table.locks.has(key)) return table.locks.get(key)?.owner === this;
    table.locks.set(key, { owner: this, row: table.committed.get(key) });
    this.atEnd((isCommitted) => {
      const row = this.get(table, key);
      table.locks.delete(key);
      if (isCommitted && row === undefined) table.committed.delete(key);
      else if (isCommitted) table.committed.set(key, row as Row);
    });
    return true;
  }
}
