/** Compares the simulated tables with a real Postgres server, also while the batches of two sessions overlap. */
import assert from 'node:assert/strict';
import { test, type TestContext } from 'node:test';
import pg from 'pg';
import type { Statement } from '../../../kv/backends/postgres/client.ts';
import { RETENTION, WRITER_RETENTION } from '../../../kv/backends/postgres/exchange.ts';
import type { Exchange, Reply, Row, Write } from '../../../kv/backends/postgres/exchange.ts';
import { prepareNamespace } from '../../../kv/backends/postgres/migration.ts';
import { argumentsOf, parseReply, statementsIn, type ResultRow } from '../../../kv/backends/postgres/sql.ts';
import { POSTGRES_SCHEMA } from '../../../kv/backends/postgres/tables.ts';
import { Random } from '../../../kv/tools/testing/random.ts';
import { PostgresServer, skipWithoutPostgres } from '../../kit/postgres.ts';
import { until } from '../../kit/wait.ts';
import { RolledBack, Tables } from './tables.ts';
import { Transaction, type Steps } from './transaction.ts';

/** As in a sort key, the first eight bytes are those of the space. */
const SPACE = 'space\0\0\0';
const IDS = ['a', 'a\0', 'ab', 'a\xff', 'b', "b'%"].map((name) => SPACE + name);
const TOPICS = [...IDS.map((prefix) => ({ prefix, isKey: true })), { prefix: `${SPACE}a`, isKey: false }];
/** The versions start so far ahead that neither clock matters. */
const START = 2 ** 52;

/** Runs until the work ends or has to wait for a lock. */
function advance<T>(steps: Steps<T>): T | 'waits' | 'rolled back' {
  try {
    for (;;) {
      const next = steps.next();
      if (next.done === true) return next.value;
      if (next.value instanceof Transaction) return 'waits';
    }
  } catch (error) {
    assert.ok(error instanceof RolledBack, error as Error);
    return 'rolled back';
  }
}

function comparable({ state, outcome, rows, hints, ...rest }: Reply): Reply {
  const sorted = (all: readonly Row[]): Row[] => all.toSorted((a, b) => a.version - b.version);
  const change = state.change && { ...state.change, sinceChangeMs: 0, sinceRecoveryMs: 0 };
  return {
    ...rest,
    state: { ...state, clock: 0, change },
    outcome: outcome && { ...outcome, conflicts: sorted(outcome.conflicts) },
    rows: sorted(rows),
    hints: hints && { ...hints, rows: sorted(hints.rows) },
  };
}

/** What `write` has returned for each exchange. */
const results = new WeakMap<Exchange, string | null>();

/** One session, both on the real server and in the model. */
class Session {
  readonly #client: pg.Client;
  readonly #tx = new Transaction();

  constructor(client: pg.Client) {
    this.#client = client;
  }

  readonly query = async <R>(sql: Statement | string): Promise<R[]> => {
    const results = [await this.#client.query(sql)].flat();
    return (results.findLast(({ command }) => command === 'SELECT' || command === 'CALL')?.rows ?? []) as R[];
  };

  /** Sends the batch of an exchange. `commit` must be called when the batch no longer waits for a lock. */
  begin(tables: Tables, exchange: Exchange): { waits: boolean; sent: Promise<unknown>; commit(): Promise<boolean> } {
    const steps = tables.write(this.#tx, exchange);
    const first = advance(steps);
    const sent = this.#write(exchange).then(
      () => undefined,
      (error: pg.DatabaseError) => (error.code === '40001' ? 'rolled back' : error),
    );
    const commit = async (): Promise<boolean> => {
      const result = await sent;
      assert.equal(result, first === 'waits' ? advance(steps) : first, JSON.stringify(exchange));
      if (result === undefined) advance(this.#tx.commit());
      else this.#tx.rollBack();
      await this.query('COMMIT');
      return result === undefined;
    };
    return { waits: first === 'waits', sent, commit };
  }

  /** Does what the procedure does before its first commit. */
  async #write(exchange: Exchange): Promise<void> {
    const args = argumentsOf('public', 'test', exchange);
    const { writer, number, epoch, skipped, ids, keys, contents, conditions, dues } = args;
    await this.query('BEGIN');
    if (exchange.reset !== null) await this.#call('reset', args.known_generation, args.version_min);
    const values = [writer, number, epoch, skipped, keys && ids, keys, contents, conditions, dues];
    results.set(exchange, await this.#call('write', ...values));
  }

  async #call(name: string, ...values: unknown[]): Promise<string | null> {
    const text = `SELECT quorate_${name}_3('public', 'test', ${values.map((_, i) => `$${i + 1}`).join()}) AS result`;
    return (await this.query<{ result: string | null }>({ text, values }))[0]?.result ?? null;
  }

  /** Compares the rest of an exchange whose batch has committed. */
  async finish(tables: Tables, exchange: Exchange): Promise<Reply> {
    const args = argumentsOf('public', 'test', exchange);
    const ask = (parts: Partial<Exchange>) =>
      this.query<ResultRow>(statementsIn('public', 'test')({ ...exchange, reset: null, batch: null, ...parts }));
    await ask({ hintsAfter: null });
    const { writer, number, ids, notifier, purge_after: after } = args;
    const outcome = await this.#call('outcome', writer, number, results.get(exchange), ids, notifier);
    const purged = after === null ? null : await this.#call('purge', after);
    const row = { ...(await ask({ follows: null }))[0], outcome, purged };
    const reply = comparable(advance(tables.read(this.#tx, exchange)) as Reply);
    assert.deepEqual(comparable(parseReply(exchange, row)), reply, JSON.stringify(exchange));
    return reply;
  }
}

/** Draws an exchange. Most of its parts are valid, and some are stale or out of order. */
function drawExchange(random: Random, tables: Tables, beside?: Exchange): Exchange {
  const some = <T>(all: readonly T[], share: number): T[] => all.filter(() => random.chance(share));
  const writers = ['w1', 'w2', 'w3'].map((id) => ({ id, batch: 0 }));
  const follower = random.pick(['f1', 'f2']);
  const empty = { follower, writers, reset: null, batch: null, follows: null, reads: [], pages: [], hintsAfter: null };
  const { generation, change, batches } = (advance(tables.exchange(new Transaction(), empty)) as Reply).state;
  const drawWrite = (id: string): Write => {
    const version = tables.values.committed.get(id)?.version ?? START;
    const expected = random.pick([version, version, version, version - 1, 0, -1, -2, -3]);
    const bytes = random.pick([null, '\0', '\x01\0\xff', '\x02']);
    return {
      id,
      key: `key ${id}`,
      bytes,
      expected,
      dueMs: bytes === null ? undefined : random.pick([undefined, 0, 5, 9]),
    };
  };
  const place = random.below(writers.length);
  const last = batches[place] ?? 0;
  const writer = { id: `w${place + 1}`, batch: Math.max(1, last + random.pick([1, 1, 1, 1, 1, 0, 2])) };
  // An instance repeats a number only with the same writes, so the hints for other writes are undefined.
  const isRepeated = writer.batch === last || writer.id === beside?.batch?.writer.id;
  const batch = {
    writer,
    writes: some(IDS, 0.35).map(drawWrite),
    isResolution: random.chance(0.1),
    epoch: random.chance(0.9) ? (change?.epoch ?? 0) : 1,
    notifies: random.chance(0.8) && !isRepeated,
    skipped: 0,
    purgeAfter: random.chance(0.3) ? 0 : null,
  };
  const reset = { generation: generation - random.below(2), versionMin: (change?.epoch ?? 0) + random.pick([-1, 1e6]) };
  const follows = { isNew: random.chance(0.5), added: some(TOPICS, 0.2), removed: some(TOPICS, 0.2) };
  const range = { from: random.pick(['', ...IDS]), to: random.pick([...IDS, '\xff']) };
  return {
    ...empty,
    reset: random.chance(0.04) ? reset : null,
    batch,
    follows: random.chance(0.3) ? follows : null,
    reads: some(IDS, 0.3),
    pages: some([1, 5], 0.3).map((limit) => ({
      range,
      limit,
      valueBytes: random.pick([0, 1, Infinity]),
      isReverse: random.pick([false, true]),
      dueByMs: random.pick([undefined, 5]),
    })),
    hintsAfter: random.chance(0.5) ? 0 : null,
  };
}

async function openSession(t: TestContext, url: string): Promise<Session> {
  const client = new pg.Client(url).on('error', () => undefined);
  await client.connect();
  t.after(() => client.end());
  const session = new Session(client);
  await session.query('SET search_path = public');
  return session;
}

test('the simulated tables answer random exchanges as Postgres does', { skip: skipWithoutPostgres() }, async (t) => {
  const server = await PostgresServer.start(t);
  const [a, b] = [await openSession(t, server.url), await openSession(t, server.url)];
  await a.query(POSTGRES_SCHEMA);
  await prepareNamespace(a.query, 'public', 'test');
  await a.query(`UPDATE quorate_namespaces SET generation = ${START}, base = ${START - 1}`);
  let clock = 10 * WRITER_RETENTION;
  const tables = new Tables({ clock: () => clock, onWritten: () => undefined, onHinted: () => undefined }, START);
  const random = new Random(1);
  const seen = { waits: 0, rollbacks: 0, hints: 0, purges: 0 };
  const age = async (by: number): Promise<void> => {
    clock += by;
    for (const table of ['batches', 'deletions', 'hints'])
      await a.query(`UPDATE quorate_${table} SET written = written - ${by}`);
    await a.query(`UPDATE quorate_follows SET seen = seen - ${by}`);
  };
  const hasWaiter = async (): Promise<boolean> => (await a.query('SELECT FROM pg_locks WHERE NOT granted')).length > 0;

  for (let i = 1; i <= 300; i++) {
    const drawn = drawExchange(random, tables);
    const exchanges = [drawn, drawExchange(random, tables, drawn)] as const;
    const first = a.begin(tables, exchanges[0]);
    // A transaction that has failed has released its locks.
    const hasFailed = (await first.sent) !== undefined && !(await first.commit());
    const second = b.begin(tables, exchanges[1]);
    await (second.waits ? until(hasWaiter, 'a session that waits for a lock') : second.sent);
    const committed = [!hasFailed && (await first.commit()), await second.commit()];
    // A writer that has sent another batch has abandoned the reply to this one, and the model has no outcome for it.
    if (exchanges[0].batch?.writer.id === exchanges[1].batch?.writer.id) results.delete(exchanges[0]);
    for (const exchange of exchanges.filter((_, place) => committed[place])) {
      const { hints, purged } = await a.finish(tables, exchange);
      seen.hints += hints?.rows.length ?? 0;
      seen.purges += purged?.after ? 1 : 0;
    }
    seen.waits += Number(second.waits);
    seen.rollbacks += Number(committed.includes(false));
    if (i % 7 === 0)
      await a.query(`SELECT setval('quorate_versions', ${tables.setSequence((value) => 1 + random.below(value))})`);
    if (i % 15 === 0) await age(i % 90 === 0 ? 2 * WRITER_RETENTION : 2 * RETENTION);
  }
  for (const [what, count] of Object.entries(seen)) assert.ok(count >= 10, `only ${count} ${what}`);
});
