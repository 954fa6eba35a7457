/** Tests servers and supervisors that run on worker threads. */
import assert from 'node:assert/strict';
import { after, test } from 'node:test';
import { Exit, isDown, LocalNode } from '../../runtime/index.ts';
import { pidThread } from '../../runtime/term/pid.ts';
import { DynamicSupervisor, GenServer, Registry, Supervisor, type ChildSpec } from '../../supervisors/index.ts';
import { PlacedCounter, PlacedDynamic, PlacedTree } from './placed-counter.ts';
import { badarg } from '../kit/errors.ts';

const TIMEOUT = { timeoutMs: 5000 };

const node = await LocalNode.start({ threads: 2 });
after(() => node.stop());

test('a class with a module starts on another thread and can be called there', () =>
  node.run(async (self) => {
    const counter = await PlacedCounter.startLink(5, { thread: 2, name: 'placed' });
    assert.equal(pidThread(counter), 2);
    assert.equal(await GenServer.call(counter, 'get'), 5);
    assert.equal(await PlacedCounter.call('placed', 'thread'), 2);
    const monitor = self.monitor(counter);
    await GenServer.stop(counter);
    assert.equal((await self.receive(isDown(monitor), TIMEOUT)).reason, Exit.normal);
  }));

test('a start rejects if init fails on another thread', () =>
  node.run(async () => {
    await assert.rejects(PlacedCounter.start(-1, { thread: 1 }), { code: 'start_failed', reason: 'negative' });
  }));

test('a start on another thread fails with the reason if the module does not export the class', () =>
  node.run(async () => {
    class Unexported extends GenServer {
      static readonly module: string = PlacedCounter.module;
    }
    await assert.rejects(Unexported.start(undefined, { thread: 1 }), /Unexported.*PlacedCounter/);
  }));

test('a class without a module cannot be started on another thread', () =>
  node.run(async () => {
    class Nowhere extends GenServer {}
    await assert.rejects(Nowhere.start(undefined, { thread: 1 }), badarg({ condition: 'class_without_module' }));
  }));

test('a supervisor restarts a placed child on the same thread', () =>
  node.run(async (self) => {
    const child = PlacedCounter.childSpec(1, { id: 'far', thread: 1 });
    const tree = await Supervisor.startLink({ children: [child] });
    const [first] = await Supervisor.whichChildren(tree);
    assert.ok(first?.pid !== undefined && pidThread(first.pid) === 1);
    const monitor = self.monitor(first.pid);
    self.exit(first.pid, Exit.kill);
    await self.receive(isDown(monitor), TIMEOUT);
    const [second] = await Supervisor.whichChildren(tree);
    assert.ok(second?.pid !== undefined && pidThread(second.pid) === 1 && !second.pid.equals(first.pid));
    await Supervisor.stop(tree);
  }));

test('a child that is added to a supervisor on another thread keeps its via name', () =>
  node.run(async (self) => {
    await Registry.startLink({ keys: 'unique', name: 'placed_names' }, { self });
    const dynamic = await PlacedDynamic.startLink(undefined, { thread: 2 });
    const name = Registry.via('placed_names', 'kept');
    const child = PlacedCounter.childSpec(6, { id: 'c', name });
    const pid = await DynamicSupervisor.startChild(dynamic, child);
    assert.ok(pid !== undefined && pidThread(pid) === 2);
    assert.equal(await PlacedCounter.call(name, 'get'), 6);
    await assert.rejects(DynamicSupervisor.startChild(dynamic, child), { code: 'already_started' });
    await DynamicSupervisor.stop(dynamic);
  }));

test('a supervisor on another thread accepts children given by module and rejects start functions', () =>
  node.run(async () => {
    const tree = await PlacedTree.startLink(7, { thread: 2 });
    const more = await Supervisor.startChild(tree, PlacedCounter.childSpec(3, { id: 'more' }));
    assert.ok(more !== undefined && pidThread(more) === 2);
    assert.equal(await PlacedCounter.call(more, 'get'), 3);
    const elsewhere = { name: 'more_far', thread: 1 };
    const far = await Supervisor.startChild(tree, PlacedCounter.childSpec(4, { id: 'far', ...elsewhere }));
    assert.ok(far !== undefined && pidThread(far) === 1);
    assert.equal(await PlacedCounter.call('more_far', 'get'), 4);
    await Supervisor.terminateChild(tree, 'far');
    await Supervisor.deleteChild(tree, 'far');
    const spec: ChildSpec = { id: 'fn', start: (self) => self.spawnLink((own) => own.receive()) };
    await assert.rejects(Supervisor.startChild(tree, spec), { code: 'badarg' });
    assert.deepEqual(await Supervisor.countChildren(tree), { specs: 2, active: 2, supervisors: 0, workers: 2 });
    await Supervisor.stop(tree);
  }));
