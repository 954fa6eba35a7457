/**
 * A table of entries, indexed by key and by pid. The entries of a key or pid are in insertion order, and the keys are
 * unordered. Adding or deleting an entry takes constant time.
 */
import { addTo, removeFrom, SteadyMap } from '../../runtime/internal.ts';
import type { Pid } from '../../runtime/index.ts';

export interface PidEntry {
  /** The `canonicalId` of the key. */
  readonly id: string;
  readonly pid: Pid;
}

const NONE: ReadonlySet<never> = new Set<never>();

export class PidTable<Entry extends PidEntry> {
  readonly #byId = new SteadyMap<string, Set<Entry>>();
  readonly #byPid = new SteadyMap<string, Set<Entry>>();

  add(entry: Entry): void {
    addTo(this.#byId, entry.id, entry);
    addTo(this.#byPid, entry.pid.key, entry);
  }

  delete(entry: Entry): void {
    removeFrom(this.#byId, entry.id, entry);
    removeFrom(this.#byPid, entry.pid.key, entry);
  }

  withKey(id: string): ReadonlySet<Entry> {
    return this.#byId.get(id) ?? NONE;
  }

  withPid(pid: Pid): ReadonlySet<Entry> {
    return this.#byPid.get(pid.key) ?? NONE;
  }

  /**
   * Yields the entries of one process under one key. It scans the smaller index, because a key may have many processes
   * and a process may have many keys.
   */
  *withPidAndKey(pid: Pid, id: string): Generator<Entry, void> {
    const [own, others] = [this.withPid(pid), this.withKey(id)];
    if (own.size <= others.size) {
      for (const entry of own) if (entry.id === id) yield entry;
    } else {
      for (const entry of others) if (entry.pid.key === pid.key) yield entry;
    }
  }

  /** Returns the entries grouped by key. */
  groups(): Iterable<ReadonlySet<Entry>> {
    return this.#byId.values();
  }
}
