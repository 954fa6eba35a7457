/** What an actor shows is what is stored: its initial state, and changes after a method has returned. */
import assert from 'node:assert/strict';
import { randomInt, randomUUID } from 'node:crypto';
import { test } from 'node:test';
import { Actor, actors } from '../../../kv/index.ts';
import { recordLog, sleep } from '../coordination/singletons/kit.ts';
import { Counter, countRows, simulateActors } from './kit.ts';

const SLEEPY = { nodes: 1, actors: { idleMs: 500 } };

function showing(initial: (key: string) => unknown) {
  return class extends Actor {
    state = { value: initial(this.key) };

    show(): unknown {
      return this.state.value;
    }

    fail(): void {
      throw Object.assign(new Error('shown'), { value: this.state.value });
    }
  };
}

const UNREPEATABLE: Record<string, () => unknown> = {
  'a UUID': () => randomUUID(),
  'a random number': () => Math.random(),
  'the end of a trial': () => new Date(Date.now() + 30 * 86_400_000),
  'the number of the day': () => Math.floor(Date.now() / 86_400_000),
  'the day in digits': () => new Date().toISOString().slice(0, 10).replaceAll('-', ''),
  'the time in seconds': () => Math.floor(Date.now() / 1000),
  'the day': () => new Map([['since', new Date().toISOString().slice(0, 10)]]),
  'the time': () => Date.now(),
  'the year': () => new Date().getFullYear(),
};

for (const [name, initial] of Object.entries(UNREPEATABLE))
  test(`an initial state with ${name} is stored before a reply, an error or a watch shows it`, () =>
    simulateActors(showing(initial), SLEEPY, ({ cluster, subjects }) =>
      cluster.nodes[0].run(async () => {
        const shown = {
          error: await subjects
            .get('error')
            .fail()
            .catch((error: { value: unknown }) => error.value),
          reply: await subjects.get('reply').show(),
          watch: (await subjects.watch('watch').next()).value?.value,
        };
        assert.deepEqual(await subjects.keys(), Object.keys(shown));
        await sleep(2000);
        for (const [key, value] of Object.entries(shown)) assert.deepEqual(await subjects.get(key).show(), value);
      }),
    ));

test('a coin flip is stored at the latest when the actor falls asleep, also for the first actor of a class', () =>
  simulateActors(Counter, { nodes: 1 }, ({ cluster }) =>
    cluster.nodes[0].run(async () => {
      // The constructor runs three times before the first reply.
      const flips = [0, 0, 0, 0, 0, 1];
      const experiments = actors(
        'experiment',
        showing(() => flips.shift() ?? randomInt(2)),
        { idleMs: 500 },
      );
      assert.equal(await experiments.get('a').show(), 0);
      await sleep(2000);
      assert.deepEqual(await experiments.peek('a'), { value: 0 });
      await experiments.get('b').show();
      assert.deepEqual(await experiments.keys(), ['a', 'b']);
    }),
  ));

test('a constructor finds the globals that the application has, and runs at most three times for a call', () =>
  simulateActors(Counter, { nodes: 1 }, ({ cluster }) =>
    cluster.nodes[0].run(async () => {
      const seen: unknown[] = [];
      const Class = showing(() => (seen.push([Date, Math.random]), 'a random word'));
      await actors('plain', Class).get('a').show();
      assert.deepEqual(
        seen,
        [0, 1, 2].map(() => [Date, Math.random]),
      );
    }),
  ));

test('reading an actor whose initial state depends only on its key leaves nothing behind', () =>
  simulateActors(
    showing((key) => [key, new Date(0), 3000, 86_400_000]),
    SLEEPY,
    async ({ cluster, on }) => {
      for (const key of ['a', 'b'])
        assert.deepEqual(await on(cluster.nodes[0], key).show(), [key, new Date(0), 3000, 86_400_000]);
      await cluster.advance(2000);
      assert.equal(await countRows(cluster.nodes[0]), 0);
    },
  ));

test('actors do not share an object that their initial states refer to', () => {
  const DEFAULTS = { items: [] as string[] };
  class Cart extends Actor {
    state = { ...DEFAULTS };

    add(item: string): string[] {
      this.state.items.push(item);
      return this.state.items;
    }
  }
  return simulateActors(Cart, { nodes: 1 }, async ({ cluster, on }) => {
    for (const key of ['anna', 'ben']) assert.deepEqual(await on(cluster.nodes[0], key).add(key), [key]);
    assert.deepEqual(DEFAULTS.items, []);
  });
});

class Leaky extends Counter {
  changeLater(): void {
    void sleep(100).then(() => (this.state.count = 100));
  }

  replaceLater(): void {
    void sleep(100).then(() => (this.state = { count: 100 }));
  }

  changeLaterByReference(): void {
    const { state } = this;
    void sleep(100).then(() => (state.count = 100));
  }

  readLater(): void {
    void sleep(100).then(() => this.state.count);
  }

  async wait(): Promise<void> {
    this.state.count += 1;
    await sleep(300);
  }
}

for (const method of ['changeLater', 'replaceLater', 'changeLaterByReference'] as const)
  for (const next of ['a call', 'sleep'])
    test(`${method} is reported and discarded if ${next} follows`, () =>
      simulateActors(Leaky, SLEEPY, async ({ cluster, on }) => {
        const [log, stub] = [recordLog(cluster), on(cluster.nodes[0])];
        await stub[method]();
        await cluster.advance(next === 'sleep' ? 2000 : 200);
        assert.equal(await stub.add(), 1);
        assert.ok(log.has('actor_late_change'));
      }));

for (const method of ['changeLater', 'replaceLater'] as const)
  test(`${method} is reported if a call is running at that time, which may be waiting for it`, () =>
    simulateActors(Leaky, SLEEPY, async ({ cluster, on }) => {
      const [log, stub] = [recordLog(cluster), on(cluster.nodes[0])];
      await stub[method]();
      await stub.wait();
      assert.equal(await stub.read(), 100);
      assert.ok(log.has('actor_late_change', { isKept: true }));
    }));

test('a callback may read the state between calls and during one', () =>
  simulateActors(Leaky, SLEEPY, async ({ cluster, on }) => {
    const [log, stub] = [recordLog(cluster), on(cluster.nodes[0])];
    await stub.readLater();
    await stub.wait();
    await stub.readLater();
    await cluster.advance(2000);
    assert.equal(await stub.read(), 1);
    assert.ok(!log.has('actor_late_change'));
  }));
