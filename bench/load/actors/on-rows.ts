/** The counters as rows of a plain table. A call is one prepared `UPDATE`, and each caller has a connection. */
import { Pool } from 'pg';
import { CALLERS } from '../levels.ts';
import { KEYS, type Ledger, type System } from './workloads.ts';

export const ROWS_SCHEMA: string = `CREATE TABLE plain (id int PRIMARY KEY, n int);
  INSERT INTO plain SELECT generate_series(0, ${KEYS - 1}), 0`;

const UPDATE = 'UPDATE plain SET n = n + 1 WHERE id = $1 RETURNING n';
const SELECT = 'SELECT n FROM plain WHERE id = $1';

export function onRows(connectionString: string, ledger: Ledger): System {
  const pool = new Pool({ connectionString, max: Math.ceil(CALLERS / ledger.place.instances) });
  const query = async (name: string, text: string, key: number): Promise<number> =>
    (await pool.query<{ n: number }>({ name, text, values: [key] })).rows[0]?.n ?? NaN;
  return {
    workloads: { call: () => ledger.call(ledger.nextKey(), (key) => query('add', UPDATE, key)) },
    read: async (key) => ({ count: await query('read', SELECT, key), faults: 0 }),
    handled: () => 0,
  };
}
