/** What OTP does, and what has to hold as well when the other process is on another thread. */
import assert from 'node:assert/strict';
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { after, test } from 'node:test';
import { Exit, LocalNode, type Pid } from '../../runtime/index.ts';
import { DynamicSupervisor, GenServer, Application } from '../../supervisors/index.ts';
import { until } from '../kit/wait.ts';
import { PlacedBlocker, PlacedEcho, PlacedExtra, PlacedStubborn } from './placed-counter.ts';

const node = await LocalNode.start({ threads: 1, logger: false });
const folder = mkdtempSync(join(tmpdir(), 'quorate-threads-'));
after(async () => {
  await node.stop();
  rmSync(folder, { recursive: true });
});

const placed = new URL('placed-counter.js', import.meta.url).href;
const PATIENCE = { timeoutMs: 20_000 };

test('a start and a call are answered before handleContinue holds the thread', () =>
  node.run(async () => {
    const [first, second] = [join(folder, 'first'), join(folder, 'second')];
    const started = PlacedBlocker.start({ file: first }, { thread: 1 });
    try {
      let isStarted = false;
      void started.then(() => (isStarted = true));
      await until(() => isStarted);
      writeFileSync(first, '');
      assert.equal(await PlacedBlocker.call(await started, second, PATIENCE), 'ok');
    } finally {
      for (const file of [first, second]) writeFileSync(file, '');
    }
    await GenServer.stop(await started);
  }));

test('a start that took too long leaves nothing in the mailbox', () =>
  node.run(async (self) => {
    const file = join(folder, 'late');
    // the kill that follows the timeout takes its link away first
    const started = PlacedBlocker.startLink({ file, isInit: true }, { thread: 1, timeoutMs: 200 });
    await until(() => self.processInfo().links.length === 1);
    await until(() => self.processInfo().links.length === 0);
    writeFileSync(file, '');
    await assert.rejects(started, { code: 'timeout' });
    assert.deepEqual(self.processInfo().messages, []);
  }));

test('a class gets the extra arguments and its own, wherever its supervisor is', () =>
  node.run(async () => {
    for (const thread of [0, 1]) {
      const supervisor = await PlacedExtra.startLink(undefined, { thread });
      const child = await DynamicSupervisor.startChild(supervisor, PlacedEcho.childSpec('own'));
      assert.deepEqual(await PlacedEcho.call(child as Pid, 'get'), ['extra', 'own']);
      await GenServer.stop(supervisor);
    }
  }));

test('what an isolated process sends arrives though it never ends its turn', () =>
  node.run(async (self) => {
    const pid = await self.spawn(placed, 'sendAndLoop', [self.pid], { isolated: true });
    try {
      assert.deepEqual([await self.receive(PATIENCE), await self.receive(PATIENCE)], ['one', 'two']);
    } finally {
      self.exit(pid, Exit.kill);
    }
  }));

test('what a process has sent before it ends its thread comes before its end', () =>
  node.run(async (self) => {
    for (const place of [{ isolated: true }, { thread: 1 }]) {
      await self.spawnMonitor(placed, 'sendAndExit', [self.pid], place);
      assert.equal(await self.receive(PATIENCE), 'last');
      await self.receive(PATIENCE);
    }
  }));

test('an application that kills its tree leaves nothing below a supervisor on another thread', async () => {
  const tree = { name: 'far', stopTimeoutMs: 20, children: [PlacedStubborn.childSpec(0, { thread: 1 })] };
  const application = await Application.start(tree, { signals: [], logger: false });
  assert.ok(node.whereis('stubborn'));
  assert.deepEqual((await application.stop()).killed, ['far']);
  await until(() => node.whereis('stubborn') === undefined);
});
