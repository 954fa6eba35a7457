/** A node that has the cookie and a fault, or means no good: whatever it sends, nothing ends that votes depend on. */
import assert from 'node:assert/strict';
import { test, type TestContext } from 'node:test';
import { catchUp } from '../../kv/bucket/acceptor/catch-up.ts';
import { learnedTerm } from '../../kv/bucket/learner/feed-terms.ts';
import { KeyTable } from '../../kv/bucket/memory/key-table.ts';
import { foundConfig } from '../../kv/cluster/config.ts';
import { PROTOCOL_VERSION } from '../../kv/cluster/messages/system-messages.ts';
import { PaxosKV, Paxtor, type Quorate } from '../../kv/index.ts';
import { CLUSTER } from '../../kv/server/cast.ts';
import { guard, REFUSED } from '../../kv/server/gate.ts';
import { NAMES_SERVER } from '../../kv/singletons/messages.ts';
import { isDown, type LocalNode, type Self, isPid } from '../../runtime/index.ts';
import type { ProcessState } from '../../runtime/process/process-state.ts';
import { Exit } from '../../runtime/term/exit-reason.ts';
import { nameAtom } from '../../runtime/term/atom.ts';
import { ImproperList } from '../../runtime/term/opaque.ts';
import type { Pid } from '../../runtime/term/pid.ts';
import { tuple } from '../../runtime/term/tuple.ts';
import { GenServer, startable, Supervisor } from '../../supervisors/index.ts';
import { PlacedCounter } from '../supervisors/placed-counter.ts';
import { eventually, withInside, type InsideCluster } from './kit/cluster-inside.ts';

const a = nameAtom;
/** More than any supervisor forgives. */
const TIMES = 8;
const OF_THE_RUNTIME: readonly unknown[] = ['rex', 'net_kernel'];

/** The processes of the store on a node, by what they are called. */
function storeProcesses({ node }: Quorate): Map<string, ProcessState> {
  const found = new Map<string, ProcessState>();
  for (const process of node.scheduler.processes()) {
    const { registeredName, initialCall } = process.info();
    if (OF_THE_RUNTIME.includes(registeredName?.name)) continue;
    found.set(registeredName?.name ?? `${initialCall} ${process.pid.id}`, process);
  }
  return found;
}

async function startAlone(cluster: InsideCluster): Promise<Quorate> {
  const quorate = await cluster.start(1, { clusterSize: 1, join: () => [] });
  await quorate.node.run(() => PaxosKV.waitForBucket('PaxosKV'));
  assert.equal((await quorate.node.run(() => PaxosKV.put('kept', 1))).ok, true);
  return quorate;
}

/** Terms that nobody of the store sends, and some that only a process of the same node may. */
function wrongTerms(self: Self, to: ProcessState): unknown[] {
  const from = tuple(self.pid, self.makeRef());
  const parent = to.links === null ? self.pid : ([...to.links.values()][0]?.pid ?? self.pid);
  const requests = [null, 5, 'text', [], {}, { kind: 'status ' }, { kind: 'keys' }, { kind: 'request' }, tuple(1, 2)];
  const system = ['suspend', 'get_state', 'terminate'].map((what) => tuple(a('system'), from, a(what)));
  return [
    ...requests,
    ...requests.map((request) => tuple(a('$gen_call'), from, request)),
    ...requests.map((message) => tuple(a('$gen_cast'), message)),
    ...['figures', 'status'].map((kind) => tuple(a('$gen_call'), from, { kind, more: 2n ** 70n })),
    tuple(a('$gen_call'), 1, 2),
    tuple(a('$gen_call'), tuple(to.pid, 1), { kind: 'status' }),
    ...system,
    tuple(a('system'), from, tuple(a('terminate'), a('gone'))),
    tuple(a('system'), from, tuple(a('$replace_state'), [null, 5])),
    tuple(a('EXIT'), parent, a('gone')),
    tuple(a('DOWN'), self.makeRef(), a('process'), parent, a('gone')),
    tuple(a('nodedown'), 7),
    tuple(a('$clusterStop'), self.pid),
    tuple(a('$run'), self.pid, [1, 'put', 5, 6, 7, 8, 9]),
    tuple(a('$run'), 1, 2),
    tuple(a('$cancel'), 1, 2),
    tuple(a('$outcomes'), [1, 'ok', 1, 5]),
    tuple(a('$learned'), 1, 5),
    tuple(a('$taken'), self.pid, 1, -1),
    tuple(a('$keyAsk'), self.pid, 'key', 5),
    tuple(a('$keyGone'), 'key', [1]),
    ...['request', 'reply', 'snapshotAsk', 'snapshot', 'hello', 'vote'].flatMap((kind) => [
      tuple(PROTOCOL_VERSION, a(kind)),
      tuple(PROTOCOL_VERSION, a(kind), self.pid, 1, 1, 1, [1, 2]),
      tuple(PROTOCOL_VERSION, a(kind), self.pid, { config: {} }),
    ]),
  ];
}

/** Sends all that to a process, and does to it what a process can do to another one. */
function harass(self: Self, target: Pid, terms: readonly unknown[]): void {
  for (const term of terms) self.send(target, term);
  for (const reason of [Exit.kill, Exit.shutdown, a('gone')]) self.exit(target, reason);
  self.spawn((linked) => {
    linked.trapExit(true);
    linked.link(target);
    linked.exit(a('gone'));
  });
}

async function assertWhole(
  t: TestContext,
  quorate: Quorate,
  stranger: LocalNode,
  before: Map<string, ProcessState>,
): Promise<void> {
  const server = before.get('$cluster.Acceptor')?.pid as Pid;
  // after everything that was sent, as it comes by the same connection
  const status = await stranger.run((self) => GenServer.call(server, { kind: 'status' }, { self, timeoutMs: 30_000 }));
  assert.equal((status as { hasQuorum: boolean }).hasQuorum, true);
  const ended = [...before].filter(([, process]) => !process.alive).map(([name]) => name);
  t.diagnostic(`${before.size} processes: ${[...before.keys()].join(', ')}`);
  assert.deepEqual(ended, []);
  assert.deepEqual(await quorate.node.run(() => PaxosKV.get('kept')), { ok: true, value: 1 });
  assert.equal((await quorate.node.run(() => PaxosKV.put('more', 2))).ok, true);
}

test('whatever another node sends to any process of the store, links, exits and forged ends among it, none ends', async (t) => {
  await withInside(async (cluster) => {
    const quorate = await startAlone(cluster);
    const stranger = await cluster.stranger('stranger@127.0.0.1');
    try {
      let seen = 0;
      const reader = quorate.node.spawn(async () => {
        for await (const { kind } of PaxosKV.watch('kept')) if (kind === 'value') seen += 1;
      });
      await eventually(() => seen === 1);
      const all = storeProcesses(quorate);
      // an application's own process may be ended from another node, as on the BEAM
      for (const [name, { pid }] of all) if (pid === reader) all.delete(name);
      for (let i = 0; i < TIMES; i++) {
        for (const target of all.values())
          await stranger.run((self) => harass(self, target.pid, wrongTerms(self, target)));
      }
      await assertWhole(t, quorate, stranger, all);
      await eventually(() => cluster.log.some((line) => line.includes('PaxosKV.Acceptor refused')));
      assert.ok(
        cluster.log.filter((line) => line.includes('PaxosKV.Acceptor refused')).length < 6,
        'log of what is refused',
      );
    } finally {
      await stranger.stop();
    }
  });
});

test('nor does any when a process of its own node does it all, to the pids that another node gives', async (t) => {
  await withInside(async (cluster) => {
    const quorate = await startAlone(cluster);
    const stranger = await cluster.stranger('stranger@127.0.0.1');
    const all = storeProcesses(quorate);
    let isOver = false;
    const deputy = quorate.node.spawn(async (self) => {
      while (!isOver) {
        const [target, terms] = (await self.receive()) as readonly [Pid, readonly unknown[]];
        harass(self, target, terms);
      }
    });
    try {
      for (let i = 0; i < TIMES; i++) {
        for (const target of all.values())
          await stranger.run((self) => self.send(deputy, tuple(target.pid, wrongTerms(self, target))));
      }
      await assertWhole(t, quorate, stranger, all);
      // a pid that its own node has given does end what it names
      const [, target] = [...all].find(([name]) => name === 'Paxtor.Names') as [string, ProcessState];
      isOver = true;
      quorate.node.send(deputy, tuple(target.pid, []));
      await eventually(() => !target.alive);
    } finally {
      await stranger.stop();
    }
  });
});

test('calls and casts of an unknown shape are refused from this node too, and calls are answered', async () => {
  await withInside(async (cluster) => {
    const quorate = await startAlone(cluster);
    const names = [...storeProcesses(quorate)].filter(([, { server }]) => server?.kind === 'server');
    assert.ok(names.length >= 9);
    for (const [name, { pid }] of names) {
      for (let i = 0; i < TIMES; i++) {
        const answer = await quorate.node.run((self) => GenServer.call(pid, { kind: 'nonsense', i }, { self }));
        assert.deepEqual(answer, tuple(a('error'), a('badarg')), name);
        await quorate.node.run((self) => GenServer.cast(pid, i, { self }));
        quorate.node.send(pid, tuple(a('$run'), pid, [1, 'put', 5, 6, 7, 8, 9]));
        quorate.node.send(pid, tuple(a('nodedown'), 7));
      }
    }
    for (const [name, { alive }] of names) assert.ok(alive, name);
    assert.deepEqual(await quorate.node.run(() => PaxosKV.get('kept')), { ok: true, value: 1 });
  });
});

test('who catches up for a member on disk cannot be ended from another node', (t) =>
  withInside(async (cluster) => {
    const { node } = await startAlone(cluster);
    const stranger = await cluster.stranger('stranger@127.0.0.1');
    t.after(() => stranger.stop());
    const members = [1, 2, 3].map((n) => ({ name: cluster.name(n), id: String(n), boot: 1 }));
    const config = foundConfig({ cluster: 'others are away', clusterSize: 3, members });
    const missing = { keys: new KeyTable(), isOver: () => false, fetch: () => undefined };
    const catching = node.spawn(catchUp({ bucket: 'PaxosKV', partition: 0 }, config, missing));
    const unguarded = node.spawn((self) => self.receive());
    await stranger.run((self) => [catching, unguarded].forEach((pid) => self.exit(pid, Exit.kill)));
    await eventually(() => !node.isAlive(unguarded));
    assert.ok(node.isAlive(catching));
  }));

test('a watch is fed by nobody whom it has not asked', (t) =>
  withInside(async (cluster) => {
    const { node, registers } = await startAlone(cluster);
    const stranger = await cluster.stranger('stranger@127.0.0.1');
    t.after(() => stranger.stop());
    await registers.set('watched', 1);
    const seen: string[] = [];
    node.spawn(async () => {
      for await (const { kind } of PaxosKV.watch('watched')) seen.push(kind);
    });
    await eventually(() => seen.length === 1);
    for (const { pid } of node.scheduler.processes())
      stranger.send(pid, learnedTerm(1, [{ kind: 'gap', reason: 'missed' }]));
    await eventually(() => seen.length > 1 || cluster.log.some((line) => line.includes('a watcher refused')));
    assert.deepEqual(seen, ['value']);
  }));

test('no peer that does not read holds back a process of the store', () =>
  withInside(async (cluster) => {
    const all = [...storeProcesses(await startAlone(cluster))];
    assert.deepEqual(
      all.filter(([name, { asyncDist }]) => !asyncDist && !name.startsWith('keep ')).map(([name]) => name),
      [],
    );
  }));

test('neither the store nor the runtime answers a third node in the place of who asked', (t) =>
  withInside(async (cluster) => {
    const { node } = await startAlone(cluster);
    const [stranger, third] = [await cluster.stranger('x@127.0.0.1'), await cluster.stranger('y@127.0.0.1')];
    t.after(() => Promise.all([stranger.stop(), third.stop()]));
    await third.run(async (self) => {
      const tag = new ImproperList([a('alias')], self.alias());
      const request = tuple(a('is_auth'), 1);
      for (const name of [CLUSTER, a('net_kernel')]) {
        await stranger.run((own) => {
          own.send(tuple(name, node.nodeAtom), tuple(a('$gen_call'), tuple(own.pid, tag), request));
          return GenServer.call(tuple(name, node.nodeAtom), request, { self: own });
        });
      }
      node.send(self.pid, 'nothing came before');
      assert.equal(await self.receive(), 'nothing came before');
    });
  }));

/** The arguments of a start in which the name stands for something that is sent to. */
const STARTS_BY_NAME: Readonly<Record<string, (name: unknown, self: Self) => unknown[]>> = {
  starter: (name, self) => [1, tuple(name, self.makeRef(), false), undefined],
  registry: (name, self) => [
    1,
    tuple(self.pid, self.makeRef(), false),
    { via: { exported: 'registryNames' }, name: [name, 1, 1] },
  ],
};

for (const [what, argsOf] of Object.entries(STARTS_BY_NAME)) {
  test(`another node reaches no process of the store by naming it as the ${what} of a start`, (t) =>
    withInside(async (cluster) => {
      const { node } = await cluster.start(1, { clusterSize: 1, join: () => [], modules: startable(PlacedCounter) });
      const stranger = await cluster.stranger('x@127.0.0.1');
      t.after(() => stranger.stop());
      const guarded = node.spawn((self) => (guard(self, 'it'), self.receive()), { name: 'guarded' });
      await stranger.run(async (self) => {
        for (const name of [a('guarded'), 'guarded', tuple(a('guarded'), node.nodeAtom)]) {
          const [, ref] = await self.spawnMonitor('$startable', 'PlacedCounter', argsOf(name, self), {
            node: node.name,
          });
          const down = await self.receive(isDown(ref), { timeoutMs: 20_000, otherwise: null });
          assert.deepEqual([node.scheduler.isAlive(guarded), down !== null], [true, true]);
        }
      });
    }));
}

test('nor by having rex pass a message on to it, which counts as that of no node that could be named', (t) =>
  withInside(async (cluster) => {
    const [{ node }, stranger] = [await startAlone(cluster), await cluster.stranger('x@127.0.0.1')];
    t.after(() => stranger.stop());
    const messages = (_message: unknown, from: string | null): boolean => from !== null;
    const guarded = node.spawn((self) => (guard(self, 'it', { messages }), self.receive()), { name: 'guarded' });
    await stranger.run((self) => {
      self.send(tuple(a('rex'), node.nodeAtom), tuple(self.pid, tuple(a('sbcast'), a('guarded'), 1)));
      return self.receive({ timeoutMs: 20_000 });
    });
    assert.equal(node.scheduler.isAlive(guarded), true);
  }));

test('a size that no cluster can have is refused where it arrives', (t) =>
  withInside(async (cluster) => {
    await startAlone(cluster);
    const peer = await cluster.stranger('peer@127.0.0.1');
    t.after(() => peer.stop());
    for (const clusterSize of [0, 2 ** 50]) {
      const call = { kind: 'request', request: { kind: 'resize', clusterSize }, timeoutMs: 100 };
      assert.deepEqual(await peer.run(() => GenServer.call(tuple(CLUSTER, a(cluster.name(1))), call)), REFUSED);
    }
  }));

test('a peer cannot choose the children of a singleton that is a plain supervisor', (t) =>
  withInside(async (cluster) => {
    const { node } = await startAlone(cluster);
    const peer = await cluster.stranger('peer@127.0.0.1');
    t.after(() => peer.stop());
    // Naming a singleton lets other nodes start its class here.
    await node.run(() => Paxtor.name('pool', Supervisor.childSpec({ children: [] })));
    const start = (children: readonly unknown[]): Promise<unknown> => {
      const job = { key: 'pool', module: '$startable', exported: 'Supervisor', args: [{ children }] };
      const request = { kind: 'start', ...job, shutdown: 'brutalKill', idleMs: null, isNext: false };
      return peer.run((self) => GenServer.call(tuple(NAMES_SERVER, node.nodeAtom), request, { self }));
    };
    assert.equal(await start([{ id: 1, start: { module: 'data:text/javascript,', exported: 'f' } }]), null);
    assert.ok(isPid(await start([])));
  }));
