/** The types of stubs and timers, and the errors for bad input. The compiler checks the `@ts-expect-error` lines. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { channelAt } from '../../../kv/actors/client/channel.ts';
import { Actor, actors, type ActorClass, type Actors, type ActorState, type ActorStub } from '../../../kv/index.ts';
import { unwrapChecked, encodeValue } from '../../../kv/key.ts';
import { simulate } from '../../../kv/tools/testing/index.ts';
import { innerOf } from '../../../runtime/internal.ts';
import { errorWith } from '../../kit/errors.ts';
import { sleep } from '../coordination/singletons/kit.ts';
import { Counter, keysUpTo, simulateActors, TYPE } from './kit.ts';

/** A subclass may override methods. `state`, `onActivate` and the common name `cancel` need no `override`. */
class Order extends Counter {
  onActivate(): void {
    this.#check();
  }

  override add(amount = 1): number {
    return super.add(10 * amount);
  }

  cancel(reason: { code: number }): string {
    return `cancelled ${reason.code}`;
  }

  schedule(): void {
    this.after('ok', 1000, 'cancel', { code: 1 });
    this.after('ok', 1000, 'add');
    // @ts-expect-error: an argument is missing
    this.after('bad', 1000, 'cancel');
    // @ts-expect-error: an argument has the wrong type
    this.after('bad', 1000, 'addSlowly', 'one');
    // @ts-expect-error: the state is not a method
    this.after('bad', 1000, 'state');
  }

  then(): void {
    assert.fail('The stub was awaited.');
  }

  #check(): void {
    assert.equal(typeof this.key, 'string');
  }
}

class Box extends Actor {
  state: { inner: { value: unknown } } = { inner: { value: 'former' } };

  /** The value is created inside the actor, because it may not be sendable. */
  put(name: keyof typeof VALUES): void {
    this.state.inner.value = VALUES[name];
  }

  putAndReturnFunction(): unknown {
    this.put('rich');
    return { callback: () => undefined };
  }

  setLargeTimer(): void {
    this.after('large', 1000, 'echo', VALUES.large);
  }

  echo(value: unknown): unknown {
    return value;
  }

  read(): unknown {
    return this.state.inner.value;
  }
}

const VALUES = {
  function: [1, () => undefined],
  instance: new URL('http://localhost'),
  large: 'x'.repeat(257 * 1024),
  huge: 'x'.repeat(5 * 1024 * 1024),
  binary: Buffer.alloc(255 * 1024, 0xff),
  rich: { date: new Date(5), map: new Map([[1, new Set(['a'])]]), big: 2n ** 70n, missing: undefined },
};

function invalidAt(path: string): (error: unknown) => true {
  return (error) => {
    const { code, outcome, details, path: own } = error as Record<string, unknown> & { details?: { path?: string } };
    assert.deepEqual([code, outcome, own ?? details?.path], ['invalid_value', 'not-applied', path], String(error));
    return true;
  };
}

test('a stub has the public methods of the class, with their argument and result types', () =>
  simulateActors(Order, { nodes: 1 }, ({ cluster, subjects }) =>
    cluster.nodes[0].run(async () => {
      const stub = await Promise.resolve(subjects.get('a'));
      const results: [Promise<number>, Promise<number>, Promise<string>] = [
        stub.add(2),
        stub.addSlowly(1),
        stub.cancel({ code: 7 }),
      ];
      assert.deepEqual(await Promise.all(results), [20, 21, 'cancelled 7']);
      const names = { add: 1, addSlowly: 1, cancel: 1, read: 1, remove: 1, schedule: 1 };
      assert.deepEqual(Object.keys(stub).sort(), Object.keys(names satisfies Record<keyof ActorStub<Order>, number>));
      assert.deepEqual((await subjects.watch('a').next()).value, { count: 21 } satisfies ActorState<Order>);
      // @ts-expect-error: the result is a number
      (await stub.read()) satisfies string;
      // @ts-expect-error: the argument is a number
      await stub.addSlowly('1');
      await assert.rejects(stub.schedule(), invalidAt('method'));
    }),
  ));

test('a remote caller cannot reach the constructor, the helpers, the hook or the state', () =>
  simulate({}, async ({ nodes: [n1, n2] }) => {
    const targets = ['constructor', 'destroy', 'after', 'onActivate', 'state', 'key', 'toString', '__proto__'];
    await n2.run(() => actors(TYPE, Order).get('a').add());
    await n1.run(async (self) => {
      const { caller } = channelAt(innerOf(self).scheduler, TYPE);
      const args = unwrapChecked('test', encodeValue([]));
      for (const method of targets)
        await assert.rejects(caller.call({ key: 'a', method, args }, 1000), { code: 'no_method' });
      assert.equal(await caller.call({ key: 'a', method: 'read', args }, 1000), 10);
    });
  }));

test('a value that cannot be stored fails the call with the path of the field, and leaves the previous state', () =>
  simulateActors(Box, { nodes: 1 }, async ({ cluster, on }) => {
    const box = on(cluster.nodes[0]);
    await assert.rejects(box.put('function'), invalidAt('state.inner.value[1]'));
    for (const name of ['instance', 'large', 'huge'] as const)
      await assert.rejects(box.put(name), invalidAt('state.inner.value'));
    await assert.rejects(box.setLargeTimer(), invalidAt('timers'));
    await assert.rejects(box.putAndReturnFunction(), invalidAt('result.callback'));
    await assert.rejects(box.echo(Symbol('local')), invalidAt('args[0]'));
    assert.equal(await box.read(), 'former');
  }));

test('dates, maps and the largest state with the largest results survive a sleep', () =>
  simulateActors(Box, { nodes: 1, actors: { idleMs: 500 } }, async ({ cluster, subjects, on }) => {
    const [n1] = cluster.nodes;
    const echo = (idempotencyKey: string): Promise<unknown> =>
      subjects.get('binary', { idempotencyKey }).echo(Buffer.alloc(1000, 0xff));
    for (const name of ['rich', 'binary'] as const) await on(n1, name).put(name);
    await n1.run(() => Promise.all(keysUpTo(300).map(echo)));
    await cluster.advance(2000);
    for (const name of ['rich', 'binary'] as const) assert.deepEqual(await on(n1, name).read(), VALUES[name]);
  }));

test('a callback that outlives its call cannot set a timer in a later call', () => {
  let late: Promise<void>;
  class Leaky extends Counter {
    leak(): void {
      late = assert.rejects(
        sleep(500).then(() => this.after('late', 1, 'add')),
        errorWith('invalid_value', { condition: 'actor_outside_call' }),
      );
    }
  }
  return simulateActors(Leaky, { nodes: 1 }, async ({ cluster, on }) => {
    await on(cluster.nodes[0]).leak();
    await on(cluster.nodes[0]).addSlowly(1000);
    await late;
  });
});

test('an invalid type, class, key or option is named in the error', () =>
  simulateActors(Counter, { nodes: 1 }, ({ cluster, subjects }) =>
    cluster.nodes[0].run(() => {
      const cases: Record<string, () => Actors<Actor> | object> = {
        type: () => actors('', Counter),
        Class: () => actors(TYPE, Map as unknown as ActorClass),
        'options.idleMs': () => actors(TYPE, Counter, { idleMs: 0 }),
        // @ts-expect-error: the option is unknown
        'options.idle': () => actors(TYPE, Counter, { idle: 1 }),
        // @ts-expect-error: a key is a string
        key: () => subjects.get(7),
        'options.timeoutMs': () => subjects.get('a', { timeoutMs: Infinity }),
        'options.firstSentAt': () => subjects.get('a', { firstSentAt: 1 }),
      };
      for (const [path, attempt] of Object.entries(cases)) assert.throws(attempt, invalidAt(path));
      assert.throws(() => new Counter(), errorWith('invalid_value', { condition: 'actor_constructed' }));
    }),
  ));
