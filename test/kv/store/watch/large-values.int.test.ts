/** Tests the flow control and memory use of watches, mainly with large values. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { Feed, Learner, type FeedEntry } from '../../../../kv/bucket/learner/learner.ts';
import { Batches } from '../../../../kv/bucket/proposer/batches.ts';
import { EventQueue } from '../../../../kv/store/watch/event-queue.ts';
import { kv, PaxosKV } from '../../../../kv/index.ts';
import type { Cell, RegisterRequest } from '../../../../kv/paxos/messages.ts';
import { simulate } from '../../../../kv/tools/testing/index.ts';
import { afterTurn, realEnv } from '../../../../runtime/env.ts';
import { nameAtom } from '../../../../runtime/term/atom.ts';
import { retainedMemory } from '../../../kit/heap.ts';
import { until } from '../../../kit/wait.ts';

const KEY = { kind: 'key', key: 'k' } as const;
const LARGE = 'x'.repeat(1e6);

function learn(learned: Learner, round: number, value: string = LARGE): void {
  const history: Cell['history'] = [{ epoch: 1, round, proposer: 1 }];
  learned.onChosen('k', { live: true, value, history } as Cell);
}

test('a large value is sent to a few watchers per event loop turn, and not to a watcher that was removed', async () => {
  const learned = new Learner(realEnv);
  const sent: number[] = [];
  const feeds = Array.from({ length: 100 }, (_, i) => new Feed(KEY, 10, () => sent.push(i)));
  for (const feed of feeds) learned.add(feed);
  learn(learned, 1);
  await afterTurn(realEnv);
  assert.ok(sent.length > 0 && sent.length <= 10, `the measured value is outside the expected range: ${sent.length}`);
  learned.delete(feeds[50] as Feed);
  await until(() => sent.includes(99));
  assert.equal(sent.length, 99);
});

test('a node that does not read blocks no other node, and gets a gap after its buffered events', async (t) => {
  t.mock.method(realEnv, 'setTimer', () => ({ cancel: () => undefined }));
  let drain = (): void => undefined;
  const drained = new Promise<void>((resolve) => (drain = resolve));
  const learned = new Learner(realEnv, () => drained);
  const [remote, local]: [FeedEntry[], FeedEntry[]] = [[], []];
  for (const all of [remote, local]) {
    const take = (list: readonly FeedEntry[]): void => (all.push(...list), feed.acknowledge(list.length));
    const feed: Feed = new Feed(KEY, 1000, take, all === remote ? nameAtom('far@h') : null);
    learned.add(feed);
  }
  for (let round = 1; round <= 100; round++) {
    learn(learned, round);
    await afterTurn(realEnv);
  }
  await until(() => local.length === 100);
  assert.equal(remote.length, 2);
  drain();
  await until(() => remote.at(-1)?.kind === 'gap');
  assert.ok(
    remote.length > 60 && remote.length < 80,
    `the measured value is outside the expected range: ${remote.length}`,
  );
  assert.deepEqual(remote.slice(0, -1), local.slice(0, remote.length - 1));
});

test('watch events are still delivered over a connection that other traffic keeps full', async () => {
  const learned = new Learner(realEnv, () => new Promise(() => undefined));
  const remote: FeedEntry[] = [];
  learned.add(new Feed(KEY, 1000, (list) => remote.push(...list), nameAtom('far@h')));
  for (let round = 1; round <= 7; round++) learn(learned, round, 'x'.repeat(180_000));
  await until(() => remote.length === 7);
});

test('polling does not read an unchanged large value again, but finds a change that the learner missed', (t) =>
  simulate({ nodes: 3 }, async (cluster) => {
    const lengths: number[] = [];
    const follow = async (): Promise<void> => {
      for await (const event of PaxosKV.watch<string>('k'))
        if (event.kind === 'value') lengths.push(event.value.length);
    };
    await cluster.node('n1').run(() => kv.set('k', LARGE));
    await cluster.node('n2').run(() => void follow());
    await cluster.until(() => lengths.length === 1);
    const { mock } = t.mock.method(Batches.prototype, 'add');
    await cluster.advance(20_000);
    assert.equal(mock.callCount(), 0);
    t.mock.method(Learner.prototype, 'onChosen', () => undefined);
    await cluster.node('n1').run(() => kv.set('k', 'small'));
    await cluster.advance(7000);
    assert.deepEqual(lengths, [1e6, 5]);
  }));

test('many small values for many watchers are spread over several event loop turns', async () => {
  const learned = new Learner(realEnv);
  let sent = 0;
  for (let i = 0; i < 1000; i++) learned.add(new Feed(KEY, 1000, (list) => (sent += list.length)));
  for (let round = 1; round <= 100; round++) learn(learned, round, 'small');
  await afterTurn(realEnv);
  assert.ok(sent < 50_000, `the measured value is above the limit: ${sent}`);
  await until(() => sent === 100_000);
});

test('the events that are buffered for a stalled reader are bounded in bytes', async () => {
  const learned = new Learner(realEnv);
  const queue = new EventQueue<number>(1000);
  let [sent, queued] = [0, 0];
  learned.add(new Feed(KEY, 1000, (list) => (sent += list.length)));
  for (let round = 1; round <= 100; round++) {
    learn(learned, round);
    await afterTurn(realEnv);
  }
  while (queue.push(++queued, LARGE.length) === undefined);
  assert.deepEqual([sent, queued], [68, 68]);
});

test('a learner retains only some of the large values of puts that were not chosen', async () => {
  const learned = new Learner(realEnv);
  const offer = (key: string, value: string = LARGE): WeakRef<Cell> => {
    const fast = { value } as Cell;
    learned.add(new Feed({ kind: 'key', key }, 1, () => undefined));
    learned.onProposed({ kind: 'prepare', key, fast } as RegisterRequest);
    return new WeakRef(fast);
  };
  const small = offer('small', '');
  const offers = Array.from({ length: 100 }, (_, i) => offer(`${i}`));
  await afterTurn(realEnv);
  retainedMemory(); // This forces a garbage collection.
  const kept = offers.filter((one) => one.deref() !== undefined).length;
  assert.ok(
    learned.isWatched && small.deref() !== undefined && kept > 0 && kept < 40,
    `the measured value is outside the expected range: ${kept}`,
  );
});

test('a lane that has sent few bytes is not throttled, however long the event loop turn takes', async () => {
  const learned = new Learner({ ...realEnv, yieldTurn: () => undefined });
  let sent = 0;
  learned.add(new Feed(KEY, 1000, (list) => (sent += list.length)));
  for (let round = 1; round <= 5; round++) {
    learn(learned, round, 'x'.repeat(10_000));
    await afterTurn(realEnv);
  }
  assert.equal(sent, 5);
});
