/** Queues with amortized constant-time operations. `Array.shift` takes linear time on a long array. */

export class Fifo<T> {
  #items: (T | undefined)[] = [];
  #head = 0;

  get first(): T | undefined {
    return this.#items[this.#head];
  }

  push(item: T): void {
    this.#items.push(item);
  }

  shift(): T | undefined {
    if (this.#head === this.#items.length) return undefined;
    const item = this.#items[this.#head];
    this.#items[this.#head++] = undefined;
    if (this.#head * 2 >= this.#items.length) {
      this.#items = this.#items.slice(this.#head);
      this.#head = 0;
    }
    return item;
  }
}

/**
 * A queue whose items can also be deleted from the middle. Finding the first item of a plain Set is slow, because a new
 * iterator has to skip all deleted entries.
 */
export class FifoSet<T extends object> extends Set<T> {
  /**
   * An iterator positioned after the first item. It retains the Set's old storage, so it is dropped when the Set
   * empties.
   */
  #rest: Iterator<T, undefined> | null = null;
  #first: T | undefined;

  get first(): T | undefined {
    return this.size === 0 ? undefined : (this.#first ??= (this.#rest ??= this.values()).next().value);
  }

  override delete(item: T): boolean {
    if (!super.delete(item)) return false;
    if (item === this.#first) this.#first = undefined;
    if (this.size === 0) this.#rest = null;
    return true;
  }

  override clear(): void {
    super.clear();
    [this.#first, this.#rest] = [undefined, null];
  }
}
