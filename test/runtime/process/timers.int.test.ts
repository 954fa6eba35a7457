/** Tests the order of timers, and that cancelled timers retain no memory. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { realEnv } from '../../../runtime/env.ts';
import { Exit, isDown, isTuple, LocalNode, type Self } from '../../../runtime/index.ts';
import { TimerQueue } from '../../../runtime/process/timers.ts';
import { retainedHeap } from '../../kit/heap.ts';
import { inProcess } from '../../kit/scheduler.ts';

const DAY_MS = 86_400_000;

/** Creates a timer queue whose clock advances only through `pass`. */
function createQueue(): { readonly queue: TimerQueue; pass(ms: number): void } {
  let now = 0;
  let due = { at: Infinity, fire: (): void => undefined };
  const setTimer = (ms: number, fire: () => void): { cancel(): void } => {
    due = { at: now + ms, fire };
    return { cancel: () => undefined };
  };
  const queue = new TimerQueue({ ...realEnv, now: () => now, setTimer, yieldTurn: (fn) => fn() });
  return { queue, pass: (ms) => void ((now += ms) >= due.at && due.fire()) };
}

test('timers due in the same millisecond fire in order, even if some are cancelled before or while they fire', () => {
  const { queue, pass } = createQueue();
  const fired: number[] = [];
  const timers = [0, 1, 2, 3, 4, 5].map((i) => queue.add(20, () => (fired.push(i), i === 1 && cancel(3))));
  const cancel = (i: number): unknown => queue.cancel(timers[i] ?? assert.fail());
  assert.deepEqual([cancel(0), cancel(0)], [20, false]);
  pass(20);
  assert.deepEqual(fired, [1, 2, 4, 5]);
});

test('repeatedly resetting a long timeout leaks no memory, and the other timers still fire', () => {
  const { queue, pass } = createQueue();
  const fired: number[] = [];
  for (const days of [3, 1, 2]) queue.add(days * DAY_MS, () => fired.push(days));
  const before = retainedHeap();
  for (let i = 0; i < 200_000; i++) {
    pass(1);
    queue.cancel(queue.add(DAY_MS, assert.fail));
  }
  const grown = retainedHeap() - before;
  assert.ok(grown < 2_000_000, `the heap grew by ${grown} bytes`);
  pass(3 * DAY_MS);
  assert.deepEqual(fired, [1, 2, 3]);
});

test(
  'a timer for a pid is cancelled when that process exits, as in OTP, but a timer for a name is not',
  inProcess(async (self) => {
    const pid = self.spawn((own) => own.receive(), { name: 'named' });
    const timers = [self.sendAfter(DAY_MS, pid, 1), self.sendAfter(DAY_MS, 'named', 2)];
    self.exit(pid, Exit.kill);
    await self.receive(isDown(self.monitor(pid)));
    timers.push(self.sendAfter(DAY_MS, pid, 3));
    const wereSet = timers.map((timer) => self.cancelTimer(timer) !== false);
    assert.deepEqual(wereSet, [false, true, false]);
  }),
);

test('a timer can be cancelled from another thread', async (t) => {
  const node = await LocalNode.start({ threads: 1 });
  t.after(() => node.stop());
  await node.run(async (self) => {
    const timer = self.sendAfter(DAY_MS, self.pid, 'late');
    const placed = new URL('../../fixtures/placed.js', import.meta.url).href;
    await self.spawn(placed, 'cancelTimer', [timer, self.pid], { thread: 1 });
    await self.receive(isTuple, { timeoutMs: 60_000 });
    assert.equal(self.cancelTimer(timer), false);
  });
});

test(
  'a chain of processes that each spawn the next does not retain the exited ones',
  inProcess(async (self) => {
    const before = retainedHeap();
    const next = (own: Self, left: number): unknown =>
      left === 0 ? own.send(self.pid, retainedHeap() - before) : own.spawn((other) => next(other, left - 1));
    next(self, 50_000);
    const grown = (await self.receive()) as number;
    assert.ok(grown < 5_000_000, `the heap grew by ${grown} bytes`);
  }),
);

test('realEnv.random stays random if the application stubs Math.random, so that ballots differ between nodes', (t) => {
  t.mock.method(Math, 'random', () => 0.5);
  const drawn = Array.from({ length: 1000 }, () => realEnv.random());
  assert.equal(new Set(drawn.filter((one) => one >= 0 && one < 1)).size, 1000);
});
