/** The webhook example on three OS processes and Postgres, judged by the requests that reach a receiver. */
import assert from 'node:assert/strict';
import { once } from 'node:events';
import { createServer, type ServerResponse } from 'node:http';
import type { AddressInfo } from 'node:net';
import { test, type TestContext } from 'node:test';
import { skipWithoutPostgres } from '../kit/postgres.ts';
import { until } from '../kit/wait.ts';
import { startInstances, type Instance } from './instances.ts';

const RATE_PER_SECOND = 20;
/** The rate limits when requests start. On a busy machine, some arrive several hundred milliseconds late. */
const ARRIVALS_PER_SECOND_MAX = 30;
const BACKLOG = 200;
const LARGE = Array.from({ length: 24 }, (_, i) => `/large/e${i}`);
const skip = skipWithoutPostgres();

interface Arrival {
  readonly path: string;
  readonly id: string;
  readonly attempt: number;
  readonly sentMs: number;
  readonly atMs: number;
}

interface Receiver {
  readonly url: string;
  readonly arrivals: Arrival[];
  answer(response: ServerResponse, arrival: Arrival): void;
  at(path: string): Arrival[];
}

async function startReceiver(context: TestContext): Promise<Receiver> {
  const server = createServer(({ url: path = '', headers }, response) => {
    const [id, attempt] = [String(headers['webhook-id']), Number(headers['webhook-attempt'])];
    const arrival = {
      path,
      id,
      attempt,
      sentMs: Date.parse(String(headers['webhook-sent-at'])),
      atMs: performance.now(),
    };
    receiver.arrivals.push(arrival);
    receiver.answer(response, arrival);
  });
  await once(server.listen(0, '127.0.0.1'), 'listening');
  context.after(() => server.close().closeAllConnections());
  const receiver: Receiver = {
    url: `http://127.0.0.1:${(server.address() as AddressInfo).port}`,
    arrivals: [],
    answer: (response) => response.end(),
    at: (path) => receiver.arrivals.filter((arrival) => arrival.path === path),
  };
  return receiver;
}

async function request({ url }: Instance, method: string, path: string): Promise<string> {
  const response = await fetch(url + path, { method });
  const body = await response.text();
  assert.ok(response.ok, `${method} ${path}: ${response.status} ${body}`);
  return body;
}

const register = (instance: Instance, receiver: Receiver, path: string): Promise<string> =>
  request(instance, 'PUT', `${path}?url=${receiver.url}${path}`);

async function statesOf(instance: Instance, tenant: string): Promise<{ delivered: number; problem: string | null }[]> {
  const listed = JSON.parse(await request(instance, 'GET', `/${tenant}`)) as { state: never }[];
  return listed.map(({ state }) => state);
}

const idsOf = (arrivals: readonly Arrival[]): string[] => arrivals.map(({ id }) => id);

/** An event may be repeated, but only before the next event of its endpoint. */
const withoutRepeats = (ids: readonly string[]): string[] => ids.filter((id, i) => id !== ids[i - 1]);

function busiestSecond(times: readonly number[]): number {
  return Math.max(...times.map((from) => times.filter((atMs) => atMs >= from && atMs < from + 1000).length));
}

function assertRate(arrivals: readonly Pick<Arrival, 'sentMs' | 'atMs'>[]): void {
  const sent = busiestSecond(arrivals.map(({ sentMs }) => sentMs));
  const arrived = busiestSecond(arrivals.map(({ atMs }) => atMs));
  assert.ok(sent > 0 && sent <= RATE_PER_SECOND, `${sent} requests were sent within one second`);
  assert.ok(arrived <= ARRIVALS_PER_SECOND_MAX, `${arrived} requests arrived within one second`);
}

/** An event waits longer if its actor is just moving to a restarted instance, so the tight bound is on the median. */
function assertTurns(waits: readonly number[]): void {
  const median = waits.toSorted((a, b) => a - b)[Math.floor(waits.length / 2)] as number;
  assert.ok(median <= 10 && Math.max(...waits) < BACKLOG / 2, `The small tenant waited for ${waits.join()} requests`);
}

test('the checkers notice an event out of order, a burst and a starved tenant', () => {
  assert.deepEqual(withoutRepeats(['1', '1', '2', '1']), ['1', '2', '1']);
  assert.throws(() => assertRate(Array.from({ length: 21 }, (_, i) => ({ sentMs: 500 + 49 * i, atMs: 100 * i }))));
  assert.throws(() => assertRate(Array.from({ length: 31 }, (_, i) => ({ sentMs: 100 * i, atMs: i }))));
  for (const waits of [
    [0, 24, 24],
    [0, 0, BACKLOG],
  ])
    assert.throws(() => assertTurns(waits));
});

test('webhooks keep their order, rate and turns through a rolling deploy and a kill -9', { skip }, async (context) => {
  const [instances, receiver] = [await startInstances(context, 'webhooks', 'serve'), await startReceiver(context)];
  const [first, second] = instances;
  const { arrivals } = receiver;
  for (const path of [...LARGE, '/small/e']) await register(first, receiver, path);
  const published = { large: [] as string[], small: [] as string[] };
  const publish = (instance: Instance, tenant: 'large' | 'small'): Promise<string> => {
    const id = String(published[tenant].length);
    published[tenant].push(id);
    return request(instance, 'POST', `/${tenant}/${id}`);
  };
  const backlog = (): number =>
    LARGE.reduce((sum, path) => sum + published.large.length - new Set(idsOf(receiver.at(path))).size, 0);
  const fillBacklog = async (instance: Instance): Promise<void> => {
    while (backlog() < BACKLOG) await publish(instance, 'large');
  };
  /** For each event of the small tenant, the number of requests that arrived while it waited. */
  const waits: number[] = [];
  const overtake = async (instance: Instance): Promise<void> => {
    await fillBacklog(instance);
    await publish(instance, 'small');
    const before = arrivals.length;
    const isLatest = ({ path, id }: Arrival): boolean => path === '/small/e' && id === published.small.at(-1);
    await until(() => arrivals.some(isLatest));
    waits.push(arrivals.findIndex(isLatest) - before);
  };

  for (const instance of instances) {
    await overtake(instance);
    await instance.stop('SIGTERM');
    await instance.start();
  }
  await overtake(first);
  for (const path of LARGE) assert.deepEqual(idsOf(receiver.at(path)), withoutRepeats(idsOf(receiver.at(path))));

  // The receiver withholds its answers, so that every endpoint has a request in flight when an instance dies.
  const held = new Map<string, ServerResponse>();
  receiver.answer = (response, { path }) => held.set(path, response);
  await until(() => LARGE.every((path) => held.has(path)));
  await second.stop('SIGKILL');
  await until(() => [...held.values()].some(({ destroyed }) => destroyed));
  const broken = LARGE.filter((path) => held.get(path)?.destroyed);
  receiver.answer = (response) => response.end();
  for (const response of held.values()) response.end();
  await until(
    () => backlog() === 0,
    () => `${backlog()} more deliveries`,
  );
  await second.start();
  await overtake(second);
  await until(() => backlog() === 0);

  for (const path of LARGE) assert.deepEqual(withoutRepeats(idsOf(receiver.at(path))), published.large, path);
  for (const path of broken) assert.ok(receiver.at(path).length > published.large.length, `${path} got no repeat`);
  assert.deepEqual(withoutRepeats(idsOf(receiver.at('/small/e'))), published.small);
  const isCountedOnce = ({ delivered }: { delivered: number }): boolean => delivered === published.large.length;
  await until(async () => (await statesOf(second, 'large')).every(isCountedOnce));
  assertRate(arrivals);
  assertTurns(waits);
});

test('Retry-After delays an event, 410 parks it, and an erased tenant gets nothing more', { skip }, async (context) => {
  const [instances, receiver] = [await startInstances(context, 'webhooks', 'serve'), await startReceiver(context)];
  const [first, second, third] = instances;
  let isGone = true;
  receiver.answer = (response, { path, id, attempt }) => {
    if (path === '/busy/e' && id === 'a' && attempt === 1) response.writeHead(429, { 'retry-after': '3' });
    if (path === '/gone/e' && isGone) response.writeHead(410);
    if (path === '/erased/e' && id !== 'c') response.writeHead(503, { 'retry-after': '1' });
    response.end();
  };
  for (const tenant of ['erased', 'gone', 'busy']) {
    await register(first, receiver, `/${tenant}/e`);
    for (const id of ['a', 'b', 'a']) await request(second, 'POST', `/${tenant}/${id}`);
    await until(() => receiver.at(`/${tenant}/e`).length > 0);
    if (tenant === 'erased') await request(third, 'DELETE', '/erased');
  }
  const beforeErasure = receiver.at('/erased/e').length;

  await until(() => receiver.at('/busy/e').length === 3);
  const [refused, retried] = receiver.at('/busy/e') as [Arrival, Arrival];
  assert.deepEqual([idsOf(receiver.at('/busy/e')), retried.attempt], [['a', 'a', 'b'], 2]);
  assert.ok(retried.atMs - refused.atMs >= 3000);

  await until(async () => (await statesOf(third, 'gone'))[0]?.problem?.includes('410') === true);
  assert.deepEqual(idsOf(receiver.at('/gone/e')), ['a']);
  isGone = false;
  await register(third, receiver, '/gone/e');
  await until(async () => (await statesOf(first, 'gone'))[0]?.delivered === 2);
  assert.deepEqual(idsOf(receiver.at('/gone/e')), ['a', 'a', 'b']);

  // An event that had survived the erasure would be delivered before a later event of the same endpoint.
  assert.deepEqual(await statesOf(first, 'erased'), []);
  await register(first, receiver, '/erased/e');
  await request(second, 'POST', '/erased/c');
  await until(() => receiver.at('/erased/e').length > beforeErasure);
  assert.deepEqual(idsOf(receiver.at('/erased/e').slice(beforeErasure)), ['c']);

  for (const path of ['/', '/a/b/c', '/a/b', '/a/b?url=http:', '/a/b?url=text'])
    assert.equal((await fetch(first.url + path, { method: 'PUT' })).status, 400, path);
});
