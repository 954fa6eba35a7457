/** What is given time to finish when its node stops can finish: it gets what it needs, and what it leaves is kept. */
import assert from 'node:assert/strict';
import { once } from 'node:events';
import { test } from 'node:test';
import { cron, leader, Paxtor, startQuorate, withLock, type StoreError } from '../../../kv/index.ts';
import { simulate, type TestCluster } from '../../../kv/testing/index.ts';
import { Exit, type Pid } from '../../../runtime/index.ts';
import { Supervisor } from '../../../supervisors/index.ts';
import { Tally, type Quirk } from '../../fixtures/tally.ts';
import { freePort } from '../../kit/ports.ts';
import { until } from '../../kit/wait.ts';

const tally = (quirk: Quirk) => Paxtor.name(quirk, Tally.childSpec(quirk), { placement: 'local' });

/** It counts one on n1, and so many casts lie in its mailbox when that stops. Resolves to what the next one has. */
async function countAfterStop(cluster: TestCluster, quirk: Quirk, casts = 0): Promise<unknown> {
  const [first, second] = [cluster.node('n1'), cluster.node('n2')];
  await first.run(() => Tally.call(tally(quirk), 1));
  await second.run(async () => {
    await Tally.call(tally(quirk), 0);
    for (let i = 0; i < casts; i++) Tally.cast(tally(quirk), 1);
  });
  await cluster.advance(50);
  await cluster.stop(first);
  return second.run(() => Tally.call(tally(quirk), 0, { timeoutMs: 60_000 }));
}

test('a singleton takes locks until it has left', () =>
  simulate({ nodes: 3, seeds: 5 }, async (cluster) => assert.equal(await countAfterStop(cluster, 'locks', 5), 6)));

test('one with more in its mailbox than it can do in time leaves the rest to the next', () =>
  simulate({ nodes: 3, seeds: 5 }, async (cluster) => assert.equal(await countAfterStop(cluster, 'slow', 80), 81)));

test('what was handed over outlives a terminate that throws', () =>
  simulate({ nodes: 3 }, async (cluster) => assert.equal(await countAfterStop(cluster, 'throws'), 1)));

test('one on another thread leaves its backlog too', async (t) => {
  const common = { cookie: 'secret', epmd: { port: await freePort() }, dataDir: null, logger: false } as const;
  const quorate = await startQuorate({ ...common, name: 'n1@127.0.0.1', clusterSize: 1, bootstrap: 'new', threads: 2 });
  t.after(() => quorate.stop());
  const start = { module: Tally.module, exported: 'Tally', args: ['slow'], thread: 2 };
  const spec = { id: 'far', start, shutdown: 2000 };
  const name = Paxtor.name('far', spec);
  const supervisor = await Supervisor.startLink({ children: [Paxtor.childSpec('far', spec)] });
  await until(async () => (await Paxtor.lookup(name)) !== undefined);
  await Tally.call(name, 1);
  for (let i = 0; i < 30; i++) Tally.cast(name, 1);
  await Supervisor.stop(supervisor);
  assert.equal(await Tally.call(name, 0, { timeoutMs: 60_000 }), 31);
});

for (const nodes of [1, 3]) {
  test(`work that finishes gets a lock, no leadership, and a singleton if another of ${nodes} nodes can run it`, () =>
    simulate({ nodes }, async (cluster) => {
      const codeOf = ({ code }: { code: string }): string => code;
      const work = cluster.node('n1').run(() =>
        withLock('outer', async ({ signal }) => {
          await once(signal, 'abort');
          return [
            await withLock('inner', () => 'held'),
            await leader.campaign('office', 1).catch(codeOf),
            await Tally.call(tally('slow'), 1).catch(codeOf),
          ];
        }),
      );
      await cluster.advance(1000);
      await cluster.stop(cluster.node('n1'));
      assert.deepEqual(await work, ['held', 'stopped', nodes === 1 ? 'stopped' : 1]);
    }));
}

test('work that never ends has its five seconds once', () =>
  simulate({ nodes: 1 }, async (cluster) => {
    const node = cluster.node('n1');
    node.run(() => withLock('a', () => new Promise(() => undefined))).catch(() => undefined);
    await cluster.advance(1000);
    const beganMs = cluster.now.getTime();
    await cluster.stop(node);
    assert.ok(cluster.now.getTime() - beganMs < 8000);
  }));

test('the last node says that its singletons could not hand over', () =>
  simulate({ nodes: 3 }, async (cluster) => {
    const lines: string[] = [];
    cluster.node('n3').quorate.on('log', (_, text) => lines.push(text));
    await cluster.node('n3').run(() => Tally.call(tally('slow'), 1));
    for (const node of cluster.nodes) await cluster.stop(node);
    assert.match(lines.join('\n'), /end without handing over/);
  }));

test('a node whose store is stuck does not log a quorum as it stops', () =>
  simulate({ nodes: 3, storage: 'memory' }, async (cluster) => {
    const lines: string[] = [];
    cluster.node('n1').quorate.on('log', (_, text) => lines.push(text));
    for (const name of ['n2', 'n3']) cluster.crash(name);
    cluster.restart('n2').catch(() => undefined); // it never gets ready
    await cluster.advance(3000);
    await cluster.stop('n1');
    assert.match(lines.findLast((line) => line.includes('[quorum:')) ?? '', /quorum:no/);
  }));

test('under steady traffic all work that is let in gets its second lock', () =>
  simulate({ nodes: 3, seeds: 3 }, async (cluster) => {
    let [begun, done] = [0, 0];
    const order = async (): Promise<void> => {
      const item = ['item', begun++];
      await new Promise((resolve) => setTimeout(resolve, 50));
      await withLock(item, () => done++);
    };
    await cluster.node('n1').run(() => {
      for (let i = 0; i < 100; i++) setTimeout(() => void withLock(i, order).catch(() => undefined), 10 * i);
    });
    await cluster.advance(200);
    await cluster.stop('n1');
    assert.ok(begun > 10 && begun < 100, `${begun} began`);
    assert.equal(done, begun);
  }));

test('uses of names and schedules that a stop cuts short have a code and an outcome of the store', async (t) => {
  const common = { cookie: 'secret', epmd: { port: await freePort() }, dataDir: null, logger: false } as const;
  const quorate = await startQuorate({ ...common, name: 'n1@127.0.0.1', clusterSize: 1, bootstrap: 'new' });
  t.after(() => quorate.stop());
  await quorate.ready();
  const { scheduler } = quorate.node;
  const spawn = t.mock.method(scheduler, 'spawn');
  const uses = [cron.pause('job'), Paxtor.lookup(tally('slow'))];
  spawn.mock.restore();
  // as the stop does with a helper that is still there
  for (const { result } of spawn.mock.calls) scheduler.spawn((self) => self.exit(result as Pid, Exit.kill));
  const ends = await Promise.all(uses.map((use) => use.catch(({ code, outcome }: StoreError) => `${code} ${outcome}`)));
  assert.deepEqual(ends, ['stopped unknown', 'stopped not-applied']);
});
