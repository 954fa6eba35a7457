/**
 * Tests many concurrent changes of one key from a thread that does not run the bucket, which by default includes the
 * main thread.
 */
import assert from 'node:assert/strict';
import { getEventListeners } from 'node:events';
import { test, type TestContext } from 'node:test';
import { kv, startQuorate, Versions, type Quorate, type StoreError } from '../../../../kv/index.ts';
import { atom, tuple } from '../../../../runtime/index.ts';
import { freePort } from '../../../kit/ports.ts';
import { eventually, withCluster } from '../../kit/in-process-cluster.ts';
import { kvOf } from '../../kit/bind-to-node.ts';

const add = (count: number | null): number => (count ?? 0) + 1;
const times = <T>(length: number, one: () => Promise<T>): Promise<T[]> => Promise.all(Array.from({ length }, one));
const codeOf = ({ code, outcome }: StoreError): string => `${code} ${outcome}`;
const LONG_TIMEOUT = { timeoutMs: 60_000 };

async function start(t: TestContext, ...numbers: number[]): Promise<[Quorate, ...Quorate[]]> {
  const peers = numbers.map((number) => `n${number}@127.0.0.1`);
  const common = { cookie: 'secret', epmd: { port: await freePort() }, peers, clusterSize: peers.length };
  const nodes: Quorate[] = [];
  t.after(() => Promise.all(nodes.map((node) => node.stop())));
  for (const name of peers)
    nodes.push(await startQuorate({ ...common, name, dataDir: null, bootstrap: 'new', logger: false }));
  await Promise.all(nodes.map((node) => node.ready()));
  return nodes as [Quorate];
}

test('each update in a burst runs its function at most twice, and a shared signal gets only one listener', async (t) => {
  await start(t, 1);
  const { signal } = new AbortController();
  let [runs, listeners] = [0, 0];
  const counted = (count: number | null): number => {
    runs += 1;
    listeners = Math.max(listeners, getEventListeners(signal, 'abort').length);
    return add(count);
  };
  const counts = await times(300, () => kv.update('key', counted, { ...LONG_TIMEOUT, signal }));
  assert.equal(new Set(counts).size, 300);
  assert.ok(runs <= 600, `the number of runs is above the limit: ${runs}`);
  assert.deepEqual([listeners, getEventListeners(signal, 'abort').length], [1, 0]);
  await times(300, () => Versions.append('log', 'line', LONG_TIMEOUT));
  assert.equal((await Versions.latest('log'))?.ver, 300);
});

test('a queued update writes nothing if it is aborted, times out or its node stops', async (t) => {
  const [quorate] = await start(t, 1);
  await kv.update('key', add);
  const aborting = new AbortController();
  // Updates with a signal are not combined, so they form a long queue.
  const before = times(2000, () => kv.update('key', add, { ...LONG_TIMEOUT, signal: new AbortController().signal }));
  const late = kv.update('key', add, { timeoutMs: 5 }).catch(codeOf);
  const aborted = kv.update('key', add, { signal: aborting.signal }).catch(codeOf);
  const after = kv.update('key', add, LONG_TIMEOUT);
  assert.equal(await late, 'timeout not-applied');
  aborting.abort();
  assert.equal(await aborted, 'aborted not-applied');
  await before;
  assert.equal(await after, 2002);
  const interrupted = times(20_000, () => kv.update('key', add, LONG_TIMEOUT).catch(codeOf));
  await quorate.stop();
  assert.equal((await interrupted).at(-1), 'stopped not-applied');
});

test('an update that waits for a quorum does not keep another update from failing with no_quorum', async (t) => {
  const [first, second] = await start(t, 1, 2);
  await kvOf(first).update('key', add);
  await second?.stop();
  await eventually(() => first.status?.hasQuorum === false);
  const aborting = new AbortController();
  const retrying = kvOf(first).update('key', add, { ...LONG_TIMEOUT, noQuorum: 'retry', signal: aborting.signal });
  await assert.rejects(kvOf(first).update('key', add), { code: 'no_quorum' });
  aborting.abort();
  await assert.rejects(retrying, { code: 'aborted' });
});

test('a burst of appends on the thread of the bucket is not announced all at once', () =>
  withCluster(async (cluster) => {
    const quorate = await cluster.start(1, { clusterSize: 1 });
    await quorate.ready();
    const burst = times(500, () => Versions.append('log', 'line', LONG_TIMEOUT));
    let most = 0;
    for (let top = 0; top < 500;) {
      const head = await kv.get<{ done: number; open: number[] }>(tuple(atom('$versions'), 'log'));
      most = Math.max(most, head?.open.length ?? 0);
      top = head?.open.at(-1) ?? head?.done ?? 0;
    }
    assert.equal(new Set((await burst).map(({ ver }) => ver)).size, 500);
    assert.ok(most < 20, `too many versions were announced at once: ${most}`);
  }));
