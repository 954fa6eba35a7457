/** Tests signals between the threads of a node, and the death and replacement of a thread. */
import assert from 'node:assert/strict';
import { execFileSync } from 'node:child_process';
import { mkdtemp, open, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { after, before, describe, test } from 'node:test';
import { hasCode } from '../../../runtime/errors.ts';
import {
  atom,
  Exit,
  isDown,
  isExit,
  isTagged,
  isTuple,
  LocalNode,
  tuple,
  type Pid,
  type Self,
} from '../../../runtime/index.ts';
import { pidThread } from '../../../runtime/term/pid.ts';
import { unlessSoak } from '../../kit/soak.ts';
import { errorWith } from '../../kit/errors.ts';
import { LogRecorder } from '../../kit/log.ts';

const placed = new URL('../../fixtures/placed.js', import.meta.url).href;
const TIMEOUT = { timeoutMs: 60_000 };

function start(self: Self, exported: string, thread: number, ...args: unknown[]): Promise<Pid> {
  return self.spawn(placed, exported, args, { thread });
}

describe('threads of a node', () => {
  let node: LocalNode;
  before(async () => {
    node = await LocalNode.start({ threads: 2 });
  });
  after(() => node.stop());

  const inNode =
    (fn: (self: Self) => Promise<void>): (() => Promise<void>) =>
    () =>
      node.run(fn);

  test(
    'a process spawned by module runs on the requested thread',
    inNode(async (self) => {
      for (const thread of [0, 1, 2]) {
        const pid = await start(self, 'echo', thread, self.pid);
        assert.equal(pidThread(pid), thread);
        self.send(pid, { from: 'me', n: thread });
        assert.deepEqual([...((await self.receive(isTuple, TIMEOUT)) as unknown[])].slice(1), [
          { from: 'me', n: thread },
        ]);
        self.exit(pid, Exit.kill);
      }
    }),
  );

  test(
    'ten thousand messages arrive in order, and all before the DOWN of their sender',
    inNode(async (self) => {
      const pid = await self.spawn(placed, 'count', [self.pid, 10_000], { thread: 1 });
      const ref = self.monitor(pid);
      for (let i = 0; i < 10_000; i++) assert.equal(await self.receive(TIMEOUT), i);
      const down = await self.receive(TIMEOUT);
      assert.ok(isDown(ref)(down));
      assert.ok(down.reason === atom('counted') || down.reason === Exit.noproc);
    }),
  );

  test(
    'a monitor across threads reports the exit reason, and noproc for a dead process',
    inNode(async (self) => {
      const pid = await start(self, 'exitWith', 1);
      const ref = self.monitor(pid);
      self.send(pid, tuple(atom('why'), ['because', 1n]));
      const down = await self.receive(isDown(ref), TIMEOUT);
      assert.deepEqual(down.reason, tuple(atom('why'), ['because', 1n]));
      assert.equal(self.isAlive(pid), false);
      const again = self.monitor(pid);
      assert.equal((await self.receive(isDown(again), TIMEOUT)).reason, Exit.noproc);
      assert.throws(
        () => self.link(pid),
        (error) => hasCode(error, 'noproc'),
      );
    }),
  );

  test(
    'links between two worker threads carry exits both ways',
    inNode(async (self) => {
      const target = await start(self, 'exitWith', 2);
      const trapper = await start(self, 'linkTo', 1, target, true, self.pid);
      const victim = await start(self, 'linkTo', 1, target, false, self.pid);
      await self.receive((message) => message === atom('linked'), TIMEOUT);
      await self.receive((message) => message === atom('linked'), TIMEOUT);
      const ref = self.monitor(victim);
      // Signals between different pairs of processes are unordered, so the exit could overtake the monitor and the
      // links.
      while ((await self.processInfo(victim))?.monitoredBy.length !== 1);
      while ((await self.processInfo(target))?.links.length !== 2);
      self.send(target, atom('boom'));
      const got = (await self.receive((message) => isTagged(message, atom('got')), TIMEOUT)) as readonly unknown[];
      const exit = got[1] as readonly unknown[];
      assert.equal(exit[0], atom('EXIT'));
      assert.ok(target.equals(exit[1]));
      assert.equal(exit[2], atom('boom'));
      assert.equal((await self.receive(isDown(ref), TIMEOUT)).reason, atom('boom'));
      void trapper;
    }),
  );

  test(
    'an unlink across threads takes effect even if the other process exits at once',
    inNode(async (self) => {
      const pid = await self.spawn(placed, 'exitWith', [], { thread: 1, link: true });
      self.unlink(pid);
      const ref = self.monitor(pid);
      self.send(pid, atom('boom'));
      assert.equal((await self.receive(isDown(ref), TIMEOUT)).reason, atom('boom'));
    }),
  );

  test(
    'exactly one of several processes that register a name concurrently on different threads gets it',
    inNode(async (self) => {
      const rivals = await Promise.all(
        [1, 2, 1, 2, 0].map((thread) => start(self, 'claimName', thread, self.pid, 'the one')),
      );
      for (const rival of rivals) self.send(rival, 'go');
      const outcomes: readonly unknown[][] = await receiveMany(self, rivals.length);
      const winners = outcomes.filter(([what]) => what === atom('won'));
      assert.equal(winners.length, 1);
      const winner = (winners[0] as unknown[])[1] as Pid;
      assert.ok(winner.equals(self.whereis('the one')));
      const ref = self.monitor('the one');
      self.send('the one', 'end');
      await self.receive(isDown(ref), TIMEOUT);
      assert.equal(self.whereis('the one'), undefined);
      for (const rival of rivals) self.exit(rival, Exit.kill);
    }),
  );

  test(
    'an alias survives a round trip through another thread, and processInfo works across threads',
    inNode(async (self) => {
      const pid = await start(self, 'echo', 2, self.pid);
      const alias = self.alias();
      self.send(pid, alias);
      const back = (await self.receive(isTuple, TIMEOUT)) as readonly unknown[];
      assert.ok(alias.equals(back[1]));
      while ((await self.processInfo(pid))?.status !== 'waiting');
      assert.equal((await self.processInfo(pid))?.initialCall, 'echo');
      self.exit(pid, Exit.kill);
    }),
  );

  test(
    'a missing module, export or thread rejects the spawn with its own error code',
    inNode(async (self) => {
      const missing = new URL('../no-such-module.js', import.meta.url).href;
      for (const thread of [0, 1]) {
        await assert.rejects(
          self.spawn(missing, 'f', [], { thread }),
          errorWith('module_not_found', { module: missing }),
        );
        await assert.rejects(
          self.spawn(placed, 'nothing', [], { thread }),
          errorWith('undef', { module: placed, exported: 'nothing', known: /echo/ }),
        );
        await assert.rejects(self.spawn('./placed.js', 'echo', [], { thread }), (error) => hasCode(error, 'badarg'));
        await assert.rejects(self.spawn(placed, 'notAFunction', [], { thread }), (error) => hasCode(error, 'undef'));
      }
      await assert.rejects(self.spawn(placed, 'echo', [], { thread: 77 }), (error) => hasCode(error, 'noconnection'));
      await assert.rejects(self.spawn(placed, 'echo', [() => 1], { thread: 1 }), (error) =>
        hasCode(error, 'not_sendable'),
      );
    }),
  );
});

describe('a thread that dies', () => {
  let node: LocalNode;
  const log = new LogRecorder();
  before(async () => {
    node = await LocalNode.start({ threads: 2, threadMemoryLimitMb: 48, logger: log.logger });
  });
  after(() => node.stop());

  const whenReplaced = (): Promise<void> =>
    new Promise((resolve) => void node.on('thread', (_thread, what) => what === 'replaced' && resolve()));

  async function expectLoss(kill: (self: Self) => Promise<void>, reason: (seen: unknown) => void): Promise<void> {
    const replaced = whenReplaced();
    await node.run(async (self) => {
      self.trapExit(true);
      const other = await start(self, 'waitFor', 1);
      const linked = await self.spawn(placed, 'waitFor', [], { thread: 2, link: true });
      const watched = await self.spawn(placed, 'waitFor', [], { thread: 2, name: 'watched' });
      const ref = self.monitor(watched);
      await kill(self);
      reason((await self.receive(isDown(ref), TIMEOUT)).reason);
      reason((await self.receive(isExit(linked), TIMEOUT)).reason);
      assert.equal(self.whereis('watched'), undefined);
      assert.equal(self.isAlive(other), true);
      const again = self.monitor(watched);
      assert.equal((await self.receive(isDown(again), TIMEOUT)).reason, Exit.noproc);
      await replaced;
      const fresh = await start(self, 'echo', 2, self.pid);
      assert.equal(fresh.equals(watched), false);
      self.send(fresh, 'alive');
      assert.equal(((await self.receive(isTuple, TIMEOUT)) as readonly unknown[])[1], 'alive');
      for (const pid of [other, fresh]) self.exit(pid, Exit.kill);
    });
  }

  const isThreadExit =
    (pattern: RegExp) =>
    (seen: unknown): void => {
      assert.ok(isTagged(seen, atom('thread_exit'), 2), String(seen));
      assert.match(String(seen[1]), pattern);
    };

  test('killing a looping thread kills its processes, fires their links and monitors, and starts a replacement', () =>
    expectLoss(
      async (self) => {
        await start(self, 'loopForever', 2, self.pid);
        await self.receive((message) => message === atom('looping'), TIMEOUT);
        node.killThread(2);
      },
      (seen) => assert.equal(seen, Exit.killed),
    ));

  test('an uncaught exception appears in the exit reason, and its stack appears in the log', async () => {
    await expectLoss(async (self) => void (await start(self, 'crashThread', 2)), isThreadExit(/thrown from a timer/));
    assert.ok(log.has('thread_ended', { thread: 2, detail: /thrown from a timer\n\s+at .*placed/ }), log.describe());
  });

  test('a call to process.exit appears in the exit reason', () =>
    expectLoss(async (self) => {
      start(self, 'exitThread', 2).catch(() => undefined);
    }, isThreadExit(/exit/i)));

  test('a call to process.exit is reported even if an exit listener throws', () =>
    expectLoss(
      async (self) => self.send(await start(self, 'exitWithFailingListener', 2), 'now'),
      isThreadExit(/exit/i),
    ));

  test('an immediate respawn on a dead thread, as by a supervisor, waits for its replacement', () =>
    node.run(async (self) => {
      const ref = self.monitor(await start(self, 'waitFor', 2));
      node.killThread(2);
      await self.receive(isDown(ref), TIMEOUT);
      assert.equal(pidThread(await start(self, 'waitFor', 2)), 2);
    }));

  test('running out of memory appears in the exit reason', () =>
    expectLoss(
      async (self) => {
        const eater = await start(self, 'eatMemory', 2);
        self.send(eater, 'eat');
      },
      isThreadExit(/ERR_WORKER_OUT_OF_MEMORY/),
    ));

  test('a thread that is blocked while another dies is notified when it resumes', () =>
    node.run(async (self) => {
      const other = await start(self, 'waitFor', 2);
      const blocker = await start(self, 'blockOnMessage', 1, self.pid);
      await self.receive((message) => message === atom('ready'), TIMEOUT);
      await start(self, 'linkTo', 1, other, true, self.pid);
      await self.receive((message) => message === atom('linked'), TIMEOUT);
      const replaced = whenReplaced();
      const blocked = new Promise<void>((resolve) => void node.on('longSchedule', () => resolve()));
      // Block for longer than the node waits for this thread, plus the time that the replacement takes.
      self.send(blocker, 5000);
      await blocked;
      node.killThread(2);
      await replaced;
      const got = await self.receive((message) => isTagged(message, atom('got'), 2), TIMEOUT);
      assert.ok(isTagged((got as readonly unknown[])[1], atom('EXIT'), 3), String(got));
      await self.receive((message) => message === atom('unblocked'), TIMEOUT);
    }));

  test('a spawn in flight to a dying thread either succeeds or rejects with noconnection', async () => {
    await node.run(async (self) => {
      const asked = start(self, 'waitFor', 2);
      node.killThread(2);
      await asked.then(
        (pid) => assert.ok(pid),
        (error: unknown) => assert.ok(hasCode(error, 'noconnection')),
      );
    });
  });
});

async function receiveMany(self: Self, howMany: number): Promise<unknown[][]> {
  const all: unknown[][] = [];
  while (all.length < howMany) all.push([...((await self.receive(isTuple, TIMEOUT)) as unknown[])]);
  return all;
}

test('stop logs thread_stuck if it cannot end a thread', { skip: unlessSoak }, async (t) => {
  const directory = await mkdtemp(join(tmpdir(), 'quorate-'));
  t.after(() => rm(directory, { recursive: true }));
  const pipe = join(directory, 'pipe');
  execFileSync('mkfifo', [pipe]);
  const log = new LogRecorder();
  const node = await LocalNode.start({ threads: 1, logger: log.logger });
  await node.run(async (self) => self.spawnRequest(placed, 'readWhole', [pipe], { thread: 1 }));
  const writer = await open(pipe, 'w');
  await node.stop().finally(() => writer.close());
  assert.ok(log.has('thread_stuck', { timeoutMs: 10_000 }));
});

test('a replacement thread does not receive offload results that were meant for its predecessor', async (t) => {
  const directory = await mkdtemp(join(tmpdir(), 'quorate-'));
  t.after(() => rm(directory, { recursive: true }));
  // With one offload thread, the two calls run in order.
  const node = await LocalNode.start({ threads: 2, offloadThreads: 1, logger: false });
  t.after(() => node.stop());
  const path = join(directory, 'go');
  await node.run(async (self) => {
    await start(self, 'offloadEcho', 2, 'former', path, self.pid);
    assert.equal(await self.receive(TIMEOUT), atom('asked'));
    const replaced = new Promise((resolve) => node.on('thread', (_, what) => what === 'replaced' && resolve(what)));
    node.killThread(2);
    await replaced;
    await start(self, 'offloadEcho', 2, 'present', path, self.pid);
    assert.equal(await self.receive(TIMEOUT), atom('asked'));
    await (await open(path, 'w')).close();
    assert.equal(await self.receive(TIMEOUT), 'present');
  });
});

test('killing an exited isolated process does not affect the next process with the same thread number', async (t) => {
  const node = await LocalNode.start({ threads: 1 });
  t.after(() => node.stop());
  await node.run(async (self) => {
    const isolated = (exported: string, ...args: unknown[]): Promise<Pid> =>
      self.spawn(placed, exported, args, { isolated: true });
    const former = await isolated('exitNow', Exit.normal);
    // Spawn until the thread number is reused. The old thread may still be ending while the next one loads.
    const spawnOnSameThread = async (left: number): Promise<Pid> => {
      const pid = await isolated('blockOnMessage', self.pid);
      await self.receive(TIMEOUT);
      assert.ok(left > 0, 'the thread number was never reused');
      return pidThread(pid) === pidThread(former) ? pid : spawnOnSameThread(left - 1);
    };
    const next = await spawnOnSameThread(20);
    self.monitor(next);
    self.send(next, 1500);
    self.exit(former, Exit.kill);
    assert.equal(await self.receive(TIMEOUT), atom('unblocked'));
  });
});
