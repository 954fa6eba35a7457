/**
 * What process groups, registries and supervisors cost grows as what is in them does: twice as many processes take
 * about twice the time, not four times.
 */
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
import { heapKept } from '../kit/heap.ts';
import { until } from '../kit/wait.ts';
import { createTestNode } from './kit.ts';
import { assertLinear, assertLinearFar } from './linear.ts';
import { errorWith } from '../kit/errors.ts';

const node = createTestNode();

const waiting = (self: Self, count: number): Pid[] =>
  Array.from({ length: count }, () => self.spawn((own) => own.receive()));

/** What their ends set off is done when the next call is answered. */
function endAll(self: Self, pids: readonly Pid[]): void {
  for (const pid of pids) self.exit(pid, Exit.kill);
}

test('processes that are each in a group of their own end', () =>
  assertLinear(3000, (count) =>
    node.run(async (self) => {
      await Pg.startLink();
      const pids = waiting(self, count);
      for (const [i, pid] of pids.entries()) await Pg.join(i, pid);
      endAll(self, pids);
      assert.deepEqual(await Pg.whichGroups(), []);
      await Pg.stop();
    }),
  ));

test('processes register under one key, and end', () =>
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
      endAll(self, pids);
      await Registry.stop('subscribers');
    }),
  ));

test('children of a supervisor are started, ended and deleted by their ids', () =>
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

/** With a message in its mailbox behind all that `fill` has caused: that one is not looked at for each of them. */
async function assertNoSearch<T>(self: Self, supervisor: Pid, fill: () => Promise<T>, behind?: () => void): Promise<T> {
  const process = innerOf(self).scheduler.find(supervisor);
  assert.ok(process !== undefined);
  await suspend(supervisor, { self });
  const done = fill();
  await until(() => process.mailCount >= MANY, 'its mailbox does not fill');
  let looks = 0;
  process.deliver(new Proxy({}, { getPrototypeOf: () => (looks++, Object.prototype) }));
  behind?.();
  await resume(supervisor, { self });
  await Supervisor.countChildren(supervisor, { self });
  assert.ok(looks < MANY / 2, `${looks} looks`);
  return done;
}

test('a supervisor that is asked by many at once to start children, or to end them, does not search its mailbox', () =>
  node.run(async (self) => {
    const supervisor = await DynamicSupervisor.startLink({}, { self });
    const ask = <T>(one: (i: number) => Promise<T>): Promise<T[]> =>
      assertNoSearch(self, supervisor, () => Promise.all(upTo(MANY).map((i) => node.run(() => one(i)))));
    await ask(() => DynamicSupervisor.startChild(supervisor, Idle.childSpec(true)));
    const pids = await ask(() => DynamicSupervisor.startChild(supervisor, Idle.childSpec(false)));
    await ask((i) => DynamicSupervisor.terminateChild(supervisor, pids[i] as Pid));
    await Supervisor.stop(supervisor);
  }));

test('nor does one that is asked to end children which have ended since', () =>
  node.run(async (self) => {
    const children = upTo(MANY).map((id) => Idle.childSpec(false, { id }));
    const supervisor = await Supervisor.startLink({ children }, { self });
    const pids = (await Supervisor.whichChildren(supervisor)).map(({ pid }) => pid as Pid);
    const ask = (): Promise<unknown> =>
      Promise.all(upTo(MANY).map((id) => node.run(() => Supervisor.terminateChild(supervisor, id))));
    await assertNoSearch(self, supervisor, ask, () => endAll(self, pids));
    assert.equal((await Supervisor.countChildren(supervisor)).active, 0);
    await Supervisor.stop(supervisor);
  }));

test('a backlog is not searched for what was asked for after it', () =>
  node.run(async (self) => {
    await Pg.startLink();
    const supervisor = await DynamicSupervisor.startLink({}, { self });
    let looks = 0;
    // an array, as each kind of answer is
    const watched = new Proxy(tuple(1, 2), { get: (...args) => (looks++, Reflect.get(...args) as unknown) });
    innerOf(self).scheduler.find(self.pid)?.deliver(watched);
    looks = 0;
    const [early, late] = [Task.async(() => 1), Task.async(() => 2)];
    assert.deepEqual([await Task.await(late), await Task.await(early)], [2, 1]);
    assert.deepEqual(await Task.awaitMany([Task.async(() => 3), Task.async(() => 4)].reverse()), [4, 3]);
    const id = GenServer.sendRequest(supervisor, atom('which_children'));
    assert.deepEqual(await GenServer.receiveResponse(id), { kind: 'reply', reply: [] });
    await Pg.demonitor((await Pg.monitor('group')).ref);
    assert.equal(looks, 0);
    await Supervisor.stop(supervisor);
    await Pg.stop();
  }));

test('a task that is kept does not keep the mail that was there at its start', () =>
  node.run(async (self) => {
    const tasks: Task[] = [];
    const before = heapKept();
    for (let i = 0; i < 20; i++) {
      self.send(self.pid, new Array<number>(250_000).fill(i));
      tasks.push(Task.async(() => i));
      await Task.await(tasks[i] as Task);
      while (self.messageQueueLen > 0) await self.receive();
    }
    await setImmediate(); // what is weak is kept until the end of a turn
    assert.ok(heapKept() - before < 10_000_000, `${tasks.length} tasks keep their mail`);
  }));

test('results of tasks are found on both sides of other mail', () =>
  node.run(async (self) => {
    self.send(self.pid, 'first');
    const early = Task.async(() => 1);
    await until(() => self.messageQueueLen >= 2);
    self.send(self.pid, 'between');
    assert.deepEqual(await Task.awaitMany([Task.async(() => 2), early]), [2, 1]);
  }));

test('nor does one whose children all end at once, and are started again', () =>
  node.run(async (self) => {
    const children = upTo(MANY).map((id) => Idle.childSpec(false, { id }));
    const supervisor = await Supervisor.startLink({ intensity: MANY, children }, { self });
    const pids = (await Supervisor.whichChildren(supervisor)).map(({ pid }) => pid as Pid);
    await assertNoSearch(self, supervisor, async () => endAll(self, pids));
    assert.equal((await Supervisor.countChildren(supervisor)).active, MANY);
    await Supervisor.stop(supervisor);
  }));

test('nor one that ends all for one, and finds them gone', () =>
  node.run(async (self) => {
    const children = upTo(2 * MANY).map((id) => Idle.childSpec(false, { id, shutdown: 'brutalKill' }));
    const supervisor = await Supervisor.startLink({ strategy: 'oneForAll', children }, { self });
    const pids = (await Supervisor.whichChildren(supervisor)).map(({ pid }) => pid as Pid);
    const rest = (): void => endAll(self, pids.slice(MANY));
    await assertNoSearch(self, supervisor, async () => endAll(self, pids.slice(0, MANY)), rest);
    assert.equal((await Supervisor.countChildren(supervisor)).active, 2 * MANY);
    await Supervisor.stop(supervisor);
  }));

test('what comes behind a mark is found, also when the mail at the mark has been taken', () =>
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

test('a dynamic supervisor stops children that have different times for it', () =>
  assertLinearFar(2500, (count) =>
    node.run(async (self) => {
      const supervisor = await DynamicSupervisor.startLink({}, { self });
      const start = (own: Self): Pid => own.spawnLink((child) => child.receive());
      for (const id of upTo(count))
        await DynamicSupervisor.startChild(supervisor, { id, start, shutdown: 5000 - (id % 7) });
      await Supervisor.stop(supervisor);
    }),
  ));

test('significant children end one after the other, and with the last their supervisor', () =>
  assertLinearFar(4000, (count) =>
    node.run(async (self) => {
      const pids: Pid[] = [];
      const start = (own: Self): Pid => (pids[pids.length] = own.spawnLink((child) => child.receive()));
      const children = upTo(count).map((id) => ({ id, start, restart: 'transient', significant: true }) as const);
      const supervisor = await Supervisor.startLink({ autoShutdown: 'allSignificant', children }, { self });
      for (const pid of pids) self.exit(pid, Exit.shutdown);
      await self.receive(isExit(supervisor));
    }),
  ));

test('tasks are awaited in another order than that in which they end, by one that gets their EXITs too', () =>
  assertLinearFar(1500, (count) =>
    node.run(async () => {
      const tasks = (): Task<number>[] => upTo(count).map((i) => Task.async(() => i));
      const options = { timeoutMs: Infinity };
      assert.deepEqual(await Task.awaitMany(tasks().reverse(), options), upTo(count).reverse());
      assert.equal((await Task.yieldMany(tasks().reverse(), options)).length, count);
    }),
  ));

test('a stream has many tasks at once, in their order and as they come', () =>
  assertLinearFar(1500, (count) =>
    node.run(async () => {
      for (const ordered of [true, false]) {
        let left = count;
        const options = { maxConcurrency: count, ordered, timeoutMs: 600_000 };
        for await (const { kind } of Task.asyncStream(upTo(count), (i) => i, options)) left -= Number(kind === 'ok');
        assert.equal(left, 0);
      }
    }),
  ));

test('a stream keeps nothing of the tasks that have ended behind one that still runs', () =>
  node.run(async () => {
    const count = 1000;
    const work = (i: number, own: Self): unknown => (i === 0 ? own.receive() : upTo(4000));
    const options = { maxConcurrency: 4, ordered: false, timeoutMs: 600_000 };
    const before = heapKept();
    let taken = 0;
    for await (const _ of Task.asyncStream(upTo(count + 1), work, options)) {
      if (++taken < count) continue;
      const grown = heapKept() - before;
      assert.ok(grown < 5_000_000, `${grown} bytes more; all results together are 32 MB`);
      break;
    }
  }));

test('a supervisor that reports the end of a child does not copy its mailbox and its links for that', (t) =>
  node.run(async (self) => {
    const onReport = t.mock.fn();
    supervisorChannel.subscribe(onReport);
    t.after(() => supervisorChannel.unsubscribe(onReport));
    const supervisor = await Supervisor.startLink({ children: [Idle.childSpec(false)] }, { self });
    const info = t.mock.method(innerOf(self).scheduler.find(supervisor) as ProcessState, 'info');
    endAll(
      self,
      (await Supervisor.whichChildren(supervisor)).map(({ pid }) => pid as Pid),
    );
    await Supervisor.stop(supervisor);
    assert.deepEqual([onReport.mock.callCount(), info.mock.callCount()], [1, 0]);
  }));

test('a process registers under long keys that differ at their ends', () =>
  assertLinearFar(250, (count) =>
    node.run(async (self) => {
      await Registry.startLink({ name: 'long', keys: 'unique' });
      for (const i of upTo(count)) await Registry.register('long', String(i).padStart(17_000), i, { self });
      await Registry.stop('long');
    }),
  ));

test('the requests of a collection are not all looked at for each answer', () =>
  node.run(async (self) => {
    const server = self.spawn(async (own) => {
      const asked: From[] = [];
      while (asked.length < MANY) asked.push(((await own.receive()) as readonly From[])[1] as From);
      for (const from of asked.reverse()) GenServer.reply(from, 'done', { self: own });
    });
    let looks = 0;
    const counted = { get: (id: RequestId, field: keyof RequestId): unknown => (looks++, id[field]) };
    const requests = new RequestCollection<number>();
    for (const i of upTo(MANY)) requests.add(new Proxy(GenServer.sendRequest(server, i, { self }), counted), i);
    for (const i of upTo(MANY).reverse()) assert.equal((await requests.next(self, Infinity))?.label, i);
    assert.ok(looks < 10 * MANY, `${looks} looks`);
  }));

test('requests that found no server are taken from their collection', () =>
  assertLinearFar(10_000, (count) =>
    node.run(async (self) => {
      const requests = new RequestCollection<number>();
      for (const i of upTo(count)) requests.add(GenServer.sendRequest('nobody', i, { self }), i);
      for (const i of upTo(count)) assert.equal((await requests.next(self, 0))?.label, i);
    }),
  ));

test('a process ends that has joined one group often, and its name is long', () =>
  assertLinearFar(500, (count) =>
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

test('another scope says much in one message, and the same group again and again', () =>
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
      endAll(self, pids);
      await GenServer.stop(scope);
    }),
  ));

test('many join a group with a long name', () =>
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

test('children with long ids are started', () =>
  assertLinearFar(100, (count) =>
    node.run(async () => {
      const idOf = (i: number): string => String(i).padStart(17_000);
      const children = Array.from({ length: count }, (_, i) => ({ id: idOf(i), start: () => atom('ignore') }));
      await Supervisor.stop(await Supervisor.startLink({ children }));
    }),
  ));

test('children whose ids cannot be sent are checked in linear time', () =>
  assertLinearFar(2000, async (count) => {
    const specs = Array.from({ length: count }, () => ({ id: Symbol('child'), start: () => undefined }));
    assert.throws(() => checkChildSpecs([...specs, specs[0]], null), errorWith('bad_child_spec', { field: 'id' }));
  }));
