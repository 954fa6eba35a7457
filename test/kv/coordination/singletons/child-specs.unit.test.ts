/** Any child spec can be a singleton, and any term can be its key. */
import assert from 'node:assert/strict';
import { after, before, test } from 'node:test';
import { Paxtor, type Quorate, type SingletonSpec } from '../../../../kv/index.ts';
import { atom, tuple, type Pid, type Self } from '../../../../runtime/index.ts';
import {
  Agent,
  GenServer,
  GenStateMachine,
  Next,
  Supervisor,
  Task,
  Transition,
} from '../../../../supervisors/index.ts';
import { errorWith } from '../../../kit/errors.ts';
import { InProcessCluster } from '../../kit/in-process-cluster.ts';

const cluster = new InProcessCluster();
let node: Quorate;

before(async () => {
  [node] = (await cluster.startSettled(1, 2, 3)) as [Quorate];
});
after(() => cluster.end());

class Echo extends GenServer<null, never, never, unknown, unknown> {
  override init(): ReturnType<typeof Next.ok<null>> {
    return Next.ok(null);
  }
}

class Door extends GenStateMachine<string, number> {
  override init(): ReturnType<typeof Transition.start<string, number>> {
    return Transition.start('closed', 0);
  }
}

const specs: Readonly<Record<string, SingletonSpec>> = {
  'a class': Echo,
  'a child spec': Echo.childSpec('args', { shutdown: 'brutalKill' }),
  'a function that starts a process': (self: Self): Pid => self.spawnLink(async (own) => void (await own.receive())),
  'a state machine': Door,
  'an agent': Agent.childSpec(() => 0),
  'a task': Task.childSpec(() => new Promise(() => undefined), { id: 'task' }),
  'a supervisor': {
    id: 'tree',
    start: (self: Self) => Supervisor.startLink({ children: [Echo.childSpec(null)] }, { self }),
  },
};

for (const [what, spec] of Object.entries(specs)) {
  test(`a singleton that is ${what} is started once and found again`, async () => {
    await node.node.run(async () => {
      const name = Paxtor.name(what, spec);
      const pid = await Paxtor.whereis(name);
      assert.ok(pid.equals(await Paxtor.whereis(Paxtor.name(what, spec))));
      assert.ok(pid.equals((await Paxtor.lookup(name)) as Pid));
    });
  });
}

test('two classes with the same name are refused, unless a development server has reloaded the module', async (t) => {
  const made = (): SingletonSpec => class Reloaded extends Echo {};
  const [first, second, third] = [made(), made(), made()];
  const before = process.env['NODE_ENV'];
  t.after(() => (before === undefined ? delete process.env['NODE_ENV'] : (process.env['NODE_ENV'] = before)));
  const refused = errorWith('invalid_value', { classId: 'Reloaded' });
  await node.node.run(async () => {
    delete process.env['NODE_ENV'];
    Paxtor.name('a', first);
    assert.throws(() => Paxtor.name('b', second), refused);
    process.env['NODE_ENV'] = 'development';
    const pid = await Paxtor.whereis(Paxtor.name('a', second));
    assert.ok(pid.equals(await Paxtor.whereis(Paxtor.name('a', third))));
    assert.throws(() => Paxtor.name('b', second), refused);
  });
});

test('any term can be a key, and equal terms name the same singleton', async () => {
  const keys = [() => 7, () => atom('x'), () => new Uint8Array([1]), () => tuple(1, atom('a')), () => ({ a: [1] })];
  await node.node.run(async () => {
    const pids: Pid[] = [];
    for (const key of keys) {
      const pid = await Paxtor.whereis(Paxtor.name(key(), Echo));
      assert.ok(pid.equals(await Paxtor.whereis(Paxtor.name(key(), Echo))));
      assert.ok(pids.every((other) => !other.equals(pid)));
      pids.push(pid);
    }
  });
});
