/** A peer that has the cookie is trusted, but its mistakes must not crash the store or make it load code. */
import assert from 'node:assert/strict';
import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { test, type TestContext } from 'node:test';
import { localBucket } from '../../../kv/bucket/context.ts';
import { PaxosKV, Paxtor, startQuorate, type Quorate } from '../../../kv/index.ts';
import { PROTOCOL_VERSION } from '../../../kv/membership/messages.ts';
import { CLUSTER } from '../../../kv/servers/casts.ts';
import { REFUSED } from '../../../kv/servers/store-server.ts';
import { NAMES_SERVER } from '../../../kv/coordination/singletons/messages.ts';
import type { ClusterConfig } from '../../../kv/storage/hard-state.ts';
import { isPid, LocalNode, type Atom, type Self } from '../../../runtime/index.ts';
import type { ProcessState } from '../../../runtime/process/process-state.ts';
import { nameAtom } from '../../../runtime/term/atom.ts';
import type { Pid } from '../../../runtime/term/pid.ts';
import { tuple } from '../../../runtime/term/tuple.ts';
import { GenServer, Supervisor, type SupervisorInit } from '../../../supervisors/index.ts';
import { Tally } from '../../fixtures/tally.ts';
import { allCorruptions } from '../../fuzz/live-store.ts';
import { membershipTerms } from '../../fuzz/membership-terms.ts';
import { freePort } from '../../kit/ports.ts';
import { readRepositoryTexts } from '../../../scripts/repository.ts';
import { eventually, withCluster, type InProcessCluster } from '../kit/in-process-cluster.ts';
import { paxosKvOf } from '../kit/bind-to-node.ts';

const a = nameAtom;
/** This exceeds the restart limit of every supervisor. */
const TIMES = 8;
const RUNTIME_PROCESSES: readonly unknown[] = ['rex', 'net_kernel'];

/** Returns the store's processes on a node, by registered name or initial call. */
function storeProcesses({ node }: Quorate): Map<string, ProcessState> {
  const found = new Map<string, ProcessState>();
  for (const process of node.scheduler.processes()) {
    const { registeredName, initialCall } = process.info();
    if (RUNTIME_PROCESSES.includes(registeredName?.name)) continue;
    found.set(registeredName?.name ?? `${initialCall} ${process.pid.id}`, process);
  }
  return found;
}

async function startAlone(cluster: InProcessCluster): Promise<Quorate> {
  const quorate = await cluster.start(1, { clusterSize: 1 });
  await quorate.node.run(() => PaxosKV.waitForBucket('PaxosKV'));
  assert.equal((await quorate.node.run(() => PaxosKV.put('kept', 1))).ok, true);
  return quorate;
}

/** Returns messages that no correct process sends. */
function malformedTerms(self: Self, to: ProcessState): unknown[] {
  const from = tuple(self.pid, self.makeRef());
  const requests = [
    null,
    5,
    'text',
    [],
    {},
    { kind: 'status ' },
    { kind: 'page' },
    { kind: 'entry' },
    { kind: 'request' },
    { kind: 'transfer' },
    tuple(1, 2),
  ];
  return [
    ...requests,
    ...requests.map((request) => tuple(a('$gen_call'), from, request)),
    ...requests.map((message) => tuple(a('$gen_cast'), message)),
    ...['figures', 'status'].map((kind) => tuple(a('$gen_call'), from, { kind, more: 2n ** 70n })),
    tuple(a('$gen_call'), 1, 2),
    tuple(a('$gen_call'), tuple(to.pid, 1), { kind: 'status' }),
    tuple(a('DOWN'), self.makeRef(), a('process'), self.pid, a('gone')),
    tuple(a('nodedown'), 7),
    tuple(a('$run'), self.pid, [1, 'put', 5, 6, 7, 8, 9]),
    tuple(a('$run'), 1, 2),
    tuple(a('$cancel'), 1, 2),
    tuple(a('$outcomes'), [1, 'ok', 1, 5]),
    tuple(a('$learned'), 1, 5),
    tuple(a('$taken'), self.pid, 1, -1),
    ...['request', 'reply', 'membership'].flatMap((kind) => [
      tuple(PROTOCOL_VERSION, a(kind)),
      tuple(PROTOCOL_VERSION, a(kind), self.pid, 1, 1, 1, [1, 2]),
      tuple(PROTOCOL_VERSION, a(kind), self.pid, { config: {} }),
    ]),
  ];
}

async function assertHealthy(
  t: TestContext,
  quorate: Quorate,
  stranger: LocalNode,
  before: Map<string, ProcessState>,
): Promise<void> {
  const server = before.get('$cluster.Acceptor')?.pid as Pid;
  // This call uses the same connection, so it arrives after the malformed messages.
  const status = await stranger.run((self) => GenServer.call(server, { kind: 'status' }, { self, timeoutMs: 30_000 }));
  assert.equal((status as { hasQuorum: boolean }).hasQuorum, true);
  const ended = [...before].filter(([, process]) => !process.alive).map(([name]) => name);
  t.diagnostic(`${before.size} processes: ${[...before.keys()].join(', ')}`);
  assert.deepEqual(ended, []);
  assert.deepEqual(await quorate.node.run(() => PaxosKV.get('kept')), { ok: true, value: 1 });
  assert.equal((await quorate.node.run(() => PaxosKV.put('more', 2))).ok, true);
}

test('malformed messages from another node crash no registered process of the store', async (t) => {
  await withCluster(async (cluster) => {
    const quorate = await startAlone(cluster);
    const stranger = await cluster.stranger('stranger@127.0.0.1');
    try {
      const all = new Map([...storeProcesses(quorate)].filter(([, process]) => process.named));
      for (let i = 0; i < TIMES; i++) {
        for (const target of all.values())
          await stranger.run((self) => malformedTerms(self, target).forEach((term) => self.send(target.pid, term)));
      }
      await assertHealthy(t, quorate, stranger, all);
      await eventually(() => cluster.log.some((line) => line.includes('PaxosKV.Acceptor refused')));
      assert.ok(
        cluster.log.filter((line) => line.includes('PaxosKV.Acceptor refused')).length < 6,
        'refused messages are logged only a few times',
      );
    } finally {
      await stranger.stop();
    }
  });
});

test('a corrupted field in a membership or transfer message neither crashes a process nor fails the disk', (t) =>
  withCluster(async (cluster) => {
    const quorate = await startAlone(cluster);
    const peer = await cluster.stranger('peer@127.0.0.1');
    t.after(() => peer.stop());
    const all = [...storeProcesses(quorate)].filter(([, { named }]) => named);
    const service = tuple(CLUSTER, quorate.node.nodeAtom);
    const config = localBucket(quorate.node.scheduler, 'PaxosKV')?.acceptor?.core.config as ClusterConfig;
    await peer.run(async (self) => {
      for (const term of membershipTerms(self.pid, config)) {
        // JSON cannot represent a bigint, so this field must not reach the hard state.
        for (const one of [...allCorruptions(term, [['more', 10n ** 30n]]), term]) self.send(service, one);
        await GenServer.call(service, { kind: 'status' }, { self, timeoutMs: 30_000 });
      }
    });
    assert.deepEqual(
      all.filter(([, { alive }]) => !alive).map(([name]) => name),
      [],
      cluster.logged.describe(),
    );
    assert.deepEqual(cluster.logged.all('disk_failed', { peer: quorate.node.name }), []);
  }));

/** Returns every atom that the store's sources name, so that a new kind of message is covered automatically. */
function messageTags(): Atom[] {
  const sources = readRepositoryTexts('kv').map(({ text }) => text);
  const names = Array.from(sources.join().matchAll(/nameAtom\('([^']+)'\)/g), ([, name = '']) => name);
  return [...new Set(names)].map((name) => a(name));
}

test('known tags with malformed fields crash no process of a store that uses a disk and its own thread', async (t) => {
  const dataDir = mkdtempSync(join(tmpdir(), 'quorate-malformed-'));
  const options = { cookie: 'secret', epmd: { port: await freePort() }, logger: false } as const;
  const quorate = await startQuorate({ ...options, name: 'n1@127.0.0.1', clusterSize: 1, storage: 'disk', dataDir });
  const peer = await LocalNode.start({ ...options, name: 'peer@127.0.0.1', threads: 0 });
  t.after(async () => {
    await Promise.all([peer.stop(), quorate.stop()]);
    rmSync(dataDir, { recursive: true });
  });
  await quorate.ready();
  const singleton = await quorate.node.run(() => Paxtor.whereis(Paxtor.name('tally', Tally.childSpec('slow'))));
  // The singleton's runner and the root of the store have no names. Other unnamed processes may end at any time.
  const targets = (await quorate.node.processes()).filter(
    ({ registeredName, initialCall, links }) =>
      registeredName !== undefined || initialCall === 'runClusterRoot' || links.some((pid) => pid.equals(singleton)),
  );
  assert.ok(targets.filter(({ registeredName }) => registeredName === undefined).length >= 2);
  const messages = messageTags().flatMap((tag) => [
    tuple(tag, 1),
    tuple(tag, 1, 2),
    tuple(tag, 1, 2, true),
    tuple(a('$gen_call'), 1, tag),
  ]);
  await peer.run(async (self) => {
    for (const { pid } of targets) for (const message of messages) self.send(pid, message);
    // This call uses the same connection, so it arrives after the messages.
    await GenServer.call(tuple(CLUSTER, quorate.node.nodeAtom), { kind: 'status' }, { self, timeoutMs: 30_000 });
  });
  assert.equal((await paxosKvOf(quorate).put('key', 1)).ok, true);
  const alive = new Set((await quorate.node.processes()).map(({ pid }) => pid.key));
  const ended = targets.filter(({ pid }) => !alive.has(pid.key));
  assert.deepEqual(
    ended.map((info) => info.registeredName?.name ?? info.initialCall),
    [],
  );
});

test('local calls and casts of an unknown shape are refused, and the calls get an error reply', async () => {
  await withCluster(async (cluster) => {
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

test('the processes of the store send asynchronously, so a peer that does not read cannot block them', () =>
  withCluster(async (cluster) => {
    const all = [...storeProcesses(await startAlone(cluster))];
    assert.deepEqual(
      all.filter(([name, { asyncDist }]) => !asyncDist && !name.startsWith('keep ')).map(([name]) => name),
      [],
    );
  }));

test('an invalid cluster size from a peer is refused by the receiving node', (t) =>
  withCluster(async (cluster) => {
    await startAlone(cluster);
    const peer = await cluster.stranger('peer@127.0.0.1');
    t.after(() => peer.stop());
    for (const clusterSize of [0, 2 ** 50]) {
      const call = { kind: 'request', request: { kind: 'resize', clusterSize }, timeoutMs: 100 };
      assert.deepEqual(await peer.run(() => GenServer.call(tuple(CLUSTER, a(cluster.name(1))), call)), REFUSED);
    }
  }));

class Forwarding extends Supervisor<SupervisorInit> {
  override init(args: SupervisorInit): ReturnType<Supervisor['init']> {
    return super.init({ intensity: 5, ...args });
  }
}

for (const supervisor of [Supervisor, Forwarding as typeof Supervisor])
  test(`a peer cannot choose the children of a singleton of class ${supervisor.name}`, (t) =>
    withCluster(async (cluster) => {
      const { node } = await startAlone(cluster);
      const peer = await cluster.stranger('peer@127.0.0.1');
      t.after(() => peer.stop());
      // Naming a singleton lets other nodes start its class here.
      await node.run(() => Paxtor.name('pool', supervisor.childSpec({ children: [] })));
      const start = (children: readonly unknown[]): Promise<unknown> => {
        const job = { key: 'pool', module: '$startable', exported: supervisor.name, args: [{ children }] };
        const request = {
          kind: 'start',
          ...job,
          shutdown: 'brutalKill',
          idleMs: null,
          isPinned: false,
          classId: null,
          role: 'onDemand',
        };
        return peer.run((self) => GenServer.call(tuple(NAMES_SERVER, node.nodeAtom), request, { self }));
      };
      assert.equal(await start([{ id: 1, start: { module: 'data:text/javascript,', exported: 'f' } }]), null);
      assert.ok(isPid(await start([])));
    }));
