/** One host's hold on one log, through which it acquires and releases shards (PROTOCOL.md, 11.1, 11.6). */
import type { Env, Pid } from '../../runtime/index.ts';
import type { Scheduler } from '../../runtime/internal.ts';
import type { Registers } from '../backends/registers.ts';
import { registersAt } from '../coordination/registers.ts';
import { retryUntilAvailable } from '../coordination/retry.ts';
import { aborted } from '../errors.ts';
import { randomId } from '../random-id.ts';
import type { ChangesRequest } from './committed-rows.ts';
import { shardError } from './error-messages.ts';
import { OwnedRows, type RowStore } from './owned-rows.ts';
import type { Changes } from './pages.ts';
import { RedoLog } from './redo-log.ts';
import { FREE, shardsOf, type FollowedMap, type LogHolder, type ShardMap } from './shard-map.ts';

export interface ShardHost {
  readonly at: Scheduler;
  readonly type: string;
  readonly pid: Pid;
  readonly map: FollowedMap;
  /** Aborts when the host has ended. What waits for a commit then never continues. */
  readonly signal: AbortSignal;
  /** Must end the host. */
  fail(error: unknown): void;
}

/** The methods wait while the store is unavailable, and reject with `lock_lost` if another host has taken the log. */
export class ShardOwner implements RowStore {
  readonly type: string;
  readonly env: Env;
  readonly registers: Registers;
  log: number = FREE;
  rows!: OwnedRows;
  /** The map after this owner's latest change of it. */
  map!: ShardMap;
  readonly #host: ShardHost;
  readonly #claim: string;
  /** By shard, an epoch since which this owner has had it. A shard is removed before it is freed. */
  readonly #since = new Map<number, number>();

  private constructor(host: ShardHost) {
    this.#host = host;
    this.type = host.type;
    this.env = host.at.env;
    this.registers = registersAt(host.at);
    this.#claim = randomId(this.env, 6);
  }

  /** Takes a free log, which has no shards. */
  static async join(host: ShardHost): Promise<ShardOwner> {
    const owner = new ShardOwner(host);
    await owner.#take(({ logs }) => (logs.includes(null) ? logs.indexOf(null) : logs.length));
    return owner;
  }

  /** Takes the log and the shards of a host that has left. Resolves to null if another host was first. */
  static async takeOver(host: ShardHost, former: LogHolder): Promise<ShardOwner | null> {
    const owner = new ShardOwner(host);
    await owner.#take(({ logs }) => logs.findIndex((holder) => holder?.claim === former.claim));
    return owner.log === FREE ? null : owner;
  }

  get shards(): number[] {
    return shardsOf(this.map, this.log);
  }

  get hasEnded(): boolean {
    return this.#host.signal.aborted;
  }

  get voided(): readonly string[] {
    return this.map.voided;
  }

  /** Acquires those of the shards that are free. */
  async acquire(shards: readonly number[]): Promise<void> {
    await this.#change(({ owners }) => {
      const free = new Set(shards.filter((shard) => owners[shard] === FREE));
      return free.size === 0 ? null : { owners: owners.map((log, shard) => (free.has(shard) ? this.log : log)) };
    });
    const { owners, epoch } = this.map;
    for (const shard of shards)
      if (owners[shard] === this.log && !this.#since.has(shard)) this.#since.set(shard, epoch);
  }

  /**
   * Gives a reader the unapplied rows (11.7). It gets null if a shard has had another owner since the reader's map,
   * which may then lack a voided stamp. The result counts only if the host's lease is still valid.
   */
  serveChanges(request: ChangesRequest, serve: (changes: Changes | null) => void): void {
    const { rows } = this;
    const isOwned = (shard: number): boolean => (this.#since.get(shard) ?? Infinity) <= request.epoch;
    // A reader of the log may already have seen the commit that is in flight.
    rows.after(Math.min(rows.group - 1, rows.durable + 1), () =>
      serve(request.shards.every(isOwned) ? rows.committedChanges(request) : null),
    );
  }

  /** Frees shards, which are given with the versions of their data. Their rows must no longer be changed. */
  async release(shards: ReadonlyMap<number, number>): Promise<void> {
    for (const shard of shards.keys()) this.#since.delete(shard);
    await this.rows.whenApplied();
    await this.#change((map) => this.#without(map, shards, false));
  }

  /** Tells the other hosts to acquire the shards that would be placed on this one. */
  async announceLeaving(): Promise<void> {
    await this.#change((map) => this.#withHolder(map, { host: this.#host.pid, claim: this.#claim, isLeaving: true }));
  }

  /** Frees the log and its remaining shards, which must all be given. */
  async leave(shards: ReadonlyMap<number, number>, isRecovery: boolean): Promise<void> {
    this.#since.clear();
    await this.rows.clear();
    const free = (map: ShardMap): Partial<ShardMap> | null =>
      this.#logIn(map) === FREE ? null : { ...this.#without(map, shards, isRecovery), ...this.#withHolder(map, null) };
    await this.persist(() => this.#host.map.change(free));
  }

  persist<T>(operation: () => Promise<T>): Promise<T> {
    const { at, signal } = this.#host;
    if (signal.aborted) return Promise.reject(aborted('not-applied'));
    // The first attempt needs no listener on the signal. The loop gets its error, and decides whether to go on.
    return operation().catch((error: unknown) => {
      let attempts = 0;
      return retryUntilAvailable(at, signal, () => (attempts++ === 0 ? Promise.reject(error as Error) : operation()));
    });
  }

  fail(error: unknown): void {
    this.#host.fail(error);
  }

  async #take(choose: (map: ShardMap) => number): Promise<void> {
    const holder: LogHolder = { host: this.#host.pid, claim: this.#claim, isLeaving: false };
    const take = (map: ShardMap): Partial<ShardMap> | null => {
      const log = this.#logIn(map) === FREE ? choose(map) : FREE;
      return log === FREE ? null : { logs: map.logs.toSpliced(log, 1, holder) };
    };
    this.map = await this.persist(() => this.#host.map.change(take));
    if ((this.log = this.#logIn(this.map)) === FREE) return;
    const log = new RedoLog(this, this.log, this.map.epoch);
    const inherited = await log.open();
    // Once the log has forgotten a deletion, only the map tells a reader that a late write has brought the row back.
    if (log.voided.some((stamp) => !this.voided.includes(stamp)))
      await this.#change(({ voided }) => ({ voided: [...new Set([...voided, ...log.voided])] }));
    this.rows = new OwnedRows(this, log, inherited);
    await this.rows.whenApplied();
  }

  async #change(change: (map: ShardMap) => Partial<ShardMap> | null): Promise<void> {
    const asHolder = (map: ShardMap): Partial<ShardMap> | null => (this.#logIn(map) === FREE ? null : change(map));
    const map = await this.persist(() => this.#host.map.change(asHolder));
    if (this.#logIn(map) === FREE) throw shardError('shards_taken', 'not-applied', { type: this.type });
    this.map = map;
  }

  #logIn({ logs }: ShardMap): number {
    return logs.findIndex((holder) => holder?.claim === this.#claim);
  }

  #withHolder({ logs }: ShardMap, holder: LogHolder | null): Partial<ShardMap> {
    return { logs: logs.with(this.log, holder) };
  }

  #without(map: ShardMap, shards: ReadonlyMap<number, number>, isRecovery: boolean): Partial<ShardMap> {
    const freed = new Set(shardsOf(map, this.log).filter((shard) => shards.has(shard)));
    return {
      owners: map.owners.map((log, shard) => (freed.has(shard) ? FREE : log)),
      versions: map.versions.map((version, shard) => (freed.has(shard) ? (shards.get(shard) as number) : version)),
      crashed: [...map.crashed.filter((shard) => !freed.has(shard)), ...(isRecovery ? freed : [])],
    };
  }
}
