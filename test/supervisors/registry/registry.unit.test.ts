/** Tests `Registry`: unique keys as names, duplicate keys as subscriptions, and cleanup when a process exits. */
import assert from 'node:assert/strict';
import { after, test } from 'node:test';
import { isDown, LocalNode, type Self } from '../../../runtime/index.ts';
import { atom } from '../../../runtime/term/atom.ts';
import { Exit } from '../../../runtime/term/exit-reason.ts';
import type { Pid } from '../../../runtime/term/pid.ts';
import { tuple } from '../../../runtime/term/tuple.ts';
import { GenServer, Pg, Registry, Supervisor } from '../../../supervisors/index.ts';
import { PlacedCounter } from '../placed-counter.ts';

const node = await LocalNode.start({ threads: 1 });
after(() => node.stop());

const TIMEOUT = { timeoutMs: 5000 };
const idle = (self: Self): Promise<unknown> => self.receive(() => false);

/** Spawns a process that registers under the key, and waits until it has done so. */
async function holder(self: Self, registry: string, key: unknown, value?: unknown): Promise<Pid> {
  const pid = self.spawn(async (own) => {
    await Registry.register(registry, key, value, { self: own });
    own.send(self.pid, 'registered');
    await idle(own);
  });
  assert.equal(await self.receive(TIMEOUT), 'registered');
  return pid;
}

test('a unique key has one owner, and a second registration fails with the pid of that owner', () =>
  node.run(async (self) => {
    await Registry.startLink({ name: 'unique1', keys: 'unique' });
    const first = await holder(self, 'unique1', 'key', { any: 'value' });
    await assert.rejects(Registry.register('unique1', 'key'), { code: 'already_registered', pid: first });
    assert.deepEqual(await Registry.lookup('unique1', 'key'), [{ pid: first, value: { any: 'value' } }]);
    assert.deepEqual(await Registry.keys('unique1', first), ['key']);
    assert.equal(await Registry.count('unique1'), 1);
    await Registry.stop('unique1');
  }));

test('an entry disappears and its key becomes free as soon as its process exits', () =>
  node.run(async (self) => {
    await Registry.startLink({ name: 'unique2', keys: 'unique' });
    const first = await holder(self, 'unique2', tuple('a', 1));
    const monitor = self.monitor(first);
    self.exit(first, Exit.kill);
    await self.receive(isDown(monitor), TIMEOUT);
    assert.deepEqual(await Registry.lookup('unique2', tuple('a', 1)), []);
    await Registry.register('unique2', tuple('a', 1), 2);
    // A late notification of the previous owner's exit must not remove the new entry.
    await GenServer.call('unique2', ['count']);
    assert.deepEqual(await Registry.lookup('unique2', tuple('a', 1)), [{ pid: self.pid, value: 2 }]);
    assert.equal(await Registry.updateValue('unique2', tuple('a', 1), (value: number) => value + 1), 3);
    await Registry.unregister('unique2', tuple('a', 1));
    assert.equal(await Registry.count('unique2'), 0);
    assert.deepEqual(self.processInfo().links.length, 1);
    await Registry.stop('unique2');
  }));

test('duplicate keys hold any number of entries, and dispatch reaches them all', () =>
  node.run(async (self) => {
    await Registry.startLink({ name: 'topics', keys: 'duplicate' });
    const first = await holder(self, 'topics', 'news', 1);
    await holder(self, 'topics', 'news', 2);
    await Registry.register('topics', 'news', 3);
    await Registry.register('topics', 'other', 4);
    const seen: unknown[] = [];
    await Registry.dispatch('topics', 'news', (entries) => seen.push(...entries.map(({ value }) => value)));
    assert.deepEqual(seen, [1, 2, 3]);
    await Registry.dispatch('topics', 'nobody there', () =>
      assert.fail('dispatch must not call back for a key without entries'),
    );
    const monitor = self.monitor(first);
    self.exit(first, Exit.kill);
    await self.receive(isDown(monitor), TIMEOUT);
    assert.equal(await Registry.count('topics'), 3);
    await Registry.unregister('topics', 'news');
    assert.deepEqual(await Registry.keys('topics', self.pid), ['other']);
    await Registry.stop('topics');
  }));

test('servers start, are called and are restarted under via names', () =>
  node.run(async () => {
    const name = Registry.via('names', 'counter', 'its value');
    const children = [
      Registry.childSpec({ name: 'names', keys: 'unique' }),
      PlacedCounter.childSpec(5, { id: 'counter', name }),
    ];
    const tree = await Supervisor.startLink({ strategy: 'restForOne', children });
    assert.equal(await PlacedCounter.call(name, 'get'), 5);
    const [entry] = await Registry.lookup('names', 'counter');
    assert.equal(entry?.value, 'its value');
    await assert.rejects(PlacedCounter.start(1, { name }), { code: 'already_started', pid: entry?.pid });
    await assert.rejects(PlacedCounter.call(name, 'crash'), { code: 'exit' });
    await Supervisor.whichChildren(tree);
    assert.equal(await PlacedCounter.call(name, 'get'), 5);
    await Supervisor.stop(tree);
  }));

test('a process that has exited cannot cast, whether to a pid or to a via name', () =>
  node.run(async (self) => {
    await Registry.startLink({ name: 'for_the_dead', keys: 'unique' });
    const pid = await holder(self, 'for_the_dead', 'key');
    let dead = self;
    await self.receive(isDown(self.spawnMonitor((own) => void (dead = own))[1]));
    for (const to of [pid, Registry.via('for_the_dead', 'key')])
      assert.throws(() => GenServer.cast(to, 'late', { self: dead }), { code: 'noproc' });
    await Registry.stop('for_the_dead');
  }));

test('registered processes exit when their registry is killed', () =>
  node.run(async (self) => {
    const registry = await Registry.startLink({ name: 'mortal', keys: 'unique' });
    self.trapExit(true);
    const pid = await holder(self, 'mortal', 'key');
    const monitor = self.monitor(pid);
    self.exit(registry, Exit.kill);
    assert.equal((await self.receive(isDown(monitor), TIMEOUT)).reason, Exit.killed);
  }));

test('registered processes exit when their registry is stopped', () =>
  node.run(async (self) => {
    await Registry.startLink({ name: 'stopped', keys: 'unique' });
    const monitor = self.monitor(await holder(self, 'stopped', 'key'));
    await Registry.stop('stopped');
    assert.equal((await self.receive(isDown(monitor), TIMEOUT)).reason, Exit.shutdown);
  }));

test('values under duplicate keys cannot be updated', () =>
  node.run(async () => {
    await Registry.startLink({ name: 'twice', keys: 'duplicate' });
    for (const value of [1, 10]) await Registry.register('twice', 'key', value);
    await assert.rejects(
      Registry.updateValue('twice', 'key', () => assert.fail('the update function must not run')),
      { code: 'badarg' },
    );
    assert.deepEqual(
      (await Registry.lookup('twice', 'key')).map(({ value }) => value),
      [1, 10],
    );
  }));

test('a lookup returns a copy of the value', () =>
  node.run(async () => {
    await Registry.startLink({ name: 'copies', keys: 'unique' });
    await Registry.register('copies', 'key', [1]);
    const valueOf = async (): Promise<number[]> => (await Registry.lookup('copies', 'key'))[0]?.value as number[];
    (await valueOf()).push(2);
    assert.deepEqual(await valueOf(), [1]);
    await Registry.stop('copies');
  }));

test('listeners are notified when an entry is added or removed', () =>
  node.run(async (self) => {
    self.register('listener');
    await Registry.startLink({ name: 'heard', keys: 'unique', listeners: ['listener'] });
    const pid = self.spawn(async (own) => {
      await Registry.register('heard', 'key', 1, { self: own });
      await idle(own);
    });
    assert.deepEqual(await self.receive(TIMEOUT), tuple(atom('register'), atom('heard'), 'key', pid, 1));
    self.exit(pid, Exit.kill);
    const gone = await self.receive(TIMEOUT);
    assert.deepEqual(gone, tuple(atom('unregister'), atom('heard'), 'key', pid));
    await Registry.stop('heard');
  }));

test("listeners are notified of an owner's exit even if its key is taken over before the registry sees the exit", () =>
  node.run(async (self) => {
    self.register('listener');
    const registry = await Registry.startLink({ name: 'heard', keys: 'unique', listeners: ['listener'] });
    const pid = self.spawn((own) => Registry.register('heard', 'key', 1).then(() => idle(own)));
    await self.receive(TIMEOUT);
    self.send(registry, tuple(atom('$gen_call'), tuple(self.pid, 0), ['register', 'key', 2]));
    self.exit(pid, Exit.kill);
    assert.deepEqual(await self.receive(TIMEOUT), tuple(atom('unregister'), atom('heard'), 'key', pid));
    await Registry.stop('heard');
  }));

test('a registry can be used from other threads and can name servers there', () =>
  node.run(async (self) => {
    await Registry.startLink({ name: 'far_registry', keys: 'unique' });
    await Registry.register('far_registry', 'taken');
    const name = Registry.via('far_registry', 'counter');
    const counter = await PlacedCounter.startLink(8, { name, thread: 1 });
    assert.ok((await GenServer.whereis(name))?.equals(counter));
    assert.equal(await PlacedCounter.call(name, 'get'), 8);
    const other = await self.spawn(import.meta.resolve('../placed-tasks.js'), 'useRegistry', [self.pid], { thread: 1 });
    assert.deepEqual(await self.receive(TIMEOUT), [1, 9]);
    assert.deepEqual(await Registry.lookup('far_registry', 'mine'), [{ pid: other, value: 7 }]);
    await PlacedCounter.stop(name);
    await Registry.stop('far_registry');
  }));

test('an invalid option fails the start of a registry, and a call through a missing registry fails with noproc', () =>
  node.run(async (self) => {
    self.trapExit(true);
    const wrong = Registry.startLink({ name: 'bad', keys: 'several' as 'unique' });
    await assert.rejects(wrong, { code: 'start_failed', message: /keys/ });
    const nowhere = Registry.via('no_such_registry', 'key');
    await assert.rejects(PlacedCounter.call(nowhere, 'get'), { code: 'noproc' });
  }));

test('malformed messages crash neither a registry nor a process group scope', () =>
  node.run(async (self) => {
    const servers = [await Registry.startLink({ name: 'sturdy', keys: 'duplicate' }), await Pg.startLink('groups')];
    const words = 'discover whereis keys join_local leave_local demonitor join leave sync nodeup $discover_again'.split(
      ' ',
    );
    const odd = [null, 7, [null], [tuple(1, null)]].flatMap((part) => [
      part,
      ...words.flatMap((word) => [
        [word, part],
        ...[[part], [part, part], [self.pid, part], [self.pid, part, part]].map((rest) => tuple(atom(word), ...rest)),
      ]),
    ]);
    for (const server of servers) {
      for (const message of odd) {
        self.send(server, message);
        GenServer.cast(server, message);
        await GenServer.call(server, message);
      }
      assert.ok(self.isAlive(server));
    }
  }));
