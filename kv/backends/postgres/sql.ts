/**
 * Turns an exchange into one statement, and its result into a reply. Keys and values are binary parameters,
 * which the server does not write to its log when a statement fails.
 */
import { VALUE_BYTES_MAX } from '../../key.ts';
import type { Statement } from './client.ts';
import { postgresError } from './error-messages.ts';
import { HINTED_BATCHES_MAX } from './exchange.ts';
import type { Batch, Exchange, Hints, Outcome, Reply, Row, StoreState } from './exchange.ts';
import { BATCHES_PER_LAP, SUFFIX } from './functions.ts';
import { PARAMETERS, RESULTS } from './procedure.ts';
import { FORMAT } from './tables.ts';

type Arguments = { -readonly [Name in keyof typeof PARAMETERS]?: Buffer | string | number | boolean | null };

export type ResultRow = Readonly<Partial<Record<(typeof RESULTS)[number], string | null>>>;

type Names = readonly (keyof Arguments)[];

const ALL_NAMES = Object.keys(PARAMETERS) as Names;
const READ_NAMES: Names = ['home', 'ns', 'writer_ids', 'laps', 'reads'];
const PAGE_NAMES: Names = [...READ_NAMES, 'lows', 'highs', 'limits', 'value_bytes', 'due_by'];
const BYTEA = 17;

export const quoteName = (name: string): string => `"${name.replaceAll('"', '""')}"`;
export const quoteText = (text: string): string => `E'${text.replaceAll('\\', '\\\\').replaceAll("'", "''")}'`;

export const toBase64 = (bytes: string): string => Buffer.from(bytes, 'latin1').toString('base64');
export const fromBase64 = (text: string): string => Buffer.from(text, 'base64').toString('latin1');

/** A `bytea[]` in the binary format of Postgres: a header, and each element after its length. */
export function byteaArray(all: readonly (string | null)[]): Buffer {
  const header = [1, all.includes(null) ? 1 : 0, BYTEA, all.length, 1];
  const buffer = Buffer.allocUnsafe(all.reduce((size, bytes) => size + 4 + (bytes?.length ?? 0), 4 * header.length));
  let at = 0;
  for (const field of header) at = buffer.writeInt32BE(field, at);
  for (const bytes of all) {
    at = buffer.writeInt32BE(bytes?.length ?? -1, at);
    if (bytes !== null) at += buffer.write(bytes, at, 'latin1');
  }
  return buffer;
}

/** The elements must need no quotes. */
export const arrayOf = (all: readonly (string | number | boolean | undefined)[]): string =>
  `{${all.map((item) => item ?? 'NULL').join()}}`;

/** An exchange that only reads needs no procedure, and so can be part of a snapshot. */
export function statementsIn(schema: string, namespace: string): (exchange: Exchange) => Statement {
  const nameOf = (routine: string): string => `${quoteName(schema)}.quorate_${routine}${SUFFIX}`;
  const read = `${nameOf('read')}($1, $2, $3, $4, $5) AS read`;
  const all = [...ALL_NAMES.map((_, i) => `$${i + 1}`), ...RESULTS.map(() => 'NULL')];
  const forms = {
    read: [`SELECT ${read}`, READ_NAMES],
    pages: [`SELECT ${nameOf('pages')}($1, $2, $6, $7, $8, $9, $10) AS pages, ${read}`, PAGE_NAMES],
    exchange: [`CALL ${nameOf('exchange')}(${all.join()})`, ALL_NAMES],
  } as const;
  return (exchange) => {
    const args = argumentsOf(schema, namespace, exchange);
    const writes = (args.writer ?? args.is_new ?? args.hints_after ?? args.posts) !== undefined;
    const name = writes ? 'exchange' : exchange.pages.length > 0 ? 'pages' : 'read';
    const [text, names] = forms[name];
    return { name, text, values: names.map((one) => args[one] ?? null) };
  };
}

export function renderListen(schema: string, namespace: string, follower: string): string {
  const name = quoteName(schema);
  return `SELECT ${name}.quorate_listen${SUFFIX}(${quoteText(name)}, '${namespace}', '${follower}')`;
}

export function argumentsOf(schema: string, ns: string, exchange: Exchange): Arguments {
  const { follower, writers, reset, batch, follows, reads, pages, hintsAfter, posts = [] } = exchange;
  const args: Arguments = {
    home: quoteName(schema),
    ns,
    follower,
    writer_ids: arrayOf(writers.map(({ id }) => id)),
    laps: arrayOf(writers.map(({ batch: number }) => Math.floor(number / BATCHES_PER_LAP))),
    known_generation: reset && reset.generation,
    version_min: reset && reset.versionMin,
    hints_after: hintsAfter,
    reads: reads.length === 0 ? null : byteaArray([...new Set(reads)]),
  };
  if (batch !== null) addBatch(args, batch, follower);
  if (follows !== null) {
    args.is_new = follows.isNew;
    for (const list of ['added', 'removed'] as const) {
      args[list] = byteaArray(follows[list].map(({ prefix }) => prefix));
      args[`${list}_are_keys`] = arrayOf(follows[list].map(({ isKey }) => isKey));
    }
  }
  if (pages.length > 0) {
    args.lows = byteaArray(pages.map(({ range }) => range.from));
    args.highs = byteaArray(pages.map(({ range }) => range.to));
    args.limits = arrayOf(pages.map(({ limit, isReverse }) => (isReverse ? -limit : limit)));
    args.value_bytes = arrayOf(pages.map(({ valueBytes }) => Math.min(valueBytes, 2 * VALUE_BYTES_MAX)));
    args.due_by = arrayOf(pages.map(({ dueByMs }) => dueByMs));
  }
  if (posts.length > 0) {
    args.recipients = byteaArray(posts.map(({ to }) => to));
    args.posts = arrayOf(posts.map(({ datagrams }) => `"${datagrams.map(toBase64).join()}"`));
  }
  return args;
}

function addBatch(args: Arguments, batch: Batch, follower: string): void {
  const { writer, writes } = batch;
  args.writer = writer.id;
  args.number = writer.batch;
  args.epoch = batch.epoch;
  args.skipped = batch.skipped;
  args.notifier = batch.notifies ? follower : null;
  args.purge_after = batch.purgeAfter;
  if (writes.length === 0) return;
  args.ids = byteaArray(writes.map(({ id }) => id));
  if (batch.isResolution) return;
  args.keys = byteaArray(writes.map(({ key }) => key));
  args.contents = byteaArray(writes.map(({ bytes }) => bytes));
  args.conditions = arrayOf(writes.map(({ expected }) => expected));
  args.dues = arrayOf(writes.map(({ dueMs }) => dueMs));
}

/** A standby never gets this far, because it cannot read the unlogged tables. @throws `backend_unavailable` */
export function parseReply(exchange: Exchange, { outcome, purged, pages, hints, read }: ResultRow): Reply {
  const [after, hasMore] = purged?.split(' ') ?? [];
  const [state, rows] = (read as string).split(';');
  const paged = exchange.pages.map((): Row[] => []);
  parseRows(pages, (part) => paged[part - 1] as Row[]);
  return {
    state: parseState(state as string),
    outcome: outcome == null ? null : parseOutcome(outcome),
    purged: after === undefined ? null : { after: Number(after), hasMore: hasMore === '1' },
    rows: rowsIn(rows),
    pages: paged,
    hints: hints == null ? null : parseHints(hints),
  };
}

const numbersIn = (list = ''): number[] => (list === '' ? [] : list.split(',').map(Number));

function parseState(text: string): StoreState {
  const [batches, ...fields] = text.split(' ');
  const [clock = 0, format = 0, generation = 0, versionBefore = 0, epoch, changed = 0, recovered = 0] =
    fields.map(Number);
  if (format > FORMAT) throw postgresError('postgres_newer_format', { format });
  if (format < FORMAT) throw postgresError('postgres_tables_missing', { why: `the namespace has format ${format}` });
  const toMs = (microseconds: number): number => Math.max(0, microseconds / 1000);
  const change = epoch === undefined ? null : { epoch, sinceChangeMs: toMs(changed), sinceRecoveryMs: toMs(recovered) };
  return { clock, generation, change, versionBefore, batches: numbersIn(batches) };
}

function parseOutcome(text: string): Outcome {
  const [versions, previous, conflicts] = text.split(';');
  return { versions: numbersIn(versions), previous: numbersIn(previous), conflicts: rowsIn(conflicts) };
}

function parseHints(text: string): Hints {
  const [isFollowing, taken, rows, posted] = text.split(';');
  return {
    isFollowing: isFollowing === '1',
    hasMore: Number(taken) === HINTED_BATCHES_MAX,
    rows: rowsIn(rows),
    datagrams: posted?.split(',').map(fromBase64) ?? [],
  };
}

function rowsIn(text: string | null | undefined): Row[] {
  const rows: Row[] = [];
  parseRows(text, () => rows);
  return rows;
}

function parseRows(text: string | null | undefined, listFor: (part: number) => Row[]): void {
  for (const line of text ? text.split(',') : []) {
    const [part, key = '', version, previous, value = ''] = line.split(' ');
    listFor(Number(part)).push({
      key: fromBase64(key),
      version: Number(version),
      previous: Math.max(0, Number(previous)),
      bytes: value === '-' ? null : value === '?' ? undefined : fromBase64(value),
    });
  }
}
