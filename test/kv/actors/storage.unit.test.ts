/** The ordered collections of an actor. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { STORAGE } from '../../../kv/actors/storage/row-keys.ts';
import { IN_FLIGHT_MAX } from '../../../kv/bucket/admission.ts';
import { currentScheduler } from '../../../kv/calls/scheduler.ts';
import { registersAt } from '../../../kv/coordination/registers.ts';
import { Actor, type Collection, type RowKey, type RowListOptions } from '../../../kv/index.ts';
import { ROWS } from '../../../kv/shards/stored-rows.ts';
import { errorWith } from '../../kit/errors.ts';
import { sleep } from '../coordination/singletons/kit.ts';
import { countByLetter, onOneNode, simulateActors } from './kit.ts';
import { APPLIED_MS } from './registers.ts';
import { Table } from './table.ts';

test('rows are listed in the order of their keys, by bounds and in both directions', () =>
  onOneNode(Table, {}, async (subjects) => {
    const stub = subjects.get('a');
    const keys: RowKey[] = [
      -1.5,
      0,
      2,
      10,
      2n ** 70n,
      new Date(5),
      '',
      'a',
      'a\0',
      'ab',
      'b',
      [],
      ['a'],
      ['a', 1],
      ['ab'],
    ];
    for (const key of keys.toReversed()) await stub.set(key, { key });
    assert.deepEqual(
      await stub.list(),
      keys.map((key) => ({ key, value: { key } })),
    );
    const cases: [RowListOptions<RowKey>, RowKey[]][] = [
      [{ after: 0, before: 11 }, [2, 10]],
      [{ after: 1, before: 10, reverse: true }, [2]],
      [{ after: 10, before: 0 }, []],
      [{ reverse: true, limit: 2 }, [['ab'], ['a', 1]]],
      [{ prefix: 'a' }, ['a', 'a\0', 'ab']],
      [{ prefix: 'a', after: 0, before: 'z', reverse: true, limit: 2 }, ['ab', 'a\0']],
      [{ prefix: '' }, keys.slice(6, 11)],
      [{ prefix: ['a'] }, [['a'], ['a', 1]]],
      [{ prefix: [] }, keys.slice(11)],
    ];
    for (const [options, expected] of cases) assert.deepEqual(await stub.keys(options), expected);
  }));

test('a method reads its own writes, values are copied, and a throw rolls the rows back', () => {
  class Editing extends Table {
    async edit(isThrowing: boolean): Promise<unknown[]> {
      const value = { isChanged: false };
      this.rows.set(1, value);
      this.rows.delete(0);
      value.isChanged = true;
      const seen = [await this.get(0), await this.get(1), await this.keys({ limit: 2 })];
      if (isThrowing) throw seen;
      return seen;
    }
  }
  return onOneNode(Editing, {}, async (subjects) => {
    const [stub, seen] = [subjects.get('a'), [undefined, { isChanged: false }, [1, 2]]];
    await stub.fill(0, 300);
    assert.deepEqual(await stub.edit(true).catch((thrown: unknown) => thrown), seen);
    assert.deepEqual([await stub.get(0), await stub.get(1)], [Table.rowOf(0), Table.rowOf(1)]);
    assert.deepEqual(await stub.edit(false), seen);
    assert.deepEqual(await stub.keys({ limit: 2 }), [1, 2]);
  });
});

test('collections and actors do not see the rows of others', () => {
  class Named extends Actor {
    put(name: string): void {
      this.storage(name).set('key', `${name} of ${this.key}`);
    }

    all(name: string): Promise<unknown> {
      return this.storage(name).list();
    }
  }
  return onOneNode(Named, {}, async (subjects) => {
    const pairs = ['a', 'b'].flatMap((key) => ['row', 'rows', 'row\0'].map((name) => [key, name] as const));
    for (const [key, name] of pairs) await subjects.get(key).put(name);
    for (const [key, name] of pairs)
      assert.deepEqual(await subjects.get(key).all(name), [{ key: 'key', value: `${name} of ${key}` }]);
    assert.deepEqual(await subjects.keys(), ['a', 'b']);
  });
});

test('after a crash, an activation reads no row, and a row costs one read', (t) =>
  simulateActors(Table, { nodes: 1 }, async ({ cluster, subjects, on }) => {
    const [n1] = cluster.nodes;
    await on(n1).fill(0, 600);
    cluster.crash(n1);
    await cluster.restart(n1);
    await n1.run(async () => {
      const stub = subjects.get('a');
      await subjects.pid('b');
      const { mock } = t.mock.method(registersAt(currentScheduler()), 'read');
      const countReads = (): number => mock.calls.filter(({ arguments: [key] }) => key.includes(ROWS)).length;
      await stub.set('new', 1);
      assert.equal(countReads(), 1, 'Only the head is read.');
      assert.deepEqual([await stub.get(234), countReads()], [Table.rowOf(234), 2]);
      const paged: RowKey[] = [];
      for (let page; (page = await stub.keys({ before: paged.at(-1) ?? 'new', reverse: true, limit: 250 })).length > 0;)
        paged.push(...page);
      assert.deepEqual(paged, [...Array(600).keys()].reverse());
    });
  }));

test('rows that are applied leave room in the store for commits', (t) =>
  onOneNode(Table, {}, async (subjects) => {
    const registers = registersAt(currentScheduler());
    const swap = registers.swap.bind(registers);
    let [running, most] = [0, 0];
    t.mock.method(registers, 'swap', (...args: Parameters<typeof swap>) => {
      most = Math.max(most, ++running);
      return swap(...args).finally(() => (running -= 1));
    });
    await subjects.get('a').fill(0, 600);
    await sleep(APPLIED_MS);
    assert.ok(most > 1 && most < IN_FLIGHT_MAX, `${most} writes were in flight`);
  }));

test('destroy hides all rows at once, without waiting for them to be deleted', (t) =>
  onOneNode(Table, {}, async (subjects, { registers }) => {
    const stub = subjects.get('a');
    await stub.fill(0, 100);
    await sleep(APPLIED_MS);
    const swap = registers.swap.bind(registers);
    t.mock.method(registers, 'swap', async (key: string, version: number, bytes: string | null) => {
      if (bytes === null) await sleep(2000);
      return swap(key, version, bytes);
    });
    const startMs = Date.now();
    await stub.remove();
    await stub.set(7, 'new');
    assert.deepEqual(await stub.list(), [{ key: 7, value: 'new' }]);
    assert.ok(Date.now() - startMs < 1000);
    await sleep(10_000);
    assert.equal((await countByLetter())[STORAGE], 1);
  }));

test('an invalid key, value or option is refused, and so is a listing that would be cut silently', () => {
  class Careless extends Table {
    setFunction(): void {
      this.rows.set(1, { close: () => undefined });
    }

    open(name: string): void {
      this.storage(name);
    }

    flood(): void {
      for (let key = 0; key < 100; key++) this.rows.set(key, 'x'.repeat(200_000));
    }
  }
  return onOneNode(Careless, {}, async (subjects) => {
    const stub = subjects.get('a');
    for (const key of [undefined, null, true, NaN, Infinity, {}, [null], new Date(NaN), 'k'.repeat(1100)] as RowKey[])
      for (const use of [() => stub.get(key), () => stub.set(key, 1), () => stub.delete(key)])
        await assert.rejects(use(), errorWith('invalid_value', { path: 'key' }));
    const invalid = { limit: [0, 1.5, 10_001], reverse: [1], prefix: [1], after: [null], before: [NaN], start: [1] };
    for (const [name, values] of Object.entries(invalid))
      for (const value of values)
        await assert.rejects(stub.list({ [name]: value }), errorWith('invalid_value', { path: `options.${name}` }));
    await assert.rejects(stub.setFunction(), errorWith('invalid_value', { path: 'value.close' }));
    await assert.rejects(stub.open(''), errorWith('invalid_value', { path: 'name' }));
    await assert.rejects(stub.set(1, 'x'.repeat(300_000)), { code: 'invalid_value' });
    await assert.rejects(stub.flood(), { code: 'invalid_value' });
    assert.deepEqual(await stub.list(), []);
    await stub.fill(0, 1001);
    await assert.rejects(stub.list(), errorWith('invalid_value', { path: 'options.limit' }));
  });
});

test('a collection cannot be used after its method has returned', () => {
  let leaked: Collection;
  class Leaking extends Table {
    leak(): void {
      leaked = this.rows;
    }
  }
  return onOneNode(Leaking, {}, async (subjects) => {
    await subjects.get('a').leak();
    assert.throws(() => leaked.set(1, 'late'), { code: 'invalid_value' });
    await assert.rejects(leaked.get(1), { code: 'invalid_value' });
  });
});

test('a class keeps its own methods and fields named storage, emit and send', async () => {
  class WithMethods extends Actor {
    state = { log: [] as unknown[] };

    override storage(name: string): never {
      return this.send(`storage ${name}`) as never;
    }

    override emit(event: unknown): unknown[] {
      return this.send(`emit ${String(event)}`);
    }

    override send(line: string): unknown[] {
      return (this.state.log = [...this.state.log, line]);
    }
  }
  await onOneNode(WithMethods, {}, async (subjects) => {
    await subjects.send('a').storage('a');
    await sleep(100);
    await subjects.get('a').emit('b');
    assert.deepEqual(await subjects.get('a').send('c'), ['storage a', 'emit b', 'c']);
  });
  class WithFields extends Actor {
    constructor() {
      super();
      Object.assign(this, { storage: 'disk', emit: false, send: 3 });
    }

    fields(): unknown[] {
      return ['storage', 'emit', 'send'].map((name): unknown => Reflect.get(this, name));
    }
  }
  await onOneNode(WithFields, {}, async (subjects) => {
    assert.deepEqual(await subjects.get('a', { idempotencyKey: 'key' }).fields(), ['disk', false, 3]);
  });
});
