/** Tests message order, selective receive, timeouts and event loop fairness on one thread. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { inspect } from 'node:util';
import { hasCode } from '../../../runtime/errors.ts';
import { atom, Exit, isTagged, tuple } from '../../../runtime/index.ts';
import { isDown } from '../../../runtime/process/message.ts';
import { innerOf } from '../../../runtime/process/internal-self.ts';
import { createTestScheduler, inProcess } from '../../kit/scheduler.ts';
import { until } from '../../kit/wait.ts';
import { errorWith } from '../../kit/errors.ts';

const isNumber = (message: unknown): message is number => typeof message === 'number';

test(
  'messages of one sender arrive in the order they were sent',
  inProcess(async (self) => {
    const child = self.spawn(async (other) => {
      for (let i = 0; i < 10_000; i++) other.send(self.pid, i);
      await other.receive();
    });
    for (let i = 0; i < 10_000; i++) assert.equal(await self.receive(), i);
    self.send(child, 'end');
  }),
);

test(
  'a selective receive takes the oldest match and leaves the others in their order',
  inProcess(async (self) => {
    for (const message of ['a', 1, 'b', 2]) self.send(self.pid, message);
    assert.equal(await self.receive(isNumber), 1);
    assert.equal(await self.receive(isNumber), 2);
    assert.equal(await self.receive(), 'a');
    assert.equal(await self.receive(), 'b');
  }),
);

test(
  'a waiting receive tests each new message once and keeps those that do not match',
  inProcess(async (self) => {
    let seen = 0;
    self.sendAfter(1, self.pid, 'x');
    self.sendAfter(2, self.pid, 'y');
    self.sendAfter(3, self.pid, 3);
    const got = await self.receive((message): message is number => {
      seen += 1;
      return typeof message === 'number';
    });
    assert.equal(got, 3);
    assert.equal(seen, 3);
    assert.equal(self.processInfo().messageQueueLen, 2);
  }),
);

test(
  'waiting for a reply skips the messages that arrived before the request',
  inProcess(async (self) => {
    for (let i = 0; i < 1000; i++) self.send(self.pid, i);
    const process = innerOf(self);
    let seen = 0;
    const isAnswer = (message: unknown): message is string => {
      seen += 1;
      return message === 'answer';
    };
    for (let i = 0; i < 3; i++) {
      const mark = process.expectReply();
      if (i < 2) self.send(self.pid, 'answer');
      else self.sendAfter(1, self.pid, 'answer');
      assert.equal(await process.receiveReply(mark, [], isAnswer, 10_000), 'answer');
    }
    assert.equal(seen, 3);
    for (let i = 0; i < 1000; i++) assert.equal(await self.receive(), i);
  }),
);

test(
  'a waiting receive finds a message after the preceding message was removed from the mailbox',
  inProcess(async (self) => {
    const { scheduler } = innerOf(self);
    const child = self.spawn(async (other) => void (await other.receive()));
    const ref = self.monitor(child);
    const waiting = self.receive((message) => message === 'last');
    self.exit(child, Exit.kill);
    assert.equal(self.processInfo().messageQueueLen, 1);
    self.demonitor(ref, { flush: true });
    assert.equal(self.processInfo().messageQueueLen, 0);
    // Use up the turn's budget, so that the next messages are matched in a later turn.
    while (scheduler.spendTurn());
    self.send(self.pid, 'other');
    self.send(self.pid, 'last');
    assert.equal(await waiting, 'last');
    assert.equal(await self.receive(), 'other');
  }),
);

test(
  'a receive that times out rejects with timeout, or resolves to the otherwise value',
  inProcess(async (self) => {
    await assert.rejects(self.receive({ timeoutMs: 1 }), (error) => hasCode(error, 'timeout'));
    assert.equal(await self.receive({ timeoutMs: 0, otherwise: 'none' }), 'none');
    self.send(self.pid, 'there');
    assert.equal(await self.receive({ timeoutMs: 0, otherwise: 'none' }), 'there');
  }),
);

test(
  'a message that arrives in time cancels the timeout',
  inProcess(async (self) => {
    self.sendAfter(1, self.pid, 'early');
    assert.equal(await self.receive({ timeoutMs: 5000 }), 'early');
  }),
);

test(
  'a message that arrives in the same millisecond as the timeout is received',
  inProcess(async (self) => {
    for (let i = 0; i < 10; i++) {
      self.sendAfter(2, self.pid, 'just in time');
      assert.equal(await self.receive({ timeoutMs: 2, otherwise: 'late' }), 'just in time');
    }
  }),
);

test(
  'a matcher that throws rejects the receive and loses no message',
  inProcess(async (self) => {
    const broken = (): never => {
      throw new Error('broken matcher');
    };
    self.send(self.pid, 'kept');
    await assert.rejects(async () => self.receive(broken), /broken matcher/);
    self.sendAfter(1, self.pid, 'second');
    await self.receive();
    const waiting = self.receive(broken);
    await assert.rejects(waiting, /broken matcher/);
    assert.equal(await self.receive(), 'second');
  }),
);

test(
  'a second concurrent receive in one process throws receive_pending',
  inProcess(async (self) => {
    const first = self.receive();
    assert.throws(
      () => void self.receive(),
      (error) => hasCode(error, 'receive_pending'),
    );
    self.send(self.pid, 'x');
    assert.equal(await first, 'x');
  }),
);

test(
  'a receiver does not see changes that the sender makes after sending',
  inProcess(async (self) => {
    const message = { list: [1, 2], map: new Map([['k', { deep: true }]]) };
    const pair = tuple(atom('pair'), message);
    self.send(self.pid, pair);
    message.list.push(3);
    message.map.clear();
    const got = await self.receive();
    assert.ok(isTagged(got, atom('pair'), 2));
    assert.deepEqual(got[1], { list: [1, 2], map: new Map([['k', { deep: true }]]) });
  }),
);

test(
  'sending an unsendable value throws in the sender, with the path to the value',
  inProcess(async (self) => {
    assert.throws(
      () => self.send(self.pid, { users: [{ name: 'x' }, { socket: () => 1 }] }),
      errorWith('not_sendable', { path: /users\[1\]\.socket/ }),
    );
    assert.equal(await self.receive({ timeoutMs: 0, otherwise: 'nothing' }), 'nothing');
  }),
);

test('processes that exchange messages continuously do not starve the event loop', async () => {
  const scheduler = createTestScheduler();
  const echo = scheduler.spawn(async (self) => {
    for (;;) self.send((await self.receive()) as never, self.pid);
  });
  scheduler.spawn(async (self) => {
    self.send(echo, self.pid);
    for (;;) self.send((await self.receive()) as never, self.pid);
  });
  scheduler.spawn(async (self) => {
    for (;;) await self.receive({ timeoutMs: 0, otherwise: undefined });
  });
  for (let turns = 0; turns < 5; turns++) await new Promise((resolve) => setTimeout(resolve, 1));
  scheduler.stop('test over');
});

test('an exhausted turn budget delays messages without losing or reordering them', async () => {
  const scheduler = createTestScheduler();
  const got = await new Promise<unknown[]>((resolve) => {
    const sink = scheduler.spawn(async (self) => {
      const all: unknown[] = [];
      while (all.length < 20_000) all.push(await self.receive());
      resolve(all);
    });
    scheduler.spawn(async (self) => {
      for (let i = 0; i < 20_000; i++) {
        self.send(sink, i);
        if (i % 7 === 0) await Promise.resolve();
      }
    });
  });
  assert.deepEqual(
    got,
    Array.from({ length: 20_000 }, (_, i) => i),
  );
  scheduler.stop('test over');
});

test(
  'an async predicate or an uncalled predicate factory rejects with badarg and consumes no message',
  inProcess(async (self) => {
    for (const wrong of [() => Promise.resolve(false), isDown]) {
      const waiting = self.receive(wrong as never);
      self.send(self.pid, 'kept');
      await assert.rejects(waiting, { code: 'badarg' });
      await assert.rejects(async () => self.receive(wrong as never), { code: 'badarg' });
      assert.equal(await self.receive(), 'kept');
    }
  }),
);

test(
  'inspecting a pid does not reveal the mailbox of its process',
  inProcess(async (self) => {
    self.send(self.pid, 'secret');
    assert.doesNotMatch(inspect(self.pid, { customInspect: false, depth: 5 }), /secret/);
    await self.receive();
  }),
);

test(
  'the search for the DOWN of the latest monitor skips older messages, even if the preceding one was removed',
  inProcess(async (self) => {
    let inspections = 0;
    const watched = new Proxy({}, { getPrototypeOf: () => (inspections++, null) });
    innerOf(self).scheduler.find(self.pid)?.deliver(watched);
    self.send(self.pid, 'last');
    const [gone, ref] = self.spawnMonitor(() => undefined);
    await until(() => self.messageQueueLen === 3);
    await self.receive((message) => message === 'last');
    await self.receive(isDown(ref), { timeoutMs: 5000 });
    const earlier = self.monitor(gone);
    const latest = self.monitor(gone);
    await until(() => self.messageQueueLen === 3);
    self.demonitor(latest, { flush: true });
    assert.deepEqual([inspections, self.messageQueueLen], [0, 2]);
    await self.receive(isDown(earlier), { timeoutMs: 5000 });
    assert.ok(inspections > 0, 'the test detects a scan of the mailbox');
  }),
);
