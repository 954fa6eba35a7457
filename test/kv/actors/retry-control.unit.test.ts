/** The attempt number, the option `retry`, jitter, and the method that hears of a parked message. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { Actor, type ActorFailure, type ParkedMessage } from '../../../kv/index.ts';
import { times } from '../../kit/soak.ts';
import { sleep } from '../coordination/singletons/kit.ts';
import { assertBackoff, keysUpTo, labels, onOneNode, recordRun, runs, simulateActors, simulated } from './kit.ts';

class HttpError extends Error {
  readonly headers = new Headers({ 'retry-after': '30' });
  readonly status: number;

  constructor(status: number) {
    super(`Status ${status}`);
    this.status = status;
  }
}

class Sender extends Actor {
  declare attempt: number;
  state = { parked: [] as unknown[] };

  post(...statuses: number[]): void {
    recordRun(String(this.attempt), this.callId);
    const status = statuses[this.attempt - 1];
    if (status !== undefined) throw new HttpError(status);
  }

  async postAsTask(...statuses: number[]): Promise<void> {
    await sleep(1);
    this.post(...statuses);
  }

  postLater(...statuses: number[]): void {
    this.after('post', 1, 'post', ...statuses);
  }

  noteParked({ method, args, error, attempts }: ParkedMessage): void {
    this.state.parked.push([method, args, (error as Error).message, attempts]);
  }

  async drop(parked: ParkedMessage): Promise<void> {
    await simulated<Sender>().discard(parked);
  }

  fail(): void {
    throw new Error('The reaction has failed');
  }
}

const retry = (error: unknown): number | 'park' | undefined => {
  if (!(error instanceof HttpError) || error.status === 500) return undefined;
  return error.status === 410 ? 'park' : 1000 * Number(error.headers.get('retry-after'));
};
const OPTIONS = { retry, readOnly: ['postAsTask'], onParked: 'noteParked' } as const;

for (const [kind, method] of [
  ['message', 'post'],
  ['task', 'postAsTask'],
  ['timer', 'postLater'],
] as const) {
  test(`a ${kind} knows its attempt, and waits for as long as its error says`, () =>
    onOneNode(Sender, OPTIONS, async (senders) => {
      await senders.send('a')[method](429, 500);
      await sleep(40_000);
      assert.deepEqual(labels(), ['1', '2', '3']);
      assert.equal(Math.round(((runs[1]?.atMs ?? 0) - (runs[0]?.atMs ?? 0)) / 100), 300);
      assertBackoff(runs.slice(1), [2000]);
    }));

  test(`a final failure parks a ${kind} at once, and its actor hears of that once`, () =>
    onOneNode(Sender, OPTIONS, async (senders) => {
      await senders.send('a')[method](410);
      await sleep(20_000);
      assert.deepEqual(labels(), ['1']);
      assert.deepEqual(await senders.peek('a'), {
        parked: [[kind === 'task' ? method : 'post', [410], 'Status 410', 1]],
      });
      const [parked] = await senders.parked();
      assert.equal(await senders.retry(parked as ParkedMessage), true);
      await sleep(1000);
      assert.deepEqual(labels(), ['1', '1']);
    }));
}

test('attemptsMax also ends the attempts whose delay the error dictates', () => {
  const failures: ActorFailure[] = [];
  return onOneNode(Sender, { attemptsMax: 2, retry: (_, failure) => (failures.push(failure), 5) }, async (senders) => {
    await senders.send('a').post(429, 429, 429);
    await sleep(1000);
    assert.deepEqual([labels(), (await senders.parked()).length], [['1', '2'], 1]);
    assert.deepEqual(failures, [{ key: 'a', method: 'post', attempt: 1 }]);
  });
});

for (const [name, broken] of Object.entries({
  throws: (): never => assert.fail('broken'),
  'returns a timestamp': (): number => Date.now(),
  'is async': (): Promise<never> => Promise.reject(new Error('broken')),
}))
  test(`a retry function that ${name} is logged, and the usual backoff applies`, () =>
    onOneNode(Sender, { retry: broken as never }, async (senders, { log }) => {
      await senders.send('a').post(500);
      await sleep(2000);
      assertBackoff(runs, [1000]);
      assert.ok(log.has('actor_option_failed', { option: 'retry' }));
    }));

test('messages that have failed together do not run again together', () =>
  onOneNode(Sender, {}, async (senders) => {
    await Promise.all(keysUpTo(50).map((key) => senders.send(key).post(500)));
    await sleep(2000);
    const times = runs.filter(({ label }) => label === '2').map(({ atMs }) => atMs);
    assert.equal(times.length, 50);
    assert.ok(Math.max(...times) - Math.min(...times) > 150);
  }));

test('a timer backs off after attemptsMax, whatever its error says', () =>
  onOneNode(Sender, { attemptsMax: 3, retry: () => 50 }, async (senders) => {
    await senders.get('a').postLater(...keysUpTo(20).map(() => 429));
    await sleep(5000);
    assert.deepEqual(labels(), ['1', '2', '3', '4']);
  }));

test('the reaction may discard its message, so that the later ones run', () =>
  onOneNode(Sender, { attemptsMax: 1, onParked: 'drop' }, async (senders) => {
    await Promise.all([senders.send('a').post(500), senders.send('a').post()]);
    await sleep(1000);
    assert.deepEqual([runs.length, await senders.parked()], [2, []]);
  }));

test('a reaction that fails is parked without a further reaction', () =>
  onOneNode(Sender, { attemptsMax: 1, onParked: 'fail' }, async (senders) => {
    await senders.send('a').post(500);
    await sleep(10_000);
    assert.deepEqual((await senders.parked()).map(({ method }) => method).sort(), ['fail', 'post']);
  }));

test('the reaction runs once although the host crashes directly after the failure', () =>
  simulateActors(Sender, { seeds: times(4), actors: OPTIONS }, async ({ cluster, subjects, byRole }) => {
    const [owner, other] = await byRole();
    await other.run(() => subjects.send('a').post(410));
    await cluster.until(() => runs.length > 0);
    await cluster.advance(30 * cluster.random());
    cluster.crash(owner);
    await cluster.advance(30_000);
    assert.equal((await other.run(() => subjects.peek('a')))?.parked.length, 1);
  }));
