/** Reads and deletes the registers of formats 1 and 2, a bounded number at a time. */
import { createHash } from 'node:crypto';
import type { Atom } from '../../../runtime/index.ts';
import { canonicalKey, type Scheduler } from '../../../runtime/internal.ts';
import {
  listGroups,
  rangeOf,
  registerKey,
  selectorOf,
  type ListedRegister,
  type Page,
  type PageOptions,
  type RegisterKey,
  type Registers,
  type RegisterState,
} from '../../backends/registers.ts';
import { registersAt } from '../../coordination/registers.ts';
import { retryUntilAvailable } from '../../coordination/retry.ts';
import { decodeKey } from '../../key.ts';
import { sortKeyOf, type KeyRange } from '../../order.ts';
import type { Row } from '../../shards/pages.ts';
import { labelOf, type Address } from '../address.ts';
import { actorError } from '../error-messages.ts';
import {
  LEDGER,
  OLD_HEADS,
  OLD_PAGES,
  oldHeadIn,
  oldPageIn,
  type OldEntry,
  type OldHead,
  type OldTree,
  type PageId,
  type Subtree,
} from './old-format.ts';

const REGISTERS_PER_PAGE = 128;
const PAGES_AT_ONCE = 16;
/** A longer key of an actor is replaced by its digest in the names of its pages. */
const TAG_LENGTH_MAX = 40;

export function rangeOfSpace(space: string, type?: string): KeyRange {
  return rangeOf(selectorOf(space, type));
}

/** The types that have registers in a space. Rejects with a `StoreError`. */
export function typesIn(registers: Pick<Registers, 'page'>, space: string): Promise<string[]> {
  const typeOf = (register: RegisterKey): string => (decodeKey(register) as [Atom, Atom])[1].name;
  return listGroups(registers, rangeOfSpace(space), typeOf, (type) => rangeOfSpace(space, type));
}

/** The methods wait while the store is unavailable, and reject with a `StoreError` when the signal has aborted. */
export class OldStore {
  readonly #at: Scheduler;
  readonly #signal: AbortSignal;

  constructor(at: Scheduler, signal: AbortSignal) {
    this.#at = at;
    this.#signal = signal;
  }

  /** Repeats an idempotent operation until it succeeds. */
  persist<T>(operation: (registers: Registers) => Promise<T>): Promise<T> {
    return retryUntilAvailable(this.#at, this.#signal, () => operation(registersAt(this.#at)));
  }

  async *list(range: KeyRange, options: PageOptions = {}): AsyncGenerator<readonly ListedRegister[], void> {
    for (let rest: KeyRange | null = range; rest !== null;) {
      const from: KeyRange = rest;
      const page: Page = await this.persist((registers) => registers.page(from, REGISTERS_PER_PAGE, options));
      if (page.registers.length > 0) yield page.registers;
      rest = page.rest;
    }
  }

  async remove(keys: readonly RegisterKey[], versions: readonly number[] = []): Promise<void> {
    const removeOne = (key: RegisterKey, i: number): Promise<unknown> =>
      this.persist(async (registers) => registers.swap(key, versions[i] ?? (await registers.read(key)).version, null));
    await Promise.all(keys.map(removeOne));
  }

  async head({ type, key }: Address): Promise<OldHead | null> {
    return oldHeadIn(await this.persist((registers) => registers.read(registerKey(type, OLD_HEADS, type, key))));
  }

  /** A write that had not committed a prepared entry at the upgrade never will. */
  async isCommitted({ preparer, position }: OldEntry): Promise<boolean> {
    if (preparer === null) return true;
    const [sender, wanted] = [
      { type: preparer[0], key: preparer[1] },
      LEDGER.outbox + sortKeyOf(canonicalKey(position)),
    ];
    for await (const [first] of this.rows(sender, (await this.head(sender))?.ledger, wanted))
      return first?.[0] === wanted;
    return false;
  }

  /** Yields the rows of a tree whose keys are at least `from`, in order and in parts that are not empty. */
  async *rows(actor: Address, tree: OldTree | undefined, from: string): AsyncGenerator<readonly Row[], void> {
    const [root, all] = tree ?? [null, []];
    const changes = all.toSorted(byKey);
    const merge = (leaf: readonly Row[], count: number): Row[] =>
      [...new Map([...leaf, ...changes.splice(0, count)])]
        .filter((row): row is [string, string] => row[1] !== null && row[0] >= from)
        .sort(byKey);
    for await (const leaf of root === null ? [] : this.#leaves(actor, [root], from)) {
      const last = leaf.at(-1)?.[0] ?? '';
      const rows = merge(leaf, changes.findLastIndex(([key]) => key <= last) + 1);
      if (rows.length > 0) yield rows;
    }
    const rest = merge([], Infinity);
    if (rest.length > 0) yield rest;
  }

  async *#leaves(actor: Address, subtrees: readonly Subtree[], from: string): AsyncGenerator<readonly Row[], void> {
    for (let i = 0; i < subtrees.length; i += PAGES_AT_ONCE) {
      const next = subtrees.slice(i, i + PAGES_AT_ONCE);
      const pages = await Promise.all(next.map(async ([id, height]) => [await this.#page(actor, id), height] as const));
      for (const [page, height] of pages) {
        const [keys, items] = oldPageIn(page);
        if (height === 0) yield keys.map((key, j): Row => [key, items[j] as string]);
        else {
          const children = (items as PageId[]).filter((_, j) => (keys[j + 1] ?? `${from}\0`) > from);
          yield* this.#leaves(
            actor,
            children.map((id) => [id, height - 1]),
            from,
          );
        }
      }
    }
  }

  async #page({ type, key }: Address, id: PageId): Promise<RegisterState> {
    const tag = key.length <= TAG_LENGTH_MAX ? key : createHash('sha256').update(key, 'utf16le').digest('base64url');
    const page = await this.persist((registers) => registers.read(registerKey(type, OLD_PAGES, type, [tag, ...id])));
    if (page.bytes === null) throw actorError('actor_old_page_missing', 'not-applied', { actor: labelOf(type, key) });
    return page;
  }
}

function byKey([a]: Row<unknown>, [b]: Row<unknown>): number {
  return a < b ? -1 : 1;
}
