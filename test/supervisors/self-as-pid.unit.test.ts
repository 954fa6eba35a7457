/** Every function that takes a pid also accepts the `Self` of that process. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { atom, Exit, exit, isAlive, isDown, isExit, processInfo, send, tuple, type Self } from '../../runtime/index.ts';
import { GenServer, Pg, Registry } from '../../supervisors/index.ts';
import { createTestNode } from './kit.ts';

const node = createTestNode();

test('send, sendAfter, register, isAlive and processInfo accept a Self', () =>
  node.run(async (self) => {
    send(self, 'now');
    self.sendAfter(1, self, 'later');
    assert.deepEqual([await self.receive(), await self.receive()], ['now', 'later']);
    self.register('myself', self);
    assert.equal(self.whereis('myself'), self.pid);
    assert.equal(isAlive(self), true);
    assert.equal((await processInfo(self))?.pid, self.pid);
  }));

test('link, unlink, monitor, exit and isExit accept a Self', () =>
  node.run(async (self) => {
    const other = await new Promise<Self>((resolve) => self.spawn((own) => (resolve(own), own.receive())));
    self.link(other);
    self.unlink(other);
    assert.deepEqual(self.processInfo().links, []);
    self.link(other);
    const monitor = self.monitor(other);
    exit(other, Exit.shutdown);
    assert.equal((await self.receive(isExit(other))).reason, Exit.shutdown);
    assert.deepEqual((await self.receive(isDown(monitor))).object, other.pid);
    assert.equal(isAlive(other), false);
  }));

test('GenServer, Pg and Registry accept a Self', () =>
  node.run(async (self) => {
    GenServer.cast(self, 'hello');
    assert.deepEqual(await self.receive(), tuple(atom('$gen_cast'), 'hello'));
    await assert.rejects(GenServer.call(self, 'hello'), { code: 'calling_self' });

    await Pg.startLink();
    await Pg.join('group', self);
    assert.deepEqual(await Pg.getMembers('group'), [self.pid]);
    assert.equal(await Pg.leave('group', [self]), true);

    await Registry.startLink({ name: 'rooms', keys: 'unique' });
    await Registry.register('rooms', 'lobby', null);
    assert.deepEqual(await Registry.keys('rooms', self), ['lobby']);
  }));
