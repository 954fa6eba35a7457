/** Tests the reports about threads whose event loop is blocked. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import {
  atom,
  Exit,
  isDown,
  LocalNode,
  longScheduleChannel,
  type LongScheduleReport,
  type Self,
} from '../../../runtime/index.ts';
import { LogRecorder } from '../../kit/log.ts';

const placed = new URL('../../fixtures/placed.js', import.meta.url).href;
const TIMEOUT = { timeoutMs: 60_000 };

/** Collects reports. `next` resolves to the first past or future report that matches. */
function collect(node: LocalNode): {
  reports: LongScheduleReport[];
  next(wanted: (r: LongScheduleReport) => boolean): Promise<LongScheduleReport>;
} {
  const reports: LongScheduleReport[] = [];
  const waiting = new Set<() => void>();
  node.on('longSchedule', (report) => {
    reports.push(report);
    for (const check of waiting) check();
  });
  return {
    reports,
    next: (wanted) =>
      new Promise((resolve, reject) => {
        const timer = setTimeout(() => reject(new Error(`no such report: ${JSON.stringify(reports)}`)), 10_000);
        const check = (): void => {
          const found = reports.find(wanted);
          if (found === undefined) return;
          waiting.delete(check);
          clearTimeout(timer);
          resolve(found);
        };
        waiting.add(check);
        check();
      }),
  };
}

test('a blocked thread is reported with its process and duration, and reported again when it resumes', async (t) => {
  const log = new LogRecorder();
  const node = await LocalNode.start({ threads: 2, longScheduleMs: 400, logger: log.logger });
  t.after(() => node.stop());
  const published: unknown[] = [];
  const onReport = (report: unknown): void => void published.push(report);
  longScheduleChannel.subscribe(onReport);
  t.after(() => longScheduleChannel.unsubscribe(onReport));
  const { next, reports } = collect(node);
  await node.run(async (self: Self) => {
    const pid = await self.spawn(placed, 'blockOnMessage', [self.pid], { thread: 2 });
    await self.receive((message) => message === atom('ready'), TIMEOUT);
    self.send(pid, 1600);
    const begun = await next((report) => report.thread === 2 && !report.ended);
    assert.ok(pid.equals(begun.pid), 'the report names the only process on the thread');
    assert.ok(
      begun.durationMs >= 400 && begun.durationMs < 1500,
      `the duration is outside the expected range: ${begun.durationMs} ms`,
    );
    await self.receive((message) => message === atom('unblocked'), TIMEOUT);
    const ended = await next((report) => report.thread === 2 && report.ended);
    assert.ok(
      ended.durationMs > 900 && ended.durationMs < 3000,
      `the duration is outside the expected range: ${ended.durationMs} ms`,
    );
    assert.deepEqual(reports.filter((report) => report.thread === 2).length, 2);
    assert.deepEqual(published, reports);
    assert.equal(ended.node, 'nonode@nohost');
    const blocked = { thread: 2, durationMs: Math.round(begun.durationMs), blockedBy: pid.toString() };
    assert.equal(log.all('event_loop_blocked', blocked).length, 1, log.describe());
    assert.equal(log.all('event_loop_resumed', { thread: 2, durationMs: Math.round(ended.durationMs) }).length, 1);
  });
});

test('a long turn that ends before the watchdog notices it is reported afterward', async (t) => {
  const node = await LocalNode.start({ threads: 1, longScheduleMs: 400 });
  t.after(() => node.stop());
  const { next } = collect(node);
  await node.run(async (self) => {
    const pid = await self.spawn(placed, 'blockOnMessage', [self.pid], { thread: 1 });
    await self.receive((message) => message === atom('ready'), TIMEOUT);
    self.send(pid, 550);
    const { durationMs } = await next((report) => report.thread === 1 && report.ended);
    assert.ok(durationMs >= 400 && durationMs < 2000, `the duration is outside the expected range: ${durationMs} ms`);
  });
});

test('the report names a process that blocks before its first await, even on a shared thread', async (t) => {
  // Preload the module. On a busy machine, loading it and the loop could be reported as a single stall.
  const node = await LocalNode.start({ preload: [placed], threads: 1, longScheduleMs: 100 });
  t.after(() => node.stop());
  const { next } = collect(node);
  await node.run(async (self) => {
    await self.spawn(placed, 'waitFor', [], { thread: 1 });
    await self.spawn(placed, 'waitFor', [], { thread: 1 });
    const pid = await self.spawn(placed, 'loopAtOnce', [], { thread: 1 });
    // On a busy machine, reports about other processes can come first.
    await next(({ thread, ended, pid: found }) => thread === 1 && !ended && pid.equals(found));
    const ref = self.monitor(pid);
    node.killThread(1);
    assert.equal((await self.receive(isDown(ref), TIMEOUT)).reason, Exit.killed);
  });
});

test('the report names a blocked isolated process, which can then be killed', async (t) => {
  const node = await LocalNode.start({ threads: 1, longScheduleMs: 100 });
  t.after(() => node.stop());
  const { next } = collect(node);
  await node.run(async (self) => {
    const pid = await self.spawn(placed, 'loopForever', [self.pid], { isolated: true });
    const { pid: found } = await next(({ pid: stuck }) => pid.equals(stuck));
    const ref = self.monitor(found!);
    self.exit(found!, Exit.kill);
    assert.equal((await self.receive(isDown(ref), TIMEOUT)).reason, Exit.killed);
  });
});

test('the thread that started the node reports its own long turn afterward', async (t) => {
  const node = await LocalNode.start({ threads: 1, longScheduleMs: 200 });
  t.after(() => node.stop());
  const { next, reports } = collect(node);
  const until = Date.now() + 600;
  while (Date.now() < until);
  const report = await next(({ thread }) => thread === 0);
  assert.equal(report.ended, true);
  assert.ok(
    report.durationMs > 300 && report.durationMs < 1500,
    `the duration is outside the expected range: ${report.durationMs} ms`,
  );
  assert.deepEqual(
    reports.filter(({ thread }) => thread === 1),
    [],
    'the worker thread is not reported',
  );
});

test('a busy thread that keeps returning to its event loop is not reported', async (t) => {
  const node = await LocalNode.start({ threads: 1, longScheduleMs: 2000 });
  t.after(() => node.stop());
  const { reports } = collect(node);
  await node.run(async (self) => {
    for (let busyMs = 0; busyMs < 2500; busyMs += 100) {
      const pid = await self.spawn(placed, 'blockOnMessage', [self.pid], { thread: 1 });
      await self.receive((message) => message === atom('ready'), TIMEOUT);
      self.send(pid, 100);
      await self.receive((message) => message === atom('unblocked'), TIMEOUT);
    }
  });
  assert.deepEqual(
    reports.filter(({ thread }) => thread === 1),
    [],
  );
});
