/**
 * A bounded cache per thread and bucket, with FIFO eviction. Its entries are only hints: no result is returned from the
 * cache without confirmation by the cluster.
 */
import type { Scheduler } from '../../runtime/internal.ts';
import { isBucketRunning } from '../bucket/client.ts';
import { KeyMap } from '../key-map.ts';
import type { Key } from '../paxos/messages.ts';

export class ThreadCache<V> {
  readonly #entriesMax: number;
  readonly #byScheduler: WeakMap<Scheduler, Map<string, Map<Key, V>>> = new WeakMap();

  constructor(entriesMax: number) {
    this.#entriesMax = entriesMax;
  }

  get(at: Scheduler, bucket: string, key: Key): V | undefined {
    return this.#entriesOf(at, bucket).get(key);
  }

  set(at: Scheduler, bucket: string, key: Key, value: V): void {
    const entries = this.#entriesOf(at, bucket);
    if (entries.size >= this.#entriesMax && !entries.has(key)) {
      const oldest = entries.keys().next();
      if (oldest.done !== true) entries.delete(oldest.value);
    }
    entries.set(key, value);
  }

  #entriesOf(at: Scheduler, bucket: string): Map<Key, V> {
    let buckets = this.#byScheduler.get(at);
    if (buckets === undefined) this.#byScheduler.set(at, (buckets = new Map()));
    let entries = buckets.get(bucket);
    if (entries !== undefined) return entries;
    for (const other of buckets.keys()) if (!isBucketRunning(at, other)) buckets.delete(other);
    buckets.set(bucket, (entries = new KeyMap()));
    return entries;
  }
}
