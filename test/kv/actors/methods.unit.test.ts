/** What the form of a method declares, and what the application learns when a method fails. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { Actor, actors, kv, locks, once, PaxosKV, withLock } from '../../../kv/index.ts';
import { errorWith } from '../../kit/errors.ts';
import { sleep } from '../coordination/singletons/kit.ts';
import { Counter, onOneNode } from './kit.ts';

const NOT_ASYNC = errorWith('invalid_value', { condition: 'actor_not_async' });

let produce: (rows: { get(key: string): Promise<unknown> }) => unknown;

class Subject extends Actor {
  state = { runs: 0 };

  plain(): unknown {
    this.state.runs += 1;
    return produce(this.storage('rows'));
  }

  async declared(): Promise<unknown> {
    return this.plain();
  }

  read(): unknown {
    return produce(this.storage('rows'));
  }

  later(): void {
    this.after('later', 1, 'plain');
  }
}

test('a method that is not async fails with any promise from elsewhere, and is rolled back', () =>
  onOneNode(Subject, { readOnly: ['read'] }, async (subjects) => {
    const subject = subjects.get('a');
    const foreign = [
      () => Promise.resolve(1),
      () => Promise.reject(new Error('not handled by the method')),
      () => kv.get('key').then(() => 1),
      () => (void kv.get('key'), sleep(1)),
      // oxlint-disable-next-line unicorn/no-thenable -- It stands for a query builder.
      () => ({ then: () => assert.fail('the query has run') }),
    ];
    for (produce of foreign) await assert.rejects(subject.plain(), NOT_ASYNC);
    assert.equal(await subjects.peek('a'), undefined);

    // These start on a state that is durable.
    produce = () => Promise.resolve(1);
    assert.deepEqual([await subject.declared(), await subject.read()], [1, 1]);
    await subject.later();
    await sleep(100);
    assert.deepEqual(await subjects.peek('a'), { runs: 2 });
  }));

test('a method that is not async may return the promises of quorate', () =>
  onOneNode(Subject, {}, async (subjects) => {
    const counters = actors('counter', Counter);
    const own: [typeof produce, unknown][] = [
      [(rows) => rows.get('key'), undefined],
      [() => counters.get('c').add(2), 2],
      [() => counters.peek('c'), { count: 2 }],
      [() => counters.keys(), ['c']],
      [() => counters.send('c').add(), undefined],
      [() => kv.set('key', 3), 3],
      [() => kv.update<number>('key', (n) => Number(n) + 1), 4],
      [() => PaxosKV.put('other', 5), { ok: true, value: 5 }],
      [() => withLock('lock', () => 6), 6],
      [() => locks.request('lock', () => 7), 7],
      [() => once('work', () => 8), 8],
    ];
    for (const [producer, result] of own) {
      produce = producer;
      assert.deepEqual(await subjects.get('a').plain(), result);
    }
  }));

test('an async method that the constructor has bound is still async', () => {
  class Bound extends Counter {
    constructor() {
      super();
      this.addSlowly = this.addSlowly.bind(this);
    }
  }
  return onOneNode(Bound, {}, async (counters) => assert.equal(await counters.get('a').addSlowly(1), 1));
});

test('a method that is written as a field is refused with what to write, and other names stay undefined', () => {
  class Arrows extends Actor {
    add = (): number => 1;
    limit = 3;
  }
  return onOneNode(Arrows, {}, async (arrows) => {
    const refusal = errorWith('no_method', { condition: 'actor_method_is_field', method: 'add' });
    assert.throws(() => arrows.get('a').add(), refusal);
    assert.throws(() => arrows.send('a').add(), refusal);
    const stub = (await Promise.resolve(arrows.get('a'))) as Record<string, unknown>;
    assert.deepEqual([stub['limit'], stub['toJSON'], JSON.stringify(stub)], [undefined, undefined, '{}']);
  });
});

test('a timestamp or an invalid date as the delay of a timer is refused', () => {
  class Reminder extends Counter {
    remind(delayMs: number): void {
      this.after('reminder', delayMs, 'add');
    }
  }
  return onOneNode(Reminder, {}, async (reminders) => {
    for (const delayMs of [Date.now() + 1000, new Date('soon') as never, Number.NaN])
      await assert.rejects(reminders.get('a').remind(delayMs), errorWith('invalid_value', { path: 'delayMs' }));
    await reminders.get('a').remind(10 * 365 * 86_400_000);
  });
});

test('a validation error keeps its issues, also if they are hidden or refer to a schema', () => {
  const issues = [
    { path: ['age'], message: 'Too small', minimum: 18 },
    { path: ['mail'], message: 'Invalid' },
  ];
  const [first, second] = issues;
  class Form extends Actor {
    submit(enumerable: boolean): void {
      const value = [first, { ...second, requirement: () => true, input: new URL('https://example.com') }];
      throw Object.defineProperty(new Error('Invalid input'), 'issues', { value, enumerable });
    }
  }
  return onOneNode(Form, {}, async (forms) => {
    for (const enumerable of [true, false]) await assert.rejects(forms.get('a').submit(enumerable), { issues });
  });
});

test('a failed message, a parked message and a failed timer log the stack', () => {
  class Broken extends Actor {
    explode(): void {
      throw new RangeError('Boom');
    }

    arm(): void {
      this.after('fuse', 1, 'explode');
    }
  }
  return onOneNode(Broken, { attemptsMax: 2, retryMs: 10 }, async (broken, { log }) => {
    await Promise.all([broken.send('a').explode(), broken.get('b').arm()]);
    await sleep(500);
    for (const code of ['actor_message_failed', 'actor_message_parked', 'actor_timer_failed']) {
      assert.ok(log.has(code, { detail: /Boom/, stack: /^at \S+\.explode / }), log.describe());
    }
  });
});
