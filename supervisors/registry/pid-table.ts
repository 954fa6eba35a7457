/**
 * Entries of processes under keys, found by either in the order in which they came; the keys have no order. A change
 * costs no more the larger the table is.
 */
import { addTo, removeFrom, SteadyMap } from '../../runtime/internal.ts';
import type { Pid } from '../../runtime/index.ts';

export interface PidEntry {
  /** Of the key: its `canonicalId`. */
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

  under(id: string): ReadonlySet<Entry> {
    return this.#byId.get(id) ?? NONE;
  }

  of(pid: Pid): ReadonlySet<Entry> {
    return this.#byPid.get(pid.key) ?? NONE;
  }

  /**
   * A process's entries under one key. Looks through the shorter list: a key may have many processes, or a process many
   * keys.
   */
  *ofUnder(pid: Pid, id: string): Generator<Entry, void> {
    const [own, others] = [this.of(pid), this.under(id)];
    if (own.size <= others.size) {
      for (const entry of own) if (entry.id === id) yield entry;
    } else {
      for (const entry of others) if (entry.pid.key === pid.key) yield entry;
    }
  }

  /** The entries of each key. */
  groups(): Iterable<ReadonlySet<Entry>> {
    return this.#byId.values();
  }
}
