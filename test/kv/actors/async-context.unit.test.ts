/** A queue that several parties share starts each job in the async context of another party. */
import assert from 'node:assert/strict';
import { AsyncResource } from 'node:async_hooks';
import { test } from 'node:test';
import { Actor, type Actors } from '../../../kv/index.ts';
import { errorWith } from '../../kit/errors.ts';
import { sleep } from '../coordination/singletons/kit.ts';
import { itemsOf, Journal, onOneNode, simulated } from './kit.ts';

const refusal = (condition: string) => errorWith('invalid_value', { condition });
const UNOWNED = refusal('actor_send_unowned');

/** Runs a job in the context of the code that has called `lend` last. */
let borrow: <T>(job: () => T) => T;
const ids: string[] = [];

function lend(): void {
  const resource = new AsyncResource('queue');
  borrow = (job) => resource.runInAsyncScope(job);
}

class Subject extends Journal {
  async lendAndThrow(): Promise<void> {
    lend();
    await sleep(100);
    throw new RangeError('rolled back');
  }

  async lendAndWait(): Promise<void> {
    lend();
    await sleep(100);
  }

  async sendLater(how: 'this' | 'queue' | 'handle' | 'detached', isThrowing = false): Promise<void> {
    const subjects = simulated<Journal>();
    this.state.items.push(how);
    await sleep(10);
    if (how === 'this') this.send(subjects, 'b').note(how);
    if (how === 'queue') borrow(() => this.send(subjects, 'b').note(how));
    if (how === 'handle') void subjects.send('b').note(how);
    if (how === 'detached') await subjects.send('b', { detached: true }).note(how);
    if (isThrowing) throw new RangeError('after the send');
  }

  sendOnce(): void {
    for (const item of ['first', 'first']) this.send(simulated<Journal>(), 'b', { idempotencyKey: 'key' }).note(item);
  }

  sendToName(): void {
    this.send('subject' as unknown as Actors<Journal>, 'b').note('name');
  }

  async noteInQueue(): Promise<void> {
    await sleep(10);
    borrow(() => this.state.items.push('queued'));
  }

  async readInQueue(): Promise<number> {
    await sleep(50);
    return borrow(() => this.state.items.length);
  }

  sendFromReader(): void {
    this.send(simulated<Journal>(), 'b').note('reader');
  }

  /** The second task's job runs in the context of the first. */
  async postInQueue(isFirst: boolean): Promise<void> {
    if (isFirst) lend();
    await sleep(100);
    ids.push(borrow(() => this.callId));
    await sleep(100);
  }

  async postAndConfirm(): Promise<void> {
    const { callId } = this;
    await sleep(100);
    assert.equal(this.callId, callId);
    ids.push(callId);
  }
}

test("a stranger's send in the context of a method is refused, or stored if it is detached", () =>
  onOneNode(Subject, {}, async (subjects) => {
    const failing = assert.rejects(subjects.get('a').lendAndThrow(), RangeError);
    await sleep(50);
    assert.throws(() => borrow(() => subjects.send('b').note('lost')), UNOWNED);
    await borrow(() => subjects.send('b', { detached: true }).note('during'));
    await failing;
    await assert.rejects(
      borrow(() => subjects.send('b').note('lost')),
      UNOWNED,
    );
    await borrow(() => subjects.send('b', { detached: true }).note('after'));
    await sleep(1000);
    assert.deepEqual(await itemsOf('b'), ['during', 'after']);
  }));

test('this.send commits with its method, after an await and in the context of another actor', () =>
  onOneNode(Subject, {}, async (subjects) => {
    const failing = assert.rejects(subjects.get('other').lendAndThrow(), RangeError);
    await sleep(20);
    for (const how of ['queue', 'this'] as const) {
      await subjects.get('a').sendLater(how);
      await assert.rejects(subjects.get('a').sendLater(how, true), RangeError);
    }
    await failing;
    await sleep(1000);
    assert.deepEqual(
      [await itemsOf('a'), await itemsOf('b')],
      [
        ['queue', 'this'],
        ['queue', 'this'],
      ],
    );
  }));

test('after an await, a send through the handle fails its method, and a detached one outlives a throw', () =>
  onOneNode(Subject, {}, async (subjects) => {
    await assert.rejects(subjects.get('a').sendLater('handle'), UNOWNED);
    await assert.rejects(subjects.get('a').sendLater('detached', true), RangeError);
    await sleep(1000);
    assert.deepEqual([await itemsOf('a'), await itemsOf('b')], [[], ['detached']]);
  }));

test('this.send checks its arguments, takes options, and is refused in a read-only method', () =>
  onOneNode(Subject, { readOnly: ['sendFromReader'] }, async (subjects) => {
    await assert.rejects(subjects.get('a').sendToName(), { code: 'invalid_value' });
    await assert.rejects(subjects.get('a').sendFromReader(), refusal('actor_read_only'));
    await subjects.get('a').sendOnce();
    await sleep(1000);
    assert.deepEqual(await itemsOf('b'), ['first']);
  }));

test('a class can have a method of its own that is named send', () => {
  class Chat extends Actor {
    override send(text: string): number {
      return text.length;
    }
  }
  return onOneNode(Chat, {}, async (chats) => assert.equal(await chats.get('a').send('hello'), 5));
});

test('a change that a queue puts into the snapshot of a read-only method fails its own method too', () =>
  onOneNode(Subject, { readOnly: ['lendAndWait'] }, async (subjects) => {
    const reading = assert.rejects(subjects.get('a').lendAndWait(), refusal('actor_read_only'));
    await sleep(20);
    await assert.rejects(subjects.get('a').noteInQueue(), refusal('actor_change_misplaced'));
    await reading;
  }));

test("a read-only method in a stranger's context keeps its snapshot, or is refused beside a running call", () =>
  onOneNode(Subject, { readOnly: ['readInQueue'] }, async (subjects) => {
    const subject = subjects.get('a');
    lend();
    await subject.note('first');
    const reading = subject.readInQueue();
    await sleep(10);
    await subject.note('second');
    assert.equal(await reading, 1);
    await Promise.all([
      assert.rejects(subject.readInQueue(), refusal('actor_call_ambiguous')),
      subject.noteSlowly('third', 200),
    ]);
  }));

test('tasks of one actor never get the same callId through a queue', () =>
  onOneNode(Subject, { readOnly: ['postInQueue'], attemptsMax: 1 }, async (subjects) => {
    ids.length = 0;
    await Promise.all([true, false].map((isFirst) => subjects.send('a').postInQueue(isFirst)));
    await sleep(1000);
    const [refused, ...others] = await subjects.parked();
    assert.ok(refusal('actor_call_ambiguous')(refused?.error));
    // The other task was then the only one.
    assert.deepEqual([others, ids.length], [[], 1]);
  }));

test('tasks that have read their callId before the first await can read it again', () =>
  onOneNode(Subject, { readOnly: ['postAndConfirm'], attemptsMax: 1 }, async (subjects) => {
    ids.length = 0;
    await Promise.all([1, 2, 3].map(() => subjects.send('a').postAndConfirm()));
    await sleep(1000);
    assert.equal(new Set(ids).size, 3);
  }));

test('a job of a method commits with it after a task of the same actor, and beside one', () =>
  onOneNode(Subject, { readOnly: ['lendAndWait', 'postAndConfirm'] }, async (subjects) => {
    await subjects.get('a').lendAndWait();
    await subjects.get('a').sendLater('queue');
    lend();
    await Promise.all([subjects.get('a').postAndConfirm(), subjects.get('a').sendLater('queue')]);
    await sleep(1000);
    assert.deepEqual(await itemsOf('b'), ['queue', 'queue']);
  }));
