/** Tickets whose lock server has ended, while their process lives and the next server beats (PROTOCOL.md, 10.4). */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { Paxtor, startQuorate, withLock, type Hold, type Quorate, type QuorateOptions } from '../../../../kv/index.ts';
import { fieldsOf, readAll, readTicket, writeBallot, writeCount, writeFlag } from '../../../../kv/storage/fields.ts';
import { LOCK_SERVER } from '../../../../kv/locks/messages.ts';
import { LOCK_TIMES } from '../../../../kv/locks/times.ts';
import { simulate } from '../../../../kv/testing/index.ts';
import { Exit, type Self } from '../../../../runtime/index.ts';
import { nameAtom } from '../../../../runtime/term/atom.ts';
import { Pid } from '../../../../runtime/term/pid.ts';
import { freePort } from '../../../kit/ports.ts';
import { until } from '../../../kit/wait.ts';

const pause = (self: Self, timeoutMs: number): Promise<unknown> =>
  self.receive(() => false, { timeoutMs, otherwise: null });

/** Is told that its wait is over, and goes on with another lock. */
async function waitAndGoOn(self: Self): Promise<void> {
  await assert.rejects(Paxtor.lock('job', { self }), { code: 'stopped' });
  while ((await Paxtor.lock('another', { self }).catch(() => null)) === null) await pause(self, 20);
  await self.receive();
}

/** The holders of each lock, and who waits for it. */
async function queues(): Promise<Record<string, readonly number[]>> {
  const locks = await Paxtor.query();
  return Object.fromEntries(locks.map(({ key, holders, waiters }) => [String(key), [holders.length, waiters.length]]));
}

for (const clusterSize of [1, 3]) {
  test(`${clusterSize} members take out the ticket of a lock server that was killed, but not before its time`, () =>
    simulate({ nodes: clusterSize + 1, clusterSize, seeds: 3 }, async (cluster) => {
      const [member, other] = [cluster.node('n1'), cluster.node(`n${clusterSize + 1}`)];
      const hold = await other.run(
        (self) =>
          new Promise<Hold>((resolve) => {
            self.spawn((own) => Paxtor.lock('job', { self: own }).then((held) => (resolve(held), own.receive())));
          }),
      );
      await member.run(async (self) => {
        self.spawn(waitAndGoOn);
        await pause(self, 500);
        self.exit(self.whereis(LOCK_SERVER) ?? assert.fail(), Exit.kill);
      });
      const killedMs = cluster.now.getTime();
      await other.run(async () => {
        await hold.release();
        await withLock('job', { timeoutMs: 3 * LOCK_TIMES.takeoverMs }, () => undefined);
      });
      // for all that the members know it was told of the grant
      assert.ok(cluster.now.getTime() - killedMs >= LOCK_TIMES.fenceMs + LOCK_TIMES.stopMs);
      await other.run((self) => pause(self, 3 * LOCK_TIMES.takeoverMs));
      assert.deepEqual(await other.run(queues), { another: [1, 0] });
    }));
}

test('who waited when the system thread died waits on, and his former ticket is taken out', async (t) => {
  // the thread is back within the takeover time, also on a busy machine
  const locks = { ...LOCK_TIMES, fenceMs: 3500, takeoverMs: 4000 };
  const all = { cookie: 'secret', epmd: { port: await freePort() }, logger: false, dataDir: null, locks } as const;
  const start = async (options: QuorateOptions): Promise<Quorate> => {
    const quorate = await startQuorate({ ...all, clusterSize: 1, founders: ['a@127.0.0.1'], ...options });
    t.after(() => quorate.stop());
    await quorate.ready();
    return quorate;
  };
  const a = await start({ name: 'a@127.0.0.1', bootstrap: 'new', threads: 0 });
  const b = await start({ name: 'b@127.0.0.1', bootstrap: 'join' });
  const giveUp = new AbortController();
  let waited: Promise<unknown> = Promise.resolve();
  await a.node.run(() =>
    withLock('job', async () => {
      waited = b.node.run(() => withLock('job', { timeoutMs: 10 * locks.takeoverMs }, () => 'held'));
      const givenUp = b.node.run(() => withLock('job', { signal: giveUp.signal }, () => assert.fail()));
      await until(async () => (await a.node.run(queues))['job']?.[1] === 2);
      const back = new Promise((resolve) => b.node.on('thread', (_, what) => what === 'replaced' && resolve(what)));
      b.node.killThread(b.node.systemThread);
      await back;
      await b.ready();
      giveUp.abort();
      await assert.rejects(givenUp, { code: 'aborted' });
    }),
  );
  assert.equal(await waited, 'held');
  await until(async () => !('job' in (await a.node.run(queues))));
});

test('a ticket that an earlier version left on a disk, without its server, can be read', () => {
  const pid = new Pid(nameAtom('a@127.0.0.1'), 7, 0, 9);
  const life = { epoch: 1, round: 2, proposer: 3 };
  const bytes = fieldsOf((writer) => {
    writer.value(pid, 0);
    for (const count of [5, 1, 1000, 0]) writeCount(writer, count);
    writeFlag(writer, true);
    for (const ballot of [life, life]) writeBallot(writer, ballot);
  });
  const { server, isFenced, token } = readAll(bytes, readTicket);
  assert.deepEqual([server.key, isFenced, token], [pid.key, true, life]);
});
