/** The ordered collections of an actor, which `this.storage` returns. */
import { refuseNextTurn, currentEnv } from '../../../runtime/internal.ts';
import { assertValidOptions, BOOLEAN, type OptionRule, type OptionRules } from '../../calls/options.ts';
import { ownPromise } from '../../calls/output-gate.ts';
import { assertArgument } from '../../coordination/error-messages.ts';
import { decodeValue, encodeKey, encodeValue, isName, unwrapChecked } from '../../key.ts';
import {
  isWellFormed,
  ORDERED_BYTES_MAX,
  rangeAfter,
  rangeOfPrefix,
  sortKeyOf,
  sortPrefixOf,
  type SortKey,
} from '../../order.ts';
import { listRows, pageOfMap, withChanges, type ReadPage, type RowSource } from '../../shards/pages.ts';
import { assertItemSize } from '../item-size.ts';

/** What a collection can use as a key. Numbers come first, followed by dates, strings and arrays. */
export type RowKey = string | number | bigint | Date | readonly RowKey[];

/** The options of `Collection.list`. The bounds need not exist. */
export interface RowListOptions<Key> {
  /** Lists only the keys that begin with this string, or the arrays that begin with these elements. */
  readonly prefix?: string | readonly RowKey[] | undefined;
  /** Lists only the keys above this one. */
  readonly after?: Key | undefined;
  /** Lists only the keys below this one. */
  readonly before?: Key | undefined;
  /** Begins with the highest key. */
  readonly reverse?: boolean | undefined;
  /** The most rows to list, up to 10,000. Without it, a listing of more than 1,000 rows rejects. */
  readonly limit?: number | undefined;
}

/**
 * Rows of one actor, in the order of their keys. Changes commit with the running call, which also reads them. Values
 * are copied, so call `set` after changing one.
 */
export interface Collection<Key extends RowKey = RowKey, Value = unknown> {
  /** Resolves to undefined if there is no such row. */
  get(key: Key): Promise<Value | undefined>;
  /** @throws `invalid_value` */
  set(key: Key, value: Value): void;
  /** @throws `invalid_value` */
  delete(key: Key): void;
  /** Resolves to one page of rows. For the next page, pass the last key as `after`, or in reverse as `before`. */
  list(options?: RowListOptions<Key>): Promise<{ key: Key; value: Value }[]>;
}

/** The rows as the running method sees them. The methods throw `invalid_value` outside a call. */
export interface RowAccess {
  readRows(operation: string): {
    readonly rows: RowSource;
    /** The changes of the running call. */
    readonly overlay: ReadonlyMap<SortKey, string | null> | null;
  };
  writeRow(operation: string, key: SortKey, value: string | null): void;
}

const LIMIT_MAX = 10_000;
const UNLIMITED_MAX = 1000;
const KEY_FORMS = 'a string, a finite number, a bigint, a valid Date, or an array of those';

function isRowKey(key: unknown): boolean {
  if (Array.isArray(key)) return Array.from(key).every(isRowKey);
  return (
    typeof key === 'string' || typeof key === 'bigint' || Number.isFinite(key instanceof Date ? key.getTime() : key)
  );
}

const KEY: OptionRule = [isRowKey, KEY_FORMS];
const LIST_RULES: OptionRules = {
  prefix: [
    (key) => isRowKey(key) && (typeof key === 'string' ? isWellFormed(key) : Array.isArray(key)),
    'a string of whole characters, or an array',
  ],
  after: KEY,
  before: KEY,
  reverse: BOOLEAN,
  limit: [
    (n) => Number.isInteger(n) && Number(n) >= 1 && Number(n) <= LIMIT_MAX,
    `a whole number from 1 to ${LIMIT_MAX}`,
  ],
};

export class RowCollection<Key extends RowKey, Value> implements Collection<Key, Value> {
  readonly #access: RowAccess;
  readonly #name: string;
  readonly #prefix: SortKey;

  /** @throws `invalid_value` */
  constructor(access: RowAccess, name: string) {
    assertArgument('storage', 'name', isName(name), 'a string of 1 to 255 characters');
    this.#access = access;
    this.#name = name;
    this.#prefix = sortKeyOf(unwrapChecked('storage', encodeKey(name)));
  }

  get(key: Key): Promise<Value | undefined> {
    return this.#read('get', async (operation) => {
      const { rows, overlay } = this.#access.readRows(operation);
      const sortKey = this.#sortKeyOf(operation, key);
      const changed = overlay?.get(sortKey);
      const found = changed === undefined ? await rows.get(sortKey) : changed;
      return found === null ? undefined : (decodeValue(found) as [Key, Value])[1];
    });
  }

  set(key: Key, value: Value): void {
    const operation = `${this.#name}.set`;
    const sortKey = this.#sortKeyOf(operation, key);
    const encoded = encodeValue([key, value]);
    // The path in an error must begin at the value.
    if (!encoded.ok) unwrapChecked(operation, encodeValue(value));
    this.#access.writeRow(operation, sortKey, assertItemSize(operation, 'row', unwrapChecked(operation, encoded)));
  }

  delete(key: Key): void {
    const operation = `${this.#name}.delete`;
    this.#access.writeRow(operation, this.#sortKeyOf(operation, key), null);
  }

  list(options: RowListOptions<Key> = {}): Promise<{ key: Key; value: Value }[]> {
    return this.#read('list', async (operation) => {
      assertValidOptions(operation, options, LIST_RULES);
      const { prefix, after, before, reverse, limit } = options;
      const { rows, overlay } = this.#access.readRows(operation);
      const selected = prefix === undefined ? null : unwrapChecked(operation, encodeKey(prefix));
      let range = rangeOfPrefix(
        this.#prefix + sortPrefixOf(selected === null ? null : { kind: 'prefix', prefix: selected }),
      );
      if (after !== undefined) range = rangeAfter(range, this.#sortKeyOf(operation, after));
      const end = before === undefined ? range.to : this.#sortKeyOf(operation, before);
      if (end < range.to) range = { from: range.from, to: end };
      const whole = { range, limit: limit ?? UNLIMITED_MAX + 1, isReverse: reverse };
      const changes = overlay === null ? [] : [pageOfMap(overlay, whole)];
      const read: ReadPage = (query) => withChanges(query, changes, rows.page);
      const found = await listRows(read, whole);
      const isWhole = limit !== undefined || found.length <= UNLIMITED_MAX;
      assertArgument(operation, 'options.limit', isWhole, `given, because there are more than ${UNLIMITED_MAX} rows`);
      return found.map(([, row]) => {
        const [key, value] = decodeValue(row) as [Key, Value];
        return { key, value };
      });
    });
  }

  /** A loop that retries a refused read must not block the event loop. */
  #read<T>(method: string, read: (operation: string) => Promise<T>): Promise<T> {
    return ownPromise(read(`${this.#name}.${method}`).catch((error: unknown) => refuseNextTurn(currentEnv(), error)));
  }

  #sortKeyOf(operation: string, key: Key): SortKey {
    assertArgument(operation, 'key', isRowKey(key), KEY_FORMS);
    const sortKey = sortKeyOf(unwrapChecked(operation, encodeKey(key)));
    assertArgument(operation, 'key', sortKey.length <= ORDERED_BYTES_MAX, 'at most 1,000 bytes long');
    return this.#prefix + sortKey;
  }
}
