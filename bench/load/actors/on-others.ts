/** The counters on other systems: as rows of a plain table, as workflows of DBOS, and behind an HTTP server. */
import { Pool } from 'pg';
import { configureDbos } from '../dbos.ts';
import { CALLERS } from '../levels.ts';
import { startRestate } from '../restate.ts';
import { post } from '../servers.ts';
import { KEYS, type Ledger, type System } from './workloads.ts';

export const ROWS_SCHEMA: string = `CREATE TABLE plain (id int PRIMARY KEY, n int);
  INSERT INTO plain SELECT generate_series(0, ${KEYS - 1}), 0`;

const UPDATE = 'UPDATE plain SET n = n + 1 WHERE id = $1 RETURNING n';
const SELECT = 'SELECT n FROM plain WHERE id = $1';
/** The steps of DBOS need few connections, because a workflow spends most of its time on its own records. */
const STEP_CONNECTIONS = 10;

type Counters = Readonly<Record<'add' | 'read', (key: number) => Promise<number>>>;

function systemOf({ add, read }: Counters, ledger: Ledger): System {
  return {
    workloads: { call: () => ledger.call(ledger.nextKey(), add), one: () => ledger.call(0, add) },
    read: async (key) => ({ count: await read(key), faults: 0 }),
    handled: () => 0,
  };
}

function openRows(connectionString: string, connections: number): Counters {
  const pool = new Pool({ connectionString, max: connections });
  const query = async (name: string, text: string, key: number): Promise<number> =>
    (await pool.query<{ n: number }>({ name, text, values: [key] })).rows[0]?.n ?? NaN;
  return { add: (key) => query('add', UPDATE, key), read: (key) => query('read', SELECT, key) };
}

/** A call is one prepared `UPDATE`, and each caller has a connection. */
export function onRows(url: string, ledger: Ledger): System {
  return systemOf(openRows(url, Math.ceil(CALLERS / ledger.place.instances)), ledger);
}

/** DBOS has no actors, so a call is a workflow whose only step updates a row. */
export async function onDbos(url: string, ledger: Ledger): Promise<System> {
  const [dbos, rows] = [await configureDbos(url), openRows(url, STEP_CONNECTIONS)];
  const update = dbos.registerStep(rows.add, { name: 'update' });
  const add = dbos.registerWorkflow((key: number) => update(key), { name: 'add' });
  await dbos.launch();
  return systemOf({ ...rows, add }, ledger);
}

/** The URL comes from `startWorkerd` or `startRestateCounters`. */
export function overHttp(url: string, ledger: Ledger): System {
  const caller = (method: string) => (key: number) => post(`${url}/${key}/${method}`) as Promise<number>;
  return systemOf({ add: caller('add'), read: caller('read') }, ledger);
}

export function startRestateCounters(): Promise<string> {
  return startRestate({
    read: (context) => context.get('count'),
    async add(context) {
      const count = 1 + ((await context.get('count')) ?? 0);
      context.set('count', count);
      return count;
    },
  });
}
