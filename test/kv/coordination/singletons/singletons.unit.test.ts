/** The first use starts a singleton on one node. All nodes reach that process, and start it again when it is gone. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { Paxtor, type Hold } from '../../../../kv/index.ts';
import { atom, Exit, isDown, tuple, type Pid } from '../../../../runtime/index.ts';
import { DEPTH_MAX } from '../../../../runtime/term/sendable.ts';
import { GenServer, Next } from '../../../../supervisors/index.ts';
import type { Call, CallResult, CastResult, From, InitResult, ViaName } from '../../../../supervisors/index.ts';
import type { LogEntry } from '../../../kit/log.ts';
import { eventually } from '../../kit/in-process-cluster.ts';
import { ThreeNodes } from '../../kit/three-nodes.ts';

const cluster = new ThreeNodes({ leaseMs: 2000 });
const { on, newKey } = cluster;

/** The number of `init` calls for each key. */
const inits: Map<string, number> = new Map();

interface Start {
  readonly key: string;
  readonly fails?: boolean;
}

class Counter extends GenServer<number, Call<'get', number> | Call<'token', number>, 'increment', unknown, Start> {
  override init({ key, fails = false }: Start): InitResult<number> {
    inits.set(key, (inits.get(key) ?? 0) + 1);
    return fails ? Next.fail(atom('not_today')) : Next.ok(0);
  }
  override handleCall(request: 'get' | 'token', _from: From, state: number): CallResult<number, never> {
    const reply = request === 'get' ? state : (Paxtor.hold() as Hold).token;
    return Next.reply(reply as never, state);
  }
  override handleCast(_message: 'increment', state: number): CastResult<number> {
    return Next.noreply(state + 1);
  }
}

function counterOf(key: string): ViaName {
  return Paxtor.name(tuple(atom('counter'), key), Counter.childSpec({ key }));
}

test('the first use of a name starts the singleton once, and every node reaches the same process', async () => {
  const key = newKey();
  const name = counterOf(key);
  for (const n of [1, 2, 3]) assert.equal(await on(n, () => Paxtor.lookup(name)), undefined);
  assert.equal(inits.get(key), undefined);
  const pids = await Promise.all([1, 2, 3, 1, 2, 3].map((n) => on(n, () => Paxtor.whereis(counterOf(key)))));
  assert.equal(inits.get(key), 1);
  for (const pid of pids) assert.ok(pid.equals(pids[0] as Pid));
  for (const n of [1, 2, 3]) {
    assert.ok(pids[0]?.equals((await on(n, () => Paxtor.lookup(name))) as Pid));
    await on(n, async () => Counter.cast(name, 'increment'));
    assert.equal(await on(n, () => Counter.call(name, 'get')), n);
  }
});

test('after a singleton has exited, the next use starts it again with a higher token', async () => {
  const key = newKey();
  const name = counterOf(key);
  const tokens: number[] = [];
  for (const n of [1, 2, 3]) {
    tokens.push(await on(n, () => Counter.call(name, 'token')));
    await on(n, async (self) => {
      const pid = await Paxtor.whereis(name);
      const isGone = isDown(self.monitor(pid));
      self.exit(pid, Exit.kill);
      await self.receive(isGone);
    });
  }
  assert.equal(inits.get(key), 3);
  assert.deepEqual(
    tokens,
    [...tokens].sort((a, b) => a - b),
  );
  assert.equal(new Set(tokens).size, 3);
});

test('a process that has just seen a singleton exit gets the next instance', async () => {
  const name = counterOf(newKey());
  for (const n of [1, 2, 3]) {
    await on(n, async (self) => {
      const pid = await Paxtor.whereis(name);
      const ref = self.monitor(pid);
      self.exit(pid, Exit.kill);
      await self.receive(isDown(ref));
      assert.equal(pid.equals(await Paxtor.whereis(name)), false);
    });
  }
});

test('casts that are dropped by a failed start or by waitingMax are logged once', async () => {
  const [failing, slow] = [newKey(), newKey()];
  await on(1, async () => {
    const names = [
      Paxtor.name(failing, Counter.childSpec({ key: failing, fails: true })),
      Paxtor.name(slow, Counter.childSpec({ key: slow }), { waitingMax: 5 }),
    ];
    for (const name of names) for (let i = 0; i < 20; i++) Counter.cast(name, 'increment');
  });
  const linesOf = (key: string): LogEntry[] => cluster.logged.all('singleton_cast_lost', { key: `"${key}"` });
  await eventually(() => linesOf(failing).length > 0 && linesOf(slow).length > 0);
  assert.deepEqual([linesOf(failing).length, linesOf(slow).length], [1, 1]);
  assert.ok(cluster.logged.has('singleton_cast_lost', { detail: /not_today/ }));
});

test('a failed init rejects all waiting calls, and the next call tries again', async () => {
  const key = newKey();
  const name = Paxtor.name(key, Counter.childSpec({ key, fails: true }));
  const refused = { code: 'start_failed', message: /not_today/ };
  await Promise.all(
    [1, 1, 1].map((n) =>
      assert.rejects(
        on(n, () => Counter.call(name, 'get')),
        refused,
      ),
    ),
  );
  assert.equal(inits.get(key), 1);
  for (const n of [1, 2, 3]) assert.equal(await on(n, () => Paxtor.lookup(name)), undefined);
  await assert.rejects(
    on(2, () => Counter.call(name, 'get')),
    refused,
  );
  assert.equal(inits.get(key), 2);
  assert.equal(await on(3, () => Counter.call(Paxtor.name(key, Counter.childSpec({ key })), 'get')), 0);
});

test('when the node of a singleton dies, the next use starts it on another node', async () => {
  const key = newKey();
  const name = Paxtor.name(key, Counter.childSpec({ key }), { placement: (names) => names.at(-1) as string });
  const pid = await on(1, () => Paxtor.whereis(name));
  assert.equal(pid.node, cluster.name(3));
  await cluster.crash(cluster.nodes[2]);
  let next = pid;
  // The other nodes notice the crash a moment later.
  await eventually(async () => !(next = await on(1, () => Paxtor.whereis(name))).equals(pid));
  assert.notEqual(next.node, cluster.name(3));
  assert.ok(next.equals(await on(2, () => Paxtor.whereis(name))));
  assert.equal(inits.get(key), 2);
  cluster.nodes[2] = await cluster.start(3, { leaseMs: 2000 });
  await eventually(async () => next.equals(await on(3, () => Paxtor.whereis(name))));
});

test('a cast that cannot be sent does not affect later uses of the name', async () => {
  const name = counterOf(newKey());
  const deep = Array.from({ length: DEPTH_MAX }).reduce((inner) => [inner], 1) as never;
  await on(1, async (self) => {
    const pid = await Paxtor.whereis(name);
    assert.throws(() => Counter.cast(name, deep), { code: 'not_sendable' });
    await GenServer.stop(pid, Exit.shutdown, { self });
    assert.equal(pid.equals(await Paxtor.whereis(name)), false);
  });
});
