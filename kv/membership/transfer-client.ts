/**
 * The process that copies all tables from other members (PROTOCOL.md, 7.4 and 7.9). It fetches the same range of keys
 * from each source, merges the pages into the local table, and continues with the next range. Any failure ends it.
 */
import type { Env, Self } from '../../runtime/index.ts';
import { innerOf, messageOf, nameAtom, onAbort, tuple2 } from '../../runtime/internal.ts';
import { GenServer } from '../../supervisors/index.ts';
import { KeyMap } from '../key-map.ts';
import type { Config, Entry, Key, KeyedEntry } from '../paxos/messages.ts';
import { applyTransfer, type SourceState } from '../paxos/transfer.ts';
import { CLUSTER } from '../servers/casts.ts';
import { markInternal } from '../servers/processes.ts';
import { isCount, isString, listOf, object, orNull, type Shape } from '../servers/shape.ts';
import { readEntry } from '../storage/entry-fields.ts';
import { FieldReader, malformed, readBallot, readCount } from '../storage/fields.ts';
import type { KeyTable } from '../storage/keys/key-table.ts';
import { assertEntry } from '../storage/storable.ts';
import type { Changes, Storage } from '../storage/storage.ts';
import type { Transfer, TransferEvent } from './state.ts';
import type { ChangedKeys, Page, TransferQuery } from './transfer-server.ts';

const ANSWER_MS = 30_000;
const PROGRESS_MS = 500;
const PENDING_BYTES_MAX = 2 ** 20;
/** Before its step, a joining node copies changes until only this many are left, in at most `CHANGE_ROUNDS` rounds. */
const FEW_CHANGES = 1000;
const CHANGE_ROUNDS = 3;
const KEYS_PER_QUERY = 2000;
const KEY_BYTES_PER_QUERY = 64 * 1024;

const isBuckets = listOf(isString);
const isChangedKeys = listOf(object({ bucket: isString, key: isString }));
const isPage = object({ bytes: (bytes) => bytes instanceof Uint8Array, next: orNull(isCount) });

export interface TransferJob {
  readonly transfer: Readonly<Transfer>;
  readonly config: Config;
  readonly storage: Storage;
  readonly report: (event: TransferEvent) => void;
}

export interface RunningTransfer {
  /** The node has become a member of this configuration, and the sources have adopted it. */
  seal(config: Config): void;
  /** Nothing is merged after this call. */
  cancel(): void;
}

export function startTransfer(parent: Self, job: TransferJob): RunningTransfer {
  const cancelled = new AbortController();
  let seal: RunningTransfer['seal'] = () => undefined;
  const sealed = new Promise<Config>((resolve) => (seal = resolve));
  parent.spawn(async (self) => {
    markInternal(self);
    // The process ends with this function, which also tells the sources to stop tracking.
    const isCancelled = new Promise<void>((resolve) => onAbort(cancelled.signal, resolve));
    if (cancelled.signal.aborted) return;
    await Promise.race([runTransfer(new TransferClient(self, job, cancelled.signal), job, sealed), isCancelled]).catch(
      (error: unknown) => job.report({ kind: 'transferFailed', id: job.transfer.id, detail: messageOf(error) }),
    );
  });
  return { seal, cancel: () => cancelled.abort() };
}

async function runTransfer(client: TransferClient, job: TransferJob, sealed: Promise<Config>): Promise<void> {
  const { id, phase } = job.transfer;
  await client.copyAll(phase === 'bulk');
  if (phase === 'bulk') {
    for (let round = 0; round < CHANGE_ROUNDS && (await client.copyChanges()) > FEW_CHANGES; round++);
    // A disk that cannot take the copy must fail before the node has a vote.
    await client.synced();
    job.report({ kind: 'transferCopied', id });
    client.config = await sealed;
    await client.copyChanges();
  }
  await client.synced();
  job.report({ kind: 'transferDone', id });
}

class TransferClient {
  config: Config;
  readonly #self: Self;
  readonly #job: TransferJob;
  readonly #signal: AbortSignal;
  readonly #env: Env;
  #copiedKeys = 0;
  #reportedAtMs: number;

  constructor(self: Self, job: TransferJob, signal: AbortSignal) {
    this.#signal = signal;
    this.config = job.config;
    this.#self = self;
    this.#job = job;
    this.#env = innerOf(self).scheduler.env;
    this.#reportedAtMs = this.#env.now();
  }

  async copyAll(track: boolean): Promise<void> {
    for (const bucket of await this.#buckets(track)) {
      for (let from: number | null = 0; from !== null;) from = await this.#copyPage(bucket, from, null);
    }
  }

  /** Replaces the keys that have changed at any source since they were copied. Resolves to their number. */
  async copyChanges(): Promise<number> {
    const changes = await this.#changes();
    let count = 0;
    for (const bucket of await this.#buckets(false)) {
      const keys = [...(changes.get(bucket)?.keys() ?? [])];
      // A table without changed keys is read as well, for its low-water mark.
      let done = 0;
      do {
        const some = firstKeys(keys, done);
        done += (await this.#copyPage(bucket, 0, some)) ?? some.length;
      } while (done < keys.length);
      count += keys.length;
    }
    return count;
  }

  synced(): Promise<void> {
    return new Promise((resolve) => this.#job.storage.whenSynced(resolve));
  }

  async #buckets(track: boolean): Promise<Set<string>> {
    return new Set((await this.#askAll<readonly string[]>({ kind: 'tables', track }, isBuckets)).flat());
  }

  async #changes(): Promise<Changes> {
    const changes: Changes = new Map();
    for (const source of this.#job.transfer.sources) {
      for (let isOver = false; !isOver;) {
        const part = (await this.#askAll<ChangedKeys>({ kind: 'changes' }, isChangedKeys, [source])).flat();
        for (const { bucket, key } of part)
          changes.set(bucket, (changes.get(bucket) ?? new KeyMap<true>()).set(key, true));
        isOver = part.length === 0;
      }
    }
    return changes;
  }

  /** Resolves to the position at which to continue, or to null at the end. */
  async #copyPage(bucket: string, from: number, keys: readonly Key[] | null): Promise<number | null> {
    const { storage } = this.#job;
    const pages = await this.#askAll<Page>({ kind: 'page', bucket, from, keys }, isPage);
    // Only the range that every source has answered for can be merged.
    const end = Math.min(...pages.map(({ next }) => next ?? Infinity));
    if (end <= from) throw malformed('a page that does not advance');
    const table = storage.tableOf(bucket);
    if (table === null) throw new Error('the tables have been closed');
    const { acceptor } = table;
    const states = pages.map(({ bytes }) => readPage(bytes, end));
    for (const key of keys?.slice(0, end) ?? []) {
      if (acceptor.keys.delete(key)) storage.record(table, { kind: 'purged', key, lowWater: acceptor.lowWater });
    }
    const changed = applyTransfer(
      acceptor,
      this.config,
      states,
      keys === null ? keysBetween(acceptor.keys, from, end) : [],
    );
    storage.record(table, { kind: 'lowWater', lowWater: acceptor.lowWater, clock: acceptor.clock });
    for (const key of changed) storage.record(table, { kind: 'entry', key, entry: acceptor.keys.peek(key) as Entry });
    this.#noteProgress(Math.max(...states.map(({ entries }) => entries.length)));
    if (storage.pendingBytes > PENDING_BYTES_MAX) await this.synced();
    return end === Infinity ? null : end;
  }

  #noteProgress(keys: number): void {
    this.#copiedKeys += keys;
    if (this.#env.now() < this.#reportedAtMs + PROGRESS_MS) return;
    this.#reportedAtMs = this.#env.now();
    this.#job.report({ kind: 'transferProgress', id: this.#job.transfer.id, copiedKeys: this.#copiedKeys });
  }

  /** Asks the sources in parallel. */
  async #askAll<T>(query: TransferQuery, shape: Shape, sources = this.#job.transfer.sources): Promise<T[]> {
    const self = this.#self;
    const requests = sources.map(({ name, id, syncedEpoch }) => {
      const request = { kind: 'transfer', expected: { id, syncedEpoch, epoch: this.config.epoch }, query };
      return [name, GenServer.sendRequest(tuple2(CLUSTER, nameAtom(name)), request, { self })] as const;
    });
    const answers: T[] = [];
    for (const [name, request] of requests) {
      const response = await GenServer.receiveResponse(request, { self, timeoutMs: ANSWER_MS });
      this.#signal.throwIfAborted();
      const answer: unknown = response?.kind === 'reply' ? response.reply : null;
      if (answer === null) throw new Error(`${name} is no longer a source`);
      if (!shape(answer)) throw malformed(`an answer from ${name}`);
      answers.push(answer as T);
    }
    return answers;
  }
}

function* keysBetween(table: KeyTable, from: number, end: number): Generator<Key> {
  for (const [position, key] of table.keysFrom(from)) {
    if (position >= end) return;
    yield key;
  }
}

function firstKeys(keys: readonly Key[], start: number): Key[] {
  let bytes = 0;
  return keys
    .slice(start, start + KEYS_PER_QUERY)
    .filter((key, i) => (bytes += key.length) < KEY_BYTES_PER_QUERY || i === 0);
}

/** The entries below the position `end`. Throws `bad_frame`. */
export function readPage(bytes: Uint8Array, end: number): SourceState & { entries: KeyedEntry[] } {
  const reader = new FieldReader(bytes);
  const lowWater = readBallot(reader);
  const entries: KeyedEntry[] = [];
  while (!reader.isAtEnd && readCount(reader) < end) {
    const entry = readEntry(reader);
    assertEntry(entry);
    entries.push(entry);
  }
  return { lowWater, entries };
}
