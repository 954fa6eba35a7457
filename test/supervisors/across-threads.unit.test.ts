/** OTP's rules for starts, stops and shutdowns must also hold when the other process runs on another thread. */
import assert from 'node:assert/strict';
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { after, test } from 'node:test';
import { Exit, isDown, LocalNode, type Pid, type Self } from '../../runtime/index.ts';
import { Application, DynamicSupervisor, GenServer, Pg, Registry } from '../../supervisors/index.ts';
import { until } from '../kit/wait.ts';
import { PlacedBlocker, PlacedEcho, PlacedExtra, PlacedStubborn } from './placed-counter.ts';

const node = await LocalNode.start({ threads: 1, logger: false });
const directory = mkdtempSync(join(tmpdir(), 'quorate-threads-'));
after(async () => {
  await node.stop();
  rmSync(directory, { recursive: true });
});

const placed = new URL('placed-counter.js', import.meta.url).href;
const TIMEOUT = { timeoutMs: 20_000 };

test('a start and a call get their replies before handleContinue blocks the thread', () =>
  node.run(async () => {
    const [first, second] = [join(directory, 'first'), join(directory, 'second')];
    const started = PlacedBlocker.start({ file: first }, { thread: 1 });
    try {
      let isStarted = false;
      void started.then(() => (isStarted = true));
      await until(() => isStarted);
      writeFileSync(first, '');
      assert.equal(await PlacedBlocker.call(await started, second, TIMEOUT), 'ok');
    } finally {
      for (const file of [first, second]) writeFileSync(file, '');
    }
    await GenServer.stop(await started);
  }));

test('a start that times out leaves nothing in the mailbox', () =>
  node.run(async (self) => {
    const file = join(directory, 'late');
    // After the timeout, the link is removed before the child is killed.
    const started = PlacedBlocker.startLink({ file, isInit: true }, { thread: 1, timeoutMs: 200 });
    await until(() => self.processInfo().links.length === 1);
    await until(() => self.processInfo().links.length === 0);
    writeFileSync(file, '');
    await assert.rejects(started, { code: 'timeout' });
    assert.deepEqual(self.processInfo().messages, []);
  }));

test('a child class receives the extra arguments and its own argument, whichever thread its supervisor is on', () =>
  node.run(async () => {
    for (const thread of [0, 1]) {
      const supervisor = await PlacedExtra.startLink(undefined, { thread });
      const child = await DynamicSupervisor.startChild(supervisor, PlacedEcho.childSpec('own'));
      assert.deepEqual(await PlacedEcho.call(child as Pid, 'get'), ['extra', 'own']);
      await GenServer.stop(supervisor);
    }
  }));

test('messages from an isolated process arrive even if the process never yields', () =>
  node.run(async (self) => {
    const pid = await self.spawn(placed, 'sendAndLoop', [self.pid], { isolated: true });
    try {
      assert.deepEqual([await self.receive(TIMEOUT), await self.receive(TIMEOUT)], ['one', 'two']);
    } finally {
      self.exit(pid, Exit.kill);
    }
  }));

test('a message that a process sends before it exits its thread arrives before the DOWN', () =>
  node.run(async (self) => {
    for (const place of [{ isolated: true }, { thread: 1 }]) {
      await self.spawnMonitor(placed, 'sendAndExit', [self.pid], place);
      assert.equal(await self.receive(TIMEOUT), 'last');
      await self.receive(TIMEOUT);
    }
  }));

test('an application that kills its tree also kills the children of a supervisor on another thread', async () => {
  const tree = { name: 'far', stopTimeoutMs: 20, children: [PlacedStubborn.childSpec(0, { thread: 1 })] };
  const application = await Application.start(tree, { signals: [], logger: false });
  assert.ok(node.whereis('stubborn'));
  assert.deepEqual((await application.stop()).killed, ['far']);
  await until(() => node.whereis('stubborn') === undefined);
});

test('killing a tree reaches every descendant when there are many children on a slow thread', async () => {
  const idle = Array.from({ length: 200 }, (_, id) => PlacedEcho.childSpec(0, { id, thread: 1 }));
  const first = PlacedStubborn.childSpec(0, { thread: 1 });
  const start = (self: Self): Pid => self.spawnLink((own) => own.receive(() => false), { trapExit: true });
  const tree = { name: 'wide', stopTimeoutMs: 20, children: [first, ...idle, { id: 'hangs', start }] };
  const application = await Application.start(tree, { signals: [], logger: false });
  await node.spawn(placed, 'slowThreadWhileRegistered', ['stubborn'], { thread: 1 });
  assert.deepEqual((await application.stop()).killed, ['wide']);
  await node.run((self) => self.receive(isDown(self.monitor('stubborn')), TIMEOUT));
});

test('a dynamic child on a blocked thread does not extend the shutdown timeout of its siblings', () =>
  node.run(async (self) => {
    const [file, tree] = [join(directory, 'sibling'), await DynamicSupervisor.startLink()];
    const start = (own: Self): Pid => own.spawnLink((child) => child.receive(() => false), { trapExit: true });
    await DynamicSupervisor.startChild(tree, PlacedBlocker.childSpec({ file }, { thread: 1, shutdown: 1 }));
    const isGone = isDown(
      self.monitor((await DynamicSupervisor.startChild(tree, { id: 'near', start, shutdown: 2 })) as Pid),
    );
    const stopped = DynamicSupervisor.stop(tree);
    const down = await self.receive(isGone, TIMEOUT).finally(() => writeFileSync(file, ''));
    assert.equal(down.reason, Exit.killed);
    await stopped;
  }));

test('a concurrent receive does not get the late acknowledgment of a start that timed out', () =>
  node.run(async (self) => {
    const file = join(directory, 'late beside');
    const mail = self.receive();
    const start = PlacedBlocker.startLink({ file, isInit: true }, { thread: 1, timeoutMs: 500 });
    for (const links of [1, 0]) await until(() => self.processInfo().links.length === links);
    writeFileSync(file, '');
    await assert.rejects(start, { code: 'timeout' });
    self.send(self.pid, 'mail');
    assert.equal(await mail, 'mail');
  }));

test('a stop that times out immediately still stops the server', () =>
  node.run(async (self) => {
    const { pid, ref } = await PlacedEcho.startMonitor(0, { thread: 1 });
    await assert.rejects(GenServer.stop(pid, undefined, { timeoutMs: 0 }), { code: 'timeout' });
    assert.equal((await self.receive(isDown(ref), TIMEOUT)).reason, Exit.normal);
  }));

test('a stop that times out leaves no helper process waiting for the unresponsive server', () =>
  node.run(async (self) => {
    const unresponsive = self.spawnLink((own) => own.receive(isDown()));
    const before = new Set(node.scheduler.processes());
    await assert.rejects(GenServer.stop(unresponsive, undefined, { timeoutMs: 0 }), { code: 'timeout' });
    await until(() => [...node.scheduler.processes()].every((one) => before.has(one)));
  }));

test('a registry and a process group scope can run on a worker thread', () =>
  node.run(async (self) => {
    await Registry.startLink({ name: 'far', keys: 'unique' }, { thread: 1 });
    await PlacedEcho.startLink(7, { name: Registry.via('far', 1) });
    assert.equal(await GenServer.call(Registry.via('far', 1), 'get'), 7);
    await Pg.startLink(undefined, { thread: 1 });
    await Pg.join('group', self.pid);
  }));
