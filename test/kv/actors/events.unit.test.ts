/** The event log of an actor, and its subscribers. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import type { ActorEvent, ActorEventsOptions } from '../../../kv/index.ts';
import { ROWS } from '../../../kv/shards/stored-rows.ts';
import { sleep } from '../coordination/singletons/kit.ts';
import { countByLetter, keysUpTo, onOneNode, simulateActors, simulated } from './kit.ts';
import { APPLIED_MS, registersIn } from './registers.ts';
import { Table } from './table.ts';

async function take(count: number, options: ActorEventsOptions = {}): Promise<ActorEvent[]> {
  const taken: ActorEvent[] = [];
  for await (const one of simulated().events('a', options)) if (taken.push(one) === count) break;
  return taken;
}

const eventsIn = (taken: readonly ActorEvent[]): unknown[] => taken.map(({ event }) => event);

test('a subscriber gets each committed event once and in order, also across destroy', () =>
  onOneNode(Table, {}, async (subjects) => {
    const [stub, early, many] = [subjects.get('a'), take(403), keysUpTo(400)];
    await sleep(100);
    await stub.publish([undefined, null]);
    await assert.rejects(stub.publish(['rolled back'], true), RangeError);
    await Promise.all(many.map((event) => stub.publish([event])));
    await stub.remove();
    await stub.publish([{ last: new Date(0) }]);
    assert.deepEqual(eventsIn(await early), [undefined, null, ...many, { last: new Date(0) }]);
    assert.deepEqual(await take(403), await early);
  }));

test('events that follow each other quickly share a row, and a subscriber resumes inside it', () =>
  onOneNode(Table, { eventsMax: 60 }, async (subjects) => {
    await subjects.get('a').publish(keysUpTo(70));
    await sleep(APPLIED_MS);
    assert.equal((await countByLetter())['e'], 10);
    const all = await take(60);
    assert.deepEqual(eventsIn(all), keysUpTo(70).slice(10));
    for (const [i, { cursor }] of all.slice(0, -1).entries())
      assert.deepEqual(await take(1, { after: cursor }), [all[i + 1]]);
  }));

test("a subscriber resumes behind its cursor, or with 'now' behind the latest event", () =>
  onOneNode(Table, {}, async (subjects) => {
    await subjects.get('a').publish([1, 2, 3]);
    const [{ cursor }] = (await take(1)) as [ActorEvent];
    const afters = [cursor, ` "${cursor.toUpperCase()}"\n`, 'now', null, ''];
    const firsts = afters.map((after) => take(1, { after }));
    await sleep(100);
    await subjects.get('a').publish([4]);
    assert.deepEqual(eventsIn((await Promise.all(firsts)).flat()), [2, 2, 4, 1, 1]);
  }));

test('a subscriber on another node misses nothing when the owner crashes', () =>
  simulateActors(Table, {}, async ({ cluster, on, byRole }) => {
    const [owner, other, third] = await byRole();
    const taken = third.run(() => take(4));
    await on(other).publish([1, 2]);
    const during = on(other).publish([3]);
    cluster.crash(owner);
    await during;
    await on(other).publish([4]);
    assert.deepEqual(eventsIn(await taken), [1, 2, 3, 4]);
  }));

test('a slow subscriber delays nobody, and fails when it falls behind eventsMax', () =>
  onOneNode(Table, { eventsMax: 5 }, async (subjects) => {
    const [stub, slow] = [subjects.get('a'), subjects.events('a')];
    await stub.publish([0]);
    const { cursor } = (await slow.next()).value as ActorEvent;
    await stub.publish([1, 2, 3, 4, 5]);
    assert.deepEqual(eventsIn(await take(1, { after: cursor })), [1]);
    await stub.publish([6]);
    assert.deepEqual(eventsIn(await take(5)), [2, 3, 4, 5, 6]);
    await sleep(1000);
    await assert.rejects(take(1, { after: cursor }), { code: 'cursor_too_old' });
    await assert.rejects(
      async () => {
        for await (const { event } of slow) assert.ok(Number(event) <= 5);
      },
      { code: 'cursor_too_old' },
    );
  }));

test('events expire, and a cursor of an earlier log is too old for a new one', () =>
  onOneNode(Table, { retentionMs: 2000, idleMs: 500 }, async (subjects) => {
    await subjects.send('a').publish([1, 2]);
    const [{ cursor }] = (await take(1)) as [ActorEvent];
    await sleep(5000);
    await assert.rejects(take(1, { after: cursor }), { code: 'cursor_too_old' });
    await subjects.get('a').publish([3, 4, 5]);
    await assert.rejects(take(1, { after: cursor }), { code: 'cursor_too_old' });
    assert.deepEqual(eventsIn(await take(3)), [3, 4, 5]);
  }));

test('a subscription that waits ends with its signal or with return', () =>
  onOneNode(Table, {}, async (subjects) => {
    const abort = new AbortController();
    const [aborted, returned] = [take(1, { signal: abort.signal }), subjects.events('a')];
    const next = returned.next();
    await sleep(100);
    abort.abort();
    await returned.return();
    assert.deepEqual([await aborted, (await next).done, await take(1, { signal: abort.signal })], [[], true, []]);
  }));

test('an invalid event, cursor or key is refused', () => {
  class Careless extends Table {
    publishFunction(): void {
      this.publish(['valid', () => undefined]);
    }
  }
  return onOneNode(Careless, {}, async (subjects) => {
    const invalid = { code: 'invalid_value' };
    await assert.rejects(subjects.get('a').publishFunction(), invalid);
    await assert.rejects(subjects.get('a').publish(['x'.repeat(300_000)]), invalid);
    for (const after of [7, '7', 'latest', 'abc-1', {}]) await assert.rejects(take(1, { after } as never), invalid);
    await assert.rejects(subjects.events(7 as never).next(), invalid);
    await subjects.get('a').publish(['first']);
    const [{ cursor, event }] = (await take(1)) as [ActorEvent];
    assert.equal(event, 'first');
    await assert.rejects(take(1, { after: `${cursor}0` }), { code: 'cursor_too_old' });
  });
});

test('the events after the cursor of a snapshot are exactly those that follow it', () =>
  onOneNode(Table, {}, async (subjects) => {
    assert.deepEqual(await subjects.snapshot('a'), { state: undefined, cursor: null });
    await subjects.get('a').publish([1, 2]);
    const { cursor } = await subjects.snapshot('a');
    await subjects.get('a').publish([3]);
    assert.deepEqual(eventsIn(await take(1, { after: cursor })), [3]);
  }));

test('a cursor of an event that the store has lost is refused, also when its number is used again', () =>
  onOneNode(Table, { idleMs: 500 }, async (subjects, { registers }) => {
    await subjects.get('a').publish(['kept']);
    const { cursor: kept } = await subjects.snapshot('a');
    await sleep(APPLIED_MS);
    const backup = await registersIn(ROWS);
    await subjects.get('a').publish(['lost 1', 'lost 2']);
    const { cursor: lost } = await subjects.snapshot('a');
    await sleep(APPLIED_MS);
    for (const { key } of await registersIn(ROWS))
      await registers.change(key, () => backup.find((one) => one.key === key)?.bytes ?? null);
    for (const event of ['new 1', 'new 2', 'new 3']) {
      await subjects.get('a').publish([event]);
      await assert.rejects(take(1, { after: lost }), { code: 'cursor_too_old' });
    }
    assert.deepEqual(eventsIn(await take(3, { after: kept })), ['new 1', 'new 2', 'new 3']);
  }));
