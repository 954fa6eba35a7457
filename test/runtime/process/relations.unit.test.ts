/** Tests links, monitors, names, aliases and timers on one thread. */
import assert from 'node:assert/strict';
import { mock, test } from 'node:test';
import { hasCode } from '../../../runtime/errors.ts';
import { atom, Exit, isDown, isExit, isTuple, tuple, type Self } from '../../../runtime/index.ts';
import { ProcessError } from '../../../runtime/internal.ts';
import { innerOf } from '../../../runtime/process/internal-self.ts';
import { Pid } from '../../../runtime/term/pid.ts';
import { Ref } from '../../../runtime/term/ref.ts';
import { inProcess } from '../../kit/scheduler.ts';

const boom = atom('boom');
const waits = async (self: Self): Promise<void> => void (await self.receive());

async function downReason(self: Self, pid: Pid): Promise<unknown> {
  const ref = self.monitor(pid);
  return (await self.receive(isDown(ref), { timeoutMs: 1000 })).reason;
}

test(
  'a DOWN has the reason normal after a return, the given reason after an exit, and noproc for a dead process',
  inProcess(async (self) => {
    assert.equal(
      await downReason(
        self,
        self.spawn(() => 1),
      ),
      Exit.normal,
    );
    assert.deepEqual(
      await downReason(
        self,
        self.spawn((other) => other.exit(tuple(boom, 1))),
      ),
      tuple(boom, 1),
    );
    const dead = self.spawn(() => 1);
    await downReason(self, dead);
    assert.equal(await downReason(self, dead), Exit.noproc);
    assert.equal(
      await downReason(
        self,
        self.spawn(() => 1),
      ),
      Exit.normal,
    );
  }),
);

test(
  'the exit reason is {Error, Stack} for an uncaught error, and {{nocatch, V}, Stack} for another thrown value',
  inProcess(async (self) => {
    const failed = await downReason(
      self,
      self.spawn(async () => Promise.reject(new TypeError('bad'))),
    );
    assert.ok(isTuple(failed));
    assert.ok(failed[0] instanceof Error && failed[0].message === 'bad');
    assert.ok(Array.isArray(failed[1]) && isTuple(failed[1][0]));
    const thrown = await downReason(
      self,
      self.spawn(() => {
        // eslint-disable-next-line no-throw-literal
        throw 5 as unknown as Error;
      }),
    );
    // A value that is not an Error has no stack, so the reason gets a placeholder stack of the usual shape.
    assert.deepEqual(thrown, tuple(tuple(atom('nocatch'), 5), [tuple(atom('js'), atom('call'), 0, [])]));
    const error = await downReason(
      self,
      self.spawn(() => {
        throw new ProcessError(boom);
      }),
    );
    assert.ok(isTuple(error) && error[0] === boom);
  }),
);

test(
  'an abnormal exit propagates through a chain of links, and a normal exit does not',
  inProcess(async (self) => {
    const last = self.spawn(waits);
    const middle = self.spawn(async (other) => {
      other.link(last);
      await other.receive();
    });
    const ref = self.monitor(last);
    const first = self.spawn(async (other) => {
      other.link(middle);
      await other.receive();
      other.exit(boom);
    });
    await self.receive({ timeoutMs: 5, otherwise: 0 });
    self.send(first, 'go');
    assert.equal((await self.receive(isDown(ref), { timeoutMs: 1000 })).reason, boom);

    const survivor = self.spawn(waits);
    await downReason(
      self,
      self.spawn((other) => other.link(survivor)),
    );
    assert.equal(self.isAlive(survivor), true);
  }),
);

test(
  'a process that traps exits receives them as messages, but kill cannot be trapped and is reported as killed',
  inProcess(async (self) => {
    self.trapExit(true);
    const child = self.spawnLink((other) => other.exit(boom));
    assert.equal((await self.receive(isExit(child), { timeoutMs: 1000 })).reason, boom);
    const trapper = self.spawnLink(waits, { trapExit: true });
    self.exit(trapper, Exit.kill);
    assert.equal((await self.receive(isExit(trapper), { timeoutMs: 1000 })).reason, Exit.killed);
  }),
);

test(
  'linking to a dead process throws noproc, or delivers it as a message if the caller traps exits',
  inProcess(async (self) => {
    const dead = self.spawn(() => 1);
    await downReason(self, dead);
    assert.throws(
      () => self.link(dead),
      (error) => hasCode(error, 'noproc'),
    );
    self.trapExit(true);
    self.link(dead);
    assert.equal((await self.receive(isExit(dead), { timeoutMs: 1000 })).reason, Exit.noproc);
  }),
);

test(
  'no exit signal or DOWN arrives after unlink and demonitor',
  inProcess(async (self) => {
    const child = self.spawnLink(waits);
    self.unlink(child);
    const ref = self.monitor(child);
    assert.equal(self.demonitor(ref, { info: true }), true);
    assert.equal(self.demonitor(ref, { info: true }), false);
    self.exit(child, Exit.kill);
    assert.equal(await self.receive({ timeoutMs: 5, otherwise: 'nothing' }), 'nothing');
    assert.deepEqual(self.processInfo().links, []);
  }),
);

test(
  'a chain of a hundred thousand links breaks without exhausting the stack',
  inProcess(async (self) => {
    let next = self.spawn(waits);
    const ref = self.monitor(next);
    for (let i = 0; i < 100_000; i++) {
      const before = next;
      next = self.spawn(async (other) => {
        other.link(before);
        if (i === 99_999) other.send(self.pid, 'all linked');
        await other.receive();
      });
    }
    const head = next;
    const done = self.monitor(head);
    assert.equal(await self.receive(), 'all linked');
    self.exit(head, boom);
    await self.receive(isDown(done), { timeoutMs: 60_000 });
    assert.equal((await self.receive(isDown(ref), { timeoutMs: 60_000 })).reason, boom);
  }),
);

test(
  'a process has at most one name, a name has at most one process, and an exit frees the name',
  inProcess(async (self) => {
    const child = self.spawn(waits, { name: 'worker' });
    assert.equal(self.whereis('worker'), child);
    assert.throws(
      () => self.register('worker'),
      (error) => hasCode(error, 'badarg'),
    );
    assert.throws(
      () => self.register('second', child),
      (error) => hasCode(error, 'badarg'),
    );
    const ref = self.monitor('worker');
    self.send('worker', 'end');
    const down = await self.receive(isDown(ref), { timeoutMs: 1000 });
    assert.deepEqual([...(down.object as readonly unknown[])], [atom('worker'), self.nodeAtom]);
    assert.equal(self.whereis('worker'), undefined);
    assert.throws(
      () => self.send('worker', 1),
      (error) => hasCode(error, 'badarg'),
    );
  }),
);

test(
  'an alias receives messages until it is deactivated, and a replyDemonitor alias receives only one',
  inProcess(async (self) => {
    const plain = self.alias();
    self.send(plain, 1);
    assert.equal(self.unalias(plain), true);
    self.send(plain, 2);
    assert.equal(await self.receive(), 1);

    const server = self.spawn(waits);
    const ref = self.monitor(server, { alias: 'replyDemonitor' });
    self.send(ref, 'reply');
    self.send(ref, 'late');
    assert.equal(await self.receive(), 'reply');
    self.exit(server, Exit.kill);
    assert.equal(await self.receive({ timeoutMs: 5, otherwise: 'nothing' }), 'nothing');
  }),
);

test(
  'after a process exits, its methods throw, its receive never settles and its signal is aborted',
  inProcess(async (self) => {
    let kept: Self | undefined;
    let settled = false;
    const child = self.spawn(async (other) => {
      kept = other;
      await other.receive();
      settled = true;
    });
    await self.receive({ timeoutMs: 1, otherwise: 0 });
    const { signal } = kept as Self;
    self.exit(child, Exit.kill);
    self.send(child, 'too late');
    assert.equal(signal.aborted, true);
    assert.throws(
      () => kept?.send(self.pid, 1),
      (error) => hasCode(error, 'noproc'),
    );
    await self.receive({ timeoutMs: 5, otherwise: 0 });
    assert.equal(settled, false);
  }),
);

test(
  'timers fire in order, and cancelling a timer returns the remaining time',
  inProcess(async (self) => {
    const late = self.sendAfter(60_000, self.pid, 'late');
    const left = self.cancelTimer(late);
    assert.ok(typeof left === 'number' && left > 50_000 && left <= 60_000);
    assert.equal(self.cancelTimer(late), false);
    self.sendAfter(20, self.pid, 'second');
    self.sendAfter(1, self.pid, 'first');
    assert.equal(await self.receive(), 'first');
    assert.equal(await self.receive(), 'second');
  }),
);

test(
  "a demonitor by an unregistered name finds its monitor without scanning the node's other monitors",
  inProcess(async (self) => {
    const { scheduler } = innerOf(self);
    const node = atom('far@host');
    const remote = new Pid(node, 1, 0, 1);
    const refOf = (i: number): Ref => new Ref(node, 1, i, 0, 0);
    const [named, other] = [self.spawn(waits, { name: 'moves' }), self.spawn(waits)];
    scheduler.relations.onMonitor(remote, atom('moves'), refOf(1));
    scheduler.relations.onMonitor(remote, other, refOf(2));
    const deletes = mock.method(scheduler.find(other)?.watchers as Map<unknown, unknown>, 'delete');
    self.unregister('moves');
    scheduler.relations.onDemonitor(atom('moves'), refOf(1));
    assert.deepEqual([scheduler.find(named)?.watchers?.size, deletes.mock.callCount()], [0, 0]);
  }),
);
