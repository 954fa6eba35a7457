/** First in, first out, at the same cost however long it is: a long array is moved as a whole with each `shift`. */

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

/** The same for items that may leave early. In a plain Set the way to the first leads over all that were deleted. */
export class Line<T extends object> extends Set<T> {
  /** Behind the first. It keeps what the Set was when it last moved, so it is given up with the last item. */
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
