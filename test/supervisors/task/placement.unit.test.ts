/** Tests tasks on other threads, tasks whose owner exits during the start, and ignored tasks. */
import assert from 'node:assert/strict';
import { after, test } from 'node:test';
import { setImmediate as nextTurn } from 'node:timers/promises';
import { atom, Exit, isDown, isTagged, LocalNode, traceChannel, tuple } from '../../../runtime/index.ts';
import type { Pid, Self, TraceReport } from '../../../runtime/index.ts';
import { pidThread } from '../../../runtime/term/pid.ts';
import { resume, suspend, Task, TaskSupervisor, trace } from '../../../supervisors/index.ts';
import { runPlaced } from '../../../supervisors/start/start-class.ts';
import { runPlacedTask, runWaitingTask } from '../../../supervisors/task/task-process.ts';
import { PlacedTasks } from '../placed-tasks.ts';

const TIMEOUT = { timeoutMs: 5000 };
const MODULE = new URL('../placed-tasks.js', import.meta.url).href;
const threadOf = (add: number): { module: string; exported: string; args: unknown[] } => ({
  module: MODULE,
  exported: 'threadOf',
  args: [add],
});

const node = await LocalNode.start({ threads: 2, logger: false });
after(() => node.stop());

/** Runs `fn` in a process that traps exits. */
const run = (fn: (self: Self) => Promise<void>): Promise<void> => node.run(fn, { trapExit: true });

test('asyncPlaced runs an exported function on the given thread and returns an ordinary task', () =>
  run(async (self) => {
    const tasks = await Promise.all([1, 2].map((thread) => Task.asyncPlaced(threadOf(10), { thread })));
    assert.deepEqual(
      tasks.map(({ pid }) => pidThread(pid)),
      [1, 2],
    );
    assert.deepEqual(await Task.awaitMany(tasks), [11, 12]);
    assert.equal(await Task.await(await Task.asyncPlaced(threadOf(5))), 5, 'on the thread of the caller');
    assert.deepEqual(self.processInfo().monitors, []);
  }));

test('a placed task reports its failure through its outcome and its link, and fails if the export is missing', () =>
  run(async (self) => {
    const failing = await Task.asyncPlaced({ module: MODULE, exported: 'leave', args: ['bad'] }, { thread: 1 });
    assert.deepEqual(await Task.yield(failing), { kind: 'exit', reason: 'bad' });
    const [, ref] = self.spawnMonitor(async (own) => {
      await Task.await(
        await Task.asyncPlaced({ module: MODULE, exported: 'leave', args: ['bad'] }, { self: own, thread: 1 }),
      );
    });
    assert.equal((await self.receive(isDown(ref), TIMEOUT)).reason, 'bad');
    const missing = { module: MODULE, exported: 'nothing' };
    const tasks = await PlacedTasks.startLink(undefined, { thread: 2 });
    for (let i = 0; i < 20; i++) {
      const task = await (i % 2 === 0
        ? Task.asyncPlaced(missing, { thread: 1 })
        : TaskSupervisor.asyncNolink(tasks, missing));
      await assert.rejects(Task.await(task), /nothing/);
    }
  }));

test('a task supervisor on another thread runs exported functions there as linked, unlinked and detached tasks', () =>
  run(async (self) => {
    const tasks = await PlacedTasks.startLink(undefined, { thread: 2 });
    assert.equal(await Task.await(await TaskSupervisor.async(tasks, threadOf(20))), 22);
    assert.equal(await Task.await(await TaskSupervisor.asyncNolink(tasks, threadOf(30))), 32);
    const failing = await TaskSupervisor.asyncNolink(tasks, { module: MODULE, exported: 'leave', args: ['bad'] });
    assert.deepEqual(await Task.yield(failing), { kind: 'exit', reason: 'bad' });
    const lingering = await TaskSupervisor.startTask(tasks, { module: MODULE, exported: 'linger', args: [self.pid] });
    assert.ok(lingering.equals(await self.receive((message) => lingering.equals(message), TIMEOUT)));
    assert.deepEqual((await TaskSupervisor.children(tasks)).map(String), [String(lingering)]);
    const monitor = self.monitor(lingering);
    await TaskSupervisor.stop(tasks);
    assert.equal((await self.receive(isDown(monitor), TIMEOUT)).reason, Exit.shutdown);
  }));

test('a task that is waiting for its owner exits with {shutdown, Reason} without running if the owner exits', () =>
  run(async (self) => {
    let ran = false;
    const owner = self.spawn(async (own) => own.exit(await own.receive()));
    const [, ref] = self.spawnMonitor((own) => runWaitingTask(own, owner, () => (ran = true)));
    self.send(owner, 'gone');
    assert.deepEqual((await self.receive(isDown(ref), TIMEOUT)).reason, tuple(Exit.shutdown, 'gone'));
    assert.equal(ran, false);
  }));

test('a supervised task exits without running if its owner exits during the start', (t) =>
  run(async (self) => {
    const tasks = await TaskSupervisor.startLink();
    await trace(tasks, true);
    const started: Pid[] = [];
    const onTrace = (report: unknown): void => {
      const { event, message } = report as TraceReport;
      if (event === 'out' && isTagged(message, atom('ok'), 2)) started.push(message[1] as Pid);
    };
    traceChannel.subscribe(onTrace);
    t.after(() => traceChannel.unsubscribe(onTrace));
    await suspend(tasks);
    let ran = false;
    const [owner, ref] = self.spawnMonitor(
      async (own) => void (await TaskSupervisor.asyncNolink(tasks, () => (ran = true), { self: own })),
    );
    // Wait until the owner's request is in the supervisor's mailbox.
    while ((await self.processInfo(tasks))?.messageQueueLen === 0) await nextTurn();
    self.exit(owner, Exit.kill);
    await self.receive(isDown(ref), TIMEOUT);
    await resume(tasks);
    while (started.length === 0 || (await TaskSupervisor.children(tasks)).length > 0) await nextTurn();
    assert.deepEqual([started.length, self.isAlive(started[0] as Pid), ran], [1, false, false]);
    await TaskSupervisor.stop(tasks);
  }));

test('ignore detaches a task, so neither its result nor its exit reaches the former owner', () =>
  run(async (self) => {
    const task = Task.async(async (own) => own.exit(await own.receive()));
    Task.ignore(task);
    const info = self.processInfo();
    assert.deepEqual([info.links, info.monitors], [[], []]);
    const monitor = self.monitor(task.pid);
    self.send(task.pid, 'bad');
    assert.equal((await self.receive(isDown(monitor), TIMEOUT)).reason, 'bad');
    const finishing = Task.async(async (own) => own.receive());
    Task.ignore(finishing);
    const end = self.monitor(finishing.pid);
    self.send(finishing.pid, 'a result');
    assert.equal((await self.receive(isDown(end), TIMEOUT)).reason, Exit.normal);
    assert.equal(self.processInfo().messageQueueLen, 0);
    const [, foreign] = self.spawnMonitor((own) => Task.ignore(task, { self: own }));
    assert.notEqual((await self.receive(isDown(foreign), TIMEOUT)).reason, Exit.normal, 'only the owner may ignore');
  }));

test('a task or server does not start if its process exits while its module is loading', async (t) => {
  const begin = t.mock.fn();
  t.mock.method(node.scheduler.spawner, 'loadFunction', () => nextTurn(Object.assign(() => begin(), { runIn: begin })));
  const started = await node.run((self) => [
    runPlacedTask(self, threadOf(0), null),
    runPlaced(self, MODULE, 'PlacedTasks', null, null as never, undefined),
  ]);
  await Promise.allSettled(started);
  assert.equal(begin.mock.callCount(), 0);
});
