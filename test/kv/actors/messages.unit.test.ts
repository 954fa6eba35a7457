/** Durable messages: once and in order, from inside and outside of methods, and within their limits. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { actors, type ActorSendOptions } from '../../../kv/index.ts';
import { simulate } from '../../../kv/tools/testing/index.ts';
import { errorWith } from '../../kit/errors.ts';
import { sleep } from '../coordination/singletons/kit.ts';
import { itemsOf, Journal, keysUpTo, labels, onOneNode, runs, simulateActors, simulated, TYPE } from './kit.ts';

test('messages run once and in the order of their sender, whether or not it awaits them', () =>
  onOneNode(Journal, {}, async (subjects) => {
    const items = keysUpTo(700);
    for (const item of items.slice(0, 100)) await subjects.send('a').note(item);
    await Promise.all(items.slice(100).map((item) => subjects.send('a').note(item)));
    await sleep(6000);
    assert.deepEqual([await itemsOf(), labels()], [items, items]);
  }));

test('an idle actor starts a message at once, without a search of the mailboxes', () =>
  onOneNode(Journal, { idleMs: 300 }, async (subjects) => {
    for (const pauseMs of [100, 100, 1000, 1000]) {
      const sentMs = Date.now();
      await subjects.send('a').note('sent');
      await sleep(pauseMs);
      assert.ok((runs.pop()?.atMs ?? Infinity) - sentMs < 50);
    }
  }));

test('the sends of a method commit with it, and a throw rolls them back', () =>
  onOneNode(Journal, {}, async (subjects) => {
    await subjects.get('sender').forward('a', [1, 2]);
    await assert.rejects(subjects.get('sender').forward('a', ['rolled back'], true), RangeError);
    await subjects.send('sender').forward('a', [3]);
    await subjects.get('self').forward('self', [4]);
    await sleep(6000);
    assert.deepEqual([await itemsOf(), await itemsOf('self'), runs.length], [[1, 2, 3], [4], 4]);
  }));

test('a message does not run before the method that sends it has returned', () => {
  class Hesitant extends Journal {
    async forwardSlowly(): Promise<void> {
      await simulated<Journal>().send('a').note('sent');
      await sleep(6000);
      this.note('returning');
    }
  }
  return onOneNode(Hesitant, {}, async (subjects) => {
    await subjects.get('sender').forwardSlowly();
    await sleep(100);
    assert.deepEqual(labels(), ['returning', 'sent']);
  });
});

test('a send resolves while no instance hosts the type, and its message waits for a host', () =>
  simulate({ nodes: 1 }, async (cluster) => {
    const [n1] = cluster.nodes;
    await n1.run(async () => {
      for (const item of [1, 2, 3]) await actors(TYPE, Journal, { host: false }).send('a').note(item);
    });
    cluster.crash(n1);
    await cluster.restart(n1);
    await n1.run(async () => {
      const subjects = actors(TYPE, Journal);
      await subjects.send('a').note(4);
      await sleep(3000);
      assert.deepEqual(await subjects.peek('a'), { items: [1, 2, 3, 4] });
    });
  }));

test('after a crash of the receiver, the messages of each sender continue in order', () =>
  simulateActors(Journal, {}, async ({ cluster, subjects, byRole }) => {
    const [owner, other, third] = await byRole();
    const items = keysUpTo(10);
    for (const item of items)
      for (const node of [other, third]) await node.run(() => subjects.send('a').noteSlowly([node.name, item], 200));
    await cluster.until(() => runs.length >= 6);
    cluster.crash(owner);
    await cluster.advance(25_000);
    const noted = (await other.run(() => itemsOf())) as string[][];
    for (const { name } of [other, third])
      assert.deepEqual(
        noted.filter(([sender]) => sender === name).map(([, item]) => item),
        items,
      );
  }));

test('a delayed message runs on time, also after a restart, and holds up no other message', () =>
  simulateActors(Journal, { nodes: 1, actors: { idleMs: 500 } }, async ({ cluster, subjects }) => {
    const [[n1], startMs] = [cluster.nodes, cluster.now.getTime()];
    for (const delayMs of [30_000, 2000, 0, -5]) await n1.run(() => subjects.send('a', { delayMs }).note(delayMs));
    await cluster.advance(3000);
    await cluster.stop(n1);
    await cluster.restart(n1);
    await cluster.advance(30_000);
    const seen = runs.map(({ label, atMs }) => `${label} at ${Math.floor((atMs - startMs) / 1000)} s`);
    assert.deepEqual(seen, ['0 at 0 s', '-5 at 0 s', '2000 at 2 s', '30000 at 30 s']);
  }));

test('many messages with the same delay run in the order of their sends', () =>
  onOneNode(Journal, {}, async (subjects) => {
    const items = keysUpTo(300);
    await Promise.all(items.map((item) => subjects.send('a', { delayMs: 1000 }).note(item)));
    await sleep(1500);
    assert.deepEqual(await itemsOf(), items);
  }));

test('a message that follows destroy finds the initial state, and none runs again', () =>
  onOneNode(Journal, { idleMs: 500 }, async (subjects) => {
    const sender = subjects.send('a');
    await Promise.all([sender.note(1), sender.remove(), sender.note(2)]);
    await sleep(11_000);
    assert.deepEqual([await itemsOf(), labels()], [[2], ['1', '2']]);
  }));

test('a message succeeds although its result cannot be stored', () => {
  class Returning extends Journal {
    noteAndReturn(): unknown {
      this.note('returned');
      return () => undefined;
    }
  }
  return onOneNode(Returning, {}, async (subjects) => {
    await subjects.send('a').noteAndReturn();
    await sleep(100);
    assert.deepEqual(await itemsOf(), ['returned']);
  });
});

test('keys of any form have mailboxes of their own', () =>
  onOneNode(Journal, {}, async (subjects) => {
    const keys = ['', 'a', 'a\0', 'aa', '😀', 'é'.repeat(40), ...['x', 'y'].map((last) => 'é'.repeat(1023) + last)];
    for (const [i, key] of keys.entries()) await subjects.send(key).note(i);
    await sleep(6000);
    for (const [i, key] of keys.entries()) assert.deepEqual(await itemsOf(key), [i]);
  }));

test('no more actors than the concurrency run messages at once, and a backlog does not keep its slot', () =>
  onOneNode(Journal, { concurrency: 2 }, async (subjects) => {
    const keys = keysUpTo(4);
    await Promise.all(keys.flatMap((key) => [1, 2, 3].map(() => subjects.send(key).noteSlowly(key, 1000))));
    await sleep(7000);
    const startsIn = (fromMs: number): number =>
      runs.filter(({ atMs }) => atMs >= fromMs && atMs < fromMs + 990).length;
    assert.deepEqual([runs.length, Math.max(...runs.map(({ atMs }) => startsIn(atMs)))], [12, 2]);
    assert.deepEqual(labels().slice(0, 4).sort(), keys);
  }));

test('a full backlog refuses sends, drops nothing, and takes sends again when it has room', () =>
  onOneNode(Journal, { backlogMax: 5 }, async (subjects) => {
    const busy = subjects.get('a').noteSlowly('busy', 3000);
    await sleep(100);
    for (const item of keysUpTo(5)) await subjects.send('a').note(item);
    const refusal = { code: 'overloaded', outcome: 'not-applied' };
    await assert.rejects(subjects.send('a').note('refused'), refusal);
    await assert.rejects(subjects.get('sender').forward('a', ['refused']), { code: 'overloaded' });
    await subjects.send('b').note('another key');
    await busy;
    await sleep(1500);
    await subjects.get('sender').forward('a', ['accepted']);
    await sleep(100);
    assert.deepEqual(await itemsOf(), ['busy', ...keysUpTo(5), 'accepted']);
  }));

test('a backlog does not starve calls, and calls do not starve messages', () =>
  onOneNode(Journal, {}, async (subjects) => {
    await Promise.all(keysUpTo(20).map(() => subjects.send('a').noteSlowly('message', 50)));
    await sleep(100);
    await Promise.all(keysUpTo(20).map(() => subjects.get('a').noteSlowly('call', 50)));
    await sleep(1000);
    assert.equal(runs.length, 40);
    assert.doesNotMatch(labels().slice(3, 30).join(' '), /(\w+ )\1{4}/);
  }));

test('an invalid message or option is refused by name, and rolls back the method that sends it', () => {
  class Careless extends Journal {
    forwardFunction(): void {
      this.forward('a', ['valid', () => undefined]);
    }
  }
  return onOneNode(Careless, {}, async (subjects) => {
    const invalid = {
      delayMs: ['1', NaN, Infinity, Date.now()],
      idempotencyKey: ['', 7, 'k'.repeat(4097)],
      transaction: [null, {}, { query: () => undefined, idleCount: 0 }, 'BEGIN'],
      delay: [1],
    };
    for (const [name, values] of Object.entries(invalid))
      for (const value of values)
        assert.throws(
          () => subjects.send('a', { [name]: value } as ActorSendOptions),
          errorWith('invalid_value', { path: `options.${name}` }),
        );
    for (const key of [7, undefined, 'k'.repeat(1025)])
      assert.throws(() => subjects.send(key as string), errorWith('invalid_value', { path: 'key' }));
    for (const item of [() => undefined, 'x'.repeat(300_000)])
      await assert.rejects(subjects.send('a').note(item), { code: 'invalid_value', outcome: 'not-applied' });
    await assert.rejects(subjects.get('sender').forwardFunction(), { code: 'invalid_value' });
    const transaction = (): never => assert.fail('The query ran outside Postgres mode.');
    await assert.rejects(subjects.send('a', { transaction }).note(1), { code: 'invalid_value' });
    await sleep(6000);
    assert.deepEqual(runs, []);
  });
});

test('an invalid option of a type is refused by name', () => {
  const invalid = {
    readOnly: ['note', ['missing'], [1]],
    concurrency: [0, 1.5],
    attemptsMax: [0, '3'],
    retryMs: [0, Infinity],
    afterParking: ['skip', true],
    backlogMax: [-1],
    retentionMs: [NaN],
    eventsMax: [0],
  };
  for (const [name, values] of Object.entries(invalid))
    for (const value of values)
      assert.throws(
        () => actors(TYPE, Journal, { [name]: value }),
        errorWith('invalid_value', { path: `options.${name}` }),
      );
});

test('a send of a method that has already thrown is refused', () => {
  let late: Promise<void> | undefined;
  class Branching extends Journal {
    fail(): never {
      late = sleep(20).then(() => simulated<Journal>().send('b').note('late'));
      throw new RangeError('another branch');
    }
  }
  return onOneNode(Branching, {}, async (subjects) => {
    await assert.rejects(subjects.get('a').fail(), RangeError);
    await assert.rejects(late as Promise<void>, { code: 'invalid_value' });
    await sleep(6000);
    assert.deepEqual(runs, []);
  });
});

test('a full backlog drains although its messages send to their own actor', () =>
  onOneNode(Journal, { backlogMax: 3 }, async (subjects) => {
    await subjects.send('a').noteSlowly('first', 500);
    for (const item of [1, 2]) await subjects.send('a').forward('a', [item]);
    await assert.rejects(subjects.send('a').note('refused'), { code: 'overloaded' });
    await sleep(900);
    assert.deepEqual(await itemsOf(), ['first', 1, 2]);
  }));

test('delayed messages do not count as backlog while no instance hosts their type', () =>
  simulate({ nodes: 1 }, ({ nodes: [n1] }) =>
    n1.run(async () => {
      const subjects = actors(TYPE, Journal, { host: false, backlogMax: 3 });
      for (const item of keysUpTo(10)) await subjects.send('a', { delayMs: 60_000 }).note(item);
      for (const item of keysUpTo(3)) await subjects.send('a').note(item);
      await assert.rejects(subjects.send('a').note('refused'), { code: 'overloaded' });
    }),
  ));

test('the idempotency keys of its messages count toward the writes of a call', () => {
  class Wordy extends Journal {
    flood(): void {
      for (let i = 0; i < 5000; i++)
        this.send(simulated<Journal>(), 'b', { idempotencyKey: String(i).padEnd(4000) }).note(i);
    }
  }
  return onOneNode(Wordy, {}, (subjects) =>
    assert.rejects(subjects.get('a').flood(), errorWith('invalid_value', { condition: 'actor_call_too_large' })),
  );
});

test('a message that waits behind a slow call takes no slot', () =>
  onOneNode(Journal, { concurrency: 1 }, async (subjects) => {
    const busy = subjects.get('b').noteSlowly('busy', 3000);
    await sleep(100);
    await subjects.send('b').note('waits');
    await subjects.send('a').note('other key');
    await sleep(100);
    assert.deepEqual(await itemsOf(), ['other key']);
    await busy;
  }));

test('a message of the largest size can be delayed and parked, whatever its bytes', () => {
  class Picky extends Journal {
    refuse(bytes: Uint8Array): never {
      throw new RangeError('я'.repeat(bytes.length / 20));
    }
  }
  return onOneNode(Picky, { attemptsMax: 1 }, async (subjects) => {
    const bytes = Buffer.alloc(256 * 1024 - 32, 0xff);
    await subjects.send('a', { delayMs: 100 }).refuse(bytes);
    await sleep(1000);
    const sizes = (await subjects.parked()).map(({ args }) => (args[0] as Uint8Array).length);
    assert.deepEqual(sizes, [bytes.length]);
  });
});
