/** An actor as its owner has it: the head after the calls that have finished. It may not be durable yet. */
import { sortable } from '../../shards/bytes.ts';
import type { OwnedRows } from '../../shards/owned-rows.ts';
import { exists, type ActorTimer, type Head, type Notes, type StateLayout } from './head.ts';
import { IdempotencyKeys, type Retention } from './idempotency.ts';
import { ResultLog, SESSION_MS } from './results.ts';
import { failingKey, PARKED, QUEUES, tagOf } from './row-keys.ts';
import { RowQueue, type Queued } from './row-queue.ts';
import type { Counts, ShardRecord } from './shard-record.ts';

/** What saves a record. */
export interface RecordKeeper extends Retention {
  readonly rows: OwnedRows;
  onChanged(record: ActorRecord): void;
}

/** The messages of an actor. Those that are delayed move to the inbox when they are due, and tasks move out of it. */
export interface Mail extends Readonly<Record<keyof typeof QUEUES, RowQueue>> {
  serial: number;
  latestMs: number;
  /** By the key of its row, what aborts each task that is running. */
  running?: Map<string, AbortController>;
}

const LOADED_MAX = 256;
/** With this many unfinished tasks, further messages stay in the inbox, where they count as backlog. */
const TASKS_MAX = 1000;
const UNSCHEDULED: Head['scheduled'] = [null, null, null, null, null];

const isFailing = ({ failures, parkedId }: ActorTimer): boolean => failures > 0 && parkedId === undefined;
const orNull = (ms: number): number | null => (ms === Infinity ? null : Math.max(0, Math.ceil(ms)));

export class ActorRecord {
  readonly key: string;
  readonly shard: ShardRecord;
  readonly rows: OwnedRows;
  state: string | null;
  layout: StateLayout | undefined;
  results: ResultLog;
  purgeMs: number | null;
  readonly notes: Notes;
  /** The number of calls of `touch`, and the group of the latest. */
  changes = 0;
  group = 0;
  /** The number of erasures that have begun since it was loaded. */
  erasures = 0;
  /** The number of calls of `keepUntil`. */
  expiringRows = 0;
  /** What the store has for the actor: whether there is a head, its places in the schedules, and its counts. */
  hasHead: boolean;
  scheduled: Head['scheduled'];
  counted: Readonly<Counts>;
  readonly #keeper: RecordKeeper;
  #timers: readonly ActorTimer[];
  #mail: Mail | null = null;
  #tag: string | null = null;
  #keys: IdempotencyKeys | null = null;

  constructor(keeper: RecordKeeper, shard: ShardRecord, key: string, head: Head | null) {
    this.#keeper = keeper;
    this.rows = keeper.rows;
    this.shard = shard;
    this.key = key;
    this.state = head?.state ?? null;
    this.layout = head?.layout;
    this.#timers = head?.timers ?? [];
    this.results = new ResultLog(head?.results);
    this.purgeMs = head?.purgeMs ?? null;
    this.notes = head?.notes ?? {};
    if (head?.mail != null) this.#mail = this.#openMail(head.mail);
    this.hasHead = head !== null;
    this.scheduled = head?.scheduled ?? UNSCHEDULED;
    this.counted = this.counts;
  }

  get tag(): string {
    return (this.#tag ??= tagOf(this.key));
  }

  get keys(): IdempotencyKeys {
    return (this.#keys ??= new IdempotencyKeys(this, this.#keeper));
  }

  /** The first task in memory that is not running. */
  get nextTask(): Queued | undefined {
    const { tasks, running } = this.mail;
    return tasks.loaded.find(({ key }) => running?.has(key) !== true);
  }

  get isErasing(): boolean {
    return this.notes.eraseMs !== undefined;
  }

  get hasMail(): boolean {
    return this.#mail !== null;
  }

  get mail(): Mail {
    return (this.#mail ??= this.#openMail(null));
  }

  get timers(): readonly ActorTimer[] {
    return this.#timers;
  }

  /** A timer that is gone is no longer listed as parked or failing. */
  set timers(timers: readonly ActorTimer[]) {
    for (const old of this.#timers) {
      const { name, parkedId } = old;
      if (parkedId !== undefined && !timers.some((timer) => timer.parkedId === parkedId)) this.unpark(parkedId);
      if (isFailing(old) && !timers.some((timer) => timer.name === name && isFailing(timer)))
        this.rows.set(failingKey(this.tag, 'timer', name), null);
    }
    this.#timers = timers;
  }

  get isDurable(): boolean {
    return this.group <= this.rows.durable;
  }

  /** Whether the inbox must wait for something other than the actor's turn. */
  get isHeld(): boolean {
    const { blockedBy, retryMs, eraseMs } = this.notes;
    return (blockedBy ?? retryMs ?? eraseMs) !== undefined || (this.#mail?.tasks.count ?? 0) >= TASKS_MAX;
  }

  /** Whether the actor has no other rows, and needs no head. */
  get isEmpty(): boolean {
    const { parked, repairs, expiresMs, sweepMs, eraseMs } = this.notes;
    const mail = this.#mail;
    if (exists(this) || !this.results.isEmpty || (parked ?? repairs ?? expiresMs ?? sweepMs ?? eraseMs) !== undefined)
      return false;
    return mail === null || mail.inbox.count + mail.delayed.count + mail.tasks.count === 0;
  }

  /** Roughly the memory that it takes besides the state. */
  get bytes(): number {
    const mail = this.#mail;
    return this.results.bytes + (mail === null ? 0 : mail.inbox.bytes + mail.delayed.bytes + mail.tasks.bytes);
  }

  get counts(): Counts {
    const [{ parked, blockedBy, overdueId }, mail] = [this.notes, this.#mail];
    const isBlocked =
      (blockedBy ?? overdueId) !== undefined ||
      (parked !== undefined && this.#timers.some(({ isOverdue }) => isOverdue === true));
    return [mail?.inbox.count ?? 0, mail?.tasks.count ?? 0, Number(parked !== undefined), Number(isBlocked)];
  }

  /** The times under which the actor belongs in the schedules of its shard. */
  get dueTimes(): Head['scheduled'] {
    const { retryMs = Infinity, expiresMs = Infinity, sweepMs = Infinity, eraseMs, repairs } = this.notes;
    if (eraseMs !== undefined) return [null, null, null, null, eraseMs];
    const mail = this.#mail;
    const cleanupMs = repairs === undefined ? Math.min(expiresMs, sweepMs, this.purgeMs ?? Infinity) : 0;
    let timerMs = Math.min(retryMs, mail?.delayed.dueMs ?? Infinity);
    for (const { dueMs, isSuspended } of this.#timers) if (isSuspended !== true) timerMs = Math.min(timerMs, dueMs);
    if (mail === null && timerMs === Infinity && cleanupMs === Infinity) return UNSCHEDULED;
    const [inboxMs, tasksMs] = [orNull(mail?.inbox.dueMs ?? Infinity), orNull(mail?.tasks.dueMs ?? Infinity)];
    const { isHeld } = this;
    return [isHeld ? null : inboxMs, isHeld ? inboxMs : null, orNull(timerMs), tasksMs, orNull(cleanupMs)];
  }

  /**
   * Marks the record for the next commit. No `await` may come between a change and this call, or a commit could have
   * the actor's rows without its head. A destroyed actor keeps its results until no retry can arrive.
   */
  touch(): void {
    const keeper = this.#keeper;
    this.changes += 1;
    if (exists(this) || this.results.isEmpty) this.purgeMs = null;
    else this.purgeMs ??= keeper.env.systemTime() + SESSION_MS;
    keeper.onChanged(this);
    this.group = this.rows.group;
  }

  /** Returns null if the changes so far are durable. If the host ends first, the promise never settles. */
  whenDurable(): Promise<void> | null {
    return this.isDurable ? null : new Promise((resolve) => this.rows.after(this.group, resolve));
  }

  /** Appends a message to the inbox. Its time never goes back, whatever the clocks of senders and owners show. */
  addToInbox(message: string, sentMs: number): void {
    const { mail } = this;
    const atMs = Math.max(0, Math.floor(Math.min(sentMs, this.#keeper.env.systemTime())));
    mail.latestMs = mail.inbox.count === 0 ? atMs : Math.max(mail.latestMs, atMs);
    this.addTo(mail.inbox, mail.latestMs, message);
  }

  addTo(queue: RowQueue, atMs: number, message: string): void {
    queue.add(atMs, sortable(this.mail.serial++), message);
    this.touch();
  }

  /** Must be called for each row that expires. */
  keepUntil(untilMs: number): void {
    this.notes.expiresMs ??= untilMs;
    this.expiringRows += 1;
  }

  parkedKey(id: string): string {
    return PARKED + this.tag + id;
  }

  /** Deletes the row of a parked message, which must exist. */
  unpark(id: string): void {
    const { notes } = this;
    this.rows.set(this.parkedKey(id), null);
    if (notes.parked === 1) delete notes.parked;
    else notes.parked = (notes.parked as number) - 1;
    if (notes.blockedBy === id) delete notes.blockedBy;
  }

  /** Deletes what belongs to the actor's class. Messages, idempotency keys and events stay. */
  destroy(): void {
    const { notes } = this;
    [this.state, this.layout, this.timers] = [null, undefined, []];
    if (notes.rowWrites === undefined) return;
    notes.generation = (notes.generation ?? 0) + 1;
    notes.sweepMs = 0;
    delete notes.rowWrites;
  }

  toHead(): Head {
    const { state, layout, timers, purgeMs, scheduled, notes } = this;
    const own = this.#mail;
    const mail =
      own && ([own.inbox.summary, own.delayed.summary, own.tasks.summary, own.serial, own.latestMs] as const);
    const results = this.results.toStored(this.#keeper.env);
    return { state, layout, timers, results, purgeMs, mail, scheduled, notes };
  }

  #openMail(summary: Head['mail']): Mail {
    const [inbox, delayed, tasks, serial = 0, latestMs = 0] = summary ?? [];
    const { rows, tag } = this;
    return {
      inbox: new RowQueue(rows, QUEUES.inbox + tag, LOADED_MAX, inbox),
      delayed: new RowQueue(rows, QUEUES.delayed + tag, LOADED_MAX, delayed),
      tasks: new RowQueue(rows, QUEUES.tasks + tag, LOADED_MAX, tasks),
      serial,
      latestMs,
    };
  }
}
