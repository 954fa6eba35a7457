/** Counts what instances cost the database that they share with an application. */
import assert from 'node:assert/strict';
import { describe, it, type TestContext } from 'node:test';
import { setTimeout as delay } from 'node:timers/promises';
import { Client } from 'pg';
import { CLOCK } from '../../kv/backends/postgres/functions.ts';
import { TABLES } from '../../kv/backends/postgres/tables.ts';
import { kv, withLock, type QuorateOptions } from '../../kv/index.ts';
import { Link } from '../faults/link.ts';
import { PostgresServer, skipWithoutPostgres, urlAt, type Database } from '../kit/postgres.ts';
import { WHOLE_FILE } from '../kit/programs.ts';
import { isSoak } from '../kit/soak.ts';
import { until } from '../kit/wait.ts';
import { hold, startInstances, type Instance } from '../kv/node/instances/store.ts';

const CONNECTIONS_MAX = 2;
/** Version 0.1.0 made 2.1 queries per second. The rest allows for the edges of a short measurement. */
const IDLE_QUERIES_PER_S = 2.3;
/** In an hour, a default lease is renewed this often. */
const RENEWALS_PER_HOUR = 1200;
/** The batches of a busy instance in an hour. The soak tier assumes 200 per second. */
const BATCHES_PER_HOUR = isSoak ? 720_000 : 72_000;
/** The writes of one key, at 20 per second. */
const BUSY_WRITES_PER_HOUR = 72_000;
/** A renewal or a poll visits fewer pages of 8 kB than this, however busy the hour was. */
const PAGES_MAX = 300;

const skip = skipWithoutPostgres();
const settings = ['shared_preload_libraries=pg_stat_statements', 'pg_stat_statements.track=all', 'autovacuum=off'];
const server = skip === false ? await PostgresServer.start(WHOLE_FILE, { settings }) : (null as never);
if (skip === false) await server.query('CREATE EXTENSION pg_stat_statements');

const range = (length: number): number[] => Array.from({ length }, (_, i) => i);

/** An instance with a database user of its own, so that its connections and statements can be told from the others. */
interface Guest extends Instance {
  readonly user: string;
}

let users = 0;

async function startGuest(t: TestContext, db: Database, options: QuorateOptions = {}): Promise<Guest> {
  const user = `guest${++users}`;
  await server.query(`CREATE USER ${user} SUPERUSER`);
  const [instance] = (await startInstances(t, 1, { postgres: db.urlOf(user), namespace: 'app', ...options })) as [
    Instance,
  ];
  await instance.quorate.ready();
  return Object.assign(instance, { user });
}

/** Opens a transaction of the application, which lasts until the client ends. */
async function begin(t: TestContext, db: Database, mode = ''): Promise<Client> {
  const client = new Client(db.urlOf());
  await client.connect();
  t.after(() => client.end());
  await client.query(`BEGIN ${mode}`);
  return client;
}

async function backendsOf({ user }: Guest, condition = 'true'): Promise<number[]> {
  const sql = `SELECT pid FROM pg_stat_activity WHERE usename = '${user}' AND ${condition}`;
  return (await server.query<{ pid: number }>(sql)).map(({ pid }) => pid);
}

async function sampleDuring<T>(work: Promise<unknown>, sample: () => Promise<T>): Promise<T[]> {
  const samples: T[] = [];
  const ended = work.then(() => true);
  do samples.push(await sample());
  while (!(await Promise.race([ended, delay(100, false)])));
  return samples;
}

/** Patterns for the statements inside each function, and for a whole exchange. */
const STATEMENTS = {
  write: 'last_deletion|INTO quorate_values|UPDATE quorate_batches',
  hints: 'SELECT seen|WITH hints',
  pages: 'lows.part',
  read: 'wanted_id',
  exchange: '^CALL',
};

type Call = keyof typeof STATEMENTS;

/** Resolves to the mean number of pages that each of these calls visits, from the start of `work`. */
async function pagesPer(
  { user }: Guest,
  calls: readonly Call[],
  work: () => Promise<unknown> | void = () => undefined,
): Promise<number[]> {
  await server.query(`SELECT pg_stat_statements_reset('${user}'::regrole)`);
  await work();
  let means: (number | null)[] = [];
  await until(async () => {
    const rows = await server.query<{ mean: number | null }>(
      `SELECT (SELECT sum((shared_blks_hit + shared_blks_read) / calls)::int FROM pg_stat_statements
         WHERE userid = '${user}'::regrole AND query ~ pattern HAVING min(calls) >= 2) AS mean
       FROM unnest('{${calls.map((call) => STATEMENTS[call]).join()}}'::text[]) pattern`,
    );
    means = rows.map(({ mean }) => mean);
    return !means.includes(null);
  }, `two calls of ${calls.join()}`);
  return means as number[];
}

/** Leaves that many old versions of each selected register. */
function rewrite(condition: string, count: number): string {
  return `DO $$ DECLARE place tid; BEGIN
    FOR place IN SELECT ctid FROM quorate.quorate_values WHERE ${condition} FOR UPDATE LOOP
      FOR i IN 1..${count} LOOP
        UPDATE quorate.quorate_values SET version = version WHERE ctid = place RETURNING ctid INTO place;
      END LOOP;
    END LOOP;
  END $$`;
}

/** Leaves the dead rows of an hour in which one key was busy, and every write was hinted to every instance. */
async function ageByAnHour(db: Database, busyKey: string): Promise<void> {
  const hour = `generate_series(1, ${BATCHES_PER_HOUR}) i`;
  const past = `${CLOCK} - 10000000 - i`;
  const noScans = 'SET enable_seqscan = off;';
  await db.query(noScans + rewrite("position('$lease' IN key) > 0", RENEWALS_PER_HOUR));
  await db.query(noScans + rewrite(`position('${busyKey}' IN key) > 0`, BUSY_WRITES_PER_HOUR));
  await db.query(`INSERT INTO quorate.quorate_batches SELECT namespace, writer, -i, 0, 0, 0, ''
      FROM (SELECT * FROM quorate.quorate_batches ORDER BY batch DESC LIMIT 1) busy, ${hour};
    DELETE FROM quorate.quorate_batches WHERE lap < 0;
    INSERT INTO quorate.quorate_hints SELECT follower, ${past}, '{}' FROM quorate.quorate_follows, ${hour} WHERE prefix = '';
    DELETE FROM quorate.quorate_hints WHERE ids = '{}'`);
}

describe('an instance that waits', { skip, concurrency: true }, () => {
  it('keeps at most two connections while the tables are locked', async (t) => {
    const db = await server.createDatabase();
    const guest = await startGuest(t, db);
    await guest(() => withLock('lock', () => kv.set('key', 1)));
    const migration = await begin(t, db);
    await migration.query(`LOCK ${TABLES.map((name) => `quorate.${name}`).join()} IN ACCESS EXCLUSIVE MODE`);
    // This outlasts several of the timeouts after which an instance replaces a connection.
    const options = { timeoutMs: isSoak ? 40_000 : 8000 };
    const blocked = guest(() =>
      Promise.all([
        assert.rejects(withLock('lock', options, () => undefined)),
        ...range(20).map((i) => assert.rejects(i % 2 === 0 ? kv.get(i, options) : kv.set(i, i, options))),
      ]),
    );
    const samples = await sampleDuring(blocked, () => backendsOf(guest));
    await migration.query('COMMIT');
    // The server lists a closed connection for a moment, so a connection counts if three samples in a row have it.
    const counts = samples.map((pids, i) => pids.filter((pid) => samples[i - 2]?.includes(pid)).length);
    assert.equal(Math.max(...counts), CONNECTIONS_MAX, counts.join());
    assert.equal(await guest(() => kv.get('key', { timeoutMs: 60_000 })), 1);
  });

  for (const isPooled of [false, true]) {
    it(`makes about two queries per second ${isPooled ? 'through PgBouncer' : 'directly'}`, async (t) => {
      const link = await Link.open(Math.random);
      link.setTarget(isPooled ? await server.startPooler() : server.port);
      const [guest] = (await startInstances(t, 1, { postgres: urlAt(link.port) })) as [Instance];
      t.after(() => link.close());
      await guest(() => withLock('lock', () => kv.set('key', 1)));
      const untilQueries = async (count: number): Promise<number> => {
        const [before, startMs] = [link.chunksSent, performance.now()];
        await until(() => link.chunksSent >= before + count, 'the polls', 120_000);
        return ((link.chunksSent - before) * 1000) / (performance.now() - startMs);
      };
      await untilQueries(4);
      const rate = await untilQueries(isSoak ? 120 : 14);
      t.diagnostic(`${rate.toFixed(2)} queries per second`);
      assert.ok(rate <= IDLE_QUERIES_PER_S, `${rate} queries per second`);
    });
  }

  it('keeps its lock, and renews and polls cheaply, while a report has held a snapshot for an hour', async (t) => {
    const db = await server.createDatabase();
    const guest = await startGuest(t, db, { leaseMs: 10_000 });
    const lock = await hold(guest);
    const increment = (): Promise<number> => guest(() => kv.update<number>('busy', (n) => (n ?? 0) + 1));
    for (const _ of range(20)) await increment();
    const report = await begin(t, db, 'ISOLATION LEVEL REPEATABLE READ');
    for (const table of TABLES) await report.query(`SELECT count(*) FROM quorate.${table}`);
    await ageByAnHour(db, 'busy');
    const idle = await pagesPer(guest, ['write', 'hints', 'pages', 'read']);
    const [busy = 0] = await pagesPer(guest, ['read'], () => guest(() => kv.get('busy').then(() => kv.get('busy'))));
    t.diagnostic(
      `pages per renewal, poll, listing of leases and read of a lock: ${idle.join(', ')}; per read of the busy key: ${busy}`,
    );
    assert.ok(Math.max(...idle) < PAGES_MAX, idle.join());
    assert.ok(busy > PAGES_MAX, 'negative control: the old versions exist, and the measurement sees them');
    for (const _ of range(20)) await increment();
    assert.deepEqual([await increment(), lock.signal.aborted], [41, false]);
  });
});

describe('an instance that works', { skip }, () => {
  it('adds no entries to pg_stat_statements for other keys, batch sizes, namespaces or starts', async (t) => {
    const db = await server.createDatabase();
    const entriesAfter = async (rounds: readonly number[]): Promise<string[]> => {
      for (const round of rounds) {
        const [on] = (await startInstances(t, 1, { postgres: db.urlOf() })) as [Instance];
        const use = async (key: string): Promise<void> => {
          await kv.set(key, key, { ttlMs: 60_000 + round });
          await withLock(key, async () => kv.compareAndSet(key, await kv.get(key), round));
          await kv.list({ prefix: key, limit: round + 1 }).next();
          await kv.delete(key);
        };
        await on(() => Promise.all(range(1 + 3 * round).map((i) => use(`key ${round} ${i}`))));
        await on.quorate.stop();
      }
      // Only with track=all, which this server has, the LISTEN inside a function is an entry for each start.
      const entries = await server.query<{ entry: string }>(
        `SELECT queryid || ' ' || left(query, 60) AS entry FROM pg_stat_statements JOIN pg_database d ON d.oid = dbid
         WHERE datname = '${new URL(db.urlOf()).pathname.slice(1)}' AND (toplevel OR query !~ '^LISTEN')`,
      );
      return entries.map(({ entry }) => entry);
    };
    const before = await entriesAfter([0, 1, 2]);
    const added = (await entriesAfter(range(18).slice(3))).filter((entry) => !before.includes(entry));
    t.diagnostic(`${before.length} entries, and then ${added.length} more`);
    // A rare statement may run for the first time late, but anything that varies would add an entry in each round.
    assert.ok(before.length > 0 && added.length < 15, added.join('\n'));
  });

  const workloads: Readonly<Record<string, (i: number) => Promise<unknown>>> = {
    'existing keys': (i) => kv.set(i % 10, `value ${i}`),
    // With this option, a lock never stays, so every cycle writes.
    locks: (i) => withLock(i % 10, { ifAvailable: true }, () => undefined),
  };
  for (const [name, request] of Object.entries(workloads)) {
    it(`updates the rows of ${name} in place`, async (t) => {
      const db = await server.createDatabase();
      const guest = await startGuest(t, db);
      for (const i of range(300)) await guest(() => request(i));
      await guest.quorate.stop();
      // A connection reports its statistics when it ends.
      await until(async () => (await backendsOf(guest)).length === 0);
      const tables = await db.query<{ relname: string; hot: number; updates: number }>(
        `SELECT relname, n_tup_hot_upd::int AS hot, n_tup_upd::int AS updates FROM pg_stat_user_tables
         WHERE n_tup_upd >= 250 ORDER BY 1`,
      );
      t.diagnostic(JSON.stringify(tables));
      assert.deepEqual(
        tables.map(({ relname, hot, updates }) => [relname, hot >= 0.95 * updates]),
        [
          ['quorate_batches', true],
          ['quorate_values', true],
        ],
      );
    });
  }

  it('reads no more while other instances write keys that it does not follow', async (t) => {
    const db = await server.createDatabase();
    const guest = await startGuest(t, db);
    const others = await startInstances(t, isSoak ? 25 : 4, { postgres: db.urlOf(), namespace: 'app' });
    const watch = (prefix: string): Promise<unknown> =>
      guest(async () => {
        await kv.set(prefix, 0);
        await kv.watch({ prefix }).next();
      });
    const writeAll = (): Promise<unknown> =>
      Promise.all(
        others.map(async (on, i) => {
          for (const round of range(5))
            await on(() => Promise.all(range(100).map((j) => kv.set(`busy ${i} ${round} ${j}`, j))));
        }),
      );
    const pagesDuring = async (work?: () => Promise<unknown>): Promise<number> =>
      (await pagesPer(guest, ['exchange'], work))[0] ?? 0;
    await watch('quiet');
    const [idle, unfollowed] = [await pagesDuring(), await pagesDuring(writeAll)];
    await watch('busy');
    const followed = await pagesDuring(writeAll);
    t.diagnostic(`pages per poll: ${idle} idle, ${unfollowed} while others write, ${followed} when following them`);
    assert.ok(unfollowed <= 2 * idle + 20, `${unfollowed} pages instead of ${idle}`);
    assert.ok(followed > 2 * idle + 20, 'negative control: the measurement sees the rows of followed keys');
  });

  it('does not wait for another instance whose write waits for a row lock', async (t) => {
    const db = await server.createDatabase();
    const [stuck, free] = [await startGuest(t, db), await startGuest(t, db)];
    await stuck(() => kv.set('contested', 1));
    const application = await begin(t, db);
    await application.query("SELECT FROM quorate.quorate_values WHERE position('contested' IN key) > 0 FOR UPDATE");
    const waitsOf = (guest: Guest): Promise<number[]> => backendsOf(guest, "wait_event_type = 'Lock'");
    const blocked = stuck(() => kv.set('contested', 2, { timeoutMs: 120_000 }));
    await until(async () => (await waitsOf(stuck)).length > 0);
    const writes = free(async () => {
      for (const i of range(30)) await withLock(i, () => kv.set(i, i));
    });
    const waits = await sampleDuring(writes, () => waitsOf(free)).finally(() => application.query('COMMIT'));
    assert.equal(await blocked, 2);
    assert.deepEqual(waits.flat(), []);
  });
});
