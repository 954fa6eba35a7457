/** Dependencies, typed events, timers for a date, and classes with members of the names that `Actor` has. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { Actor, actors } from '../../../kv/index.ts';
import { errorWith } from '../../kit/errors.ts';
import { isSoak } from '../../kit/soak.ts';
import { sleep } from '../coordination/singletons/kit.ts';
import { Counter, onOneNode, recordRun, runs, simulateActors } from './kit.ts';

const DAY_MS = 86_400_000;

class Greeter extends Actor<{ readonly text: string }> {
  state = { count: 0 };
  readonly #greet: (name: string) => string;

  constructor(greet: (name: string) => string) {
    super();
    this.#greet = greet;
  }

  greet(): void {
    this.state.count += 1;
    this.emit({ text: this.#greet(this.key) });
    // @ts-expect-error It is not an event of this class.
    if (this.state.count < 0) this.emit('text');
  }
}

test('an actor gets its dependencies from `create`, and its events have their type', () =>
  onOneNode(Counter, {}, async () => {
    const greeters = actors('greeter', Greeter, { create: () => new Greeter((name) => `Hello, ${name}`) });
    await greeters.get('anna').greet();
    const { value } = await greeters.events('anna').next();
    assert.deepEqual([value?.event.text, await greeters.peek('anna')], ['Hello, anna', { count: 1 }]);
    // @ts-expect-error The constructor needs an argument.
    actors('incomplete', Greeter);
  }));

test('a `create` that returns no new object of the class is refused', () =>
  onOneNode(Counter, {}, async () => {
    let shared: Greeter | undefined;
    const creators = [() => (shared ??= new Greeter(String)), () => new Counter(), () => ({})];
    for (const [i, create] of creators.entries()) {
      const greeters = actors(`broken ${i}`, Greeter, { create: create as never });
      await assert.rejects(greeters.get('anna').greet(), errorWith('invalid_value', { path: 'options.create' }));
    }
  }));

class Fields extends Actor {
  progress = 'own';
  private attempt: string;

  constructor() {
    super();
    this.attempt = 'own';
  }

  saveProgress(): string[] {
    recordRun(this.attempt + this.progress, '');
    return [this.attempt, this.progress];
  }

  onParked(): void {
    recordRun('onParked', '');
  }

  fail(): void {
    throw new Error('failed');
  }
}

class Methods extends Actor {
  attempt(): number {
    return this.progress(1);
  }

  progress(step: number): number {
    return step;
  }
}

test('a class keeps its own members attempt, progress, saveProgress and onParked', async () => {
  await onOneNode(Fields, { attemptsMax: 1 }, async (subjects) => {
    assert.deepEqual(await subjects.get('a').saveProgress(), ['own', 'own']);
    await subjects.send('a').saveProgress();
    await subjects.send('a').fail();
    await sleep(1000);
    assert.deepEqual(
      runs.map(({ label }) => label),
      ['ownown', 'ownown'],
    );
  });
  await onOneNode(Methods, {}, async (subjects) => {
    const results: number[] = [await subjects.get('a').attempt(), await subjects.get('a').progress(2)];
    assert.deepEqual(results, [1, 2]);
    // @ts-expect-error The stub has no method of this name.
    assert.equal(subjects.get('a').saveProgress, undefined);
  });
});

class Billing extends Actor {
  bill(next: Date): void {
    recordRun('bill', '');
    this.after('bill', next, 'bill', new Date(next.getTime() + DAY_MS));
  }

  remind(): void {
    recordRun('remind', '');
  }
}

test('skipping 40 days runs each timer and each delayed message at its own time', () =>
  simulateActors(
    Billing,
    { nodes: isSoak ? 3 : 1, startsAt: '2025-01-01T12:00:00Z' },
    async ({ cluster, subjects }) => {
      const midnight = Date.parse('2025-01-02T00:00:00Z');
      await cluster.nodes[0].run(() => subjects.send('a').bill(new Date(midnight)));
      await cluster.nodes[0].run(() => subjects.send('b', { delayMs: midnight + 9.5 * DAY_MS - Date.now() }).remind());
      await cluster.advance(40 * DAY_MS, { skip: true });
      const seconds = runs.slice(1).map(({ atMs }) => Math.floor((atMs - midnight) / 1000));
      assert.deepEqual(
        seconds,
        [...Array.from({ length: 40 }, (_, day) => day), 9.5].sort((a, b) => a - b).map((day) => day * 86_400),
      );
    },
  ));

test('the time that is skipped between timers counts toward a rate', () =>
  simulateActors(
    Billing,
    { nodes: 1, actors: { rate: { limit: 1, perMs: 3_600_000 } } },
    async ({ cluster, subjects }) => {
      for (const days of [1, 2, 3])
        await cluster.nodes[0].run(() => subjects.send('a', { delayMs: days * DAY_MS }).remind());
      await cluster.advance(3.5 * DAY_MS, { skip: true });
      assert.deepEqual(
        runs.map(({ atMs }) => Math.round((cluster.now.getTime() - atMs) / 3_600_000)),
        [60, 36, 12],
      );
    },
  ));

test("with skip: 'all', the timers run late and once, as after an outage", () =>
  simulateActors(Billing, { nodes: 1 }, async ({ cluster, subjects }) => {
    await cluster.nodes[0].run(() => subjects.send('b', { delayMs: DAY_MS }).remind());
    await cluster.advance(40 * DAY_MS, { skip: 'all' });
    assert.ok(runs.length === 1 && cluster.now.getTime() - (runs[0]?.atMs ?? 0) < 60_000);
  }));
