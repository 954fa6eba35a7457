/** Messages to read-only methods, which do slow work after the commit and outside the actor's turn. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import type { ParkedMessage } from '../../../kv/index.ts';
import { sleep } from '../coordination/singletons/kit.ts';
import { itemsOf, Journal, keysUpTo, labels, onOneNode, recordRun, runs, simulateActors, simulated } from './kit.ts';

class Shop extends Journal {
  order(item: string, isThrowing = false): void {
    void simulated<Shop>().send(this.key).mail(`mail for ${item}`, 1000);
    this.note(item);
    if (isThrowing) throw new RangeError('sold out');
  }

  /** Returns something that cannot be stored, as an HTTP client does. */
  async mail(label: string, ms: number, failures = 0): Promise<unknown> {
    const { signal } = this;
    recordRun(label, this.callId);
    signal.addEventListener('abort', () => recordRun('aborted', ''));
    await sleep(ms);
    if (labels().filter((other) => other === label).length <= failures) throw new Error('bounced');
    return { close: () => undefined };
  }

  async ask(): Promise<void> {
    const { length } = this.state.items;
    await sleep(1000);
    await simulated<Shop>().send(this.key, { idempotencyKey: this.callId }).note(`answer for ${length} items`);
  }
}

const readOnly = ['mail', 'ask'] as const;

test('a task starts after its commit, never after a rollback, and holds up no call or message', () =>
  onOneNode(Shop, { readOnly }, async (subjects) => {
    await assert.rejects(subjects.get('a').order('coffee', true), RangeError);
    await subjects.get('a').order('tea');
    await sleep(100);
    await subjects.send('a').note('message');
    await sleep(100);
    await subjects.get('a').note('call');
    assert.ok(Date.now() - (runs[0]?.atMs ?? 0) < 500);
    await sleep(15_000);
    assert.deepEqual(labels(), ['coffee', 'tea', 'mail for tea', 'message', 'call']);
  }));

test('a task sees the committed state, and reports back with a message', () =>
  onOneNode(Shop, { readOnly }, async (subjects) => {
    await Promise.all([subjects.send('a').note('question'), subjects.send('a').ask()]);
    await sleep(1500);
    assert.deepEqual(await itemsOf(), ['question', 'answer for 1 items']);
  }));

test('a task that throws is retried with the same call id, and blocks nothing when it is parked', () =>
  onOneNode(Shop, { readOnly, attemptsMax: 3, idleMs: 500 }, async (subjects) => {
    await subjects.send('a', { idempotencyKey: 'once' }).mail('mail', 10, 3);
    await sleep(3500);
    await subjects.send('a', { idempotencyKey: 'once' }).mail('mail', 10, 3);
    await subjects.send('a').note('later');
    await sleep(100);
    const [parked] = (await subjects.parked()) as [ParkedMessage];
    assert.deepEqual([parked.attempts, parked.isBlocking, await subjects.retry(parked)], [3, false, true]);
    await sleep(3500);
    assert.deepEqual([labels(), await subjects.parked()], [['mail', 'mail', 'mail', 'later', 'mail'], []]);
    assert.equal(new Set(runs.filter(({ label }) => label === 'mail').map(({ callId }) => callId)).size, 1);
  }));

test('tasks of one actor overlap within the concurrency, and each runs once although it outlasts idleMs', () =>
  onOneNode(Shop, { readOnly, concurrency: 10, idleMs: 500 }, async (subjects) => {
    const mails = keysUpTo(30);
    await Promise.all(mails.map((label) => subjects.send('a').mail(label, 6000)));
    await sleep(1000);
    assert.equal(runs.length, 10);
    await sleep(30_000);
    assert.deepEqual(labels().sort(), mails.sort());
  }));

test('a task that was running during a crash runs again without a call to its actor', () =>
  simulateActors(Shop, { nodes: 1, actors: { readOnly } }, async ({ cluster, subjects }) => {
    const [n1] = cluster.nodes;
    await n1.run(() => subjects.send('a').mail('mail', 2000));
    await cluster.advance(1000);
    cluster.crash(n1);
    await cluster.restart(n1);
    await cluster.until(() => labels().filter((label) => label === 'mail').length === 2, { withinMs: 20_000 });
  }));

test('a task that ends during a shutdown does not end the call that is finishing', () =>
  simulateActors(Shop, { nodes: 1, actors: { readOnly } }, async ({ cluster, subjects }) => {
    const [n1] = cluster.nodes;
    await n1.run(async () => {
      await subjects.send('a').mail('mail', 1000);
      await sleep(100);
      subjects
        .get('a')
        .noteSlowly('call', 2000)
        .catch(() => undefined);
      await sleep(100);
    });
    await cluster.stop(n1);
    await cluster.restart(n1);
    assert.deepEqual(await n1.run(() => itemsOf()), ['call']);
  }));

test('a task that never ends is aborted after five minutes, which counts as a failure', () =>
  onOneNode(Shop, { readOnly, attemptsMax: 1 }, async (subjects) => {
    await subjects.send('a').mail('mail', 400_000);
    await sleep(301_000);
    const [parked] = (await subjects.parked()) as [ParkedMessage];
    assert.deepEqual([labels(), (parked.error as { code: string }).code], [['mail', 'aborted'], 'timeout']);
  }));

test('tasks that fill the concurrency hold up no message', () =>
  onOneNode(Shop, { readOnly, concurrency: 1 }, async (subjects) => {
    await subjects.send('b').mail('slow', 5000);
    await sleep(100);
    await subjects.send('a').note('message');
    await sleep(100);
    assert.deepEqual(await itemsOf(), ['message']);
  }));
