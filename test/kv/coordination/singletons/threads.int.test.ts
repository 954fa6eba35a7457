/** Singletons on worker threads. */
import assert from 'node:assert/strict';
import { test, type TestContext } from 'node:test';
import { Paxtor, startQuorate, type Quorate } from '../../../../kv/index.ts';
import { atom, isDown, isExit, tuple } from '../../../../runtime/index.ts';
import { pidThread } from '../../../../runtime/term/pid.ts';
import { Supervisor } from '../../../../supervisors/index.ts';
import { Tally } from '../../../fixtures/tally.ts';
import { freePort } from '../../../kit/ports.ts';
import { until } from '../../../kit/wait.ts';
import { Where } from './kit.ts';

const LONG_TIMEOUT = { timeoutMs: 60_000 };
const onThread = { id: 'far', start: { server: Where, thread: 2 } };

/** Starts a cluster in which only the first node has worker threads. */
async function startNodes(t: TestContext, clusterSize: number): Promise<[Quorate, ...Quorate[]]> {
  const peers = Array.from({ length: clusterSize }, (_, i) => `n${i + 1}@127.0.0.1`);
  const epmd = { port: await freePort() };
  const common = { cookie: 'secret', epmd, dataDir: null, logger: false, bootstrap: 'new', leaseMs: 3000 } as const;
  const nodes = await Promise.all(
    peers.map((name, i) => startQuorate({ ...common, name, peers, clusterSize, threads: i === 0 ? 2 : 0 })),
  );
  t.after(() => Promise.all(nodes.map((node) => node.stop())));
  await Promise.all(nodes.map((node) => node.ready()));
  return nodes as [Quorate];
}

test('links and monitors see lock_lost when a singleton on another thread loses its lease', async (t) => {
  const [first, ...others] = await startNodes(t, 3);
  await first.node.run(async (self) => {
    const pid = await Paxtor.whereis(Paxtor.name('far', onThread, { ...LONG_TIMEOUT, placement: 'local' }));
    assert.equal(pidThread(pid), 2);
    self.trapExit(true);
    self.link(pid);
    const ref = self.monitor(pid);
    await Promise.all(others.map(({ node }) => node.stop()));
    assert.deepEqual((await self.receive(isExit(pid))).reason, tuple(atom('lock_lost'), 'far'));
    assert.deepEqual((await self.receive(isDown(ref))).reason, tuple(atom('lock_lost'), 'far'));
  });
});

test('a singleton starts again after its thread was killed', async (t) => {
  const [{ node }] = await startNodes(t, 1);
  await node.run(async (self) => {
    const name = Paxtor.name('far', onThread, LONG_TIMEOUT);
    const pid = await Paxtor.whereis(name);
    const ref = self.monitor(pid);
    node.killThread(2);
    await self.receive(isDown(ref));
    const next = await Where.call(name, null, LONG_TIMEOUT);
    assert.ok(!next.equals(pid));
    assert.equal(pidThread(next), 2);
  });
});

test('a singleton on another thread leaves the calls behind its backlog to the next instance', async (t) => {
  const [{ node }] = await startNodes(t, 1);
  await node.run(async () => {
    const spec = { id: 'far', start: { module: Tally.module, exported: 'Tally', args: ['slow'], thread: 2 } };
    const name = Paxtor.name('far', spec, LONG_TIMEOUT);
    const supervisor = await Supervisor.startLink({ children: [Paxtor.childSpec('far', spec)] });
    await until(async () => (await Paxtor.lookup(name)) !== undefined);
    await Tally.call(name, 100);
    for (let i = 0; i < 100; i++) Tally.cast(name, 1);
    const [count] = await Promise.all([Tally.call(name, 1, LONG_TIMEOUT), Supervisor.stop(supervisor)]);
    assert.equal(count, 1);
  });
});
