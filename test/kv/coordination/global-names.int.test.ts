/** `{ global }` names: each has one holder in the cluster, which every node and thread finds until it exits. */
import assert from 'node:assert/strict';
import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { test, type TestContext } from 'node:test';
import { startQuorate, type Quorate } from '../../../kv/index.ts';
import { simulate } from '../../../kv/tools/testing/index.ts';
import { hasCode } from '../../../runtime/errors.ts';
import { atom, Exit, isDown, tuple, type Pid } from '../../../runtime/index.ts';
import { pidThread } from '../../../runtime/term/pid.ts';
import { NAMES_MAX } from '../../../runtime/thread/shared-names.ts';
import { GenServer, Next, Registry, startable, Supervisor } from '../../../supervisors/index.ts';
import type { Call, CallResult, CastResult, From, InitResult } from '../../../supervisors/index.ts';
import { freePort } from '../../kit/ports.ts';
import { PlacedCounter } from '../../supervisors/placed-counter.ts';
import { eventually, InProcessCluster } from '../kit/in-process-cluster.ts';
import { ThreeNodes } from '../kit/three-nodes.ts';
import { LogRecorder } from '../../kit/log.ts';
import { times } from '../../kit/soak.ts';
import { paxosKvOf } from '../kit/bind-to-node.ts';

const cluster = new ThreeNodes({ leaseMs: 2000 });
const { on } = cluster;
let count = 0;

class Counter extends GenServer<number, Call<'get', number>, 'inc', unknown, number> {
  override init(start: number): InitResult<number> {
    return start < 0 ? Next.fail(atom('negative')) : Next.ok(start);
  }
  override handleCall(_request: 'get', _from: From, state: number): CallResult<number, number> {
    return Next.reply(state, state);
  }
  override handleCast(_message: 'inc', state: number): CastResult<number> {
    return Next.noreply(state + 1);
  }
}

function newName(): { readonly global: unknown } {
  count += 1;
  return { global: tuple(atom('name'), count) };
}

/** Waits until every node finds the name free. */
async function untilFree(name: { readonly global: unknown }): Promise<void> {
  for (const n of [1, 2, 3]) await eventually(async () => (await on(n, () => GenServer.whereis(name))) === undefined);
}

test('a server started under a global name on one node is called from another, and a second start is refused', async () => {
  const name = newName();
  const pid = await on(1, () => Counter.start(5, { name }));
  assert.equal(await on(2, () => Counter.call(name, 'get')), 5);
  assert.ok(pid.equals(await on(3, () => GenServer.whereis(name))));
  await assert.rejects(
    on(2, () => Counter.start(1, { name })),
    (error) => hasCode(error, 'already_started') && pid.equals((error as unknown as { pid: Pid }).pid),
  );
  await on(3, () => GenServer.stop(name));
  await untilFree(name);
  assert.equal(await on(2, async () => Counter.call(await Counter.start(7, { name }), 'get')), 7);
});

test('one of several concurrent starts gets the name, and the others get the pid of its holder', async () => {
  const name = newName();
  const starts = await Promise.allSettled([1, 2, 3].map((n) => on(n, () => Counter.start(n, { name }))));
  const started = starts.filter((start) => start.status === 'fulfilled');
  assert.equal(started.length, 1);
  const holder = started[0]?.value as Pid;
  for (const start of starts) {
    if (start.status === 'rejected') assert.ok(holder.equals((start.reason as { pid?: Pid }).pid));
  }
  for (const n of [1, 2, 3]) assert.ok(holder.equals(await on(n, () => GenServer.whereis(name))));
});

test('a holder that is killed frees the name for every node', async () => {
  const name = newName();
  const pid = await on(1, () => Counter.start(5, { name }));
  await on(2, async (self) => self.exit(pid, Exit.kill));
  await untilFree(name);
  await assert.rejects(
    on(3, () => Counter.call(name, 'get')),
    { code: 'noproc' },
  );
});

test('a supervisor can restart a named child at once', () =>
  on(1, async (self) => {
    const name = newName();
    const tree = await Supervisor.startLink({ children: [Counter.childSpec(3, { id: 'c', name })] });
    const [first] = await Supervisor.whichChildren(tree);
    const monitor = self.monitor(first?.pid as Pid);
    self.exit(first?.pid as Pid, Exit.kill);
    await self.receive(isDown(monitor), { timeoutMs: 5000 });
    const [second] = await Supervisor.whichChildren(tree);
    assert.ok(second?.pid !== undefined && !second.pid.equals(first?.pid));
    assert.ok(second.pid.equals(await on(2, () => GenServer.whereis(name))));
    await Supervisor.stop(tree);
  }));

test('a failed init frees the name before the start rejects', async () => {
  const name = newName();
  await on(1, async () => {
    await assert.rejects(Counter.start(-1, { name }), { code: 'start_failed' });
    assert.equal(await GenServer.whereis(name), undefined);
    await Counter.start(0, { name });
  });
});

test('casts and calls of one process arrive in order, and sendRequest works', async () => {
  const name = newName();
  await on(1, () => Counter.start(0, { name }));
  await on(2, async (self) => {
    for (let i = 0; i < 20; i++) Counter.cast(name, 'inc');
    assert.equal(await Counter.call(name, 'get'), 20);
    const request = Counter.sendRequest(name, 'get');
    assert.deepEqual(await GenServer.receiveResponse(request), { kind: 'reply', reply: 20 });
    const unregistered = Counter.sendRequest(newName(), 'get');
    const response = await GenServer.receiveResponse(unregistered, { timeoutMs: 5000 });
    assert.equal(response?.kind === 'failed' && response.reason, Exit.noproc);
    assert.equal(self.processInfo().messageQueueLen, 0);
  });
});

test('a process can register the name as soon as it sees the holder or its node go down', async () => {
  const takeOver = async (end: (holder: Pid) => Promise<unknown>): Promise<void> => {
    const name = newName();
    const holder = await on(3, () => Counter.start(0, { name }));
    await assert.rejects(
      on(1, () => Counter.start(1, { name })),
      { code: 'already_started' },
    );
    const next = on(1, async (self) => {
      await self.receive(isDown(self.monitor(holder)));
      return Counter.start(2, { name });
    });
    await end(holder);
    assert.ok((await next).equals((await on(2, () => GenServer.whereis(name))) as Pid));
  };
  for (let i = 0; i < 10; i++) await takeOver((holder) => on(3, async (self) => self.exit(holder, Exit.kill)));
  await takeOver(() => cluster.crash(cluster.nodes[2]));
  cluster.nodes[2] = await cluster.start(3, { leaseMs: 2000 });
});

test('without a quorum, starts and lookups reject and casts are dropped', async () => {
  const alone = new InProcessCluster();
  const node = await alone.start(1, { clusterSize: 3 });
  try {
    await node.node.run(async () => {
      await eventually(() => node.status !== null);
      await assert.rejects(Counter.call({ global: 'x' }, 'get'), { code: 'no_quorum' });
      await assert.rejects(Counter.start(1, { name: { global: 'x' } }), { code: 'no_quorum' });
      await assert.rejects(Counter.stop({ global: 'x' }), { code: 'no_quorum', outcome: 'not-applied' });
      Counter.cast({ global: 'x' }, 'inc');
    });
  } finally {
    await alone.end();
  }
});

test('a holder that is disconnected from one node and later from the other stays the only holder', () =>
  simulate({ seeds: times(12) }, async (simulated) => {
    const [n1, n2, n3] = simulated.nodes;
    const name = newName();
    const pid = await n1.run(() => Counter.start(1, { name }));
    for (const peer of [n2, n3]) {
      simulated.cut(n1, peer);
      for (const [from, to] of [
        [n1, peer],
        [peer, n1],
      ] as const)
        await from.quorate.node.disconnect(to.quorate.node.name);
      const rival = peer.run(() => Counter.start(2, { name }));
      const healed = simulated.advance(1000).then(() => simulated.heal());
      await Promise.all([assert.rejects(rival, { code: 'already_started', pid }), healed, simulated.advance(11_000)]);
    }
    for (const node of simulated.nodes) assert.equal(await node.run(() => Counter.call(name, 'get')), 1);
  }));

test('a partitioned holder exits with lock_lost before the next holder registers', () =>
  simulate({ seeds: times(12) }, async (simulated) => {
    const [n1, n2] = simulated.nodes;
    const name = newName();
    const pid = await n1.run(() => Counter.start(1, { name }));
    const down = n1.run((self) => self.receive(isDown(self.monitor(pid))));
    simulated.cut(n1);
    await n2.run(async () => {
      const isTaken = (error: unknown): boolean => hasCode(error, 'already_started') || assert.fail(error as Error);
      while (await Counter.start(2, { name }).then(() => false, isTaken));
      assert.equal(n1.quorate.node.isAlive(pid), false);
    });
    assert.deepEqual((await down).reason, tuple(atom('lock_lost'), name.global));
    simulated.heal();
    await simulated.advance(10_000);
    for (const node of simulated.nodes) assert.equal(await node.run(() => Counter.call(name, 'get')), 2);
  }));

for (const nodes of [1, 3]) {
  test(`a supervised holder logs no warning or error when one of ${nodes} nodes stops`, () =>
    simulate({ nodes }, async (simulated) => {
      const [n1, ...others] = simulated.nodes;
      const name = newName();
      const log = new LogRecorder();
      await n1.run(() => Supervisor.startLink({ children: [Counter.childSpec(3, { name })] }));
      n1.quorate.on('log', log.logger);
      await simulated.stop(n1);
      assert.deepEqual(
        log.entries.filter(({ level }) => level === 'error' || level === 'warn'),
        [],
      );
      for (const node of others) assert.equal(await node.run(() => GenServer.whereis(name)), undefined);
    }));
}

const THREADS = 'threads@127.0.0.1';

/** Two nodes, of which the first has worker threads and the only vote. */
async function startTwo(t: TestContext): Promise<readonly [Quorate, Quorate]> {
  const epmd = { port: await freePort() };
  const both = {
    cookie: 'global-names',
    epmd,
    clusterSize: 1,
    peers: [THREADS],
    logger: false,
  } as const;
  const directory = mkdtempSync(join(tmpdir(), 'quorate-names-'));
  const member = await startQuorate({
    ...both,
    dataDir: join(directory, 'member'),
    name: THREADS,
    threads: 2,
    bootstrap: 'new',
    modules: startable(Counter),
  });
  const client = await startQuorate({
    ...both,
    dataDir: join(directory, 'client'),
    name: 'client@127.0.0.1',
    threads: 0,
    bootstrap: 'join',
  });
  t.after(async () => [await client.stop(), await member.stop(), rmSync(directory, { recursive: true })]);
  await Promise.all([member.ready(), client.ready()]);
  return [member, client];
}

test('the name of a server that has stopped on another node is free at once', async (t) => {
  const [, client] = await startTwo(t);
  await client.node.run(async () => {
    const options = { name: newName(), node: THREADS };
    for (let i = 0; i < 20; i++) await Counter.stop(await Counter.start(i, options));
    await Counter.start(0, options);
    await assert.rejects(Counter.start(0, options), { code: 'already_started' });
  });
});

test('a registry name is resolved on the node where the server starts', async (t) => {
  const [member, client] = await startTwo(t);
  await member.node.run(async (self) => self.unlink(await Registry.startLink({ name: 'there', keys: 'unique' })));
  const start = (): Promise<Pid> => Counter.start(1, { node: THREADS, name: Registry.via('there', 1) });
  await client.node.run(start);
  await assert.rejects(client.node.run(start), { code: 'already_started' });
});

test('a node whose table of local names is full restarts its store and shuts down gracefully', async (t) => {
  const [member, client] = await startTwo(t);
  const spawn = (): Pid => member.node.spawn((self) => self.receive(), { name: `name ${count++}` });
  const fill = (): void => assert.throws(() => Array.from({ length: NAMES_MAX }, spawn), { code: 'system_limit' });
  fill();
  // This takes the slots that the store's names had.
  const refilled = new Promise((resolve) => member.node.on('thread', (_, what) => what !== 'lost' && resolve(fill())));
  member.node.killThread(member.node.systemThread);
  await refilled;
  await Promise.all([member.ready(), client.ready()]);
  await paxosKvOf(member).put('key', 1);
  await member.stop();
  assert.deepEqual(await paxosKvOf(client).put('key', 2, { noQuorum: 'retry' }), { ok: true, value: 1 });
});

test('worker threads and isolated processes can hold and call global names', async (t) => {
  const [quorate] = await startTwo(t);
  await quorate.node.run(async (self) => {
    const name = { global: 'far' };
    const far = await PlacedCounter.start(5, { thread: 2, name });
    assert.equal(pidThread(far), 2);
    assert.equal(await PlacedCounter.call(name, 'get'), 5);
    const module = new URL('../../supervisors/placed-counter.js', import.meta.url).href;
    for (const options of [{ thread: 1 }, { isolated: true }]) {
      const pid = await self.spawn(module, 'askByName', [self.pid, name.global], options);
      assert.deepEqual(await self.receive({ timeoutMs: 5000 }), ['thread', 2, pidThread(pid)]);
    }
  });
});
