/** The actors that one host has in memory. It loads an actor when there is room for it. */
import type { Pid } from '../../../runtime/index.ts';
import type { RecordStore } from '../storage/record-store.ts';
import { Activation, type ActivationHost } from './activation.ts';
import type { HostedShard } from './hosted-shard.ts';

/** Gets the actor, or null if there is no room. The actor stays in memory while the function runs. */
type Use = (actor: Activation | null) => void;

interface Loading {
  readonly uses: Use[];
  isStarted: boolean;
  onEnd(): void;
}

export class Activations {
  readonly #host: ActivationHost;
  readonly #active = new Map<string, Activation>();
  readonly #loading = new Map<string, Loading>();

  constructor(host: ActivationHost) {
    this.#host = host;
  }

  get size(): number {
    return this.#active.size;
  }

  get all(): Activation[] {
    return [...this.#active.values()];
  }

  get pids(): Pid[] {
    return this.all.flatMap(({ pid }) => pid ?? []);
  }

  find(key: string): Activation | undefined {
    return this.#active.get(key);
  }

  inShards(shards: ReadonlySet<HostedShard>): Activation[] {
    return this.all.filter(({ shard }) => shards.has(shard));
  }

  use(store: RecordStore, shard: HostedShard, key: string, isNested: boolean, use: Use): void {
    const active = this.#active.get(key);
    if (active !== undefined) return use(active);
    const known = this.#loading.get(key);
    const loading = known ?? this.#begin(shard, key);
    loading.uses.push(use);
    if (known !== undefined && (!isNested || known.isStarted)) return;
    const start = (): boolean => !loading.isStarted && (loading.isStarted = true);
    const activate = (): object | null =>
      start() ? (shard.track(this.#load(store, shard, key, loading)), loading) : null;
    this.#host.capacity.admit({ activate, refuse: () => start() && this.#finish(key, loading, null) }, isNested);
  }

  onEnded(actor: Activation): void {
    this.#active.delete(actor.record.key);
    this.#host.capacity.onEnded(actor);
  }

  endAll(): void {
    for (const [key, loading] of this.#loading) {
      loading.isStarted = true;
      this.#finish(key, loading, null);
      this.#host.capacity.onLoaded(loading, null);
    }
    for (const actor of this.#active.values()) actor.end();
  }

  #begin(shard: HostedShard, key: string): Loading {
    const loading: Loading = { uses: [], isStarted: false, onEnd: () => undefined };
    shard.track(new Promise<void>((resolve) => (loading.onEnd = resolve)));
    this.#loading.set(key, loading);
    return loading;
  }

  async #load(store: RecordStore, shard: HostedShard, key: string, loading: Loading): Promise<void> {
    const record = await store.load(shard.record, key);
    if (this.#loading.get(key) !== loading) return;
    const actor = new Activation(this.#host, shard, record);
    this.#active.set(key, actor);
    // The actor is not evicted before it has been used, and reports its size afterward.
    actor.track(Promise.resolve());
    this.#host.capacity.onLoaded(loading, actor);
    actor.continueErasure();
    this.#finish(key, loading, actor);
  }

  #finish(key: string, loading: Loading, actor: Activation | null): void {
    this.#loading.delete(key);
    for (const use of loading.uses) use(actor);
    loading.onEnd();
  }
}
