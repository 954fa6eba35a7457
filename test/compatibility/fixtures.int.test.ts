/** Opens the stores that each release has written, with the current code and real servers. See CONTRIBUTING.md. */
import assert from 'node:assert/strict';
import { chmodSync, cpSync, existsSync, readdirSync, readFileSync } from 'node:fs';
import { basename, join } from 'node:path';
import { test, type TestContext } from 'node:test';
import * as quorate from '../../kv/index.ts';
import { temporaryDirectory } from '../kit/directories.ts';
import { COMMAND } from '../kit/package.ts';
import { freePort } from '../kit/ports.ts';
import { PostgresServer, skipWithoutPostgres } from '../kit/postgres.ts';
import { startProgram } from '../kit/programs.ts';
import { skipWithoutRedis, startServers, urlsOf } from '../kit/redis-servers.ts';
import { unlessSoak } from '../kit/soak.ts';
import { until } from '../kit/wait.ts';
import { repositoryRoot } from '../../scripts/repository.ts';
import { MINUTE_MS, OPTIONS, RECORDED_AT, startApplication, VALUE, voterOptions, type Tokens } from './application.ts';
import { assertJournalsContinue, assertJournalsOpen } from './check-journals.ts';
import { setClock, WITH_CLOCK } from './clock-program.ts';
import { LONG_KEY, startJournals, type Journals } from './journals.ts';
import { loadRedisFiles } from './redis-files.ts';

const { cron, kv, leader, once, PaxosKV, startQuorate, withLock } = quorate;
const FIXTURES = join(repositoryRoot, 'test', 'compatibility', 'fixtures');
const ANNA = { balance: 123, tags: new Set([100, 20, 3].map((amount) => `deposit of ${amount}`)) };

type Nodes = readonly quorate.QuorateOptions[];

/** Starts the nodes that many minutes after the recording, runs `fn` on the first one, and stops them. */
async function runAt(minutes: number, nodes: Nodes, fn: () => Promise<void>): Promise<void> {
  setClock(RECORDED_AT + minutes * MINUTE_MS);
  const started = await Promise.all(nodes.map((own) => startQuorate({ ...OPTIONS, logger: false, ...own })));
  try {
    await Promise.all(started.map((node) => node.ready()));
    await started[0]?.node.run(fn);
  } finally {
    await Promise.all(started.map((node) => node.stop()));
  }
}

async function assertKeys(mode: string): Promise<void> {
  const keys = ['plain', 'overwritten', 'deleted', 'expiring', 'fenced'];
  // Postgres and Redis expire keys by their own clocks, which the test cannot set back.
  const expiring = mode === 'postgres' || mode === 'redis' ? null : 'for an hour';
  assert.deepEqual(await Promise.all(keys.map((key) => kv.get(key))), [VALUE, 'new', null, expiring, 9]);
  assert.equal(await kv.get('plain', { bucket: 'jobs' }), 'in the second bucket');
  const put = await PaxosKV.put(['write-once', 1], 'second');
  assert.equal(put.ok && put.value, 'first');
  assert.deepEqual(await once('migration', () => 'ran again'), { rows: 42 });
}

async function assertTokensContinue(tokens: Tokens): Promise<void> {
  await withLock('released', async (lock) => {
    assert.ok(lock.token > tokens.released);
    assert.equal(await kv.update<number>('fenced', (count) => (count ?? 0) + 1, { holding: lock }), 10);
  });
  assert.ok((await withLock('held', ({ token }) => token)) > tokens.held);
  const { hold, resign } = await leader.campaign('indexer', 'new');
  assert.ok(hold.token > tokens.leader);
  assert.equal((await leader.current('indexer'))?.value, 'new');
  await resign();
}

async function assertSchedules(reportOutcomes: readonly string[]): Promise<void> {
  const schedules = (await cron.list()).toSorted((a, b) => a.name.localeCompare(b.name));
  assert.deepEqual(
    schedules.map(({ name, when, timeZone, isPaused, past }) => {
      return [name, when, timeZone, isPaused, past.map(({ outcome }) => outcome)];
    }),
    [
      ['paused', '30 1 * * *', 'Europe/Berlin', true, []],
      ['report', '30 1 * * *', 'Europe/Berlin', false, reportOutcomes],
    ],
  );
}

/** The timer must fire although nothing calls its actor. */
function untilReminded(minutes: number): Promise<void> {
  return until(async () => (await kv.get(['reminded', minutes])) === 7, `the timer of ${minutes} minutes`);
}

/** The second start shows that what the first one has migrated can be opened too. */
async function assertWhole(fixture: string, nodes: Nodes): Promise<void> {
  // The recording of 0.1.0 had no journals and no long TTL.
  const isComplete = !fixture.startsWith(join(FIXTURES, '0.1.0'));
  await runAt(10, nodes, async () => {
    await assertKeys(basename(fixture));
    await assertSchedules(['done']);
    const { accounts, runs } = startApplication(quorate);
    await assertTokensContinue(JSON.parse(readFileSync(join(fixture, 'tokens.json'), 'utf8')) as Tokens);
    await untilReminded(5);
    assert.equal(await accounts.get('anna', { idempotencyKey: 'order-1' }).deposit(20), 120);
    assert.deepEqual(await accounts.get('anna').read(), ANNA);
    assert.deepEqual([await kv.get(['reminded', 60]), runs], [null, []]);
    if (!isComplete) return;
    assert.equal(await kv.get('lasting'), 'for a century');
    await assertJournalsOpen();
  });
  await runAt(120, nodes, async () => {
    const { accounts, runs } = startApplication(quorate);
    await untilReminded(60);
    await until(async () => (await cron.list()).some(({ past }) => past.length > 1), 'the missed tick');
    await assertSchedules(['done', 'done']);
    await until(async () => (await kv.get('expiring')) === null, 'the voters to agree that the TTL has passed');
    assert.deepEqual([await kv.get('plain'), runs], [VALUE, ['report']]);
    assert.equal(await accounts.get('anna').deposit(1), 124);
    if (isComplete) await assertJournalsContinue();
  });
}

/** Git does not keep the permissions that quorate gave its files. */
function copyData(fixture: string): string {
  const copy = temporaryDirectory();
  cpSync(join(fixture, 'data'), copy, { recursive: true });
  for (const name of readdirSync(copy, { recursive: true, encoding: 'utf8' })) chmodSync(join(copy, name), 0o700);
  return copy;
}

async function loadDump(t: TestContext, fixture: string): Promise<PostgresServer> {
  const server = await PostgresServer.start(t);
  await server.query(readFileSync(join(fixture, 'dump.sql'), 'utf8'));
  return server;
}

for (const version of readdirSync(FIXTURES).filter((name) => !name.startsWith('.'))) {
  // Of the first release, CI opens only local mode and Postgres.
  const skipIfOld = version === '0.1.0' && unlessSoak;
  const fixtureOf = (mode: string): string => join(FIXTURES, version, mode);
  const [local, paxos, postgres, redis] = [
    fixtureOf('local'),
    fixtureOf('paxos'),
    fixtureOf('postgres'),
    fixtureOf('redis'),
  ];

  test(`a data directory of local mode opens whole (${version})`, () =>
    assertWhole(local, [{ local: true, dataDir: copyData(local) }]));

  test(`a command leaves a stopped directory in its format (${version})`, async (t) => {
    const dataDir = copyData(local);
    const args = [COMMAND, 'backup', join(temporaryDirectory(), 'backup'), '--data-dir', dataDir];
    const backup = startProgram(t, process.execPath, args);
    assert.notEqual(await backup.ended(), 0);
    assert.match(backup.output(), /upgrade the application first/);
    assert.deepEqual(readFileSync(join(dataDir, 'hard-state')), readFileSync(join(local, 'data', 'hard-state')));
  });

  test(`the data directories of three voters open whole (${version})`, { skip: skipIfOld }, async () =>
    assertWhole(paxos, voterOptions(copyData(paxos), await freePort())),
  );

  for (const mode of ['local', 'postgres'].filter((one) => existsSync(join(fixtureOf(one), 'backup.jsonl'))))
    test(
      `a backup is restored whole (${version}, ${mode} mode)`,
      { skip: skipIfOld || (mode !== 'local' && unlessSoak) },
      async (t) => {
        const dataDir = temporaryDirectory();
        await runAt(10, [{ local: true, dataDir }], async () => {
          const args = [
            ...WITH_CLOCK,
            COMMAND,
            'restore',
            join(fixtureOf(mode), 'backup.jsonl'),
            '--data-dir',
            dataDir,
          ];
          const restore = startProgram(t, process.execPath, args);
          assert.equal(await restore.ended(), 0, restore.output());
        });
        await assertWhole(fixtureOf(mode), [{ local: true, dataDir }]);
      },
    );

  test(`a Postgres dump opens whole (${version})`, { skip: skipWithoutPostgres() }, async (t) =>
    assertWhole(postgres, [{ postgres: (await loadDump(t, postgres)).url }]),
  );

  test(
    `the files of three Redis servers open whole (${version})`,
    { skip: skipIfOld || skipWithoutRedis() },
    async (t) => {
      const servers = await loadRedisFiles(t, redis);
      await assertWhole(redis, [{ redis: urlsOf(servers) }]);
      for (const server of servers) assert.equal(await (await server.connect()).hGet('quorate:default', 'format'), '3');
    },
  );
}

test(
  'an old backup is restored into Postgres and Redis',
  { skip: unlessSoak || skipWithoutPostgres() || skipWithoutRedis() },
  async (t) => {
    const [{ url }, redis] = [await PostgresServer.start(t), urlsOf(await startServers(t))];
    const fixture = join(FIXTURES, '0.2.0', 'postgres');
    for (const [node, target] of [
      [{ postgres: url }, ['--postgres', url]],
      [{ redis }, ['--redis', redis.join()]],
    ] as const) {
      setClock(RECORDED_AT + 10 * MINUTE_MS);
      const args = [...WITH_CLOCK, COMMAND, 'restore', join(fixture, 'backup.jsonl'), ...target];
      const restore = startProgram(t, process.execPath, args);
      assert.equal(await restore.ended(), 0, restore.output());
      await assertWhole(fixture, [node]);
    }
  },
);

test('negative control: a lost key or a lost pause fails the check', async () => {
  const local = join(FIXTURES, '0.1.0', 'local');
  for (const damage of [() => kv.delete('plain', { bucket: 'jobs' }), () => cron.resume('paused')]) {
    const nodes = [{ local: true, dataDir: copyData(local) }];
    await runAt(10, nodes, async () => void (await damage()));
    await assert.rejects(assertWhole(local, nodes), { code: 'ERR_ASSERTION' });
  }
});

test('negative control: a lost row, a repeated message or an uncommitted message fails the check', async () => {
  const damages: [damage: (types: Journals) => Promise<unknown>, finding: RegExp][] = [
    [({ journals }) => journals.get(LONG_KEY).edit(10, 61), /row 61/],
    [({ journals }) => journals.get('half-taken').note('taken'), /half-taken/],
    [({ inboxes }) => inboxes.get('half-uncommitted').note('never'), /half-uncommitted/],
  ];
  for (const [damage, message] of damages)
    await runAt(10, [{ local: true, dataDir: copyData(join(FIXTURES, '0.2.0', 'local')) }], async () => {
      await damage(startJournals(quorate));
      await assert.rejects(assertJournalsOpen(), { code: 'ERR_ASSERTION', message });
    });
});

test('only a start that is not refused locks 0.1.0 out of Redis', { skip: skipWithoutRedis() }, async (t) => {
  const servers = await loadRedisFiles(t, join(FIXTURES, '0.1.0', 'redis'));
  const admins = await Promise.all(servers.map((server) => server.connect()));
  // Every write of 0.1.0 first compares the field `id`, and its instances must be able to parse `config`.
  const readFields = (): Promise<(string | null)[][]> =>
    Promise.all(admins.map((admin) => admin.hmGet('quorate:default', ['id', 'config'])));
  const before = await readFields();
  const redis = urlsOf(servers);
  await assert.rejects(startQuorate({ ...OPTIONS, logger: false, redis: [...redis, `${redis[0]}/1`] }), {
    code: 'redis_settings',
  });
  assert.deepEqual(await readFields(), before);
  await runAt(10, [{ redis }], () => assertKeys('redis'));
  for (const fields of await readFields()) assert.deepEqual(fields, [null, 'Upgrade quorate']);
});
