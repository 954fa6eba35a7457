/** Tests that an event that affects thousands of keys or locks does not block other work on the node. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { setImmediate as nextTurn } from 'node:timers/promises';
import { Paxtor, PaxosKV, type Hold, type PutOptions, type Quorate } from '../../../kv/index.ts';
import { Maintenance } from '../../../kv/bucket/acceptor/maintenance.ts';
import { LOCK_SERVER } from '../../../kv/coordination/lock-server/messages.ts';
import { simulate } from '../../../kv/tools/testing/index.ts';
import { Exit, type Pid, type Self } from '../../../runtime/index.ts';
import { realEnv } from '../../../runtime/internal.ts';
import { innerOf } from '../../../runtime/process/internal-self.ts';
import { until } from '../../kit/wait.ts';
import { withCluster } from '../kit/in-process-cluster.ts';

const KEYS = Array.from({ length: 900 }, (_, i) => i);
const HOUR_MS = 3_600_000;

const putAll = (options: PutOptions): Promise<unknown> => Promise.all(KEYS.map((key) => PaxosKV.put(key, 0, options)));

const MASS_EXPIRIES: Readonly<Record<string, (owner: Self) => Promise<unknown>>> = {
  'keys that are bound to a process': ({ pid }) => putAll({ pid }),
  'keys that are bound to a key': ({ pid }) => PaxosKV.put('root', 0, { pid }).then(() => putAll({ key: 'root' })),
  'keys that expire at the same time': () => putAll({ until: Date.now() + 1000 }),
};

for (const [what, fill] of Object.entries(MASS_EXPIRIES)) {
  test(`the erasure of ${what} is spread over many event loop turns`, (t) =>
    withCluster(async (cluster) => {
      // Each reading of the monotonic clock advances it, so the result does not depend on the speed of the machine. The
      // system time lags behind until the test lets the keys expire.
      let [spentMs, stepMs, lateMs] = [0, 0, HOUR_MS];
      const env: typeof realEnv = {
        ...realEnv,
        now: () => realEnv.now() + (spentMs += stepMs),
        systemTime: () => Date.now() - lateMs,
        setTimer: (ms, fn, unref) => realEnv.setTimer(ms > HOUR_MS / 2 ? 50 : ms, fn, unref),
      };
      const [{ node }] = (await cluster.startSettledWith({ clusterSize: 1, threads: 0, env }, 1)) as [Quorate];
      const owner = await new Promise<Pid>((resolve) =>
        node.spawn(async (self) => {
          await fill(self);
          resolve(self.pid);
          await self.receive();
        }),
      );
      const { mock } = t.mock.method(Maintenance.prototype, 'eraseSoon');
      [stepMs, lateMs] = [0.02, what.includes('time') ? -HOUR_MS : lateMs];
      await node.run((self) => self.exit(owner, Exit.kill));
      let most = 0;
      const sample = async (): Promise<void> => {
        for (let before = 0; stepMs > 0; await nextTurn()) {
          most = Math.max(most, mock.callCount() - before);
          before = mock.callCount();
        }
      };
      const sampling = sample();
      // The default timeout would be one of the long timers that are shortened above.
      const options = { timeoutMs: 600_000 };
      const left = async (): Promise<number> => (await PaxosKV.keys(options)).length;
      await until(async () => (await node.run(left)) === 0).finally(() => (stepMs = 0));
      await sampling;
      assert.ok(
        most > 0 && most < KEYS.length / 2,
        `unexpected number of erasures in one turn of the event loop: ${most}`,
      );
    }));
}

test('lock holders on one thread are notified in a few messages when the quorum is lost and when it returns', (t) =>
  simulate({ storage: 'memory' }, async (cluster) => {
    const [n1] = cluster.nodes;
    let holds: Hold[] = [];
    const { mock } = await n1.run((self) => {
      self.spawn(async (own) => {
        holds = await Promise.all(KEYS.map((key) => Paxtor.lock(key, { self: own })));
        await own.receive();
      });
      return t.mock.method(innerOf(self).scheduler.find(self.whereis(LOCK_SERVER) as Pid) as Self, 'send');
    });
    await cluster.until(() => holds.length > 0);
    await cluster.advance(1000);
    mock.resetCalls();
    cluster.cut(n1);
    await cluster.until(() => holds.every(({ state }) => state === 'doubtful'));
    cluster.heal();
    await cluster.until(() => holds.every(({ state }) => state === 'held'));
    assert.ok(mock.callCount() < 50, `${mock.callCount()} messages, including heartbeats`);
  }));

test('a stopping node waits for a slow singleton, but not for a singleton that never exits', () =>
  simulate({ nodes: 1, clusterSize: 1, storage: 'memory' }, async (cluster) => {
    let ended = 0;
    for (const timeoutMs of [15_000, Infinity]) {
      const live = async (own: Self): Promise<void> => {
        own.trapExit(true);
        await own.receive();
        await own.receive({ timeoutMs, otherwise: null });
        ended += 1;
      };
      const spec = { id: 'one', shutdown: 'infinity', start: (self: Self) => self.spawnLink(live) } as const;
      await cluster.node('n1').run(() => Paxtor.whereis(Paxtor.name(timeoutMs, spec)));
    }
    await cluster.stop('n1');
    assert.equal(ended, 1);
  }));

for (const [reader, name] of [
  ['a member', 'n2'],
  ['a non-voting node', 'n4'],
] as const)
  test(`many concurrent reads of large values by ${reader} all succeed`, () =>
    simulate({ nodes: 4, clusterSize: 3, latencyMs: [20, 20], storage: 'memory' }, (cluster) =>
      cluster.node(name).run(async () => {
        const keys = Array.from({ length: 60 }, (_, i) => i);
        for (const key of keys) await PaxosKV.put(key, 'x'.repeat(900_000));
        const answers = await Promise.all(keys.map(async (key) => (await PaxosKV.get(key)).ok));
        assert.deepEqual(
          answers.filter((ok) => !ok),
          [],
        );
      }),
    ));
