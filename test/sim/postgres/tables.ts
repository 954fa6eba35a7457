/**
 * A model of the SQL in kv/backends/postgres/functions.ts, for one namespace. The code between two `yield`s reads one
 * snapshot. Unlike the SQL, the model does not omit large values, and it carries no datagrams. tables.int.test.ts
 * compares the two.
 */
import {
  CLOCK_SKEW,
  HINTED_BATCHES_MAX,
  Refused,
  RETENTION,
  WRITER_RETENTION,
  type Batch,
  type Exchange,
  type FollowChange,
  type Hints,
  type Outcome,
  type PageRequest,
  type Part,
  type Reply,
  type Row,
  type StoreState,
  type Write,
} from '../../../kv/backends/postgres/exchange.ts';
import { BATCHES_PER_LAP } from '../../../kv/backends/postgres/functions.ts';
import type { Topic } from '../../../kv/backends/subscriptions.ts';
import { Table, type Steps, type Transaction } from './transaction.ts';

export interface StoredRow extends Row {
  readonly bytes: string | null;
}

export interface TablesHost {
  /** In microseconds. */
  clock(): number;
  /** These two are called at the commit. */
  onWritten(row: StoredRow): void;
  onHinted(follower: string): void;
}

/** The rows of quorate_namespaces and quorate_servers, which are only changed under the lock of the first. */
interface Namespace {
  readonly generation: number;
  readonly base: number;
  readonly server: Server | null;
}

interface Server {
  readonly isRunning: boolean;
  readonly epoch: number;
  readonly versionBefore: number;
  readonly changed: number;
  readonly recovered: number;
}

interface Dated {
  readonly written: number;
}

interface LastBatch extends Dated, Omit<Outcome, 'conflicts'> {
  readonly id: string;
  readonly batch: number;
  readonly version: number;
}

const lapOf = (batch: number): number => Math.floor(batch / BATCHES_PER_LAP);
const batchKey = (id: string, batch: number): string => `${id} ${lapOf(batch)}`;

export class RolledBack extends Error {}

export class Tables {
  readonly values: Table<StoredRow> = new Table();
  readonly #host: TablesHost;
  readonly #namespaces = new Table<Namespace>();
  readonly #batches = new Table<LastBatch>();
  readonly #deletions = new Table<Dated & { readonly version: number; readonly ids: readonly string[] }>();
  readonly #hints = new Table<Dated & { readonly follower: string; readonly ids: readonly string[] }>();
  /** Only its own instance changes a follower, so these rows need no locks. */
  readonly #dues = new WeakMap<StoredRow, number>();
  readonly #followers = new Map<string, { seen: number; readonly topics: Map<string, Topic> }>();
  #sequence = 0;
  #hintCount = 0;

  /** The state after migration.ts has created the namespace at the time `created`. */
  constructor(host: TablesHost, created: number) {
    this.#host = host;
    const server = { isRunning: true, epoch: 0, versionBefore: 0, changed: 0, recovered: 0 };
    this.#namespaces.committed.set('', { generation: created, base: created - this.#nextValue(), server });
  }

  /** Runs the transactions of procedure.ts. If it throws, the caller must roll back. */
  *exchange(tx: Transaction, exchange: Exchange): Steps<Reply> {
    yield* this.write(tx, exchange);
    yield* tx.commit();
    return yield* this.read(tx, exchange);
  }

  /** The first transaction of an exchange, without its commit. */
  *write(tx: Transaction, { reset, batch }: Exchange): Steps {
    if (batch === null) return;
    if (reset !== null) yield* this.#reset(tx, reset);
    const { writer, writes, isResolution, epoch } = batch;
    const clock = this.#host.clock();
    const found = tx.get(this.#namespaces, '') as Namespace;
    const { server, ...namespace } = found.server?.isRunning === true ? found : yield* this.#recordChange(tx, clock);
    const versionMin = this.#versionMin(tx, writer);
    const isBehind = namespace.base + this.#nextValue() < versionMin;
    const base = isBehind ? yield* this.#raiseBase(tx, versionMin, clock) : namespace.base;
    this.#sequence += batch.skipped;
    const hasWrites = !isResolution && writes.length > 0;
    yield;
    const rows = hasWrites && epoch === server?.epoch ? yield* this.#apply(tx, writes, base, versionMin) : [];
    const version = Math.max(base + this.#nextValue(), versionMin, ...rows.map((row) => (row?.version ?? 0) + 1));
    const ids = writes.filter((_, i) => rows[i]?.bytes === null).map(({ id }) => id);
    if (ids.length > 0) {
      if ((yield* tx.lock(this.#deletions, String(version))) !== undefined)
        throw new RolledBack('the sequence went back');
      tx.set(this.#deletions, String(version), { version, written: clock, ids });
    }
    const outcome = { versions: rows.map((row) => row?.version ?? 0), previous: rows.map((row) => row?.previous ?? 0) };
    const isNext = yield* this.#recordBatch(tx, { ...writer, version, written: clock, ...outcome });
    const isLate = this.#host.clock() > clock + RETENTION / 2;
    const isOvertaken = base !== tx.get(this.#namespaces, '')?.base;
    if (hasWrites && (!isNext || isLate || isOvertaken)) throw new RolledBack('the batch came too late');
  }

  /** The transactions that follow the commit of the batch. */
  *read(tx: Transaction, { follower, writers, batch, follows, reads, pages, hintsAfter }: Exchange): Steps<Reply> {
    if (follows !== null) this.#follow(follower, follows);
    yield;
    const outcome = batch && (yield* this.#outcome(tx, batch, follower));
    const purged = batch?.purgeAfter == null ? null : this.#purge(tx, batch.purgeAfter);
    const rows = this.#rowsOf(tx, reads);
    if (pages.length > 0) yield;
    const paged = pages.map((page) => this.#page(page));
    if (hintsAfter !== null) yield;
    const hints = hintsAfter === null ? null : this.#takeHints(tx, follower, hintsAfter);
    yield;
    const state = this.#state(tx, writers);
    yield* tx.commit();
    return { state, outcome, purged, rows, pages: paged, hints };
  }

  /** No transaction may be open. Only a clean restart keeps the unlogged tables. */
  restart(isClean: boolean): void {
    const { server, ...namespace } = this.#namespaces.committed.get('') as Namespace;
    const kept = isClean && server !== null ? { ...server, isRunning: false } : null;
    this.#namespaces.committed.set('', { ...namespace, server: kept });
    if (isClean) return;
    this.#followers.clear();
    this.#hints.committed.clear();
  }

  /** Returns a function that takes the logged tables back to their present state. */
  backUp(): () => void {
    const tables: Table<unknown>[] = [this.#namespaces, this.values, this.#batches, this.#deletions];
    const [copies, sequence] = [tables.map(({ committed }) => [...committed]), this.#sequence];
    return () => {
      for (const [i, table] of tables.entries()) table.committed = new Map(copies[i]);
      this.#sequence = sequence;
    };
  }

  /** The tables make the error, because they are loaded together with the backend that tests for its class. */
  refusal(part: Part): Refused {
    return new Refused(part, new Error('No space left on device'));
  }

  /** As `setval` does. */
  setSequence(toValue: (current: number) => number): number {
    return (this.#sequence = toValue(this.#sequence));
  }

  /** The sequence is not transactional. */
  #nextValue(): number {
    return (this.#sequence += 1);
  }

  #highestVersion(): number {
    return Math.max(0, ...Array.from(this.#batches.committed.values(), ({ version }) => version));
  }

  #versionMin(tx: Transaction, { id, batch }: Batch['writer']): number {
    const own = tx.get(this.#batches, batchKey(id, Math.max(0, batch - 1)))?.version ?? this.#highestVersion();
    const deleted = Array.from(this.#deletions.committed.values(), ({ version }) => version);
    return 1 + Math.max(own, ...deleted);
  }

  *#raiseBase(tx: Transaction, versionMin: number, clock: number): Steps<number> {
    const found = (yield* tx.lock(this.#namespaces, '')) as Namespace;
    const top = this.#nextValue();
    if (found.base + top >= versionMin) return found.base;
    const base = Math.max(versionMin, this.#highestVersion(), clock) - top;
    tx.set(this.#namespaces, '', { ...found, base });
    return base;
  }

  *#reset(tx: Transaction, { generation: known, versionMin }: NonNullable<Exchange['reset']>): Steps {
    const [next, baseMin] = [Math.max(this.#host.clock(), known + 1), versionMin - this.#nextValue()];
    const { generation, base } = (yield* tx.lock(this.#namespaces, '')) as Namespace;
    const changed = { generation: generation === known ? next : generation, base: Math.max(base, baseMin) };
    tx.set(this.#namespaces, '', { ...changed, server: null });
    yield* tx.lockTable(this.#batches, 'share-row-exclusive');
  }

  *#recordChange(tx: Transaction, clock: number): Steps<Namespace> {
    const found = (yield* tx.lock(this.#namespaces, '')) as Namespace;
    if (found.server?.isRunning === true) return found;
    const [top, versionBefore] = [this.#nextValue(), this.#highestVersion()];
    const epoch = Math.max(found.base + top, versionBefore, clock + CLOCK_SKEW);
    const server = {
      isRunning: true,
      epoch,
      versionBefore,
      changed: clock,
      recovered: found.server?.recovered ?? clock,
    };
    const recorded = { ...found, base: epoch - top, server };
    tx.set(this.#namespaces, '', recorded);
    return recorded;
  }

  /** One INSERT ON CONFLICT DO UPDATE. Returns the new row of each write, or null if the write is rejected. */
  *#apply(tx: Transaction, writes: readonly Write[], base: number, versionMin: number): Steps<(StoredRow | null)[]> {
    const nextVersion = (): number => Math.max(base + this.#nextValue(), versionMin);
    const snapshot = writes.map(({ id }) => tx.get(this.values, id));
    const rows: (StoredRow | null)[] = writes.map(() => null);
    for (const [i, { id, key, bytes, expected, dueMs }] of writes.entries()) {
      if (expected > 0 && expected !== snapshot[i]?.version) continue;
      let row = { key, bytes, version: nextVersion(), previous: Math.max(0, expected) };
      yield 'before-lock';
      const current = yield* tx.lock(this.values, id);
      if (current !== undefined) {
        if (!isAsExpected(current, expected)) continue;
        row = { ...row, previous: current.bytes === null ? 0 : current.version };
        row.version = Math.max(nextVersion(), current.version + 1);
      }
      tx.set(this.values, id, (rows[i] = row));
      this.#dues.set(row, dueMs ?? Infinity);
      tx.atEnd((isCommitted) => isCommitted && this.#host.onWritten(row));
    }
    return rows;
  }

  /** Returns whether the batch directly follows the last batch of its writer. */
  *#recordBatch(tx: Transaction, next: LastBatch): Steps<boolean> {
    const [key, isNext] = [
      batchKey(next.id, next.batch - 1),
      (last?: LastBatch) => (last?.batch ?? 0) === next.batch - 1,
    ];
    yield;
    yield* tx.lockTable(this.#batches, 'row-exclusive');
    if (next.batch === 1 && [...this.#batches.committed.values()].some(({ id }) => id === next.id)) return false;
    // An UPDATE waits only for a row that matches in its snapshot.
    if (!isNext(tx.get(this.#batches, key)) || !isNext(yield* tx.lock(this.#batches, key))) return false;
    tx.set(this.#batches, key, undefined);
    tx.set(this.#batches, batchKey(next.id, next.batch), next);
    return true;
  }

  *#outcome(tx: Transaction, { writer, writes, notifies }: Batch, notifier: string): Steps<Outcome | null> {
    const last = tx.get(this.#batches, batchKey(writer.id, writer.batch));
    if (last?.batch !== writer.batch) return null;
    const { versions, previous } = last;
    const idsIf = (isWritten: boolean): string[] =>
      writes.filter((_, i) => Boolean(versions[i]) === isWritten).map(({ id }) => id);
    if (notifies) this.#leaveHints(tx, idsIf(true), notifier);
    yield;
    return { versions, previous, conflicts: this.#rowsOf(tx, idsIf(false)) };
  }

  #leaveHints(tx: Transaction, changed: readonly string[], notifier: string): void {
    for (const [follower, { topics }] of this.#followers) {
      const ids = changed.filter((id) =>
        [...topics.values()].some(({ prefix, isKey }) => (isKey ? id === prefix : id.startsWith(prefix))),
      );
      if (follower === notifier || ids.length === 0) continue;
      tx.set(this.#hints, String((this.#hintCount += 1)), { follower, written: this.#host.clock(), ids });
      tx.atEnd((isCommitted) => isCommitted && this.#host.onHinted(follower));
    }
  }

  #rowsOf(tx: Transaction, ids: readonly string[]): StoredRow[] {
    return [...new Set(ids)].flatMap((id) => tx.get(this.values, id) ?? []);
  }

  #page({ range, limit, valueBytes, isReverse, dueByMs }: PageRequest): Row[] {
    return [...this.values.committed]
      .filter(([id, { bytes }]) => id >= range.from && id < range.to && bytes !== null)
      .filter(([, row]) => dueByMs === undefined || isReverse || (this.#dues.get(row) ?? Infinity) <= dueByMs)
      .sort(([a], [b]) => (a < b ? -1 : 1) * (isReverse ? -1 : 1))
      .slice(0, limit)
      .map(([, row]) => ({ ...row, bytes: row.bytes?.slice(0, valueBytes) }));
  }

  #state(tx: Transaction, writers: Exchange['writers']): StoreState {
    const clock = this.#host.clock();
    const all = [...this.#batches.committed.keys()].flatMap((key) => tx.get(this.#batches, key) ?? []);
    const batches = writers.map(
      ({ id, batch }) => all.find((last) => last.id === id && lapOf(last.batch) >= lapOf(batch))?.batch ?? 0,
    );
    const { generation, server } = this.#namespaces.committed.get('') as Namespace;
    if (server?.isRunning !== true)
      return { clock, generation, batches, change: null, versionBefore: this.#highestVersion() };
    const { epoch, versionBefore, changed, recovered } = server;
    const change = { epoch, sinceChangeMs: (clock - changed) / 1000, sinceRecoveryMs: (clock - recovered) / 1000 };
    return { clock, generation, batches, change, versionBefore };
  }

  /** Without `isNew`, a follower that was purged gets its topics, but still counts as silent. */
  #follow(id: string, { isNew, added, removed }: FollowChange): void {
    const follower = this.#followers.get(id) ?? { seen: 0, topics: new Map<string, Topic>() };
    this.#followers.set(id, follower);
    if (isNew) follower.seen ||= this.#host.clock();
    for (const { prefix, isKey } of removed) follower.topics.delete(`${isKey} ${prefix}`);
    for (const topic of added) follower.topics.set(`${topic.isKey} ${topic.prefix}`, topic);
  }

  #takeHints(tx: Transaction, id: string, after: number): Hints {
    const [clock, own] = [this.#host.clock(), this.#followers.get(id)];
    const isFollowing = own !== undefined && own.seen > 0;
    if (isFollowing && own.seen < clock - RETENTION / 6) own.seen = clock;
    const taken = tx.deleteUnlocked(
      this.#hints,
      ({ follower, written }) => follower === id && written > after,
      HINTED_BATCHES_MAX,
    );
    const ids = taken.flatMap((hint) => hint.ids);
    return { isFollowing, hasMore: taken.length === HINTED_BATCHES_MAX, rows: this.#rowsOf(tx, ids), datagrams: [] };
  }

  #purge(tx: Transaction, from: number): Reply['purged'] {
    const clock = this.#host.clock();
    tx.deleteUnlocked(this.#batches, ({ written }) => written < clock - WRITER_RETENTION);
    tx.deleteUnlocked(this.#hints, ({ written }) => written < clock - RETENTION);
    for (const [id, { seen }] of this.#followers) if (seen < clock - RETENTION) this.#followers.delete(id);
    let after = from;
    for (const deletion of [...this.#deletions.committed.values()].sort((a, b) => a.version - b.version)) {
      if (deletion.version <= after || this.#deletions.locks.has(String(deletion.version))) continue;
      if (deletion.written >= clock - RETENTION) break;
      const isExpired = ({ bytes, version }: StoredRow, id: string): boolean =>
        bytes === null && version < deletion.version && deletion.ids.includes(id);
      tx.deleteUnlocked(this.values, isExpired);
      if (deletion.ids.some((id) => this.#rowsOf(tx, [id]).some((row) => isExpired(row, id)))) break;
      tx.deleteUnlocked(this.#deletions, ({ version }) => version === after);
      after = deletion.version;
    }
    return { after, hasMore: false };
  }
}

function isAsExpected({ bytes, version }: StoredRow, expected: number): boolean {
  return expected > 0 ? version === expected : bytes === null || bytes.charCodeAt(0) < -expected;
}
