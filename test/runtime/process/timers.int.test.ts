/** Timers: their order, and that nothing stays of those that will not fire. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { realEnv } from '../../../runtime/env.ts';
import { Exit, isDown, isTuple, LocalNode, type Self } from '../../../runtime/index.ts';
import { TimerQueue } from '../../../runtime/process/timers.ts';
import { heapKept } from '../../kit/heap.ts';
import { inProcess } from '../../kit/scheduler.ts';

const DAY_MS = 86_400_000;

/** Its time passes when the test says so. */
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

test('timers of one millisecond fire in their order, whichever are cancelled, also by one of them', () => {
  const { queue, pass } = createQueue();
  const fired: number[] = [];
  const timers = [0, 1, 2, 3, 4, 5].map((i) => queue.add(20, () => (fired.push(i), i === 1 && cancel(3))));
  const cancel = (i: number): unknown => queue.cancel(timers[i] ?? assert.fail());
  assert.deepEqual([cancel(0), cancel(0)], [20, false]);
  pass(20);
  assert.deepEqual(fired, [1, 2, 4, 5]);
});

test('a long timeout that is set anew again and again leaves nothing behind one that stays, which fires', () => {
  const { queue, pass } = createQueue();
  const fired: number[] = [];
  for (const days of [3, 1, 2]) queue.add(days * DAY_MS, () => fired.push(days));
  const before = heapKept();
  for (let i = 0; i < 200_000; i++) {
    pass(1);
    queue.cancel(queue.add(DAY_MS, assert.fail));
  }
  const grown = heapKept() - before;
  assert.ok(grown < 2_000_000, `${grown} bytes more`);
  pass(3 * DAY_MS);
  assert.deepEqual(fired, [1, 2, 3]);
});

test(
  'a timer for a pid ends with its process, as in OTP; one for a name does not',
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

test('a timer is cancelled from another thread', async (t) => {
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
  'processes that each start the next are forgotten',
  inProcess(async (self) => {
    const before = heapKept();
    const next = (own: Self, left: number): unknown =>
      left === 0 ? own.send(self.pid, heapKept() - before) : own.spawn((other) => next(other, left - 1));
    next(self, 50_000);
    const grown = (await self.receive()) as number;
    assert.ok(grown < 5_000_000, `${grown} bytes more`);
  }),
);

test('a program that fixes Math.random does not give all its nodes the same numbers, and so the same ballots', (t) => {
  t.mock.method(Math, 'random', () => 0.5);
  const drawn = Array.from({ length: 1000 }, () => realEnv.random());
  assert.equal(new Set(drawn.filter((one) => one >= 0 && one < 1)).size, 1000);
});
