/** The two ways in which the floor of durable actors makes a group of changes durable. */
import { Client } from 'pg';
import type { Library } from '../baseline.ts';
import type { CounterState, Message } from './counter.ts';

export interface Envelope {
  readonly owner: number;
  readonly key: number;
  readonly id: number;
  readonly message: Message;
}

export interface Changes {
  /** The keys of the counters that have changed. */
  readonly heads: Set<number>;
  readonly sent: Envelope[];
  /** The ids of the messages that have run. */
  readonly taken: number[];
}

export interface FloorStore {
  /** On Postgres any instance can write into an inbox, but a redo log has one writer. */
  readonly hasSharedInboxes: boolean;
  commit(changes: Changes, states: ReadonlyMap<number, CounterState>): Promise<void>;
}

export const FLOOR_SCHEMA = `
  CREATE TABLE owners (id int PRIMARY KEY, epoch int);
  INSERT INTO owners SELECT generate_series(0, 63), 1;
  CREATE TABLE heads (id bytea PRIMARY KEY, value bytea) WITH (fillfactor = 70);
  CREATE TABLE inbox (owner int, id bigint, value bytea, PRIMARY KEY (owner, id))`;

const COMMIT = `
  WITH owner AS (SELECT FROM owners WHERE id = $1 AND epoch = 1 FOR SHARE),
  changed AS (
    INSERT INTO heads SELECT h.* FROM unnest($2::bytea[], $3::bytea[]) h, owner
    ON CONFLICT (id) DO UPDATE SET value = excluded.value),
  sent AS (INSERT INTO inbox SELECT m.* FROM unnest($4::int[], $5::bigint[], $6::bytea[]) m, owner),
  taken AS (DELETE FROM inbox i USING owner WHERE i.owner = $1 AND id = ANY ($7::bigint[]))
  SELECT FROM owner`;

const RING_SLOTS = 512;
const CHECKPOINT_WRITERS = 64;

const bytesOf = (value: unknown): Buffer => Buffer.from(JSON.stringify(value));

/** One statement checks the owner's epoch and commits all changes. */
export async function openStatementStore(url: string, self: number): Promise<FloorStore> {
  const client = new Client(url);
  await client.connect();
  return {
    hasSharedInboxes: true,
    async commit({ heads, sent, taken }, states) {
      const keys = [...heads];
      const values = [
        self,
        keys.map((key) => bytesOf(`counter:${key}`)),
        keys.map((key) => bytesOf(states.get(key))),
        sent.map(({ owner }) => owner),
        sent.map(({ id }) => id),
        sent.map(bytesOf),
        taken,
      ];
      const { rowCount } = await client.query({ name: 'commit', text: COMMIT, values });
      if (rowCount !== 1) throw new Error('the owner was fenced');
    },
  };
}

/** A commit is one `kv.set` of the next slot of a ring. A checkpoint writes the rows before a slot is used again. */
export function openLogStore({ kv }: Library, self: number): FloorStore {
  let slot = 0;
  let dirty = new Set<number>();
  let checkpoint: Promise<unknown> = Promise.resolve();
  return {
    hasSharedInboxes: false,
    async commit({ heads, sent, taken }, states) {
      if (++slot % (RING_SLOTS / 2) === 0) {
        await checkpoint;
        const keys = dirty.values();
        dirty = new Set();
        const writeRows = async (): Promise<void> => {
          for (const key of keys) await kv.set(`row:${key}`, JSON.stringify(states.get(key)));
        };
        checkpoint = Promise.all(Array.from({ length: CHECKPOINT_WRITERS }, writeRows));
      }
      for (const key of heads) dirty.add(key);
      const rows = [...heads].map((key) => [key, states.get(key)]);
      await kv.set(`log:${self}:${slot % RING_SLOTS}`, JSON.stringify([rows, sent, taken]));
    },
  };
}
