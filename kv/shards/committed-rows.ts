/**
 * Reads committed rows on any thread, also while no host runs: first the log, then the registers (PROTOCOL.md, 11.7).
 */
import type { Pid } from '../../runtime/index.ts';
import type { Registers } from '../backends/registers.ts';
import { LogRegisters } from './log-format.ts';
import { pageOfMap, withChanges, type Changes, type Query, type RowPage } from './pages.ts';
import { ALL_SHARDS, FREE, type FollowedMap, type ShardMap } from './shard-map.ts';
import { StoredRows } from './stored-rows.ts';

/** Asks a host for the committed changes that it has not applied. */
export interface ChangesRequest extends Query {
  /** The host answers only if it has had these shards since the map had this epoch. */
  readonly shards: readonly number[];
  readonly epoch: number;
  /** The host reports the next change of the row `range.from`. */
  readonly follows: boolean;
}

/** Resolves to null if the host does not answer. */
export type AskHost = (host: Pid, request: ChangesRequest) => Promise<Changes | null>;

/** Every read waits for the result, unless that is null. */
type WhenReady = () => Promise<void> | null;

/** All operations reject with a `StoreError`. */
export class CommittedRows {
  readonly #registers: Registers;
  readonly #type: string;
  readonly #map: FollowedMap;
  readonly #ask: AskHost;
  readonly #stored: StoredRows;
  readonly #whenReady: WhenReady;

  constructor(registers: Registers, type: string, map: FollowedMap, ask: AskHost, whenReady: WhenReady = () => null) {
    this.#whenReady = whenReady;
    this.#registers = registers;
    this.#type = type;
    this.#map = map;
    this.#ask = ask;
    this.#stored = new StoredRows(registers, type);
  }

  get(shard: number, key: string, follows = false): Promise<string | null> {
    const query = { range: { from: key, to: `${key}\0` }, limit: 1 };
    return this.#read([shard], query, follows, async ([changes], { voided }) => {
      const changed = changes?.rows[0];
      return changed === undefined ? this.#stored.get(key, voided) : changed[1];
    });
  }

  /** `shard` is null if the range has rows of any shard. Each row is read linearizably. */
  page(shard: number | null, query: Query): Promise<RowPage> {
    return this.#read(shard === null ? ALL_SHARDS : [shard], query, false, (layers, { voided }) =>
      withChanges(query, layers, (rest) => this.#stored.page(rest, voided)),
    );
  }

  async #read<T>(
    shards: readonly number[],
    query: Query,
    follows: boolean,
    readRows: (layers: readonly Changes[], map: ShardMap) => Promise<T>,
  ): Promise<T> {
    const ready = this.#whenReady();
    if (ready !== null) await ready;
    for (;;) {
      const map = this.#map.current;
      const isCurrent = async (): Promise<boolean> => (await this.#map.read()).epoch === map.epoch;
      const owners = new Set(shards.map((shard) => map.owners[shard] as number));
      const hasFree = owners.delete(FREE);
      const logs = [...owners];
      const answers = await Promise.all(
        logs.map((log) => {
          const own = shards.filter((shard) => map.owners[shard] === log);
          return this.#ask(map.logs[log]?.host as Pid, { ...query, shards: own, epoch: map.epoch, follows });
        }),
      );
      const isAnswered = !answers.includes(null);
      if (!isAnswered && !(await isCurrent())) continue;
      const layers = await Promise.all(
        answers.map(async (answer, i) => answer ?? this.#readLog(logs[i] as number, query)),
      );
      const result = await readRows(layers, map);
      // Without the word of an owner, a shard may have been in a log that was not read.
      if ((isAnswered && !hasFree) || (await isCurrent())) return result;
    }
  }

  async #readLog(log: number, query: Query): Promise<Changes> {
    return pageOfMap(await new LogRegisters(this.#registers, this.#type, log).readUnapplied(), query);
  }
}
