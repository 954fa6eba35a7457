/** Types and methods that have been renamed, and work that nothing hosts. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { Actor, actors } from '../../../kv/index.ts';
import { simulate } from '../../../kv/tools/testing/index.ts';
import { hasReason } from '../../kit/log.ts';
import { recordLog, sleep } from '../coordination/singletons/kit.ts';

class Postcard extends Actor {
  state = { count: 0 };

  post(): number {
    return ++this.state.count;
  }

  postLater(ms: number): void {
    this.after('post', ms, 'post');
  }

  async print(): Promise<void> {
    await sleep(30_000);
  }
}

class Letter extends Actor {
  state = { count: 0 };

  deliver(): number {
    return ++this.state.count;
  }
}

const RENAMED = { formerType: 'postcard', formerMethods: { deliver: 'post' } };

/** Runs `before` with the old class, and `after` when a release with `deploy` has replaced it. */
function acrossDeploy(
  before: (postcards: ReturnType<typeof actors<Postcard>>) => Promise<unknown>,
  deploy: () => unknown,
  after: Parameters<typeof simulate>[1],
): Promise<void> {
  let program = (): unknown => undefined;
  return simulate({ nodes: 1, program: () => program() }, async (cluster) => {
    const [n1] = cluster.nodes;
    await n1.run(() => before(actors('postcard', Postcard, { readOnly: ['print'] })).then(() => sleep(100)));
    await cluster.stop(n1);
    program = deploy;
    await cluster.restart(n1);
    await after(cluster);
  });
}

test('state, timers, messages and idempotency keys survive the renaming of a type and a method', () =>
  acrossDeploy(
    async (postcards) => {
      await postcards.get('a', { idempotencyKey: 'k' }).post();
      await postcards.get('a').postLater(20_000);
      await postcards.send('a', { delayMs: 20_000 }).post();
    },
    () => actors('letter', Letter, RENAMED),
    (cluster) =>
      cluster.nodes[0].run(async () => {
        const letters = actors('letter', Letter, RENAMED);
        assert.equal(await letters.get('a', { idempotencyKey: 'k' }).deliver(), 1);
        await sleep(25_000);
        assert.deepEqual(
          [letters.type, await letters.peek('a'), Object.keys(letters.get('a'))],
          ['letter', { count: 3 }, ['deliver']],
        );
      }),
  ));

test('old and new instances call each other during the deploy of a renaming', () =>
  simulate({ nodes: 2 }, async ({ nodes: [n1, n2] }) => {
    const postcards = await n1.run(() => ({ handle: actors('postcard', Postcard) }));
    const letters = await n2.run(() => ({ handle: actors('letter', Letter, RENAMED) }));
    await n1.run(() => sleep(3000));
    for (const key of 'abcdefgh') {
      await n1.run(() => postcards.handle.get(key).post());
      assert.equal(await n2.run(() => letters.handle.get(key).deliver()), 2);
    }
  }));

test('a former name that is ambiguous is refused', () => {
  assert.throws(() => actors('x', Postcard, { formerMethods: { post: 'print' } }), { code: 'invalid_value' });
  assert.throws(() => actors('x', Letter, { formerMethods: { post: 'deliver' } as never }), { code: 'invalid_value' });
});

const WORK = {
  timer: (postcards) => postcards.get('a').postLater(25_000),
  message: (postcards) => postcards.send('a', { delayMs: 25_000 }).post(),
  task: (postcards) => postcards.send('a').print(),
} satisfies Record<string, Parameters<typeof acrossDeploy>[0]>;

for (const [kind, before] of Object.entries(WORK)) {
  test(`a ${kind} of a type that nothing hosts is reported until the type is hosted again`, () =>
    acrossDeploy(
      before,
      () => actors('letter', Letter),
      async (cluster) => {
        const [[n1], log] = [cluster.nodes, recordLog(cluster)];
        await cluster.advance(100_000);
        assert.ok(hasReason(n1.quorate, 'actors_unhosted', { type: 'postcard' }));
        assert.equal(log.all('actors_unhosted', { type: 'postcard' }).length, 1);
        await n1.run(() => void actors('postcard', Postcard));
        await cluster.advance(31_000);
        assert.deepEqual(n1.quorate.health().waits, []);
      },
    ));

  test(`a ${kind} whose method is gone is reported`, () =>
    acrossDeploy(
      before,
      () => actors('postcard', Letter),
      async (cluster) => {
        const [n1] = cluster.nodes;
        await cluster.advance(100_000);
        assert.ok(hasReason(n1.quorate, 'actors_blocked', { type: 'postcard' }));
        await n1.run(async () => {
          const letters = actors('postcard', Letter);
          for (const parked of await letters.parked()) assert.equal(await letters.discard(parked), true);
        });
        assert.deepEqual(n1.quorate.health().waits, []);
      },
    ));
}

test('a retired type with only state, cleanups and later work is not reported', () =>
  acrossDeploy(
    async (postcards) => {
      await actors('postcard', Postcard, { retentionMs: 1000 }).get('a', { idempotencyKey: 'k' }).post();
      await postcards.get('b').postLater(3_600_000);
    },
    () => undefined,
    async (cluster) => {
      await cluster.advance(100_000);
      assert.deepEqual(cluster.nodes[0].quorate.health().waits, []);
    },
  ));
