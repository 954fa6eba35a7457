/** Following and canceling messages, and tasks that emit events and save their progress. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { Actor, actors, type Actors, type SentMessage } from '../../../kv/index.ts';
import { errorWith } from '../../kit/errors.ts';
import { times } from '../../kit/soak.ts';
import { sleep } from '../coordination/singletons/kit.ts';
import { countByLetter, labels, onOneNode, recordRun, runs, simulateActors, simulated } from './kit.ts';

const DAY_MS = 86_400_000;
const follow = true;

class Report extends Actor<number> {
  declare progress: number | undefined;
  declare saveProgress: (progress: number) => Promise<void>;
  state = { latest: null as SentMessage | null };

  async double(number: number, ms = 0): Promise<number> {
    recordRun(`double ${number}`, '');
    await sleep(ms);
    if (number < 0) throw new RangeError('Negative');
    return 2 * number;
  }

  /** It ignores its signal. */
  async count(to: number, ms = 100): Promise<string> {
    const { signal } = this;
    recordRun(`from ${this.progress ?? 0}`, '');
    signal.addEventListener('abort', () => recordRun('aborted', ''));
    for (let number = (this.progress ?? 0) + 1; number <= to; number++) {
      await sleep(ms);
      this.emit(number);
      await this.saveProgress(number);
    }
    if (to < 0) throw new RangeError('Negative');
    return 'counted';
  }

  make(size: number): unknown {
    return size === 0 ? new AbortController() : 'x'.repeat(size);
  }

  flood(): void {
    for (;;) this.emit('x'.repeat(100_000) as never);
  }

  start(): SentMessage {
    return (this.state.latest = this.send(simulated<Report>(), this.key, { follow }).count(100));
  }

  async stop(): Promise<boolean> {
    return simulated<Report>().cancel(this.state.latest as SentMessage);
  }
}

const readOnly = ['count', 'flood'] as const;

async function eventsOf(reports: Actors<Report>): Promise<number[]> {
  const events: number[] = [];
  const ending = new AbortController();
  void sleep(1000).then(() => ending.abort());
  for await (const { event } of reports.events('a', { signal: ending.signal })) events.push(event);
  return events;
}

test('a followed message waits, runs and is done, as any instance sees it', () =>
  simulateActors(Report, {}, async ({ cluster, subjects, byRole }) => {
    const [, other, third] = await byRole();
    const send = (number: number): Promise<SentMessage<number>> => subjects.send('a', { follow }).double(number, 1000);
    const [first, second] = await other.run(() => Promise.all([send(1), send(2)]));
    await cluster.advance(100);
    await third.run(async () => {
      assert.deepEqual(await subjects.status(first), { status: 'running', attempts: 0 });
      assert.deepEqual(await subjects.status(second), { status: 'waiting', attempts: 0 });
      assert.equal(await subjects.result(second), 4);
      assert.deepEqual(await subjects.status({ key: 'a', id: ` "${first.id.toUpperCase()}"\r\n` }), {
        status: 'done',
        result: 2,
      });
      assert.deepEqual(await subjects.status({ key: 'b', id: first.id }), { status: 'unknown' });
      await assert.rejects(subjects.result({ key: 'b', id: first.id }), { code: 'too_old' });
      await assert.rejects(subjects.status({ key: 'a', id: '7' }), errorWith('invalid_value', { path: 'message' }));
    });
  }));

test('a send without follow stores no status', () =>
  onOneNode(Report, { readOnly }, async (reports) => {
    await reports.send('a').double(1);
    await reports.send('a').count(0);
    await sleep(1000);
    assert.deepEqual([runs.length, await countByLetter()], [2, {}]);
  }));

test('the status has the error of a failed attempt, and the result rejects once the message is parked', () =>
  onOneNode(Report, { attemptsMax: 2 }, async (reports) => {
    const message = await reports.send('a', { follow }).double(-1);
    await sleep(500);
    assert.deepEqual(await reports.status(message), {
      status: 'waiting',
      attempts: 1,
      error: new RangeError('Negative'),
    });
    await assert.rejects(reports.result(message), new RangeError('Negative'));
    assert.equal((await reports.status(message)).status, 'parked');
    assert.equal(await reports.retry(message), true);
    await assert.rejects(reports.result(message), new RangeError('Negative'));
    assert.equal(runs.length, 4);
    assert.equal(await reports.cancel(message), true);
    assert.deepEqual([await reports.parked(), await reports.status(message)], [[], { status: 'canceled' }]);
  }));

test('only a message that has not started can be canceled, which frees its key', () =>
  onOneNode(Report, {}, async (reports) => {
    const running = await reports.send('a', { follow }).double(1, 1000);
    const sendKeyed = (): Promise<SentMessage> => reports.send('a', { follow, idempotencyKey: 'k' }).double(2);
    const [waiting, delayed] = [await sendKeyed(), await reports.send('a', { follow, delayMs: 5000 }).double(3)];
    const result = assert.rejects(reports.result(waiting), { code: 'aborted' });
    await sleep(100);
    const canceled = [];
    for (const message of [running, waiting, waiting, delayed]) canceled.push(await reports.cancel(message));
    await result;
    await sleep(10_000);
    assert.deepEqual(
      [canceled, labels(), await reports.cancel(running)],
      [[false, true, false, true], ['double 1'], false],
    );
    assert.equal(await reports.result(await sendKeyed()), 4);
  }));

test('the sends of one idempotency key follow the same run, and a call may take its place', () =>
  onOneNode(Report, { readOnly, idleMs: 10 }, async (reports) => {
    const send = (to: number): Promise<SentMessage<string>> =>
      reports.send('a', { follow, idempotencyKey: 'k' }).count(to);
    const first = await send(5);
    await sleep(200);
    assert.deepEqual([await send(5), (await reports.status(first)).status], [first, 'running']);
    await assert.rejects(reports.result(await send(6)), { code: 'key_reused' });
    assert.equal(await reports.result(first), 'counted');
    await sleep(10_000);
    assert.equal(await reports.result(await send(5)), 'counted');
    const delayed = await reports.send('a', { follow, idempotencyKey: 'k', delayMs: 1000 }).double(7);
    await reports.get('a', { idempotencyKey: 'k' }).double(7);
    await sleep(2000);
    assert.deepEqual([labels(), await reports.result(delayed)], [['from 0', 'double 7'], 14]);
  }));

test('a cancel also removes the duplicates that do not follow the message', () =>
  onOneNode(Report, {}, async (reports) => {
    const options = { idempotencyKey: 'k', delayMs: 1000 };
    const message = await reports.send('a', { ...options, follow }).double(1);
    await reports.send('a', options).double(1);
    assert.equal(await reports.cancel(message), true);
    await sleep(3000);
    assert.deepEqual([runs, await reports.status(message)], [[], { status: 'canceled' }]);
  }));

test('a message whose result cannot be stored is done, and its result rejects', () =>
  onOneNode(Report, {}, async (reports) => {
    for (const size of [0, 600_000, 2_000_000]) {
      const message = await reports.send('a', { follow }).make(size);
      await assert.rejects(reports.result(message), errorWith('too_old', { condition: 'actor_result_dropped' }));
      assert.equal((await reports.status(message)).status, 'done');
    }
  }));

test('a message whose host has crashed is no longer running', () =>
  simulateActors(Report, {}, async ({ cluster, subjects, byRole }) => {
    const [owner, other] = await byRole();
    const message = await other.run(() => subjects.send('a', { follow }).double(1, 60_000));
    await other.run(() => sleep(100).then(() => subjects.pause()));
    cluster.crash(owner);
    await cluster.advance(10_000);
    assert.equal((await other.run(() => subjects.status(message))).status, 'waiting');
  }));

test('a message waits in the mailbox while no instance hosts its type', () =>
  onOneNode(Report, {}, async () => {
    const reports = actors('unhosted', Report, { host: false });
    const message = await reports.send('a', { follow }).double(1);
    assert.equal((await reports.status(message)).status, 'waiting');
    const result = reports.result(message);
    await sleep(3000);
    actors('unhosted', Report);
    assert.equal(await result, 2);
  }));

for (const end of ['crash', 'stop'] as const)
  test(`after a ${end}, a task continues from its progress, and each event is there once`, () =>
    simulateActors(Report, { seeds: times(2), actors: { readOnly } }, async ({ cluster, subjects, byRole }) => {
      const [owner, other] = await byRole();
      const task = await other.run(() => subjects.send('a', { follow }).count(50, 1000));
      await cluster.advance(5000 + 1000 * cluster.random());
      await cluster[end](owner);
      assert.equal(await other.run(() => subjects.result(task)), 'counted');
      assert.match(labels().join(), /^from 0,(?:aborted,)?from [1-9]\d?$/);
      assert.deepEqual(
        await other.run(() => eventsOf(subjects)),
        Array.from({ length: 50 }, (_, i) => i + 1),
      );
    }));

test('a shutdown hands a task over when it has saved its progress, and uses no attempt', () =>
  simulateActors(Report, { actors: { readOnly } }, async ({ cluster, subjects, byRole }) => {
    const [owner, other] = await byRole();
    const task = await other.run(() => subjects.send('a', { follow }).count(100, 1000));
    await cluster.advance(2500);
    await cluster.stop(owner);
    await cluster.until(() => runs.length === 3);
    assert.deepEqual(labels(), ['from 0', 'aborted', 'from 3']);
    assert.deepEqual(await other.run(() => sleep(100).then(() => subjects.status(task))), {
      status: 'running',
      attempts: 0,
      progress: 3,
    });
  }));

test('a task that is canceled from another instance is aborted, stores nothing more, and is not retried', () =>
  simulateActors(Report, { actors: { readOnly } }, async ({ cluster, subjects, byRole }) => {
    const [, other, third] = await byRole();
    const task = await other.run(() => subjects.send('a', { follow }).count(100));
    await cluster.advance(1000);
    await third.run(async () => {
      assert.ok(Number(Reflect.get(await subjects.status(task), 'progress')) > 3);
      assert.equal(await subjects.cancel(task), true);
      const events = await eventsOf(subjects);
      await sleep(20_000);
      assert.deepEqual(
        [labels(), await eventsOf(subjects), await subjects.parked()],
        [['from 0', 'aborted'], events, []],
      );
    });
  }));

test('a method follows and cancels a task of its own actor', () =>
  onOneNode(Report, { readOnly }, async (reports) => {
    const task = await reports.get('a').start();
    assert.match((await reports.status(task)).status, /^(?:waiting|running)$/);
    await sleep(500);
    assert.deepEqual([await reports.get('a').stop(), labels()], [true, ['from 0', 'aborted']]);
  }));

test('a task may run for as long as taskTimeoutMs says', () =>
  onOneNode(Report, { readOnly, taskTimeoutMs: 500_000, attemptsMax: 1 }, async (reports) => {
    const [short, long] = [
      await reports.send('a', { follow }).count(1, 400_000),
      await reports.send('b', { follow }).count(1, 600_000),
    ];
    assert.equal(await reports.result(short), 'counted');
    await assert.rejects(reports.result(long), { code: 'timeout' });
  }));

test('a task that emits without end fails, and a read-only call still cannot emit or save', () =>
  onOneNode(Report, { readOnly, attemptsMax: 1, eventsMax: 5 }, async (reports) => {
    await assert.rejects(reports.result(await reports.send('a', { follow }).flood()), { code: 'overloaded' });
    await assert.rejects(reports.get('a').count(1), { code: 'invalid_value' });
  }));

test('a discarded task frees its idempotency key', () =>
  onOneNode(Report, { readOnly, attemptsMax: 1 }, async (reports) => {
    const send = (): Promise<void> =>
      reports
        .send('a', { idempotencyKey: 'k' })
        .count(-1)
        .then(() => sleep(500));
    await send();
    await send();
    assert.equal(runs.length, 1);
    for (const parked of await reports.parked()) await reports.discard(parked);
    await send();
    assert.equal(runs.length, 2);
  }));

test('a key holds beyond its retention while a task or a delayed message with it waits', () =>
  simulateActors(Report, { nodes: 1, actors: { readOnly, attemptsMax: 1 } }, async ({ cluster, subjects }) => {
    const send = (delayMs: number): ReturnType<typeof subjects.send> =>
      subjects.send('a', { idempotencyKey: 'k', delayMs });
    await cluster.nodes[0].run(() => Promise.all([send(0).count(-1), send(0).double(1), send(20 * DAY_MS).double(1)]));
    await cluster.advance(30 * DAY_MS, { skip: true });
    await cluster.nodes[0].run(() => send(0).count(-1));
    await cluster.advance(1000);
    assert.deepEqual(labels().sort(), ['double 1', 'from 0']);
  }));
