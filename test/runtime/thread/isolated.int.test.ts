/** Tests isolated processes, each of which runs on its own thread. */
import assert from 'node:assert/strict';
import { after, before, describe, test } from 'node:test';
import { hasCode } from '../../../runtime/errors.ts';
import { atom, Exit, isDown, isExit, isTagged, LocalNode, type Pid, type Self } from '../../../runtime/index.ts';
import { pidThread } from '../../../runtime/term/pid.ts';
import { until } from '../../kit/wait.ts';

const placed = new URL('../../fixtures/placed.js', import.meta.url).href;
const TIMEOUT = { timeoutMs: 60_000 };

const isLooping = (message: unknown): boolean => message === atom('looping');

describe('isolated processes', () => {
  let node: LocalNode;
  before(async () => {
    node = await LocalNode.start({ threads: 2 });
  });
  after(() => node.stop());

  const inNode =
    (fn: (self: Self) => Promise<void>): (() => Promise<void>) =>
    () =>
      node.run(fn);

  const isolated = (self: Self, exported: string, ...args: unknown[]): Promise<Pid> =>
    self.spawn(placed, exported, args, { isolated: true });

  test(
    'kill stops a process in an endless loop, fires its links and monitors, frees its name and spares others',
    inNode(async (self) => {
      self.trapExit(true);
      const bystander = await isolated(self, 'echo', self.pid);
      const pid = await self.spawn(placed, 'loopForever', [self.pid], { isolated: true, link: true, name: 'looper' });
      const ref = self.monitor(pid);
      await self.receive(isLooping, TIMEOUT);
      assert.ok(pidThread(pid) > 2 && pidThread(pid) !== pidThread(bystander));
      self.exit(pid, Exit.kill);
      assert.equal((await self.receive(isDown(ref), TIMEOUT)).reason, Exit.killed);
      assert.equal((await self.receive(isExit(pid), TIMEOUT)).reason, Exit.killed);
      assert.equal(self.whereis('looper'), undefined);
      const again = self.monitor(pid);
      assert.equal((await self.receive(isDown(again), TIMEOUT)).reason, Exit.noproc);
      self.send(bystander, 'still here');
      assert.equal(((await self.receive(TIMEOUT)) as readonly unknown[])[1], 'still here');
      self.exit(bystander, Exit.kill);
    }),
  );

  test(
    'an uncaught null is reported as thread_exit and not as a normal exit',
    inNode(async (self) => {
      const pid = await isolated(self, 'throwNull');
      const ref = self.monitor(pid);
      self.send(pid, 'now');
      assert.ok(isTagged((await self.receive(isDown(ref), TIMEOUT)).reason, atom('thread_exit'), 2));
    }),
  );

  test(
    'kill stops a process that loops before its first await',
    inNode(async (self) => {
      const pid = await isolated(self, 'loopAtOnce');
      const ref = self.monitor(pid);
      self.exit(pid, Exit.kill);
      assert.equal((await self.receive(isDown(ref), TIMEOUT)).reason, Exit.killed);
    }),
  );

  test(
    'kill stops a process whose loop is started by a message that arrives together with the kill',
    inNode(async (self) => {
      self.trapExit(true);
      const pid = await isolated(self, 'takeDownThread', self.pid, 'loop');
      const ref = self.monitor(pid);
      await self.receive(TIMEOUT);
      self.send(pid, 'now');
      self.exit(pid, Exit.kill);
      assert.equal((await self.receive(isDown(ref), TIMEOUT)).reason, Exit.killed);
      assert.equal((await self.receive(isExit(pid), TIMEOUT)).reason, Exit.killed);
    }),
  );

  test(
    'a process on a worker thread can spawn and kill an isolated process',
    inNode(async (self) => {
      const owner = await self.spawn(placed, 'isolateAndKill', [placed, self.pid], { thread: 2 });
      await self.receive(isLooping, TIMEOUT);
      self.send(owner, 'kill');
      const [, reason] = (await self.receive((message) => isTagged(message, atom('killed_it')), TIMEOUT)) as unknown[];
      assert.equal(reason, Exit.killed);
    }),
  );

  test(
    'when an isolated process exits, its DOWN follows its messages, its thread ends and its pid is not reused',
    inNode(async (self) => {
      const first = await isolated(self, 'count', self.pid, 5000);
      const ref = self.monitor(first);
      for (let i = 0; i < 5000; i++) assert.equal(await self.receive(TIMEOUT), i);
      const { reason } = await self.receive(isDown(ref), TIMEOUT);
      assert.ok(reason === atom('counted') || reason === Exit.noproc);
      const waiting = await isolated(self, 'exitWith');
      const why = self.monitor(waiting);
      self.send(waiting, ['bye']);
      assert.deepEqual((await self.receive(isDown(why), TIMEOUT)).reason, ['bye']);
      await until(async () => (await node.stats()).length === 3);
      const later = await isolated(self, 'exitWith');
      assert.ok(!later.equals(first) && !later.equals(waiting));
      self.exit(later, Exit.kill);
    }),
  );

  test(
    'the thread of an isolated process keeps running while the children that it spawned there are alive',
    inNode(async (self) => {
      const pid = await isolated(self, 'withChild', self.pid);
      const [, child] = (await self.receive((m) => isTagged(m, atom('child')), TIMEOUT)) as [unknown, Pid];
      const parentRef = self.monitor(pid);
      const childRef = self.monitor(child);
      self.send(pid, 'end');
      assert.equal((await self.receive(isDown(parentRef), TIMEOUT)).reason, Exit.normal);
      assert.notEqual(await self.processInfo(child), undefined);
      self.send(child, 'enough');
      assert.equal((await self.receive(isDown(childRef), TIMEOUT)).reason, 'enough');
    }),
  );

  test('running out of memory ends only that isolated process, and the exit reason gives the cause', async () => {
    const lost: unknown[] = [];
    node.on('thread', (thread, what) => lost.push([thread, what]));
    await node.run(async (self) => {
      const other = await isolated(self, 'echo', self.pid);
      const pid = await self.spawn(placed, 'eatMemory', [], { isolated: true, memoryLimitMb: 32 });
      const ref = self.monitor(pid);
      self.send(pid, 'eat');
      const { reason } = await self.receive(isDown(ref), { timeoutMs: 30_000 });
      assert.ok(isTagged(reason, atom('thread_exit'), 2), String(reason));
      assert.match(String(reason[1]), /ERR_WORKER_OUT_OF_MEMORY/);
      self.send(other, 'alive');
      assert.equal(((await self.receive(TIMEOUT)) as readonly unknown[])[1], 'alive');
      self.exit(other, Exit.kill);
      await until(async () => lost.length === 1);
      assert.deepEqual(lost, [[pidThread(pid), 'lost']]);
    });
  });

  test(
    'spawning a missing module rejects with its name and ends the new thread',
    inNode(async (self) => {
      const before = (await node.stats()).length;
      const missing = new URL('../no-such-thing.js', import.meta.url).href;
      await assert.rejects(self.spawn(missing, 'f', [], { isolated: true }), (error: Error) => {
        assert.match(error.message, /no-such-thing\.js/);
        return hasCode(error, 'module_not_found');
      });
      await until(async () => (await node.stats()).length <= before);
    }),
  );

  test(
    'ten concurrent isolated processes each get a thread, which ends when they exit',
    inNode(async (self) => {
      const pids = await Promise.all(Array.from({ length: 10 }, () => isolated(self, 'exitWith')));
      assert.equal(new Set(pids.map(pidThread)).size, 10);
      const refs = pids.map((pid) => self.monitor(pid));
      for (const [index, pid] of pids.entries()) self.send(pid, index);
      for (const [index, ref] of refs.entries()) assert.equal((await self.receive(isDown(ref), TIMEOUT)).reason, index);
      await until(async () => (await node.stats()).length === 3);
    }),
  );
});

test('a node without worker threads rejects isolated processes', async () => {
  const node = await LocalNode.start({ threads: 0 });
  await assert.rejects(node.spawn(placed, 'echo', [], { isolated: true }), (error) => hasCode(error, 'notsup'));
  await node.stop();
});
