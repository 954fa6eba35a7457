/** The entries of a node's tickets, by ticket, by lock and by process. */
import type { Pid } from '../../runtime/index.ts';
import { KeyMap } from '../key-map.ts';
import type { Key } from '../paxos/messages.ts';
import { addTo, removeFrom } from '../../runtime/internal.ts';
import type { Entry } from './entry.ts';

const NONE: ReadonlySet<Entry> = new Set();

export class Entries {
  readonly #all: Set<Entry> = new Set();
  readonly #byPid: Map<string, Map<number, Entry>> = new Map();
  readonly byKey: Map<Key, Set<Entry>> = new KeyMap();

  get size(): number {
    return this.#all.size;
  }

  [Symbol.iterator](): Iterator<Entry> {
    return this.#all.values();
  }

  add(entry: Entry): void {
    const { wish } = entry;
    this.#all.add(entry);
    addTo(this.byKey, wish.key, entry);
    const own = this.#byPid.get(wish.pid.key) ?? new Map<number, Entry>();
    this.#byPid.set(wish.pid.key, own.set(wish.id, entry));
  }

  delete(entry: Entry): void {
    const { wish } = entry;
    if (!this.#all.delete(entry)) return;
    removeFrom(this.byKey, wish.key, entry);
    const own = this.#byPid.get(wish.pid.key);
    if (own?.size === 1) this.#byPid.delete(wish.pid.key);
    else own?.delete(wish.id);
  }

  get({ pid, id }: { readonly pid: Pid; readonly id: number }): Entry | undefined {
    return this.#byPid.get(pid.key)?.get(id);
  }

  ofKey(key: Key): ReadonlySet<Entry> {
    return this.byKey.get(key) ?? NONE;
  }

  ofPid(pid: Pid): Iterable<Entry> {
    return this.#byPid.get(pid.key)?.values() ?? NONE;
  }

  clear(): void {
    for (const map of [this.#all, this.#byPid, this.byKey]) map.clear();
  }
}
