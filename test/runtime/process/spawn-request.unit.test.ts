/** Tests asynchronous spawns by module, and the monitors that `spawnMonitor` creates together with the process. */
import assert from 'node:assert/strict';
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
  type Pid,
  tuple,
  type Self,
} from '../../../runtime/index.ts';
import { Float, float } from '../../../runtime/erlang/index.ts';
import { dispatchForeign } from '../../../runtime/process/dispatch.ts';
import { makePid } from '../../../runtime/term/pid.ts';
import type { Signal, SpawnRequestSignal } from '../../../runtime/term/signal.ts';
import { inProcess } from '../../kit/scheduler.ts';

const placed = new URL('../../fixtures/placed.js', import.meta.url).href;
const TIMEOUT = { timeoutMs: 60_000 };

for (const threads of [0, 2]) {
  describe(`spawn requests, ${threads} worker threads`, () => {
    const thread = threads;
    let node: LocalNode;
    before(async () => {
      node = await LocalNode.start({ threads });
    });
    after(() => node.stop());

    test('a linked child outlives a parent that exited normally before the spawn reply', () =>
      node.run(async (self) => {
        self.spawn(
          (own) => void own.spawnRequest(placed, 'blockOnMessage', [self.pid], { thread, link: true, name: 'left' }),
        );
        assert.equal(await self.receive(TIMEOUT), atom('ready'));
        const isEnd = isDown(self.monitor('left'));
        self.send('left', 0);
        self.send('left', 'end');
        assert.equal((await self.receive(isEnd, TIMEOUT)).reason, Exit.normal);
      }));

    test('the spawn reply precedes the DOWN and the EXIT of a child that exits at once', () =>
      node.run(async (self) => {
        self.trapExit(true);
        const options = { thread, link: true, monitor: { tag: atom('gone') } };
        const ref = self.spawnRequest(placed, 'exitNow', [atom('quick')], options);
        const answer = await self.receive(TIMEOUT);
        assert.ok(isTagged(answer, atom('spawn_reply'), 4));
        const pid = answer[3] as Pid;
        assert.deepEqual([...answer], [atom('spawn_reply'), ref, atom('ok'), pid]);
        const rest = [await self.receive(TIMEOUT), await self.receive(TIMEOUT)];
        const down = rest.find((message) => isDown(ref)(message));
        assert.ok(isTuple(down) && down[0] === atom('gone') && down[4] === atom('quick'));
        assert.equal(rest.find(isExit(pid))?.reason, atom('quick'));
      }));

    test('reply and replyTag control whether a spawn reply is sent and how it is tagged', () =>
      node.run(async (self) => {
        self.spawnRequest(placed, 'waitFor', [], { thread, reply: 'no' });
        self.spawnRequest(placed, 'waitFor', [], { thread, reply: 'errorOnly' });
        self.spawnRequest(placed, 'not there', [], { thread, reply: 'successOnly' });
        const failed = self.spawnRequest(placed, 'not there', [], { thread, reply: 'errorOnly', replyTag: 'mine' });
        assert.deepEqual(await self.receive(TIMEOUT), tuple('mine', failed, atom('error'), atom('undef')));
        const withReply = self.spawnRequest(placed, 'waitFor', [], { thread });
        const answer = (await self.receive(TIMEOUT)) as readonly unknown[];
        assert.equal(withReply.equals(answer[1]), true);
        assert.equal(self.processInfo().messageQueueLen, 0);
      }));

    test('an invalid option gets a badopt reply, but an invalid module or argument throws', () =>
      node.run(async (self) => {
        for (const wrong of [{ reply: 'maybe' }, { monitor: { alias: 'sometimes' } }] as unknown as { reply: 'no' }[]) {
          const ref = self.spawnRequest(placed, 'waitFor', [], wrong);
          const refused = tuple(atom('spawn_reply'), ref, atom('error'), atom('badopt'));
          assert.deepEqual(await self.receive(TIMEOUT), refused);
        }
        assert.throws(
          () => self.spawnRequest(5 as unknown as string, 'waitFor'),
          (error) => hasCode(error, 'badarg'),
        );
        assert.throws(
          () => self.spawnRequest(placed, 'waitFor', [() => 1], { thread }),
          (error) => hasCode(error, 'not_sendable'),
        );
      }));

    test('spawnMonitor by module never misses the exit of the child', () =>
      node.run(async (self) => {
        const [pid, ref] = await self.spawnMonitor(placed, 'exitNow', [atom('quick')], { thread });
        const down = await self.receive(isDown(ref), TIMEOUT);
        assert.equal(down.reason, atom('quick'));
        assert.ok(pid.equals(down.object));
        assert.deepEqual(self.processInfo().monitors, []);
      }));

    test('the monitor of a spawn can be an alias that is deactivated by the first reply', () =>
      node.run(async (self) => {
        const monitor = { alias: 'replyDemonitor' } as const;
        const [pid, ref] = await self.spawnMonitor(placed, 'waitFor', [], { thread, monitor });
        assert.equal(self.processInfo().monitors.length, 1);
        self.send(ref, 'reply');
        self.send(ref, 'late');
        assert.equal(await self.receive(TIMEOUT), 'reply');
        self.exit(pid, Exit.kill);
        assert.equal(await self.processInfo(pid), undefined);
        assert.equal(self.processInfo().messageQueueLen, 0);
      }));
  });
}

describe('between threads', () => {
  let node: LocalNode;
  before(async () => {
    node = await LocalNode.start({ threads: 2 });
  });
  after(() => node.stop());

  test('processInfo reflects all earlier signals to a process on another thread, but isAlive does not wait for them', () =>
    node.run(async (self) => {
      const pid = await self.spawn(placed, 'waitForNothing', [], { thread: 2 });
      for (let i = 0; i < 100; i++) self.send(pid, i);
      assert.equal((await self.processInfo(pid))?.messageQueueLen, 100);
      assert.equal(self.isAlive(pid), true);
      self.exit(pid, Exit.kill);
      assert.equal(self.isAlive(pid), true, 'the exit signal is not sent until this code yields');
      assert.equal(await self.processInfo(pid), undefined);
      assert.equal(self.isAlive(pid), false);
    }));

  test('an integral Float stays a Float when it passes through another thread', () =>
    node.run(async (self) => {
      const pid = await self.spawn(placed, 'echo', [self.pid], { thread: 1 });
      self.send(pid, [float(2), 2, 2.5]);
      const [, values] = (await self.receive(isTuple, TIMEOUT)) as unknown as readonly [Pid, unknown[]];
      assert.ok(values[0] instanceof Float && values[0].value === 2);
      assert.deepEqual(values.slice(1), [2, 2.5]);
      self.exit(pid, Exit.kill);
    }));

  test('a linked child on another thread exits if its parent failed before the spawn reply', () =>
    node.run(async (self) => {
      self.spawn((parent: Self) => {
        parent.spawnRequest(placed, 'waitForNothing', [], { thread: 2, link: true });
        parent.exit(atom('boom'));
      });
      const children = async (): Promise<number> =>
        (await node.processes()).filter(({ initialCall }) => initialCall === 'waitForNothing').length;
      // Requests to one thread stay in order, so the linked child has started once this spawn returns.
      const after = await self.spawn(placed, 'waitForNothing', [], { thread: 2 });
      while ((await children()) > 1);
      assert.equal(self.isAlive(after), true);
      self.exit(after, Exit.kill);
    }));

  test("a pending processInfo resolves to undefined when the target's thread dies", async () => {
    await node.run(async (self) => {
      const busy = await self.spawn(placed, 'loopForever', [self.pid], { thread: 2 });
      await self.receive((message) => message === atom('looping'), TIMEOUT);
      const asked = self.processInfo(busy);
      node.killThread(2);
      assert.equal(await asked, undefined);
    });
  });
});

test(
  'a spawn reply is accepted only from the node that got the request',
  inProcess(async (self, scheduler) => {
    const sent: Signal[] = [];
    scheduler.outside = { ...scheduler.outside, toNode: (_node, signal) => sent.push(signal) > 0 };
    const started = self.spawn('module', 'fn', [], { node: 'asked@h' });
    const { ref } = sent[0] as SpawnRequestSignal;
    const reply = { kind: 'spawnReply', ref, to: self.pid, linked: false, monitored: false } as const;
    const [other, asked] = [atom('other@h'), atom('asked@h')];
    dispatchForeign(scheduler, { ...reply, result: atom('notsup') }, other);
    for (const node of [other, asked]) dispatchForeign(scheduler, { ...reply, result: makePid(node, 1, 0, 5) }, node);
    assert.equal((await started).nodeAtom, atom('asked@h'));
  }),
);

test(
  'a linked remote child is sent the exit reason of a parent that exited before the spawn reply',
  inProcess(async (self, scheduler) => {
    const sent: Signal[] = [];
    scheduler.outside = { ...scheduler.outside, toNode: (_node, signal) => sent.push(signal) > 0 };
    const [node, reason] = [atom('asked@h'), atom('boom')];
    const to = self.spawn((own) => {
      own.spawnRequest('module', 'fn', [], { node, link: true });
      own.exit(reason);
    });
    await self.receive(isDown(self.monitor(to)));
    const [{ ref }, result] = [sent[0] as SpawnRequestSignal, makePid(node, 1, 0, 5)];
    dispatchForeign(scheduler, { kind: 'spawnReply', ref, to, linked: true, monitored: false, result }, node);
    assert.deepEqual(sent[1], { kind: 'linkExit', from: to, to: result, reason });
  }),
);
