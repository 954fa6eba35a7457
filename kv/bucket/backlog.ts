/**
 * A line that gets work done when more comes than can be done. Served in their order, each would begin just before its
 * caller gives up, and none be finished. So for each that was begun in vain a few of the newest go first (adaptive LIFO:
 * Maurer, "Fail at Scale", 2015). That needs no deadline, which a signal does not tell; and the oldest still get turns.
 */
import { Line } from '../../runtime/fifo.ts';

const NEWEST_FOR_EACH = 7;
/** So that the order is soon back when the overload is over. */
const IN_VAIN_MAX = 64;

export class Backlog<T extends object> extends Line<T> {
  /** Null until the newest is asked for. It may have some that have left. */
  #stack: T[] | null = null;
  #inVain = 0;
  #turnsOfNewest = 0;

  override add(item: T): this {
    this.#stack?.push(item);
    return super.add(item);
  }

  override delete(item: T): boolean {
    const wasThere = super.delete(item);
    if (this.#stack !== null && this.#stack.length > 2 * this.size) this.#stack = null;
    if (this.size === 0) this.#inVain = this.#turnsOfNewest = 0;
    return wasThere;
  }

  /** One that had begun was given up. */
  onInVain(): void {
    if (this.size > 0 && this.#inVain < IN_VAIN_MAX) this.#inVain += 1;
  }

  /** Whose turn it is. */
  get next(): T | undefined {
    if (this.#turnsOfNewest === 0) return this.first;
    const stack = (this.#stack ??= [...this]);
    while (stack.length > 0 && !this.has(stack.at(-1) as T)) stack.pop();
    return stack.at(-1);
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
