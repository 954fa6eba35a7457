/** The dashboard's pure functions: formatting, rates, merged events, size estimates and the query cache. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import type { ClusterResponse, NodeEvent, NodeReport, ObservedNode } from '../../../../kv/tools/dashboard/api-types.ts';
import { EventLog } from '../../../../kv/tools/dashboard/event-log.ts';
import { QueryCache } from '../../../../kv/tools/dashboard/query-cache.ts';
import { searchPage, type Source } from '../../../../kv/tools/dashboard/search.ts';
import { sizeOf } from '../../../../kv/tools/dashboard/size-of.ts';
import { bytes, count, duration, millis, shortNames, when } from '../../../../kv/tools/dashboard/page/format.ts';
import { History, quantile } from '../../../../kv/tools/dashboard/page/history.ts';
import { linkTo, readRoute } from '../../../../kv/tools/dashboard/page/route.ts';
import { mergeEvents } from '../../../../kv/tools/dashboard/page/merge-events.ts';
import { realEnv } from '../../../../runtime/env.ts';
import type { LocalNode } from '../../../../runtime/index.ts';

test('numbers, sizes and times are formatted with their units', () => {
  assert.deepEqual([count(48_210), count(2.34), count(0)], ['48,210', '2.3', '0']);
  assert.deepEqual([bytes(12), bytes(1900), bytes(52_000_000)], ['12 B', '1.9 kB', '52 MB']);
  assert.deepEqual([millis(0), millis(0.4), millis(74.2), millis(3700)], ['0 ms', '0.40 ms', '74 ms', '3.7 s']);
  assert.deepEqual(
    [duration(400), duration(252_000), duration(1e7), duration(2e8)],
    ['0 s', '4 min 12 s', '2 h 46 min', '2 d 7 h'],
  );
});

test('common cron expressions are described in English, and others are shown unchanged', () => {
  const cases: readonly (readonly [string | number, string])[] = [
    ['0 6 * * *', 'every day at 06:00'],
    ['*/5 * * * *', 'every 5 minutes'],
    ['30 8 * * 1-5', 'Monday to Friday at 08:30'],
    ['0 0 12 * * 0', 'every Sunday at 12:00'],
    ['15 * * * *', 'every hour, at :15'],
    [3000, 'every 3 s'],
    ['0 6 1 * *', '0 6 1 * *'],
    ['*/4 * * * * *', '*/4 * * * * *'],
    ['0 6 * 1 *', '0 6 * 1 *'],
    ['@daily', '@daily'],
  ];
  for (const [given, expected] of cases) assert.equal(when(given), expected);
});

test('the short name of a node is the part that makes it unique', () => {
  const names = shortNames(['n1@h', 'n2@h', 'app@10.0.0.1', 'app@10.0.0.2', 'web@h', 'web@x']);
  assert.deepEqual([...names.values()], ['n1', 'n2', '10.0.0.1', '10.0.0.2', 'web@h', 'x']);
});

test('long node names are shortened in the middle', () => {
  const names = ['payments-eu-central-1@h', 'web-frontend-7d9f8c6b5-20@h', 'web-frontend-7d9f8c6b5-21@h'];
  assert.deepEqual(
    [...shortNames(names).values()],
    ['payments-eu-central-1', 'web-fron…-7d9f8c6b5-20', 'web-fron…-7d9f8c6b5-21'],
  );
});

test('a link restores the view and its parameters', () => {
  const chosen = { find: 'a & b', key: 'x=y' };
  assert.deepEqual(readRoute(linkTo('store', chosen)), { view: 'store', chosen });
  assert.deepEqual(readRoute('#nothing'), { view: 'cluster', chosen: {} });
});

test('a quantile is interpolated between the bounds of the histogram', () => {
  const bounds = [1, 10, 100];
  assert.equal(quantile([], bounds, 0.5), null);
  assert.equal(quantile([10, 0, 0, 0], bounds, 0.5), 0.5);
  assert.equal(quantile([98, 0, 2, 0], bounds, 0.99), 55);
  assert.equal(quantile([0, 0, 0, 4], bounds, 0.5), 150);
});

function answer(nowAtMs: number, counts: number, busyMs: number): ClusterResponse {
  const operations = [{ kind: 'put', count: counts, failed: 0, totalMs: 0, durations: [counts] }];
  const threads = [{ thread: 0, processes: 1, heapUsedBytes: 5, busyMs, loopDelayMs: 1 }];
  const report = {
    nowAtMs,
    threads,
    peers: [],
    actorTypes: [],
    buckets: [{ bucket: 'b', operations }],
  } as unknown as NodeReport;
  const nodes = [{ node: 'n1', report, failure: null, reportedAtMs: nowAtMs }];
  return { nowAtMs, nodes, boundsMs: [1] } as unknown as ClusterResponse;
}

test('rates are computed from counters, and a restart of a node does not make them negative', () => {
  const history = new History();
  for (const [atMs, counts, busyMs] of [
    [0, 100, 0],
    [2000, 120, 500],
    [2000, 120, 500],
    [4000, 5, 500],
  ] as const)
    history.add(answer(atMs, counts, busyMs));
  const rates = history.samples.map((one) => one.rates?.put);
  // A repeated report keeps the previous rate instead of yielding 0.
  assert.deepEqual(rates, [undefined, 10, 10, 0]);
  assert.deepEqual(
    history.samples.map(({ busy }) => busy['n1']),
    [undefined, 0.25, 0.25, 0],
  );
});

function line(kind: NodeEvent['kind'], subject: string, atMs: number, text = ''): NodeEvent {
  const blank = { isError: true, times: 1, stack: [], causes: [], supervisor: null, child: null, durationMs: null };
  return { ...blank, kind, subject, atMs, text, number: atMs };
}

const node = (name: string, ...events: NodeEvent[]): ObservedNode =>
  ({ node: name, report: { events }, failure: null, reportedAtMs: 0 }) as unknown as ObservedNode;

test('a node loss that two nodes report is one event, and so are the repeated crashes of a process', () => {
  const crashes = [1, 2, 3].map((i) => line('crash', 'mailer', i * 60_000, 'refused'));
  const merged = mergeEvents(
    [
      node(
        'n1',
        line('down', 'n3', 500_000, 'reset'),
        ...crashes,
        line('child', 'billing', 180_100, 'exited: refused'),
      ),
      node('n2', line('down', 'n3', 500_900, 'closed'), line('down', 'n3', 900_000, 'closed')),
    ],
    10,
  );
  assert.deepEqual(
    merged.map(({ kind, subject, times }) => [kind, subject, times]),
    [
      ['down', 'n3', 1],
      ['down', 'n3', 1],
      ['crash', 'mailer', 3],
    ],
  );
});

test('a summary of stalls shows the worst one, and a stall in progress is listed separately', () => {
  const begin = (atMs: number): NodeEvent => line('stall', 'thread 0', atMs);
  const stall = (atMs: number, durationMs: number): NodeEvent[] => [
    begin(atMs),
    { ...begin(atMs + durationMs), durationMs },
  ];
  const n1 = node('n1', ...stall(0, 600), ...stall(60_000, 4000), ...stall(120_000, 700), begin(180_000));
  const summary = (...nodes: ObservedNode[]): unknown[] =>
    mergeEvents(nodes, 10).map((one) => [one.node, one.atMs, one.durationMs, one.times]);
  assert.deepEqual(summary(n1), [
    ['n1', 180_000, null, 1],
    ['n1', 120_700, 4000, 3],
  ]);
  assert.deepEqual(summary(n1, node('n2', ...stall(110_000, 9000)))[1], ['n2', 120_700, 9000, 4]);
});

test('the size of a large state is estimated closely, without calling getters', () => {
  assert.ok(Math.abs(sizeOf('x'.repeat(1e6)) - 1e6) < 100);
  const rows = Array.from({ length: 10_000 }, (_, i) => ({ id: i, name: 'somebody' }));
  const size = sizeOf(rows);
  assert.ok(size > 5e5 && size < 2e6, String(size));
  const trap = Object.defineProperty({}, 'x', { get: () => assert.fail('run'), enumerable: true });
  assert.ok(sizeOf(trap) > 0);
  const circle: unknown[] = [];
  circle.push(circle);
  assert.ok(sizeOf(circle) > 0);
  const { proxy, revoke } = Proxy.revocable({}, {});
  revoke();
  assert.ok(sizeOf({ proxy }) > 0);
});

test('the size of a large dictionary is cached between calls', () => {
  const dictionary = Object.fromEntries(Array.from({ length: 20_000 }, (_, i) => [`key ${i}`, i]));
  const before = sizeOf(dictionary);
  dictionary['one more'] = 1;
  assert.equal(sizeOf(dictionary), before);
  assert.ok(Array.from({ length: 60 }, () => sizeOf(dictionary)).some((size) => size > before));
});

test('concurrent callers share one query, and a failed query is not cached', async () => {
  const cache = new QueryCache(realEnv, 10_000);
  let runs = 0;
  const query = async (): Promise<number> => (runs += 1);
  const get = async (name: string): Promise<number> => (await cache.get(name, query)).value;
  assert.deepEqual(await Promise.all([get('a'), get('a'), get('b')]), [1, 1, 2]);
  assert.equal(await get('a'), 1);
  await assert.rejects(cache.get('c', () => Promise.reject(new Error('no'))));
  assert.equal(await get('c'), 3);
});

test('an outage does not count as the cost of a query, and a cached result keeps its time', async () => {
  let nowMs = 0;
  const cache = new QueryCache({ ...realEnv, now: () => nowMs }, 900);
  const timeAfter = async (pauseMs: number, tookMs: number): Promise<number> => {
    nowMs += pauseMs;
    return (await cache.get('locks', async () => (nowMs += tookMs))).atMs;
  };
  assert.equal(await timeAfter(0, 10), 0);
  assert.equal(await timeAfter(990, 6000), 1000);
  assert.equal(await timeAfter(1000, 500), 8000);
  // Two slow runs in a row are the query's own cost.
  assert.equal(await timeAfter(4000, 500), 8000);
  assert.equal(await timeAfter(1000, 500), 13_500);
});

test('a flood of events pushes out only events from its own source', () => {
  const log = new EventLog({} as LocalNode, () => 0);
  for (const place of ['front', 'back', 'back'])
    log.add({ kind: 'crash', subject: 'printer', text: 'no', stack: [place] });
  log.add({ kind: 'log', subject: 'store_unavailable', text: 'down' });
  for (let i = 0; i < 330; i++) {
    log.add({ kind: 'log', subject: 'actor_message_failed', text: `message ${i}` });
    log.add({ kind: 'crash', subject: 'mailer', text: `mail ${i}` });
    log.add({ kind: 'down', subject: `node ${i}`, text: 'closed' });
  }
  assert.deepEqual(
    log.events.slice(0, 3).map(({ text, stack, times }) => [text, ...stack, times]),
    [
      ['no', 'front', 1],
      ['no', 'back', 2],
      ['down', 1],
    ],
  );
  assert.equal(log.events.length, 3 + 10 + 10 + 100);
});

test('a search finds a prefix among a million keys at once, and every other match exactly once', async () => {
  let reads = 0;
  const among = (count: number): Source<null> =>
    async function* ({ prefix = '', after }) {
      const first = typeof after === 'string' ? Number(after) + 1 : Number(prefix.padEnd(6, '0'));
      for (let i = first; i < count && String(i).padStart(6, '0').startsWith(prefix); i++, reads++)
        yield [String(i).padStart(6, '0'), null];
    };
  const { shown, next } = await searchPage({ find: '987654', cursor: '' }, among(1_000_000));
  assert.deepEqual([shown, next !== null, reads < 6000], [[['987654', null]], true, true]);

  const found: unknown[] = [];
  for (let cursor: string | null = ''; cursor !== null;) {
    const page: Awaited<ReturnType<typeof searchPage>> = await searchPage({ find: '011', cursor }, among(12_000));
    found.push(...page.shown.map(([key]) => key));
    cursor = page.next;
  }
  const all = Array.from({ length: 12_000 }, (_, i) => String(i).padStart(6, '0'));
  assert.deepEqual(
    found.toSorted(),
    all.filter((key) => key.includes('011')),
  );
});

test('objects in a cycle are counted once', () => {
  const players: object[] = [];
  for (let i = 0; i < 8; i++) players.push({ players });
  assert.ok(sizeOf(players) < 1000);
});
