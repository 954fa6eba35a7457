/** The lock server of a node restarts while the node and its callers keep running. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { LOCK_SERVER } from '../../../../kv/coordination/lock-server/messages.ts';
import { Paxtor, startQuorate, withLock, type Quorate, type QuorateOptions } from '../../../../kv/index.ts';
import { simulate } from '../../../../kv/tools/testing/index.ts';
import { Exit } from '../../../../runtime/index.ts';
import { freePort } from '../../../kit/ports.ts';
import { until } from '../../../kit/wait.ts';
import { holding, request, TIMES } from '../../kit/lock-requests.ts';

/** The numbers of holders and waiters, by key. */
async function queues(): Promise<Record<string, number[]>> {
  const locks = await Paxtor.query();
  return Object.fromEntries(locks.map(({ key, holders, waiters }) => [String(key), [holders.length, waiters.length]]));
}

for (const clusterSize of [1, 3])
  test(`with ${clusterSize} members, a killed lock server loses its holds, and its waiters queue again`, () =>
    simulate({ nodes: clusterSize + 1, clusterSize, seeds: 3 }, async (cluster) => {
      const [member, other] = [cluster.node('n1'), cluster.node(`n${clusterSize + 1}`)];
      const [lost, kept] = [await holding(member, 'lost'), await holding(other, 'kept')];
      const [successor, waiter] = [await request(other, 'lost'), await request(member, 'kept')];
      await cluster.advance(500);
      await member.run((self) => self.exit(self.whereis(LOCK_SERVER) ?? assert.fail(), Exit.kill));
      await cluster.until(() => successor.hold !== null, { withinMs: 1.2 * TIMES.leaseMs });
      assert.equal(lost.result, 'lock_lost');
      assert.ok(successor.grantedMs - lost.lostMs >= TIMES.stopMs);
      assert.deepEqual(await other.run(queues), { lost: [1, 0], kept: [1, 1] });
      await other.run(kept.finish);
      await cluster.until(() => waiter.hold !== null, { withinMs: 100 });
    }));

test('a waiter continues to wait when the system thread dies, and its former entry is removed', async (t) => {
  const all = { cookie: 'secret', epmd: { port: await freePort() }, logger: false, dataDir: null } as const;
  const start = async (options: QuorateOptions): Promise<Quorate> => {
    const quorate = await startQuorate({ ...all, clusterSize: 1, peers: ['a@127.0.0.1'], ...options });
    t.after(() => quorate.stop());
    await quorate.ready();
    return quorate;
  };
  const a = await start({ name: 'a@127.0.0.1', bootstrap: 'new', threads: 0 });
  const b = await start({ name: 'b@127.0.0.1', bootstrap: 'join' });
  const controller = new AbortController();
  let waited: Promise<unknown> = Promise.resolve();
  await a.node.run(() =>
    withLock('job', async () => {
      waited = b.node.run(() => withLock('job', () => 'held'));
      const aborted = b.node.run(() => withLock('job', { signal: controller.signal }, () => assert.fail()));
      await until(async () => (await queues())['job']?.[1] === 2);
      const replaced = new Promise((resolve) => b.node.on('thread', (_, what) => what === 'replaced' && resolve(what)));
      b.node.killThread(b.node.systemThread);
      await replaced;
      await b.ready();
      controller.abort();
      await assert.rejects(aborted, { code: 'aborted' });
    }),
  );
  assert.equal(await waited, 'held');
  await until(async () => !('job' in (await a.node.run(queues))));
});
