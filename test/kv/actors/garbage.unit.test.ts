/** Messages, rows, idempotency keys and events that are done leave no register behind. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { HOSTS, rangeIn } from '../../../kv/actors/addresses.ts';
import { actorKey } from '../../../kv/actors/record.ts';
import { currentScheduler } from '../../../kv/calls/scheduler.ts';
import { registersAt } from '../../../kv/coordination/registers.ts';
import { StoreError, type ParkedMessage } from '../../../kv/index.ts';
import { never, sleep } from '../coordination/singletons/kit.ts';
import { countByLetter, itemsOf, Journal, keysUpTo, onOneNode, simulateActors, simulated, TYPE } from './kit.ts';
import { Table } from './table.ts';

/** Longer than an actor takes to come back for its garbage twice. */
const CHORES_MS = 130_000;

test('messages that were sent, forwarded, delayed, retried and discarded leave nothing', () => {
  class Mailing extends Journal {
    mail(): void {}
  }
  const options = { idleMs: 500, attemptsMax: 2, retryMs: 10, readOnly: ['mail'] } as const;
  return onOneNode(Mailing, options, async (subjects) => {
    await subjects.send('sender').forward('a', keysUpTo(300));
    await Promise.all(keysUpTo(300).map((item) => subjects.send('a', { delayMs: 1000 }).note(item)));
    await subjects.send('a').noteAfterFailures('flaky', 1);
    await subjects.send('a').mail();
    await subjects.send('a').noteAfterFailures('broken', 2);
    await sleep(500);
    assert.deepEqual(Object.keys(await countByLetter()), ['$actor', '$wakeup', '$page', '$mail']);
    await subjects.discard((await subjects.parked())[0] as ParkedMessage);
    await sleep(CHORES_MS);
    assert.deepEqual([(await itemsOf()).length, await countByLetter()], [601, { $actor: 1 }]);
  });
});

test('expired idempotency keys and events leave nothing, not even the actor if it has no state', () =>
  onOneNode(Table, { idleMs: 500, retentionMs: 5000 }, async (subjects) => {
    await Promise.all(keysUpTo(700).map((idempotencyKey) => subjects.send('a', { idempotencyKey }).publish([1])));
    await sleep(1000);
    assert.ok(((await countByLetter())['$page'] ?? 0) > 10);
    await sleep(CHORES_MS);
    assert.deepEqual(await countByLetter(), {});
  }));

test('the pages of overwritten, deleted and destroyed rows are deleted', () =>
  onOneNode(Table, { idleMs: 500 }, async (subjects) => {
    await subjects.get('a').fill(0, 1000);
    const pages = (await countByLetter())['$page'];
    await subjects.get('a').clear(0, 1000);
    await subjects.get('a').fill(0, 1000);
    await sleep(100);
    assert.equal((await countByLetter())['$page'], pages);
    await subjects.get('a').clear(0, 1000);
    await Promise.all([subjects.send('b').fill(0, 5000), subjects.send('b').get(0)]);
    await subjects.send('b').remove();
    await sleep(CHORES_MS);
    assert.deepEqual(await countByLetter(), { $actor: 1 });
  }));

class Importer extends Table {
  import(): void {
    this.fill(0, 200);
    void simulated<Importer>().send('b').fill(0, 200);
  }
}

for (const [step, isStuck, rows] of [
  ['before its commit', (key: string): boolean => key.includes('$actor'), 0],
  ['after its commit', (key: string, version: number): boolean => key.includes('$mail') && version > 0, 200],
] as const)
  test(`a crash of a sender ${step} leaves its message and its rows in agreement, and no garbage`, (t) =>
    simulateActors(Importer, { nodes: 1, actors: { idleMs: 500 } }, async ({ cluster, subjects, on }) => {
      const [n1] = cluster.nodes;
      await n1.run(async () => {
        await subjects.pid('a');
        await sleep(100);
        const registers = registersAt(currentScheduler());
        const swap = registers.swap.bind(registers);
        t.mock.method(registers, 'swap', (key: string, version: number, bytes: string | null) =>
          isStuck(key, version) ? never() : swap(key, version, bytes),
        );
        subjects
          .get('a')
          .import()
          .catch(() => undefined);
        await sleep(200);
        assert.equal((await countByLetter())['$mail'], 1);
      });
      cluster.crash(n1);
      await cluster.restart(n1);
      await cluster.advance(30_000);
      assert.equal((await on(n1, 'b').keys()).length, rows);
      await cluster.advance(CHORES_MS);
      assert.equal((await on(n1).keys()).length, rows);
      if (rows > 0) for (const key of 'ab') await on(n1, key).clear(0, rows);
      await cluster.advance(CHORES_MS);
      assert.deepEqual(await n1.run(countByLetter), rows > 0 ? { $actor: 2 } : {});
    }));

test("pages that a failed activation creates after its successor's sweep are deleted", (t) =>
  onOneNode(Table, { idleMs: 500 }, async (subjects) => {
    const registers = registersAt(currentScheduler());
    const swap = registers.swap.bind(registers);
    const late: (() => Promise<unknown>)[] = [];
    const { mock } = t.mock.method(registers, 'swap', async (key: string, version: number, bytes: string | null) => {
      if (!key.includes('$page')) return swap(key, version, bytes);
      late.push(() => swap(key, version, bytes));
      await sleep(10);
      mock.restore();
      throw new StoreError('unknown', 'unknown', 'The write is still in flight.');
    });
    await subjects.get('a').fill(0, 1000);
    await sleep(1000);
    const pages = (await countByLetter())['$page'] as number;
    await Promise.all(late.map((write) => write()));
    assert.ok(((await countByLetter())['$page'] as number) > pages);
    await sleep(CHORES_MS);
    assert.deepEqual(await countByLetter(), { $actor: 1, $page: pages });
  }));

test('the heads of actors that were only read are deleted after their host has crashed', () =>
  simulateActors(Table, { nodes: 1, actors: { idleMs: 5000 } }, async ({ cluster, subjects }) => {
    const [n1] = cluster.nodes;
    await n1.run(() =>
      Promise.all([subjects.get('kept').set(1, 1), ...keysUpTo(20).map((key) => subjects.get(key).get(1))]),
    );
    await cluster.advance(100);
    cluster.crash(n1);
    await cluster.restart(n1);
    assert.deepEqual(await n1.run(countByLetter), { $actor: 21 });
    await cluster.advance(CHORES_MS);
    assert.deepEqual(await n1.run(countByLetter), { $actor: 1 });
    const flags = await n1.run(() => registersAt(currentScheduler()).page(rangeIn(HOSTS, TYPE), 10));
    assert.ok(flags.registers.length <= 1, 'only the running host has a flag');
  }));

test('a call that replaces thousands of pages keeps their list out of the head', () => {
  class Archive extends Table {
    archive(count: number): void {
      for (let key = 0; key < count; key++) this.rows.set(key, 'x'.repeat(4200));
    }
  }
  return onOneNode(Archive, { idleMs: 500 }, async (subjects, { registers }) => {
    await subjects.get('a').archive(2500);
    await subjects.get('a').clear(0, 2500);
    const { bytes } = await registers.read(actorKey(TYPE, 'a'));
    assert.ok((bytes as string).length < 25_000, `the head has ${bytes?.length} bytes`);
    await sleep(CHORES_MS);
    assert.deepEqual(await countByLetter(), { $actor: 1 });
  });
});
