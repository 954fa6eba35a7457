/** Work that is still running during a graceful shutdown can finish, and calls that are waiting are not lost. */
import assert from 'node:assert/strict';
import { once } from 'node:events';
import { test } from 'node:test';
import { leader, Paxtor, startQuorate, withLock, type StoreError } from '../../../kv/index.ts';
import { simulate, type TestCluster } from '../../../kv/tools/testing/index.ts';
import { Exit, type Pid } from '../../../runtime/index.ts';
import { Tally, type Quirk } from '../../fixtures/tally.ts';
import { freePort } from '../../kit/ports.ts';

const tally = (quirk: Quirk) => Paxtor.name(quirk, Tally.childSpec(quirk), { placement: 'local' });

/** Stops n1 while its singleton has this many casts and then a call in its mailbox. Resolves to the call's reply. */
async function countDuringStop(cluster: TestCluster, quirk: Quirk, casts: number): Promise<number> {
  await cluster.node('n1').run(() => Tally.call(tally(quirk), 1));
  const count = cluster.node('n2').run(() => {
    for (let i = 0; i < casts; i++) Tally.cast(tally(quirk), 1);
    return Tally.call(tally(quirk), 0, { timeoutMs: 60_000 });
  });
  await cluster.advance(100);
  await cluster.stop('n1');
  return count;
}

test('a singleton can acquire locks until it has been handed off', () =>
  simulate({ seeds: 5 }, async (cluster) => assert.equal(await countDuringStop(cluster, 'locks', 5), 6)));

test('a call behind a long backlog goes to the next instance', () =>
  simulate({ seeds: 5 }, async (cluster) => assert.equal(await countDuringStop(cluster, 'slow', 80), 0)));

test('a waiting call goes to the next instance even if terminate throws', () =>
  simulate({}, async (cluster) => assert.equal(await countDuringStop(cluster, 'throws', 80), 0)));

for (const nodes of [1, 3]) {
  test(`draining work gets a lock, no leadership, and a singleton if another of ${nodes} nodes can run it`, () =>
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

test('a shutdown waits only once for the five seconds that it grants to unfinished work', () =>
  simulate({ nodes: 1 }, async (cluster) => {
    const node = cluster.node('n1');
    node.run(() => withLock('a', () => new Promise(() => undefined))).catch(() => undefined);
    await cluster.advance(1000);
    const beganMs = cluster.now.getTime();
    await cluster.stop(node);
    assert.ok(cluster.now.getTime() - beganMs < 8000);
  }));

test('a node whose store is stuck does not log a quorum as it stops', () =>
  simulate({ nodes: 3, storage: 'memory' }, async (cluster) => {
    const lines: string[] = [];
    cluster.node('n1').quorate.on('log', (_, text) => lines.push(text));
    for (const name of ['n2', 'n3']) cluster.crash(name);
    cluster.restart('n2').catch(() => undefined); // The node never becomes ready.
    await cluster.advance(3000);
    await cluster.stop('n1');
    assert.match(lines.findLast((line) => line.includes('[quorum:')) ?? '', /quorum:no/);
  }));

test('under steady traffic, all work that was admitted before a shutdown acquires its second lock', () =>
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
    assert.ok(begun > 10 && begun < 100, `expected 11 to 99 to begin, not ${begun}`);
    assert.equal(done, begun);
  }));

test('lookups and queries that a shutdown interrupts reject with stopped and not-applied', async (t) => {
  const common = { cookie: 'secret', epmd: { port: await freePort() }, dataDir: null, logger: false } as const;
  const quorate = await startQuorate({ ...common, name: 'n1@127.0.0.1', clusterSize: 1, bootstrap: 'new' });
  t.after(() => quorate.stop());
  await quorate.ready();
  const { scheduler } = quorate.node;
  const spawn = t.mock.method(scheduler, 'spawn');
  const uses = [leader.current('office'), Paxtor.lookup(tally('slow'))];
  spawn.mock.restore();
  // Kill the helper processes, as a shutdown does with those that are still running.
  for (const { result } of spawn.mock.calls) scheduler.spawn((self) => self.exit(result as Pid, Exit.kill));
  const ends = await Promise.all(uses.map((use) => use.catch(({ code, outcome }: StoreError) => `${code} ${outcome}`)));
  assert.deepEqual(ends, ['stopped not-applied', 'stopped not-applied']);
});
