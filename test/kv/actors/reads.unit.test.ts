/** Read-only methods, `peek` and `scan`. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { STORAGE } from '../../../kv/actors/storage/row-keys.ts';
import { Actor, actors } from '../../../kv/index.ts';
import { sleep } from '../coordination/singletons/kit.ts';
import { countByLetter, Counter, labels, onOneNode, recordRun, simulateActors, TYPE } from './kit.ts';
import { countWrites, holdCommits } from './registers.ts';
import { Table } from './table.ts';

class Stock extends Table {
  state = { version: 0 };

  async restock(ms: number, isThrowing = false): Promise<void> {
    this.state.version += 1;
    for (let key = 0; key < 200; key++) this.set(key, Table.rowOf(this.state.version));
    await sleep(ms);
    if (isThrowing) throw new RangeError('rolled back');
  }

  /** Returns the versions that it finds in the state and in the rows, each once. */
  async inspect(ms = 0): Promise<number[]> {
    const before = this.state.version;
    await sleep(ms);
    const rows = (await this.list()).map(({ value }) => parseInt(value as string, 10));
    return [...new Set([before, this.state.version, ...rows])];
  }

  misbehave(way: number): void {
    [
      () => (this.state.version += 1),
      () => (this.state = { version: 9 }),
      () => this.set(1, 1),
      () => this.delete(1),
      () => this.emit(1),
      () => this.destroy(),
      () => this.cancelTimer('timer'),
    ][way]?.();
  }
}

const readOnly = ['inspect', 'misbehave'] as const;

test('a read-only method sees the committed state and rows, and does not wait for a slow method', () =>
  onOneNode(Stock, { readOnly }, async (subjects) => {
    const stub = subjects.get('a');
    await stub.restock(0);
    const slow = assert.rejects(stub.restock(5000, true), RangeError);
    await sleep(100);
    const startMs = Date.now();
    assert.deepEqual([await stub.inspect(), await subjects.peek('a')], [[1], { version: 1 }]);
    assert.ok(Date.now() - startMs < 100);
    await slow;
  }));

test('a read-only method does not reveal a state whose write is in flight', (t) =>
  onOneNode(Stock, { readOnly }, async (subjects) => {
    const stub = subjects.get('a');
    await stub.restock(0);
    const commits = holdCommits(t);
    const restocked = stub.restock(0);
    await sleep(100);
    const seen: number[][] = [];
    const inspected = stub.inspect().then((versions) => seen.push(versions));
    await sleep(1000);
    assert.deepEqual([seen, commits.release()], [[], 1]);
    await Promise.all([restocked, inspected]);
    assert.deepEqual(seen, [[2]]);
  }));

test('a slow read-only method keeps its snapshot while calls replace and destroy the rows', () =>
  onOneNode(Stock, { readOnly }, async (subjects) => {
    const stub = subjects.get('a');
    await stub.restock(0);
    const slow = stub.inspect(5000);
    await sleep(100);
    await stub.restock(0);
    assert.deepEqual(await stub.inspect(), [2]);
    await stub.remove();
    assert.deepEqual([await stub.inspect(), await slow], [[0], [1]]);
    await sleep(10_000);
    assert.equal((await countByLetter())[STORAGE], undefined);
  }));

test('a read-only method that changes something fails, and changes nothing', () =>
  onOneNode(Stock, { readOnly }, async (subjects) => {
    const stub = subjects.get('a');
    await stub.restock(0);
    for (let way = 0; way < 7; way++) await assert.rejects(stub.misbehave(way), { code: 'invalid_value' });
    assert.deepEqual(await stub.inspect(), [1]);
  }));

test('a read-only method runs after onActivate, and fails with it', () => {
  class Prepared extends Counter {
    async onActivate(): Promise<void> {
      this.add(5);
      await sleep(1000);
      if (this.key === 'broken') throw new RangeError('cannot open');
    }
  }
  return onOneNode(Prepared, { readOnly: ['read'] }, async (subjects) => {
    const first = subjects.get('a').read();
    await sleep(500);
    assert.deepEqual([await subjects.get('a').read(), await first], [5, 5]);
    await assert.rejects(subjects.get('broken').read(), RangeError);
  });
});

test('peek and scan read committed states, and activate nothing', (t) => {
  class Waking extends Counter {
    onActivate(): void {
      recordRun('activate', this.callId);
    }
  }
  return onOneNode(Waking, { idleMs: 100 }, async (subjects) => {
    for (const [i, key] of ['a1', 'a2', 'a3', 'b', 'a destroyed'].entries()) await subjects.get(key).add(i + 1);
    await subjects.get('a destroyed').remove();
    await sleep(500);
    const [before, writes] = [labels(), countWrites(t)];
    const peeked = await Promise.all(['a1', 'a destroyed', 'missing'].map((key) => subjects.peek(key)));
    assert.deepEqual(peeked, [{ count: 1 }, undefined, undefined]);
    const all = [1, 2, 3].map((count) => ({ key: `a${count}`, state: { count } }));
    assert.deepEqual(await subjects.scan({ prefix: 'a' }), all);
    assert.deepEqual(await subjects.scan({ prefix: 'a', after: 'a1', limit: 1 }), all.slice(1, 2));
    assert.deepEqual([labels(), writes()], [before, 0]);
    await assert.rejects(subjects.peek(7 as never), { code: 'invalid_value' });
    await assert.rejects(subjects.scan({ limit: 0 }), { code: 'invalid_value' });
  });
});

test('peek and scan give the state in the form of their own class', () => {
  class Newer extends Actor {
    static readonly stateVersion = 2;
    static readonly migrations = { 2: ({ count }: { count: number }): unknown => ({ total: count }) };
    state = { total: 0, added: true };
  }
  return onOneNode(Counter, {}, async (subjects) => {
    await subjects.get('a').add(3);
    const [newer, state] = [actors(TYPE, Newer, { host: false }), { total: 3, added: true }];
    assert.deepEqual([await newer.peek('a'), await newer.scan()], [state, [{ key: 'a', state }]]);
  });
});

test('a slow read-only call does not hold up other calls while its actor moves', () => {
  class Chat extends Counter {
    async summarize(): Promise<string> {
      await sleep(12_000);
      return 'summary';
    }
  }
  return simulateActors(Chat, { actors: { readOnly: ['summarize'] } }, async ({ cluster, on, byRole }) => {
    const [owner, other] = await byRole();
    const summary = on(other).summarize();
    await cluster.advance(100);
    const [stopped, startedMs] = [cluster.stop(owner), cluster.now.getTime()];
    await cluster.advance(100);
    assert.equal(await on(other).add(), 1);
    assert.ok(cluster.now.getTime() - startedMs < 3000);
    assert.equal(await summary, 'summary');
    await stopped;
  });
});

test('a graceful stop lets a read-only call finish if no other call waits', () => {
  class Chat extends Counter {
    async summarize(): Promise<string> {
      await sleep(5000);
      return 'summary';
    }
  }
  return simulateActors(Chat, { nodes: 1, actors: { readOnly: ['summarize'] } }, async ({ cluster, on }) => {
    const summary = on(cluster.nodes[0]).summarize();
    await cluster.advance(100);
    assert.deepEqual(await Promise.all([summary, cluster.stop(cluster.nodes[0])]), ['summary', undefined]);
  });
});

test('a prefix that ends inside a character is refused', () =>
  onOneNode(Table, {}, async (subjects) => {
    const prefix = 'hi😀'.slice(0, 3);
    await assert.rejects(async () => subjects.keys({ prefix }), { code: 'invalid_value' });
    await assert.rejects(subjects.get('a').list({ prefix }), { code: 'invalid_value' });
  }));
