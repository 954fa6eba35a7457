/** Runs one batch at a time for each key. The items that arrive meanwhile form the next batch. */

interface Waiting<Item> {
  readonly item: Item;
  readonly settle: (batch: Promise<void>) => void;
}

const BATCH_MAX = 1000;

export class Lanes<Item> {
  readonly #run: (key: string, items: readonly Item[]) => Promise<void>;
  readonly #countOf: (items: readonly Item[]) => number;
  readonly #lanes = new Map<string, Waiting<Item>[]>();

  /** `countOf` tells how many of the first items fit into a batch. */
  constructor(
    run: (key: string, items: readonly Item[]) => Promise<void>,
    countOf: (items: readonly Item[]) => number = ({ length }) => length,
  ) {
    this.#run = run;
    this.#countOf = countOf;
  }

  /** Settles as the batch of the item does. */
  add(key: string, item: Item): Promise<void> {
    return new Promise((settle) => {
      const lane = this.#lanes.get(key);
      if (lane === undefined) void this.#drain(key, [{ item, settle }]);
      else lane.push({ item, settle });
    });
  }

  async #drain(key: string, lane: Waiting<Item>[]): Promise<void> {
    this.#lanes.set(key, lane);
    // The items of the code that is running join the first batch.
    await Promise.resolve();
    while (lane.length > 0) {
      const batch = lane.splice(0, this.#countOf(lane.slice(0, BATCH_MAX).map(({ item }) => item)));
      const done = this.#run(
        key,
        batch.map(({ item }) => item),
      );
      for (const { settle } of batch) settle(done);
      await done.catch(() => undefined);
    }
    this.#lanes.delete(key);
  }
}
