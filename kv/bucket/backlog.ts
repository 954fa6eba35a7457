/**
 * A line that gets work done when more comes than can be done. Served in their order, each would begin just before its
 * caller gives up, and none be done. So for each that was begun in vain a few of the newest go first (adaptive LIFO:
 * Maurer, "Fail at Scale", 2015). That needs no deadline, which a signal does not tell; and the oldest still get turns.
 * Nobody overtakes a write of his own key.
 */
import { Fifo, Line } from '../../runtime/internal.ts';
import { KeyMap } from '../key-map.ts';
import type { Operation } from '../paxos/operation.ts';

const NEWEST_FOR_EACH = 7;
/** So that the order is soon back when the overload is over. */
const IN_VAIN_MAX = 64;

type Item = Pick<Operation, 'kind' | 'key'>;

/** The way to the newest. It may have some that have left. */
class Stack<T extends Item> {
  readonly #items: T[] = [];
  readonly #writes: Map<string, Fifo<T>> = new KeyMap();
  /** Of all that it ever had. */
  count = 0;

  constructor(items: Iterable<T>) {
    for (const item of items) this.push(item);
  }

  push(item: T): void {
    this.count += 1;
    this.#items.push(item);
    if (item.kind === 'read') return;
    const writes = this.#writes.get(item.key) ?? new Fifo();
    writes.push(item);
    this.#writes.set(item.key, writes);
  }

  /** The newest of those, or the first write of its key. */
  next(waiting: ReadonlySet<T>): T | undefined {
    const items = this.#items;
    while (items.length > 0 && !waiting.has(items.at(-1) as T)) items.pop();
    const newest = items.at(-1);
    const writes = newest && this.#writes.get(newest.key);
    while (writes?.first !== undefined && !waiting.has(writes.first)) writes.shift();
    return writes?.first ?? newest;
  }
}

export class Backlog<T extends Item> extends Line<T> {
  /** Null until the newest is asked for. */
  #stack: Stack<T> | null = null;
  #inVain = 0;
  #turnsOfNewest = 0;

  override add(item: T): this {
    this.#stack?.push(item);
    return super.add(item);
  }

  override delete(item: T): boolean {
    const wasThere = super.delete(item);
    if (this.#stack !== null && this.#stack.count > 2 * this.size) this.#stack = null;
    if (this.size === 0) this.#inVain = this.#turnsOfNewest = 0;
    return wasThere;
  }

  /** One that had begun was given up. */
  onInVain(): void {
    if (this.size > 0 && this.#inVain < IN_VAIN_MAX) this.#inVain += 1;
  }

  /** Whose turn it is. */
  get next(): T | undefined {
    return this.#turnsOfNewest === 0 ? this.first : (this.#stack ??= new Stack(this)).next(this);
  }

  /** `next` has its turn. */
  serve(item: T): void {
    if (this.#turnsOfNewest > 0) this.#turnsOfNewest -= 1;
    else if (this.#inVain > 0) {
      this.#inVain -= 1;
      this.#turnsOfNewest = NEWEST_FOR_EACH;
    }
    this.delete(item);
  }
}
