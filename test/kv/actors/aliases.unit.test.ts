/** A change through a reference to a part of the state is stored or refused, however the reference is kept. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { Actor } from '../../../kv/index.ts';
import { errorWith } from '../../kit/errors.ts';
import { sleep } from '../coordination/singletons/kit.ts';
import { onOneNode } from './kit.ts';

const SLEEPY = { idleMs: 200 };
const STALE = errorWith('invalid_value', { condition: 'actor_stale_alias' });

abstract class Cart extends Actor {
  state = { items: [] as string[] };

  protected abstract list(): string[];

  add(item: string): string[] {
    this.list().push(item);
    if (item === 'poison') throw new RangeError(item);
    return this.list();
  }

  clear(): void {
    this.state.items = [];
  }
}

class Public extends Cart {
  items = this.state.items;

  protected list(): string[] {
    return this.items;
  }

  async addSlowly(item: string): Promise<void> {
    this.items.push(item);
    await sleep(100);
  }

  count(): number {
    return this.items.length;
  }
}

class Private extends Cart {
  readonly #items = this.state.items;

  protected list(): string[] {
    return this.#items;
  }
}

class Whole extends Cart {
  readonly #state = this.state;

  protected list(): string[] {
    return this.#state.items;
  }
}

class Helped extends Cart {
  readonly helper = (({ items }) => ({ get: () => items }))(this.state);

  protected list(): string[] {
    return this.helper.get();
  }
}

class Reversed extends Cart {
  readonly #items: string[] = [];
  override state = { items: this.#items };

  protected list(): string[] {
    return this.#items;
  }
}

class Extended extends Public {
  override state = { ...(this as Cart).state, seen: new Map([['a', [1]]]) };
}

class Built extends Public {
  constructor() {
    super();
    this.state.items = [];
    this.items = this.state.items;
  }
}

class Inherited extends Cart {
  readonly #items: string[] = [];
  override state = { ...(this as Cart).state, items: this.#items };

  protected list(): string[] {
    return this.#items;
  }
}

class Filled extends Reversed {
  constructor() {
    super();
    const { length } = this.state.items;
    this.list().push(`after ${length} others`);
  }
}

for (const [name, Class] of Object.entries({ Public, Extended, Built }))
  test(`the public alias of ${name} survives a rollback and a sleep`, () =>
    onOneNode<Cart>(Class, SLEEPY, async (carts) => {
      await carts.get('a').add('tea');
      await assert.rejects(carts.get('a').add('poison'), RangeError);
      assert.deepEqual(await carts.get('a').add('milk'), ['tea', 'milk']);
      await sleep(1000);
      await carts.get('a').add('rice');
      assert.deepEqual((await carts.peek('a'))?.items, ['tea', 'milk', 'rice']);
    }));

for (const [name, Class] of Object.entries({ Private, Whole, Helped, Reversed, Inherited, Filled }))
  test(`a change through the alias of ${name} is refused`, () =>
    onOneNode<Cart>(Class, {}, (carts) => assert.rejects(carts.get('a').add('tea'), STALE)));

test('a use of a private alias is refused, whatever kind of value it refers to', () => {
  class Kinds extends Actor {
    state = { map: new Map([['k', { n: 0 }]]), set: new Set(), date: new Date(0), bytes: new Uint8Array(1), list: [0] };
    readonly #parts = { ...this.state, inMap: this.state.map.get('k') };

    read(place: number): unknown {
      const { map, set, date, bytes, list, inMap } = this.#parts;
      return [
        () => map.size,
        () => [...set],
        () => date.getTime(),
        () => bytes.fill(1),
        () => list[0],
        () => ({ ...inMap }),
      ][place]?.();
    }
  }
  return onOneNode(Kinds, {}, async (kinds) => {
    for (let place = 0; place < 6; place++) await assert.rejects(kinds.get('a').read(place), STALE);
  });
});

test('a public alias follows a replaced part, and the snapshot of a read-only method', () =>
  onOneNode(Public, { readOnly: ['count'] }, async (carts) => {
    await carts.get('a').add('tea');
    await carts.get('a').clear();
    const adding = carts.get('a').addSlowly('milk');
    await sleep(50);
    assert.equal(await carts.get('a').count(), 0);
    await adding;
    assert.deepEqual(await carts.peek('a'), { items: ['milk'] });
  }));

test('defaults that a class keeps are no aliases, and a constructor may complete the state', () => {
  const DEFAULTS = { theme: 'light' };
  class Settings extends Actor {
    defaults = DEFAULTS;
    readonly #empty = { items: [] as string[] };
    state = { ...this.#empty, settings: DEFAULTS, seats: [] as number[] };

    constructor() {
      super();
      this.state.seats.push(1, 2);
    }

    change(): void {
      this.state.settings.theme = 'dark';
      this.state.items.push('tea');
    }

    reset(): void {
      this.state = { ...this.state, ...structuredClone(this.#empty), settings: { ...this.defaults } };
    }
  }
  return onOneNode(Settings, {}, async (settings) => {
    await settings.get('a').change();
    await settings.get('a').reset();
    assert.deepEqual(await settings.peek('a'), { items: [], settings: { theme: 'light' }, seats: [1, 2] });
  });
});

test('a rollback leaves an object alone that an earlier call has taken out of the state', () => {
  class Batches extends Public {
    #batch: string[] = [];

    take(): void {
      [this.#batch, this.state.items] = [this.state.items, []];
    }

    next(): string | undefined {
      return this.#batch.shift();
    }
  }
  return onOneNode(Batches, {}, async (batches) => {
    const stub = batches.get('a');
    await stub.add('tea');
    await stub.take();
    await assert.rejects(stub.add('poison'), RangeError);
    assert.equal(await stub.next(), 'tea');
  });
});

test('a change through an alias is refused again when it is retried', () => {
  class Order extends Actor {
    readonly #payment = { isPaid: false };
    state = { payment: this.#payment };

    pay(): void {
      this.#payment.isPaid = true;
    }
  }
  return onOneNode(Order, {}, async (orders) => {
    for (let attempt = 0; attempt < 2; attempt++) await assert.rejects(orders.get('a').pay(), STALE);
  });
});
