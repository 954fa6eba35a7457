/** The everyday calls of an application, on own, new and contended keys. Each workload checks its results. */
import type { Pool } from 'pg';
import { kv, once, withLock } from '../../kv/index.ts';
import type { Request } from './drive.ts';

const LARGE = 'x'.repeat(100_000);

/** The keys of an OS process begin with its id, unless all of them share the key. */
const own = (kind: string, number: number): string => `${kind} ${process.pid} ${number}`;

function check(isRight: boolean): void {
  if (!isRight) throw new Error('a call had the wrong result');
}

/** A caller of a counter must see it rise. */
function counting(count: (i: number, caller: number) => Promise<number>): Request {
  const seen: number[] = [];
  return async (i, caller) => {
    const value = await count(i, caller);
    check(value > (seen[caller] ?? 0));
    seen[caller] = value;
  };
}

function reading(kind: string, value: string): Request {
  const written = new Set<number>();
  return async (_i, caller) => {
    if (written.has(caller)) return check((await kv.get(own(kind, caller))) === value);
    written.add(caller);
    await kv.set(own(kind, caller), value);
  };
}

const increment = (key: string): Promise<number> => kv.update<number>(key, (count) => (count ?? 0) + 1);
const tokenOf = (key: string): Promise<number> => withLock(key, ({ token }) => token);

export const WORKLOAD_NAMES = [
  'get, own keys',
  'get, 100 KB',
  'set, own keys',
  'set, new keys',
  'set, one key',
  'set, 100 KB',
  'update, own keys',
  'update, new keys',
  'update, one key',
  'update, 100 KB',
  'lock, own keys',
  'lock, new keys',
  'lock, one key',
  'once, new keys',
] as const;

export type WorkloadName = (typeof WORKLOAD_NAMES)[number];
export type Workloads = Readonly<Partial<Record<WorkloadName, Request>>>;

/** It needs a running node. */
export function ourWorkloads(): Required<Workloads> {
  return {
    'get, own keys': reading('small', 'value'),
    'get, 100 KB': reading('large', LARGE),
    'set, own keys': (i, caller) => kv.set(own('set', caller), i),
    'set, new keys': (i) => kv.set(own('new', i), i),
    'set, one key': (i) => kv.set('set', i),
    'set, 100 KB': (i, caller) => kv.set(own('set large', caller), LARGE + i),
    'update, own keys': counting((_i, caller) => increment(own('count', caller))),
    'update, new keys': async (i) => check((await increment(own('new count', i))) === 1),
    'update, one key': counting(() => increment('count')),
    'update, 100 KB': (i, caller) => kv.update(own('update large', caller), () => LARGE + i),
    'lock, own keys': counting((_i, caller) => tokenOf(own('lock', caller))),
    'lock, new keys': (i) => tokenOf(own('new lock', i)),
    'lock, one key': counting(() => tokenOf('lock')),
    'once, new keys': async (i) => check((await once(own('once', i), () => i)) === i),
  };
}

export const PLAIN_COUNTS = 'counts (key text PRIMARY KEY, count int)';

/** What an application would do with Postgres alone. The pool must have a connection for each caller. */
export function plainWorkloads(pool: Pool): Workloads {
  const text =
    'INSERT INTO counts VALUES ($1, 1) ON CONFLICT (key) DO UPDATE SET count = counts.count + 1 RETURNING count';
  const add = async (key: string): Promise<number> =>
    (await pool.query<{ count: number }>({ name: 'add', text, values: [key] })).rows[0]?.count ?? 0;
  return {
    'update, own keys': counting((_i, caller) => add(own('count', caller))),
    'update, one key': counting(() => add('count')),
    'lock, one key': async () => {
      const connection = await pool.connect();
      for (const name of ['pg_advisory_lock', 'pg_advisory_unlock'])
        await connection.query({ name, text: `SELECT ${name}(1)` });
      connection.release();
    },
  };
}
