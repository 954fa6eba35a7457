/**
 * Tests key listings: their cost when many callers list at once, and their results during faults and concurrent writes.
 */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import fc from 'fast-check';
import { AcceptorServer } from '../../../../kv/bucket/acceptor/acceptor-server.ts';
import { settleDisputes, type NewestCells } from '../../../../kv/bucket/disputes.ts';
import { Feed, Learner } from '../../../../kv/bucket/learner/learner.ts';
import { isDisputed, isReadable, writeKeysPage } from '../../../../kv/bucket/listing-pages.ts';
import { rangeOfPrefix, sortPrefixOf } from '../../../../kv/order.ts';
import { PrefixIndex, selectsOf, type Selector } from '../../../../kv/selector.ts';
import { kv, PaxosKV } from '../../../../kv/index.ts';
import { encodeKey } from '../../../../kv/key.ts';
import { currentScheduler } from '../../../../kv/calls/scheduler.ts';
import { NOTHING_HELD } from '../../../../kv/paxos/change.ts';
import type { Key, KeyedEntry } from '../../../../kv/paxos/messages.ts';
import { simulate } from '../../../../kv/tools/testing/index.ts';
import { CONCURRENT_LISTINGS_MAX } from '../../../../kv/bucket/list-keys.ts';
import { realEnv } from '../../../../runtime/env.ts';
import { atom, tuple } from '../../../../runtime/index.ts';
import { configOf } from '../../paxos/small-cluster.ts';
import { LONG_LEASE, withCluster } from '../../kit/in-process-cluster.ts';
import { SlowWorld } from '../../kit/slow-world.ts';

const BALLOT = { epoch: 1, round: 1, proposer: 1 };
const CELL = { live: true, once: true, value: null, created: BALLOT, bind: null, history: [], historyCut: BALLOT };
const short = fc.string({ unit: fc.constantFrom('a', 'b'), maxLength: 3 });
const shortKey = fc.oneof(
  short,
  fc.array(short, { maxLength: 3 }),
  fc.array(short, { maxLength: 3 }).map((all) => tuple(...all)),
);
const encoded = (term: unknown): Key => (encodeKey(term) as { value: Key }).value;
const entryOf = (key: Key): KeyedEntry => [
  key,
  { ...NOTHING_HELD, promised: BALLOT, acceptedAt: BALLOT, seen: null, cell: CELL },
];

test('an index of prefixes finds each prefix that selects a key, until that prefix is deleted', () =>
  fc.assert(
    fc.property(fc.array(shortKey), fc.array(shortKey, { minLength: 20, maxLength: 30 }), (some, starts) => {
      const keys = some.map(encoded);
      const index = new PrefixIndex<Selector>();
      const selectors = starts.map((start) => ({ kind: 'prefix', prefix: encoded(start) }) as const);
      for (const selector of selectors) index.add(selector, selector);
      for (const selector of selectors) {
        assert.ok(keys.filter(selectsOf(selector)).every((key) => index.candidates(key).includes(selector)));
        index.delete(selector, selector);
      }
      assert.deepEqual(
        keys.flatMap((key) => index.candidates(key)),
        [],
      );
    }),
  ));

test('a write is compared only with the watched prefixes that resemble its key', (t) => {
  const prefixes = Array.from({ length: 500 }, (_, i) => encoded(['room', i]));
  const feeds = prefixes.map((prefix) => new Feed({ kind: 'prefix', prefix }, 1, () => undefined));
  const mocks = feeds.map((feed) => t.mock.method(feed, 'selects').mock);
  const learned = new Learner(realEnv);
  for (const feed of feeds) learned.add(feed);
  for (const key of prefixes) learned.onPurged(key);
  assert.deepEqual(new Set(mocks.map((mock) => mock.callCount())), new Set([1]));
});

test('each of a thousand prefix watches receives the existing value', () =>
  withCluster(async (cluster) => {
    const [first] = await cluster.startSettledWith(LONG_LEASE, 1, 2, 3);
    await first?.node.run(async () => {
      const prefixes = Array.from({ length: 1000 }, (_, i) => `${i}/`);
      await Promise.all(prefixes.map((prefix) => PaxosKV.put(`${prefix}key`, 1, { timeoutMs: 60_000 })));
      const signal = AbortSignal.timeout(60_000);
      const events = await Promise.all(prefixes.map((prefix) => PaxosKV.watch({ prefix }, { signal }).next()));
      assert.deepEqual(new Set(events.map(({ value }) => value?.kind)), new Set(['value']));
    });
  }));

for (const nodes of [3, 5])
  test(`listings have all live keys and no deleted key during successive state transfers among ${nodes} members`, () =>
    simulate({ nodes, seeds: 3, latencyMs: [1, 20], storage: 'memory' }, async (cluster) => {
      const [n1, ...others] = cluster.nodes;
      const keys = Array.from({ length: 10 }, (_, i) => `k${i}`);
      await n1.run(() => Promise.all(keys.map((key, i) => (i < 5 ? PaxosKV.put(key, 1) : kv.set(key, 1)))));
      await n1.run(() => kv.set('ended', 1).then(() => kv.delete('ended')));
      const seen = new Set<string>();
      const stop = new AbortController();
      const listing = n1.run(async (self) => {
        while (!stop.signal.aborted) {
          seen.add((await PaxosKV.keys()).join());
          await self.receive({ timeoutMs: 1, otherwise: null });
        }
      });
      for (const other of others) {
        if (cluster.random() < 0.5) cluster.crash(other);
        else await cluster.stop(other);
        await cluster.restart(other);
      }
      stop.abort();
      await listing;
      assert.deepEqual([...seen], [keys.join()]);
    }));

test('an unresponsive member does not delay a listing', () =>
  simulate({ nodes: 3, seeds: 1, storage: 'memory' }, async (cluster) => {
    const [n1] = cluster.nodes;
    await n1.run(() => PaxosKV.put('k', 1));
    cluster.cut('n3');
    assert.deepEqual(await n1.run(() => PaxosKV.keys({ timeoutMs: 500 })), ['k']);
  }));

const RANGE = rangeOfPrefix(sortPrefixOf({ kind: 'prefix', prefix: encoded('k') }));
const partOf = (next: string, key: Key): Uint8Array => writeKeysPage({ next, entries: [entryOf(key)] });
const MALFORMED_PARTS: Readonly<Record<string, Uint8Array>> = {
  'cannot be read': partOf(RANGE.to, encoded('k')).subarray(0, -1),
  'has a malformed key': partOf(RANGE.to, `${encoded('k')}!`),
  'ends beyond the range': partOf(`${RANGE.to}z`, encoded('other')),
  'does not advance the cursor': partOf(RANGE.from, encoded('k')),
};

for (const [fault, wrong] of Object.entries(MALFORMED_PARTS))
  test(`a listing ignores a member whose reply ${fault}`, (t) =>
    simulate({ nodes: 3, seeds: 1, storage: 'memory' }, async (cluster) => {
      const [n1] = cluster.nodes;
      await n1.run(() => PaxosKV.put('k', 1));
      const call = AcceptorServer.call.bind(AcceptorServer) as (...args: unknown[]) => Promise<Uint8Array>;
      t.mock.method(AcceptorServer, 'call', async (to: unknown[], ...rest: unknown[]) => {
        const answer = await call(to, ...rest);
        return to[1] === atom('n3@127.0.0.1') ? wrong : answer;
      });
      assert.deepEqual(await n1.run(() => PaxosKV.keys({ prefix: 'k' })), ['k']);
      await cluster.until(() => cluster.story.join().includes('malformed key listing from n3@127.0.0.1'));
    }));

test('a listing does not omit a readable key whose delete only one member has accepted', () =>
  simulate({ nodes: 4, clusterSize: 3, seeds: 3, storage: 'memory' }, async (cluster) => {
    const [n1, n2] = cluster.nodes;
    await n1.run(() => kv.set('k', 1));
    for (const other of ['n2', 'n3']) cluster.cut(n1, other);
    await assert.rejects(
      n1.run(() => kv.delete('k', { timeoutMs: 1000 })),
      { code: 'unknown' },
    );
    const listed = await cluster.node('n4').run(() => PaxosKV.keys({ strict: true }));
    cluster.crash(n1);
    assert.deepEqual(listed, { ok: true, value: (await n2.run(() => kv.get('k'))) === null ? [] : ['k'] });
  }));

test('a listing does not report a key as deleted while the delete is on no disk', async (t) => {
  const world = new SlowWorld(1, 1, 3, { clusterSize: 3, storage: 'disk' });
  t.after(() => world.end());
  const run = <T>(fn: () => Promise<T>): Promise<T> | undefined => world.sites[0]?.quorate?.node.run(fn);
  await world.slowDownTo(1);
  await world.settled(run(() => kv.set('k', 1)));
  await world.run(world.nowMs + 500);
  for (const site of world.sites) site.diskBackMs = world.nowMs + 60_000;
  run(() => kv.delete('k'))?.catch(() => undefined);
  for (const afterMs of [100, 20_000]) {
    await world.run(world.nowMs + afterMs);
    assert.equal((await world.settled(run(() => PaxosKV.keys({ strict: true }))))?.ok, false);
  }
});

test('a listing keeps a key whose delete is retried repeatedly without being chosen', () =>
  simulate({ nodes: 1, seeds: 1, storage: 'memory' }, ({ nodes: [n1] }) =>
    n1.run(async () => {
      await kv.set('k', 1);
      const checked = encodeKey('k');
      assert.ok(checked.ok);
      let round = 0;
      const listNewest = (): NewestCells => [[checked.value, { ...CELL, live: false }, { ...BALLOT, round: ++round }]];
      const cells = await settleDisputes(currentScheduler(), 'PaxosKV', listNewest(), () =>
        Promise.resolve(listNewest()),
      );
      assert.equal(cells?.[0]?.[1].live, true);
    }),
  ));

test('a listing does not contend with writes that are in flight', () =>
  simulate({ nodes: 3, seeds: 1, latencyMs: [1, 15], storage: 'memory' }, async (cluster) => {
    const [n1, n2, n3] = cluster.nodes;
    const stop = new AbortController();
    const flip = async (_: unknown, key: number): Promise<void> => {
      while (!stop.signal.aborted)
        await kv
          .set(key, 1)
          .then(() => kv.delete(key))
          .catch(() => undefined);
    };
    const writers = [n1, n2].map((node) => node.run(() => Promise.all(Array.from({ length: 10 }, flip))));
    const sinceMs = cluster.now.getTime();
    // The sample is large because the mean of a few dozen listings varies by half from seed to seed.
    for (let i = 0; i < 200; i++) await n3.run(() => PaxosKV.keys());
    const eachMs = (cluster.now.getTime() - sinceMs) / 200;
    stop.abort();
    await Promise.all(writers);
    assert.ok(eachMs < 150, `the duration is above the limit: ${eachMs} ms`);
  }));

test('a listing with too short a timeout rejects instead of returning no keys', () =>
  simulate({ nodes: 3, seeds: 1, latencyMs: [10, 20], storage: 'memory' }, async ({ nodes: [n1] }) => {
    await assert.rejects(
      n1.run(() => PaxosKV.keys({ timeoutMs: 5 })),
      { code: 'timeout' },
    );
  }));

test('a listing disputes a fast value that some members lack, and at first a value that a member may have purged', () => {
  const config = configOf(3);
  const fast = { ...NOTHING_HELD, fast: true, acceptedAt: BALLOT, acceptedEpoch: 1, cell: CELL };
  const chosen = { ...fast, fast: false, chosen: true };
  const disputes = (newest: typeof fast, ...others: (typeof NOTHING_HELD)[]): boolean[] =>
    [false, true].map((isAgain) => isDisputed(newest, [newest, ...others], config, isAgain));
  assert.deepEqual(disputes(fast, fast), [true, true]);
  assert.deepEqual(disputes(fast, fast, fast), [false, false]);
  assert.deepEqual(disputes(chosen, NOTHING_HELD), [true, false]);
  assert.deepEqual(disputes(chosen, chosen, NOTHING_HELD), [false, false]);
});

test('a listing uses the start of a value only if a quorum holds it and one member knows that it is chosen', () => {
  const accepted = { ...NOTHING_HELD, acceptedAt: BALLOT, acceptedEpoch: 1, cell: CELL };
  const chosen = { ...accepted, chosen: true };
  const older = { ...chosen, acceptedAt: { ...BALLOT, round: BALLOT.round - 1 } };
  const replies = [
    [accepted, chosen],
    [accepted, accepted, accepted],
    [chosen, NOTHING_HELD],
    [accepted, accepted, older],
  ];
  assert.deepEqual(
    replies.map((held) => isReadable(accepted, held, configOf(3))),
    [true, false, false, false],
  );
});

test('the number of concurrent listing requests to a member is limited, however many watches start', (t) =>
  simulate({ nodes: 1, storage: 'memory' }, ({ nodes: [n1] }) =>
    n1.run(async () => {
      // The prefixes differ because watches of the same prefix share one request.
      const prefixes = Array.from({ length: 2 * CONCURRENT_LISTINGS_MAX }, (_, i) => `${i}/`);
      await Promise.all(prefixes.map((key) => PaxosKV.put(key, 1)));
      const call = AcceptorServer.call.bind(AcceptorServer) as (...args: unknown[]) => Promise<unknown>;
      let [open, most] = [0, 0];
      t.mock.method(AcceptorServer, 'call', async (...args: unknown[]) => {
        most = Math.max(most, ++open);
        await new Promise((resolve) => setTimeout(resolve, 100));
        return call(...args).finally(() => open--);
      });
      await Promise.all(prefixes.map((prefix) => PaxosKV.watch({ prefix }).next()));
      assert.equal(most, CONCURRENT_LISTINGS_MAX);
    }),
  ));

test('excess listings time out instead of returning no keys, and do not delay later listings', (t) =>
  simulate({ nodes: 1, storage: 'memory' }, ({ nodes: [n1] }) =>
    n1.run(async () => {
      await PaxosKV.put('key', 1);
      const call = AcceptorServer.call.bind(AcceptorServer) as (...args: unknown[]) => Promise<unknown>;
      let open = 0;
      t.mock.method(AcceptorServer, 'call', async (...args: unknown[]) => {
        await new Promise((resolve) => setTimeout(resolve, 7 * ++open));
        return call(...args).finally(() => open--);
      });
      const list = (): Promise<unknown> => PaxosKV.keys().then(String, (error: NodeJS.ErrnoException) => error.code);
      const lists = await Promise.all(Array.from({ length: 8 * CONCURRENT_LISTINGS_MAX }, list));
      assert.deepEqual(new Set(lists), new Set(['key', 'timeout']));
      assert.equal(await list(), 'key');
    }),
  ));

for (const [member, lists] of [
  ['n1', 1],
  ['n2', 2],
] as const)
  test(`a listing asks again if its own member does not reply, or if a member replies only to others (${member})`, (t) =>
    simulate({ nodes: 2, storage: 'memory' }, ({ nodes: [n1] }) =>
      n1.run(async () => {
        await PaxosKV.put('key', 1);
        const call = AcceptorServer.call.bind(AcceptorServer) as (...args: unknown[]) => Promise<unknown>;
        const unresponsive = [n1.quorate.node.spawn((self) => self.receive(() => false))];
        t.mock.method(AcceptorServer, 'call', (to: unknown, ...rest: unknown[]) =>
          call(String(to).includes(`${member}@`) ? (unresponsive.pop() ?? to) : to, ...rest),
        );
        for (const keys of await Promise.all(Array.from({ length: lists }, () => PaxosKV.keys())))
          assert.deepEqual(keys, ['key']);
        assert.equal(unresponsive.length, 0);
      }),
    ));
