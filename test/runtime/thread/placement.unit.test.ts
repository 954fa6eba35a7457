/** Tests how a spawn chooses its thread. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { atom, LocalNode, type Self } from '../../../runtime/index.ts';
import { pidThread } from '../../../runtime/term/pid.ts';
import { Placer } from '../../../runtime/thread/watchdog.ts';
import type { Placement } from '../../../runtime/index.ts';
import { freePort } from '../../kit/ports.ts';

const placed = new URL('../../fixtures/placed.js', import.meta.url).href;
const TIMEOUT = { timeoutMs: 60_000 };

async function threadsOf(self: Self, howMany: number, thread?: Placement): Promise<number[]> {
  const options = thread === undefined ? {} : { thread };
  const pids = await Promise.all(Array.from({ length: howMany }, () => self.spawn(placed, 'waitFor', [], options)));
  return pids.map(pidThread);
}

function counts(threads: readonly number[]): Record<number, number> {
  const found: Record<number, number> = {};
  for (const thread of threads) found[thread] = (found[thread] ?? 0) + 1;
  return found;
}

test("a process is placed on the caller's thread by default, or round-robin, or on a given thread", async (t) => {
  const node = await LocalNode.start({ threads: 3 });
  t.after(() => node.stop());
  await node.run(async (self) => {
    assert.deepEqual(counts(await threadsOf(self, 4)), { 0: 4 });
    assert.deepEqual(await threadsOf(self, 6, 'roundRobin'), [1, 2, 3, 1, 2, 3]);
    assert.deepEqual(counts(await threadsOf(self, 4, 2)), { 2: 4 });
    assert.deepEqual(counts(await threadsOf(self, 2, 'caller')), { 0: 2 });
  });
});

test('automatic placement avoids the system thread unless it is the only worker thread', async (t) => {
  for (const [threads, expected] of [
    [3, { 2: 3, 3: 3 }],
    [1, { 1: 6 }],
  ] as const) {
    const node = await LocalNode.start({
      name: 'a@127.0.0.1',
      cookie: 'secret',
      epmd: { port: await freePort() },
      threads,
    });
    t.after(() => node.stop());
    await node.run(async (self) => {
      assert.deepEqual(counts(await threadsOf(self, 6, 'roundRobin')), expected);
      for (const thread of await threadsOf(self, 6, 'leastLoaded')) assert.ok(thread in expected);
    });
  }
});

test("the node's placement option applies unless the spawn overrides it", async (t) => {
  for (const [placement, expected] of [
    ['roundRobin', { 1: 2, 2: 2 }],
    [2, { 2: 4 }],
  ] as const) {
    const node = await LocalNode.start({ threads: 2, placement });
    t.after(() => node.stop());
    await node.run(async (self) => {
      assert.deepEqual(counts(await threadsOf(self, 4)), expected);
      assert.deepEqual(counts(await threadsOf(self, 4, 1)), { 1: 4 });
    });
  }
});

test('leastLoaded avoids both the fullest thread and a blocked thread', async (t) => {
  const node = await LocalNode.start({ threads: 3, longScheduleMs: 100 });
  t.after(() => node.stop());
  const stuck = new Promise<void>((resolve) => {
    node.on('longSchedule', ({ thread, ended }) => thread === 3 && !ended && resolve());
  });
  await node.run(async (self) => {
    await threadsOf(self, 30, 1);
    const blocker = await self.spawn(placed, 'loopForever', [self.pid], { thread: 3 });
    await self.receive((message) => message === atom('looping'), TIMEOUT);
    await stuck;
    assert.deepEqual(counts(await threadsOf(self, 10, 'leastLoaded')), { 2: 10 });
    node.killThread(pidThread(blocker));
  });
});

test('a burst of placements between two load samples is spread evenly', () => {
  // Real threads would report how busy their start was. These samples stay at zero.
  const placer = new Placer(new SharedArrayBuffer(1024), 1, 2);
  assert.deepEqual(counts(Array.from({ length: 20 }, () => placer.leastLoaded())), { 1: 10, 2: 10 });
});

test('no process is placed on a thread that is being replaced, and exactly one worker replaces it', async (t) => {
  const preload = [new URL('data:text/javascript,await new Promise((resolve) => setTimeout(resolve, 300))')];
  const node = await LocalNode.start({ threads: 2, preload });
  t.after(() => node.stop());
  const onWorker = t.mock.fn();
  process.on('worker', onWorker);
  t.after(() => process.off('worker', onWorker));
  const next = (): Promise<unknown> => new Promise((resolve) => node.on('thread', resolve));
  await node.run(async (self) => {
    await threadsOf(self, 10, 2);
    node.killThread(1);
    await next();
    const back = next();
    const meanwhile = await Promise.all([threadsOf(self, 4, 'roundRobin'), threadsOf(self, 4, 'leastLoaded')]);
    assert.deepEqual(counts(meanwhile.flat()), { 2: 8 });
    await back;
    assert.deepEqual(counts(await threadsOf(self, 4, 'roundRobin')), { 1: 2, 2: 2 });
  });
  assert.equal(onWorker.mock.callCount(), 1);
});
