/** Tests that many watches on one thread do not block the event loop, and that they share identical requests. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { LearnerServer } from '../../../../kv/bucket/learner/learner-server.ts';
import { ProposerEngine } from '../../../../kv/bucket/proposer/proposer-engine.ts';
import { kv, PaxosKV, startQuorate } from '../../../../kv/index.ts';
import { simulate } from '../../../../kv/tools/testing/index.ts';
import { EventQueue } from '../../../../kv/store/watch/event-queue.ts';
import { shareRequest } from '../../../../kv/store/watch/shared-requests.ts';
import { KeyTracker } from '../../../../kv/store/watch/key-tracker.ts';
import { afterTurn, realEnv } from '../../../../runtime/env.ts';
import { Next } from '../../../../supervisors/index.ts';
import { freePort } from '../../../kit/ports.ts';
import { until } from '../../../kit/wait.ts';

async function follow(what: unknown, events: unknown[]): Promise<void> {
  for await (const event of PaxosKV.watch(what)) events.push(event.kind === 'value' ? event.value : event.kind);
}

test('an event for many watches is processed over several event loop turns', async (t) => {
  const alone = {
    clusterSize: 1,
    dataDir: null,
    bootstrap: 'new',
    logger: false,
    threads: 0,
    epmd: { port: await freePort() },
  } as const;
  const quorate = await startQuorate({ name: 'alone@127.0.0.1', cookie: 'secret', ...alone });
  t.after(() => quorate.stop());
  await quorate.ready();
  await kv.set('k', 1);
  const events: unknown[] = [];
  for (let i = 0; i < 100; i++) void follow('k', events);
  await until(() => events.length === 100);
  let [taken, inTurn, most] = [0, 0, 0];
  t.mock.method(KeyTracker.prototype, 'take', () => {
    if (inTurn === 0) setImmediate(() => (inTurn = 0));
    most = Math.max(most, ++inTurn);
    taken += 1;
    for (const untilMs = performance.now() + 2; performance.now() < untilMs;);
    return [];
  });
  await kv.set('k', 2);
  await until(() => taken >= 100);
  assert.ok(most <= 60, `the measured value is above the limit: ${most}`);
});

for (const what of [{ key: 'k' }, { prefix: 'k' }])
  test(`a hundred watches of ${JSON.stringify(what)} share a few reads, and each gets its own copy of the value`, (t) =>
    simulate({ seed: 1, latencyMs: [5, 9] }, async (cluster) => {
      await cluster.node('n1').run(() => kv.set('k', {}));
      const { mock } = t.mock.method(ProposerEngine.prototype, 'run');
      const events: unknown[] = [];
      await cluster.node('n2').run(() => void Array.from({ length: 100 }, () => follow(what, events)));
      await cluster.until(() => events.length === 100);
      assert.equal(new Set(events).size, 100);
      assert.ok(mock.callCount() < 10, `the measured value is above the limit: ${mock.callCount()}`);
    }));

test('a caller never shares a request that started before its call, or the failure or abort of another caller', async () => {
  const thread = {};
  const answers: ((value: string | Promise<string>) => void)[] = [];
  const stops = Array.from({ length: 6 }, () => new AbortController());
  const ask = (): Promise<string> => new Promise((resolve) => answers.push(resolve));
  const got = stops.map(({ signal }) => shareRequest(thread, 'q', signal, ask).catch(() => 'failed'));
  const answer = (value: string | Promise<string>): Promise<void> => (answers.shift()?.(value), afterTurn(realEnv));
  stops[5]?.abort();
  assert.equal(await got[5], 'failed');
  await answer('old');
  await answer(Promise.reject(new Error('its own')));
  stops[2]?.abort();
  await answer('cut short');
  await answer('new');
  assert.deepEqual(await Promise.all(got), ['old', 'failed', 'cut short', 'new', 'new', 'failed']);
});

for (const isFeeding of [true, false])
  test(`a learner that does not reply in time is ${isFeeding ? 'kept while it feeds another watch' : 'abandoned'}`, (t) =>
    simulate({ seed: 1, nodes: 2, clusterSize: 1 }, async (cluster) => {
      const events: unknown[] = [];
      await cluster.node('n2').run(() => void [follow('quiet', events), follow('busy', [])]);
      await cluster.advance(1000);
      const server = LearnerServer.prototype as unknown as {
        onCall(request: unknown, from: unknown, state: unknown): unknown;
      };
      const { mock } = t.mock.method(server, 'onCall', (_request: unknown, _from: unknown, state: unknown) =>
        Next.noreply(state),
      );
      for (let i = 0; i < 70; i++) {
        if (isFeeding) await cluster.node('n1').run(() => kv.set('busy', i));
        await cluster.advance(100);
      }
      mock.restore();
      await cluster.advance(3000);
      assert.equal(events.includes('gap'), !isFeeding);
    }));

test('a queue that a gap and a value have overfilled has space again only after both were taken', async () => {
  const queue = new EventQueue<string>(1);
  let hasSpace = false;
  void queue.push('gap');
  void queue.push('value')?.then(() => (hasSpace = true));
  for (const expected of [false, true]) {
    await queue.take();
    assert.equal(hasSpace, expected);
  }
});

test('a value from the initial read is not reported again by a feed that lags by several incarnations of the key', () =>
  simulate({ nodes: 3, seeds: 1 }, async (cluster) => {
    const [n1, n2] = cluster.nodes;
    await n1.run(() => Promise.all(Array.from({ length: 120 }, (_, i) => kv.set(`p${i}`, 0))));
    const key = (await n1.run(() => PaxosKV.keys({ prefix: 'p' })))[50];
    const events: unknown[] = [];
    const watch = await n1.run(() => PaxosKV.watch({ prefix: 'p' }, { eventsMax: 20 })[Symbol.asyncIterator]());
    const read = async (count: number): Promise<void> => {
      for (let i = 0; i < count; i++) {
        const next = await watch.next();
        if (next.done !== true && next.value.kind === 'value' && next.value.key === key) events.push(next.value.value);
      }
    };
    const write = async (value: number | null): Promise<void> => {
      await n2.run(() => kv.update(key, () => value));
      await cluster.advance(value === null ? 15_000 : 0); // After a delete, wait until the key is purged.
    };
    await n1.run(() => read(1));
    await cluster.advance(500);
    for (const value of [null, 1, null, 2, 3]) await write(value);
    await n1.run(() => read(55));
    await write(null);
    await n1.run(() => void read(1000).catch(() => undefined));
    await cluster.advance(20_000);
    assert.deepEqual(events, [3]);
  }));
