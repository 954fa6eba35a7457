/**
 * An exchange (exchange.ts) as one message of the simple query protocol, which calls the functions of functions.ts. It
 * leaves no state in the session, so it works through a pooler in transaction mode. The server starts only when it has
 * the whole message, and commits before it sends anything large, so an instance that freezes keeps no register locked.
 *
 * That protocol has no parameters. Except for the schema, the literals are numbers, base64 and checked names.
 */
import { VALUE_BYTES_MAX } from '../../key.ts';
import type { Topic } from '../subscriptions.ts';
import { postgresError } from './error-messages.ts';
import { HINTED_BATCHES_MAX } from './exchange.ts';
import type { Batch, Exchange, Hints, Outcome, PageRequest, Reply, Row, StoreState } from './exchange.ts';
import { BATCHES_PER_LAP, SUFFIX } from './functions.ts';
import { FORMAT } from './tables.ts';

/** Renders a call of a function. The arguments are SQL. */
export type Call = (name: string, ...args: readonly (string | number | boolean)[]) => string;

/** The row of the last SELECT. Every column is text, so that the application's type parsers do not apply. */
export interface ResultRow {
  readonly outcome?: string | null;
  readonly purged?: string;
  readonly rows?: string;
  readonly pages?: string;
  readonly hints?: string;
  readonly state: string;
}

export const quoteName = (name: string): string => `"${name.replaceAll('"', '""')}"`;
export const quoteText = (text: string): string => `E'${text.replaceAll('\\', '\\\\').replaceAll("'", "''")}'`;

export const toBase64 = (bytes: string): string => Buffer.from(bytes, 'latin1').toString('base64');
export const fromBase64 = (text: string): string => Buffer.from(text, 'base64').toString('latin1');

export function listOf(all: readonly (string | null)[]): string {
  return `'${all.map((bytes) => (bytes === null ? '-' : toBase64(bytes))).join()}'`;
}

const arrayOf = (all: readonly (string | number | boolean)[]): string => `'{${all.join()}}'`;
/** As text, a number has the same type in every call, however large it is. */
const big = (number: number): string => `'${number}'`;

export function callsIn(schema: string, namespace: string): Call {
  const name = quoteName(schema);
  const first = `${quoteText(name)},'${namespace}'`;
  return (part, ...args) => `${name}.quorate_${part}${SUFFIX}(${first},${args.join()})`;
}

export function renderExchange(call: Call, exchange: Exchange): string {
  const { follower, reset, batch, follows, hintsAfter } = exchange;
  const ids = listOf(batch?.writes.map(({ id }) => id) ?? []);
  const select = `SELECT ${columnsOf(call, exchange, ids).join()}`;
  if (batch === null && follows === null && hintsAfter === null) return select;
  const transactions = [select];
  if (follows !== null) {
    const { isNew, added, removed } = follows;
    transactions.unshift(`SELECT ${call('follow', `'${follower}'`, isNew, ...topicsOf(added), ...topicsOf(removed))}`);
  }
  if (batch !== null) {
    const first = reset === null ? '' : `SELECT ${call('reset', big(reset.generation), big(reset.versionMin))};`;
    transactions.unshift(`${first}SELECT ${renderWrite(call, batch, ids)}`);
  }
  // A write must see the rows that it has waited for, whatever isolation level is the default.
  return `BEGIN ISOLATION LEVEL READ COMMITTED;${transactions.join(';COMMIT AND CHAIN;')};COMMIT`;
}

function renderWrite(call: Call, { writer, writes, isResolution, epoch, skipped }: Batch, ids: string): string {
  const applied = isResolution ? [] : writes;
  return call(
    'write',
    `'${writer.id}'`,
    big(writer.batch),
    big(epoch),
    big(skipped),
    isResolution ? "''" : ids,
    listOf(applied.map(({ key }) => key)),
    listOf(applied.map(({ bytes }) => bytes)),
    arrayOf(applied.map(({ expected }) => expected)),
  );
}

function topicsOf(topics: readonly Topic[]): string[] {
  return [listOf(topics.map(({ prefix }) => prefix)), arrayOf(topics.map(({ isKey }) => isKey))];
}

function columnsOf(
  call: Call,
  { follower, writers, batch, reads, pages, hintsAfter, posts = [] }: Exchange,
  ids: string,
): string[] {
  const columns: string[] = [];
  if (batch !== null) {
    const { writer, notifies, purgeAfter } = batch;
    columns.push(
      `${call('outcome', `'${writer.id}'`, big(writer.batch), ids, `'${notifies ? follower : ''}'`)} outcome`,
    );
    if (purgeAfter !== null) columns.push(`${call('purge', big(purgeAfter))} purged`);
  }
  if (reads.length > 0) columns.push(`${call('read', listOf(reads))} AS rows`);
  if (pages.length > 0) columns.push(`${renderPages(call, pages)} pages`);
  if (hintsAfter !== null) columns.push(`${call('hints', `'${follower}'`, big(hintsAfter))} hints`);
  if (posts.length > 0) {
    const lists = posts.map(({ datagrams }) => datagrams.map(toBase64).join());
    columns.push(`${call('post', listOf(posts.map(({ to }) => to)), `'${lists.join(';')}'`)} posted`);
  }
  const laps = writers.map(({ batch: number }) => Math.floor(number / BATCHES_PER_LAP));
  return [...columns, `${call('state', arrayOf(writers.map(({ id }) => id)), arrayOf(laps))} state`];
}

function renderPages(call: Call, pages: readonly PageRequest[]): string {
  return call(
    'pages',
    // A list of one empty string would be an empty list, and no sort key is as low as a zero byte.
    listOf(pages.map(({ range }) => range.from || '\0')),
    listOf(pages.map(({ range }) => range.to)),
    arrayOf(pages.map(({ limit, isReverse }) => (isReverse ? -limit : limit))),
    arrayOf(pages.map(({ valueBytes }) => Math.min(valueBytes, 2 * VALUE_BYTES_MAX))),
  );
}

/** A standby never gets this far, because it cannot read the unlogged tables. @throws `backend_unavailable` */
export function parseReply(exchange: Exchange, { outcome, purged, rows, pages, hints, state }: ResultRow): Reply {
  const [after, hasMore] = purged?.split(' ') ?? [];
  const paged = exchange.pages.map((): Row[] => []);
  parseRows(pages, (part) => paged[part - 1] as Row[]);
  return {
    state: parseState(state),
    outcome: outcome == null ? null : parseOutcome(outcome),
    purged: after === undefined ? null : { after: Number(after), hasMore: hasMore === '1' },
    rows: rowsIn(rows),
    pages: paged,
    hints: hints === undefined ? null : parseHints(hints),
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

function rowsIn(text: string | undefined): Row[] {
  const rows: Row[] = [];
  parseRows(text, () => rows);
  return rows;
}

function parseRows(text: string | undefined, listFor: (part: number) => Row[]): void {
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
