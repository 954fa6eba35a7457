/** Tests races at the start and the end of a thread, and operations that run while a thread is blocked. */
import assert from 'node:assert/strict';
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { test } from 'node:test';
import { setImmediate as nextTurn } from 'node:timers/promises';
import { Exit, isDown, LocalNode, type Self } from '../../../runtime/index.ts';
import { createSharedTable, isAliveIn, ProcessTable } from '../../../runtime/process/table.ts';
import { pidThread } from '../../../runtime/term/pid.ts';
import { beforeTimer, until } from '../../kit/wait.ts';
import { unlessSoak } from '../../kit/soak.ts';

const EXITING = new URL('../../fixtures/exiting-threads.js', import.meta.url).href;
const RACING = new URL('../../fixtures/racing.js', import.meta.url).href;
const ISOLATED = { isolated: true };
const TIMEOUT_MS = 20_000;

async function onNode(fn: (self: Self, node: LocalNode) => Promise<unknown>, preload: string[] = []): Promise<void> {
  const node = await LocalNode.start({ threads: 1, logger: false, preload });
  await node.run((self) => fn(self, node), { trapExit: true }).finally(() => node.stop());
}

test('a monitor created while a thread dies fires only after the names of that thread are free', () =>
  onNode(async (self) => {
    const pid = await self.spawn(EXITING, 'quit', [], { thread: 1, name: 'quits' });
    self.send(pid, 'go');
    do {
      await nextTurn();
      self.monitor(pid);
    } while ((await self.receive(isDown(), { timeoutMs: 0, otherwise: null })) === null);
    assert.equal(self.whereis('quits'), undefined);
  }));

test('the thread of an exited isolated process ends even if its last message started an endless loop', () =>
  onNode(async (self) => {
    const pid = await self.spawn(EXITING, 'spin', [], ISOLATED);
    await until(async () => (await self.processInfo(pid))?.status === 'waiting');
    const ref = self.monitor(pid);
    self.send(pid, 'go');
    self.exit(pid, Exit.shutdown);
    await self.receive(isDown(ref));
    assert.equal(await beforeTimer(TIMEOUT_MS, self.processInfo(pid)), undefined);
  }));

test('a child is still spawned if the isolated process that requested it returns at once', (t) =>
  onNode(async (self, node) => {
    const directory = mkdtempSync(join(tmpdir(), 'quorate-'));
    t.after(() => rmSync(directory, { recursive: true }));
    await self.spawn(RACING, 'holdThread', [join(directory, 'one')], { thread: 1 });
    const [parent, ref] = await self.spawnMonitor(EXITING, 'leaveChild', [], ISOLATED);
    await self.receive(isDown(ref));
    await self.processInfo(parent);
    writeFileSync(join(directory, 'one.go'), '');
    await until(async () => (await node.stats()).map(({ thread }) => thread).join() === '0,1');
    assert.ok((await node.processes()).some(({ registeredName }) => registeredName?.name === 'child'));
  }));

test(
  'processes can be listed while a thread is blocked, and thread numbers are reused after it is killed',
  { skip: unlessSoak },
  () =>
    onNode(async (self, node) => {
      const stuck = await self.spawn(RACING, 'holdFor', [Infinity], ISOLATED);
      const brief = await self.spawn(RACING, 'one', [], ISOLATED);
      await until(async () => (await node.stats()).length === 2);
      const killed = await self.spawn(RACING, 'holdFor', [Infinity], ISOLATED);
      const lost = (): Promise<unknown> => new Promise((resolve) => node.on('thread', resolve));
      await until(() => node.silentMs(pidThread(killed)) >= 1000);
      self.exit(killed, Exit.kill);
      await lost();
      assert.ok((await beforeTimer(TIMEOUT_MS, node.processes())).length > 0);
      self.exit(stuck, Exit.kill);
      await lost();
      const next = await Promise.all([1, 2, 3].map(() => self.spawn(EXITING, 'stay', [], ISOLATED)));
      assert.deepEqual(next.map(pidThread).sort(), [stuck, brief, killed].map(pidThread));
    }),
);

test('an isolated thread survives the exit of a process that its module spawned while loading', async () => {
  for (const preload of [[], [EXITING]]) await onNode((self) => self.spawn(EXITING, 'stay', [], ISOLATED), preload);
});

test('another thread sees a process as alive while the process table grows', () => {
  const shared = createSharedTable();
  const [table, view] = [new ProcessTable(shared), new Float64Array(shared)];
  const size = view[0] as number;
  table.add({ count: size });
  const get = (_: unknown, at: string): unknown => {
    while (at !== '0' && view[0] === size) table.add({ count: table.reserve() as number });
    return view[Number(at)];
  };
  assert.ok(isAliveIn(new Proxy<Float64Array>(view, { get }), size));
});
