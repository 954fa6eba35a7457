/** Mutual exclusion between real OS processes that are killed, paused, partitioned and restarted. */
import assert from 'node:assert/strict';
import { test, type TestContext } from 'node:test';
import { Random } from '../../../../kv/tools/testing/random.ts';
import type { LinkMode } from '../../../faults/link.ts';
import { ProxyNetwork } from '../../../faults/proxies.ts';
import { beforeTimer, until } from '../../../kit/wait.ts';
import {
  createLockCluster,
  hold,
  startReady,
  startThree,
  statesAt,
  type LockProgram,
  type ThreePrograms,
} from '../../kit/lock-programs.ts';
import { createWorkLog, turnsIn } from '../../kit/work-log.ts';
import { unlessSoak } from '../../../kit/soak.ts';

const LEASE_MS = 4000;
/** No test waits for a lease of this length, and a busy machine does not make it expire. */
const LONG_LEASE_MS = 60_000;

const now = (): number => Number(process.hrtime.bigint()) / 1e6;
const untilLost = (at: LockProgram): Promise<void> => until(async () => (await statesAt(at))['job']?.state === 'lost');

async function startBehindProxies(t: TestContext): Promise<[ThreePrograms, ProxyNetwork]> {
  const numbers = [1, 2, 3];
  const cluster = await createLockCluster(t, LEASE_MS);
  const network = await ProxyNetwork.open(numbers, new Random(1));
  t.after(() => network.close());
  const start = async (number: number): Promise<LockProgram> => {
    const routes = [...network.placeOf(number).routes].map(([other, route]) => [cluster.name(other), route] as const);
    const options = {
      routes: Object.fromEntries(routes),
      epmd: undefined,
      peers: numbers.map((i) => cluster.name(i)),
    };
    const program = (await cluster.start(number, options)) as unknown as LockProgram;
    network.moved(number, (await program.ask('port')) as number);
    await program.ask('ready');
    return program;
  };
  return [await Promise.all([start(1), start(2), start(3)]), network];
}

test('a holder that is killed on the same machine is replaced without waiting for its lease', async (t) => {
  const [first, second] = await startThree(await createLockCluster(t, LONG_LEASE_MS));
  const workLog = createWorkLog();
  const before = await hold(first, 'job', { workLog });
  const waiting = hold(second, 'job', { workLog });
  await second.ask('read', 'anything');
  const killedMs = now();
  await first.kill();
  const after = await beforeTimer(LONG_LEASE_MS / 4, waiting);
  t.diagnostic(`takeover after ${Math.round(after.fromMs - killedMs)} ms`);
  assert.deepEqual(turnsIn(workLog), [before.token, after.token]);
  assert.ok(after.token > before.token);
});

test(
  'a paused holder keeps its lock until the lease expires, and its late write is fenced',
  { skip: unlessSoak },
  async (t) => {
    const [first, second, third] = await startThree(await createLockCluster(t, LEASE_MS));
    // The first request creates the lease, so no renewal is older than this.
    const requestedMs = now();
    await hold(first, 'job');
    await hold(first, 'fenced', { takeover: 'fenced' });
    await first.ask('write', 'stock', 'before', 'job');
    await first.freeze();
    const late = assert.rejects(first.ask('write', 'stock', 'late', 'job'), { code: 'fenced' });
    const [next, fenced] = await Promise.all([hold(second, 'job'), hold(second, 'fenced')]);
    assert.ok(next.fromMs - requestedMs >= LEASE_MS, `takeover after ${next.fromMs - requestedMs} ms`);
    assert.ok(fenced.fromMs < next.fromMs);
    await second.ask('fence', 'stock', 'job');
    first.signal('SIGCONT');
    await late;
    await untilLost(first);
    assert.equal(await third.ask('read', 'stock'), 'before');
  },
);

const PARTITIONS: Record<string, LinkMode> = {
  'reset connections': { kind: 'cut' },
  'silent connections': { kind: 'silent', towards: 'both' },
};

for (const [name, mode] of Object.entries(PARTITIONS))
  test(
    `a partitioned holder stops before the next one starts: ${name}`,
    { skip: mode.kind !== 'silent' && unlessSoak },
    async (t) => {
      const [[first, second], network] = await startBehindProxies(t);
      const workLog = createWorkLog();
      const before = await hold(first, 'job', { workLog });
      const partition = network.around(1, mode);
      await partition.begin();
      const after = await hold(second, 'job', { workLog });
      await untilLost(first);
      await partition.end();
      await second.kill();
      const again = await hold(first, 'job', { workLog });
      assert.deepEqual(turnsIn(workLog), [before.token, after.token, again.token]);
      assert.ok(before.token < after.token && after.token < again.token);
    },
  );

test("negative control: with takeover: 'fenced', the work log shows the overlap with a partitioned holder", async (t) => {
  const [[first, second], network] = await startBehindProxies(t);
  const workLog = createWorkLog();
  const before = await hold(first, 'job', { workLog, takeover: 'fenced' });
  await network.around(1, { kind: 'cut' }).begin();
  const after = await hold(second, 'job', { workLog });
  await untilLost(first);
  assert.deepEqual(turnsIn(workLog).slice(0, 3), [before.token, after.token, before.token]);
});

test(
  'a non-voting node keeps its 100 locks while the voters are killed and restarted one by one',
  { skip: unlessSoak },
  async (t) => {
    const cluster = await createLockCluster(t, LONG_LEASE_MS / 2);
    const voters = await startThree(cluster);
    const client = await startReady(cluster, 4);
    const keys = Array.from({ length: 100 }, (_, i) => `lock ${i}`);
    const held = await Promise.all(keys.map((key) => hold(client, key)));
    for (const [index, voter] of voters.entries()) {
      await voter.kill();
      await startReady(cluster, index + 1);
    }
    let states = await statesAt(client);
    await until(async () =>
      Object.values((states = await statesAt(client))).every(({ state }) => state !== 'doubtful'),
    );
    assert.deepEqual(
      keys.map((key) => [states[key]?.state, states[key]?.token]),
      held.map(({ token }) => ['held', token]),
    );
  },
);
