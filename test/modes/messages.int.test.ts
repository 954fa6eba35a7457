/** Errors and log lines speak of what the application uses, and not of how quorate stores it. */
import assert from 'node:assert/strict';
import { test, type TestContext } from 'node:test';
import {
  Actor,
  actors,
  cron,
  kv,
  leader,
  locks,
  once,
  PaxosKV,
  startQuorate,
  withLock,
  type Quorate,
  type QuorateOptions,
} from '../../kv/index.ts';
import { temporaryDirectory } from '../kit/directories.ts';
import { PostgresServer, skipWithoutPostgres } from '../kit/postgres.ts';
import { skipWithoutRedis, startServers, urlsOf } from '../kit/redis-servers.ts';
import { unlessSoak } from '../kit/soak.ts';
import { withCluster } from '../kv/kit/in-process-cluster.ts';

const PAXOS_WORDS = /quorum|vot(?:e|ing)|ballot|bucket|pax[ot]|cluster[ :]|member|epoch/i;
const INTERNAL_NAMES = /bucket|Paxtor|PaxosKV/i;

const MODES: readonly [string, string | false, (t: TestContext) => Promise<QuorateOptions>][] = [
  ['local mode', false, async () => ({ local: true, dataDir: temporaryDirectory() })],
  ['local mode in memory', false, async () => ({ dataDir: null })],
  ['Postgres mode', skipWithoutPostgres(), async (t) => ({ postgres: (await PostgresServer.start(t)).url })],
  ['Redis mode', skipWithoutRedis(), async (t) => ({ redis: urlsOf(await startServers(t)) })],
];

async function start(t: TestContext, options: QuorateOptions, lines: string[] = []): Promise<Quorate> {
  // Each start has its own logger, because equal options would return the same node.
  const logger: QuorateOptions['logger'] = (_level, text, { code }) => void lines.push(`${code}: ${text}`);
  const quorate = await startQuorate({ ...options, threads: 0, stopOnSignals: false, logger });
  t.after(() => quorate.stop());
  await quorate.ready();
  return quorate;
}

for (const [mode, skip, open] of MODES) {
  test(`instances start and stop in ${mode} without a word of Paxos in the log`, { skip }, async (t) => {
    const [options, lines] = [await open(t), [] as string[]];
    const instances = [await start(t, options, lines), await start(t, { ...options, leaseMs: 9000 }, lines)];
    for (const quorate of instances) {
      await quorate.node.run(() => withLock('report', () => kv.set('key', 1, { noQuorum: 'retry' })));
      await quorate.stop();
    }
    assert.equal(lines.filter((line) => line.startsWith('node_started')).length, 2);
    // The name of the temporary directory is random.
    assert.doesNotMatch(lines.join('\n').replaceAll(options.dataDir ?? '/', ''), PAXOS_WORDS);
  });
}

class Counter extends Actor {
  state = { count: 0 };

  add(): number {
    return ++this.state.count;
  }
}

/** Makes calls that must all fail, and checks their errors and the health of the node. */
async function assertPlainFailures(quorate: Quorate): Promise<void> {
  const short = { timeoutMs: 300 };
  const counters = actors('counter', Counter);
  const calls: (() => Promise<unknown>)[] = [
    () => kv.get('key', short),
    () => kv.set('key', 1, short),
    () => kv.set('other', 1, { ...short, noQuorum: 'retry' }),
    () => kv.update('count', () => 1, short),
    () => PaxosKV.keys(short),
    () => quorate.ready(short),
    () => withLock('report', short, () => 1),
    () => withLock('export', { ifAvailable: true }, () => 1),
    () => locks.query(),
    () => leader.current('election'),
    () => once('task', () => 1, short),
    () => cron.list(),
    () => counters.get('anna', short).add(),
    () => counters.parked(),
  ];
  const results = await Promise.allSettled(calls.map((call) => quorate.node.run(call)));
  for (const [i, result] of results.entries()) {
    assert.ok(result.status === 'rejected', String(calls[i]));
    assert.match((result.reason as Error).name, /^(?:Store|InvalidState)Error$/, String(result.reason));
    assert.doesNotMatch((result.reason as Error).message, INTERNAL_NAMES);
  }
  for (const { message } of quorate.health().waits) assert.doesNotMatch(message, INTERNAL_NAMES);
}

test('errors name no internal bucket while a quorum is missing', () =>
  withCluster(async (cluster) => {
    const quorate = await cluster.start(1, { buckets: ['sessions'] });
    await assertPlainFailures(quorate);
    await assert.rejects(
      quorate.node.run(() => kv.get('key', { bucket: 'sessions', timeoutMs: 300 })),
      /bucket sessions/,
    );
  }));

test(
  'errors name no internal bucket while Postgres is stopped',
  { skip: unlessSoak || skipWithoutPostgres() },
  async (t) => {
    const server = await PostgresServer.start(t);
    const quorate = await start(t, { postgres: server.url });
    await server.stop();
    await assertPlainFailures(quorate);
    await server.resume();
  },
);
