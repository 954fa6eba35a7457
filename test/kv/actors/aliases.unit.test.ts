/** A change through a reference to a part of the state is stored or refused, however the reference is kept. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { Actor } from '../../../kv/index.ts';
import { errorWith } from '../../kit/errors.ts';
import { sleep } from '../coordination/singletons/kit.ts';
import { having, simulateDeploys } from './deploys.ts';
import { onOneNode } from './kit.ts';

const SLEEPY = { idleMs: 200 };
const STALE = errorWith('invalid_value', { condition: 'actor_stale_alias', field: 'state.items' });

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

for (const [name, Class] of Object.entries({ Public, Private, Whole, Helped, Reversed }))
  test(`the alias of ${name} survives a rollback and a sleep`, () =>
    onOneNode<Cart>(Class, SLEEPY, async (carts) => {
      await carts.get('a').add('tea');
      await assert.rejects(carts.get('a').add('poison'), RangeError);
      assert.deepEqual(await carts.get('a').add('milk'), ['tea', 'milk']);
      await sleep(1000);
      assert.deepEqual(await carts.get('a').add('rice'), ['tea', 'milk', 'rice']);
      assert.deepEqual(await carts.peek('a'), { items: ['tea', 'milk', 'rice'] });
    }));

test('aliases of maps, sets, dates, bytes and elements are loaded too', () => {
  class Kinds extends Actor {
    state = {
      map: new Map([['k', { n: 0 }]]),
      set: new Set<number>(),
      date: new Date(0),
      bytes: new Uint8Array(1),
      rows: [[0]],
    };
    readonly #parts = {
      ...this.state,
      inMap: this.state.map.get('k') as { n: number },
      row: this.state.rows[0] as number[],
    };

    step(n: number): void {
      const { map, set, date, bytes, inMap, row } = this.#parts;
      map.set(String(n), { n });
      set.add(n);
      date.setTime(date.getTime() + n);
      bytes.fill(Number(bytes[0]) + n);
      inMap.n += n;
      row.push(n);
    }
  }
  return onOneNode(Kinds, SLEEPY, async (kinds) => {
    for (const n of [1, 2])
      await kinds
        .get('a')
        .step(n)
        .then(() => sleep(1000));
    const { map, set, date, bytes, rows } = (await kinds.peek('a')) as Kinds['state'];
    assert.deepEqual(Object.fromEntries(map), { k: { n: 3 }, 1: { n: 1 }, 2: { n: 2 } });
    assert.deepEqual([[...set], date.getTime(), [...bytes], rows], [[1, 2], 3, [3], [[0, 1, 2]]]);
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

test('a change through a private alias of a replaced part is refused', () =>
  onOneNode(Private, {}, async (carts) => {
    await carts.get('a').add('tea');
    await carts.get('a').clear();
    await assert.rejects(carts.get('a').add('milk'), STALE);
  }));

test('a part that has moved within the state can still be changed', () => {
  class Archive extends Actor {
    state = { open: [] as string[], closed: [] as string[][] };

    close(): void {
      this.state = { open: [], closed: [this.state.open] };
    }

    amend(item: string): void {
      this.state.closed[0]?.push(item);
    }
  }
  return onOneNode(Archive, {}, async (archives) => {
    await archives.get('a').close();
    await archives.get('a').amend('tea');
    assert.deepEqual(await archives.peek('a'), { open: [], closed: [['tea']] });
  });
});

test('defaults that actors share are not loaded into, and a change through an alias of them is refused', () => {
  const DEFAULTS = { items: [] as string[] };
  class Shared extends Cart {
    override state = { ...DEFAULTS };
    readonly #items = this.state.items;

    protected list(): string[] {
      return this.key === 'alias' ? this.#items : this.state.items;
    }
  }
  return onOneNode(Shared, SLEEPY, async (carts) => {
    for (const item of ['tea', 'milk'])
      await carts
        .get('a')
        .add(item)
        .then(() => sleep(1000));
    assert.deepEqual([await carts.peek('a'), DEFAULTS], [{ items: ['tea', 'milk'] }, { items: [] }]);
    await assert.rejects(carts.get('alias').add('rice'), STALE);
  });
});

test('an alias of an added field works', () =>
  simulateDeploys(async (deploy) => {
    await (await deploy(having(() => ({})))).get('a').assign({ visits: 1 });
    const carts = await deploy(Private);
    await carts.get('a').add('tea');
    assert.deepEqual(await carts.peek('a'), { visits: 1, items: ['tea'] });
  }));
