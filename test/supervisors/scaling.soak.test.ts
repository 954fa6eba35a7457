/** The cost of process groups, registries, supervisors and tasks must grow linearly with the number of processes. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { setImmediate } from 'node:timers/promises';
import { supervisorChannel } from '../../runtime/channels.ts';
import { atom } from '../../runtime/term/atom.ts';
import { Exit } from '../../runtime/term/exit-reason.ts';
import type { Pid } from '../../runtime/term/pid.ts';
import { innerOf } from '../../runtime/process/internal-self.ts';
import { isDown, isExit } from '../../runtime/process/message.ts';
import type { ProcessState } from '../../runtime/process/process-state.ts';
import type { Self } from '../../runtime/process/self.ts';
import { tuple } from '../../runtime/term/tuple.ts';
import {
  DynamicSupervisor,
  GenServer,
  Next,
  Pg,
  Registry,
  RequestCollection,
  resume,
  Supervisor,
  suspend,
  Task,
  type From,
  type RequestId,
  type InitResult,
} from '../../supervisors/index.ts';
import { checkChildSpecs } from '../../supervisors/start/child-spec.ts';
import { retainedHeap } from '../kit/heap.ts';
import { until } from '../kit/wait.ts';
import { createTestNode } from './kit.ts';
import { assertLinear, assertLinear8x } from './linear.ts';
import { errorWith } from '../kit/errors.ts';

const node = createTestNode();

const waiting = (self: Self, count: number): Pid[] =>
  Array.from({ length: count }, () => self.spawn((own) => own.receive()));

/** Kills the processes. A server has handled their exits by the time it replies to the next call. */
function killAll(self: Self, pids: readonly Pid[]): void {
  for (const pid of pids) self.exit(pid, Exit.kill);
}

test('processes that are each in their own group join and exit in linear time', () =>
  assertLinear(3000, (count) =>
    node.run(async (self) => {
      await Pg.startLink();
      const pids = waiting(self, count);
      for (const [i, pid] of pids.entries()) await Pg.join(i, pid);
      killAll(self, pids);
      assert.deepEqual(await Pg.whichGroups(), []);
      await Pg.stop();
    }),
  ));

test('processes register under one duplicate key and exit in linear time', () =>
  assertLinear(8000, (count) =>
    node.run(async (self) => {
      await Registry.startLink({ name: 'subscribers', keys: 'duplicate' });
      const pids = Array.from({ length: count }, () =>
        self.spawn(async (own) => {
          await Registry.register('subscribers', 'topic', undefined, { self: own });
          own.send(self.pid, 'registered');
          await own.receive();
        }),
      );
      for (let i = 0; i < count; i++) await self.receive();
      assert.equal(await Registry.count('subscribers'), count);
      killAll(self, pids);
      await Registry.stop('subscribers');
    }),
  ));

test('a supervisor starts, terminates and deletes children by id in linear time', () =>
  assertLinear(2000, (count) =>
    node.run(async (self) => {
      const supervisor = await Supervisor.startLink({ strategy: 'oneForOne', children: [] }, { self });
      const start = (own: Self): Pid => own.spawnLink((child) => child.receive());
      for (let i = 0; i < count; i++) await Supervisor.startChild(supervisor, { id: i, start });
      for (let i = 0; i < count; i++) {
        await Supervisor.terminateChild(supervisor, i);
        await Supervisor.deleteChild(supervisor, i);
      }
      await Supervisor.stop(supervisor);
    }),
  ));

class Idle extends GenServer<null, never, never, unknown, boolean> {
  override init(isIgnored: boolean): InitResult<null> {
    return isIgnored ? Next.ignore() : Next.ok(null);
  }
}

const upTo = (length: number): number[] => Array.from({ length }, (_, i) => i);

const MANY = 200;

/**
 * Queues a sentinel message behind the messages that `fill` causes, and asserts that the supervisor does not inspect
 * the sentinel once for each of them.
 */
async function assertNoMailboxScan<T>(
  self: Self,
  supervisor: Pid,
  fill: () => Promise<T>,
  behind?: () => void,
): Promise<T> {
  const process = innerOf(self).scheduler.find(supervisor);
  assert.ok(process !== undefined);
  await suspend(supervisor, { self });
  const done = fill();
  await until(() => process.mailCount >= MANY, "the supervisor's mailbox to fill");
  let reads = 0;
  process.deliver(new Proxy({}, { getPrototypeOf: () => (reads++, Object.prototype) }));
  behind?.();
  await resume(supervisor, { self });
  await Supervisor.countChildren(supervisor, { self });
  assert.ok(reads < MANY / 2, `the sentinel was inspected ${reads} times`);
  return done;
}

test('a supervisor does not scan its mailbox for each of many concurrent start and terminate requests', () =>
  node.run(async (self) => {
    const supervisor = await DynamicSupervisor.startLink({}, { self });
    const ask = <T>(one: (i: number) => Promise<T>): Promise<T[]> =>
      assertNoMailboxScan(self, supervisor, () => Promise.all(upTo(MANY).map((i) => node.run(() => one(i)))));
    await ask(() => DynamicSupervisor.startChild(supervisor, Idle.childSpec(true)));
    const pids = await ask(() => DynamicSupervisor.startChild(supervisor, Idle.childSpec(false)));
    await ask((i) => DynamicSupervisor.terminateChild(supervisor, pids[i] as Pid));
    await Supervisor.stop(supervisor);
  }));

test('a supervisor does not scan its mailbox for each request to terminate a child that has already exited', () =>
  node.run(async (self) => {
    const children = upTo(MANY).map((id) => Idle.childSpec(false, { id }));
    const supervisor = await Supervisor.startLink({ children }, { self });
    const pids = (await Supervisor.whichChildren(supervisor)).map(({ pid }) => pid as Pid);
    const ask = (): Promise<unknown> =>
      Promise.all(upTo(MANY).map((id) => node.run(() => Supervisor.terminateChild(supervisor, id))));
    await assertNoMailboxScan(self, supervisor, ask, () => killAll(self, pids));
    assert.equal((await Supervisor.countChildren(supervisor)).active, 0);
    await Supervisor.stop(supervisor);
  }));

test('waiting for a reply does not scan messages that arrived before the request', () =>
  node.run(async (self) => {
    await Pg.startLink();
    const supervisor = await DynamicSupervisor.startLink({}, { self });
    let reads = 0;
    // The sentinel is an array, as every kind of reply is.
    const watched = new Proxy(tuple(1, 2), { get: (...args) => (reads++, Reflect.get(...args) as unknown) });
    innerOf(self).scheduler.find(self.pid)?.deliver(watched);
    reads = 0;
    const [early, late] = [Task.async(() => 1), Task.async(() => 2)];
    assert.deepEqual([await Task.await(late), await Task.await(early)], [2, 1]);
    assert.deepEqual(await Task.awaitMany([Task.async(() => 3), Task.async(() => 4)].reverse()), [4, 3]);
    const id = GenServer.sendRequest(supervisor, atom('which_children'));
    assert.deepEqual(await GenServer.receiveResponse(id), { kind: 'reply', reply: [] });
    await Pg.demonitor((await Pg.monitor('group')).ref);
    assert.equal(reads, 0);
    await Supervisor.stop(supervisor);
    await Pg.stop();
  }));

test('a task handle does not retain the messages that were in the mailbox when the task started', () =>
  node.run(async (self) => {
    const tasks: Task[] = [];
    const before = retainedHeap();
    for (let i = 0; i < 20; i++) {
      self.send(self.pid, new Array<number>(250_000).fill(i));
      tasks.push(Task.async(() => i));
      await Task.await(tasks[i] as Task);
      while (self.messageQueueLen > 0) await self.receive();
    }
    await setImmediate(); // The target of a WeakRef stays alive until the end of the turn.
    assert.ok(retainedHeap() - before < 10_000_000, `${tasks.length} tasks retain old messages`);
  }));

test('task results are found both before and after an unrelated message', () =>
  node.run(async (self) => {
    self.send(self.pid, 'first');
    const early = Task.async(() => 1);
    await until(() => self.messageQueueLen >= 2);
    self.send(self.pid, 'between');
    assert.deepEqual(await Task.awaitMany([Task.async(() => 2), early]), [2, 1]);
  }));

test('a supervisor does not scan its mailbox for each child when all children exit at once and are restarted', () =>
  node.run(async (self) => {
    const children = upTo(MANY).map((id) => Idle.childSpec(false, { id }));
    const supervisor = await Supervisor.startLink({ intensity: MANY, children }, { self });
    const pids = (await Supervisor.whichChildren(supervisor)).map(({ pid }) => pid as Pid);
    await assertNoMailboxScan(self, supervisor, async () => killAll(self, pids));
    assert.equal((await Supervisor.countChildren(supervisor)).active, MANY);
    await Supervisor.stop(supervisor);
  }));

test('a oneForAll restart does not scan the mailbox for each child that has already exited', () =>
  node.run(async (self) => {
    const children = upTo(2 * MANY).map((id) => Idle.childSpec(false, { id, shutdown: 'brutalKill' }));
    const supervisor = await Supervisor.startLink({ strategy: 'oneForAll', children }, { self });
    const pids = (await Supervisor.whichChildren(supervisor)).map(({ pid }) => pid as Pid);
    const rest = (): void => killAll(self, pids.slice(MANY));
    await assertNoMailboxScan(self, supervisor, async () => killAll(self, pids.slice(0, MANY)), rest);
    assert.equal((await Supervisor.countChildren(supervisor)).active, 2 * MANY);
    await Supervisor.stop(supervisor);
  }));

test('messages after a mailbox mark are found even if the message at the mark has been removed', () =>
  node.run(async (self) => {
    const inner = innerOf(self);
    const isNumber = (message: unknown): message is number => typeof message === 'number';
    for (const message of [1, 'last']) self.send(self.pid, message);
    const mark = inner.expectReply();
    for (const message of [2, 'other', 3, 4]) self.send(self.pid, message);
    assert.equal(await inner.receiveReply(mark, [], isNumber, 0), 2);
    await self.receive((message) => message === 'last');
    assert.deepEqual(inner.takeAll(isNumber, mark), [1, 3, 4]);
    assert.deepEqual(self.processInfo().messages, ['other']);
  }));

test('a dynamic supervisor stops children with different shutdown timeouts in linear time', () =>
  assertLinear8x(2500, (count) =>
    node.run(async (self) => {
      const supervisor = await DynamicSupervisor.startLink({}, { self });
      const start = (own: Self): Pid => own.spawnLink((child) => child.receive());
      for (const id of upTo(count))
        await DynamicSupervisor.startChild(supervisor, { id, start, shutdown: 5000 - (id % 7) });
      await Supervisor.stop(supervisor);
    }),
  ));

test('a supervisor handles the exits of all its significant children in linear time', () =>
  assertLinear8x(4000, (count) =>
    node.run(async (self) => {
      const pids: Pid[] = [];
      const start = (own: Self): Pid => (pids[pids.length] = own.spawnLink((child) => child.receive()));
      const children = upTo(count).map((id) => ({ id, start, restart: 'transient', significant: true }) as const);
      const supervisor = await Supervisor.startLink({ autoShutdown: 'allSignificant', children }, { self });
      for (const pid of pids) self.exit(pid, Exit.shutdown);
      await self.receive(isExit(supervisor));
    }),
  ));

test('a process that traps exits awaits tasks in reverse order of completion in linear time', () =>
  assertLinear8x(1500, (count) =>
    node.run(async () => {
      const tasks = (): Task<number>[] => upTo(count).map((i) => Task.async(() => i));
      const options = { timeoutMs: Infinity };
      assert.deepEqual(await Task.awaitMany(tasks().reverse(), options), upTo(count).reverse());
      assert.equal((await Task.yieldMany(tasks().reverse(), options)).length, count);
    }),
  ));

test('an ordered or unordered stream runs many concurrent tasks in linear time', () =>
  assertLinear8x(1500, (count) =>
    node.run(async () => {
      for (const ordered of [true, false]) {
        let left = count;
        const options = { maxConcurrency: count, ordered, timeoutMs: 600_000 };
        for await (const { kind } of Task.asyncStream(upTo(count), (i) => i, options)) left -= Number(kind === 'ok');
        assert.equal(left, 0);
      }
    }),
  ));

test('an unordered stream does not retain finished tasks while an earlier task is still running', () =>
  node.run(async () => {
    const count = 1000;
    const work = (i: number, own: Self): unknown => (i === 0 ? own.receive() : upTo(4000));
    const options = { maxConcurrency: 4, ordered: false, timeoutMs: 600_000 };
    const before = retainedHeap();
    let taken = 0;
    for await (const _ of Task.asyncStream(upTo(count + 1), work, options)) {
      if (++taken < count) continue;
      const grown = retainedHeap() - before;
      assert.ok(grown < 5_000_000, `the heap grew by ${grown} bytes; all results together are 32 MB`);
      break;
    }
  }));

test('a supervisor does not copy its mailbox and links to report the exit of a child', (t) =>
  node.run(async (self) => {
    const onReport = t.mock.fn();
    supervisorChannel.subscribe(onReport);
    t.after(() => supervisorChannel.unsubscribe(onReport));
    const supervisor = await Supervisor.startLink({ children: [Idle.childSpec(false)] }, { self });
    const info = t.mock.method(innerOf(self).scheduler.find(supervisor) as ProcessState, 'info');
    killAll(
      self,
      (await Supervisor.whichChildren(supervisor)).map(({ pid }) => pid as Pid),
    );
    await Supervisor.stop(supervisor);
    assert.deepEqual([onReport.mock.callCount(), info.mock.callCount()], [1, 0]);
  }));

test('registering long keys that differ only at the end takes linear time', () =>
  assertLinear8x(250, (count) =>
    node.run(async (self) => {
      await Registry.startLink({ name: 'long', keys: 'unique' });
      for (const i of upTo(count)) await Registry.register('long', String(i).padStart(17_000), i, { self });
      await Registry.stop('long');
    }),
  ));

test('a request collection does not inspect all its requests for each response', () =>
  node.run(async (self) => {
    const server = self.spawn(async (own) => {
      const asked: From[] = [];
      while (asked.length < MANY) asked.push(((await own.receive()) as readonly From[])[1] as From);
      for (const from of asked.reverse()) GenServer.reply(from, 'done', { self: own });
    });
    let reads = 0;
    const counted = { get: (id: RequestId, field: keyof RequestId): unknown => (reads++, id[field]) };
    const requests = new RequestCollection<number>();
    for (const i of upTo(MANY)) requests.add(new Proxy(GenServer.sendRequest(server, i, { self }), counted), i);
    for (const i of upTo(MANY).reverse()) assert.equal((await requests.next(self, Infinity))?.label, i);
    assert.ok(reads < 10 * MANY, `the requests were read ${reads} times`);
  }));

test('requests to a missing server are taken from their collection in linear time', () =>
  assertLinear8x(10_000, (count) =>
    node.run(async (self) => {
      const requests = new RequestCollection<number>();
      for (const i of upTo(count)) requests.add(GenServer.sendRequest('nobody', i, { self }), i);
      for (const i of upTo(count)) assert.equal((await requests.next(self, 0))?.label, i);
    }),
  ));

test('the exit of a process that joined a long-named group many times takes linear time', () =>
  assertLinear8x(500, (count) =>
    node.run(async (self) => {
      const scope = await Pg.startLink();
      const [pid] = waiting(self, 1) as [Pid];
      const group = 'g'.repeat(40 * count);
      await Pg.join(
        group,
        upTo(count).map(() => pid),
      );
      self.exit(pid, Exit.kill);
      await self.receive(isDown(self.monitor(pid)));
      assert.deepEqual(await Pg.getMembers(group), []);
      await GenServer.stop(scope);
    }),
  ));

test('large sync and leave messages from another scope that repeat a group take linear time', () =>
  assertLinear(1500, (count) =>
    node.run(async (self) => {
      const scope = await Pg.startLink();
      const pids = waiting(self, count);
      const sync = (groups: unknown): void =>
        self.send(scope, tuple(atom('$gen_cast'), tuple(atom('sync'), self.pid, groups)));
      sync([
        tuple('all', pids),
        tuple(
          'own',
          pids.map(() => self.pid),
        ),
      ]);
      self.send(scope, tuple(atom('leave'), self.pid, pids, [...pids.keys()]));
      self.send(
        scope,
        tuple(
          atom('leave'),
          self.pid,
          self.pid,
          pids.map(() => 'all'),
        ),
      );
      sync(pids.map((pid) => tuple('all', [pid])));
      assert.equal((await Pg.getMembers('all')).length, count);
      killAll(self, pids);
      await GenServer.stop(scope);
    }),
  ));

test('many joins of a group with a long name take linear time', () =>
  assertLinear(10_000, (count) =>
    node.run(async (self) => {
      const scope = await Pg.startLink();
      const group = 'x'.repeat(50 * count);
      await Pg.join(group, self.pid);
      const pids = Array.from({ length: count }, () => self.pid);
      await Pg.join(group, pids);
      await GenServer.stop(scope);
    }),
  ));

test('children with long ids are started in linear time', () =>
  assertLinear8x(100, (count) =>
    node.run(async () => {
      const idOf = (i: number): string => String(i).padStart(17_000);
      const children = Array.from({ length: count }, (_, i) => ({ id: idOf(i), start: () => atom('ignore') }));
      await Supervisor.stop(await Supervisor.startLink({ children }));
    }),
  ));

test('children whose ids cannot be sent are checked in linear time', () =>
  assertLinear8x(2000, async (count) => {
    const specs = Array.from({ length: count }, () => ({ id: Symbol('child'), start: () => undefined }));
    assert.throws(() => checkChildSpecs([...specs, specs[0]], null), errorWith('bad_child_spec', { field: 'id' }));
  }));
