/** Tests corner cases of monitors, sends and spawns against the behavior observed on OTP 25. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { hasCode } from '../../../runtime/errors.ts';
import { atom, Exit, isDown, tuple, type Self } from '../../../runtime/index.ts';
import { inProcess } from '../../kit/scheduler.ts';

const boom = atom('boom');
const waits = async (self: Self): Promise<void> => void (await self.receive());

async function drain(self: Self): Promise<unknown[]> {
  const mail: unknown[] = [];
  for (;;) {
    const message = await self.receive({ timeoutMs: 1, otherwise: null });
    if (message === null) return mail;
    mail.push(message);
  }
}

test(
  'flush removes the first message shaped like a DOWN with that reference, but only if the monitor is inactive',
  inProcess(async (self) => {
    const child = self.spawn(waits);
    const ref = self.monitor(child);
    const lookalike = tuple(atom('x'), ref, 1, 2, 3);
    self.send(self.pid, lookalike);
    self.send(self.pid, tuple(atom('x'), ref, 1, 2));
    assert.equal(self.demonitor(ref, { flush: true, info: true }), true);
    assert.equal(self.processInfo().messageQueueLen, 2);
    assert.equal(self.demonitor(ref, { flush: true, info: true }), false);
    assert.deepEqual(await drain(self), [tuple(atom('x'), ref, 1, 2)]);
  }),
);

test(
  'flush keeps the DOWN messages of other monitors of the same process',
  inProcess(async (self) => {
    const child = self.spawn(waits);
    const [first, second] = [self.monitor(child, { tag: undefined }), self.monitor(child, { tag: boom })];
    self.exit(child, boom);
    self.demonitor(second, { flush: true });
    const mail = await drain(self);
    assert.equal(mail.length, 1);
    assert.ok(isDown(first)(mail[0]) && mail[0][0] === undefined, 'undefined is a tag like any other');
  }),
);

test(
  'a process that monitors itself gets a reference, but no monitor or alias is created',
  inProcess(async (self) => {
    self.register('me');
    for (const target of [self.pid, 'me']) {
      const ref = self.monitor(target, { alias: 'explicitUnalias' });
      self.send(ref, 'dropped');
      assert.deepEqual(self.processInfo().monitors, []);
      assert.equal(self.demonitor(ref, { info: true }), false);
      assert.equal(self.unalias(ref), false);
    }
    assert.deepEqual(await drain(self), []);
  }),
);

test(
  'a monitor of the name undefined fires at once, and a message to that name is dropped',
  inProcess(async (self) => {
    const unnamed = tuple(undefined, self.nodeAtom) as unknown as Parameters<Self['monitor']>[0];
    const ref = self.monitor(unnamed);
    self.send(unnamed, 1);
    const [down, ...rest] = await drain(self);
    assert.ok(isDown(ref)(down) && down.reason === Exit.noproc);
    assert.deepEqual([...(down.object as readonly unknown[])], [undefined, self.nodeAtom]);
    assert.deepEqual(rest, []);
  }),
);

test(
  'send with options returns ok for a local pid, even if its process has exited',
  inProcess(async (self) => {
    assert.equal(self.send(self.pid, 1, { noconnect: true }), 'ok');
    const gone = self.spawn(() => 1);
    await drain(self);
    assert.equal(self.send(gone, 1, { noconnect: true }), 'ok');
    assert.equal(self.send(tuple(atom('srv'), atom('nowhere@nohost')), 1, { noconnect: true }), 'noconnect');
    assert.throws(
      () => self.send('nobody', 1, {}),
      (error) => hasCode(error, 'badarg'),
    );
  }),
);

test(
  'spawnMonitor with invalid monitor options throws and starts no process',
  inProcess(async (self) => {
    let started = false;
    const monitor = { alias: 'sometimes' } as unknown as { alias: 'demonitor' };
    assert.throws(
      () => self.spawnMonitor(() => (started = true), { monitor }),
      (error) => hasCode(error, 'badarg'),
    );
    await drain(self);
    assert.equal(started, false);
  }),
);

test(
  "the strings 'kill', 'normal' and 'shutdown' act as the corresponding Exit reasons",
  inProcess(async (self) => {
    for (const [typed, seen] of [
      ['kill', Exit.killed],
      ['shutdown', Exit.shutdown],
      ['broken', 'broken'],
    ]) {
      const [pid, ref] = self.spawnMonitor(waits, { trapExit: typed === 'kill' });
      if (typed !== 'kill') self.exit(pid, 'normal'); // The reason normal does not end another process.
      self.exit(pid, typed);
      assert.equal((await self.receive(isDown(ref))).reason, seen);
    }
  }),
);

test(
  'pids and references are serialized to JSON as strings',
  inProcess(async (self) => {
    const ref = self.makeRef();
    assert.deepEqual(JSON.parse(JSON.stringify({ pid: self.pid, ref })), { pid: `${self.pid}`, ref: `${ref}` });
  }),
);
