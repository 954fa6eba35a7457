/** A table of process group memberships. A process that joins a group twice has two memberships. */
import { canonicalId } from '../start/canonical-id.ts';
import { addTo, removeFrom, SteadyMap, tuple2 } from '../../runtime/internal.ts';
import type { Pid } from '../../runtime/index.ts';
import type { PidEntry } from './pid-table.ts';

interface Membership extends PidEntry {
  readonly group: unknown;
}

export class Groups {
  readonly #byGroup = new SteadyMap<string, Set<Membership>>();
  /** Indexed by pid and then by group, so that a leave needs no search. */
  readonly #byPid = new SteadyMap<string, SteadyMap<string, Membership[]>>();

  members(group: unknown): Pid[] {
    return pidsOf(this.#byGroup.get(canonicalId(group)) ?? []);
  }

  add(group: unknown, pids: readonly Pid[]): void {
    const id = canonicalId(group);
    for (const pid of pids) {
      const membership = { id, pid, group };
      addTo(this.#byGroup, id, membership);
      const own = this.#byPid.get(pid.key) ?? new SteadyMap<string, Membership[]>();
      this.#byPid.set(pid.key, own);
      const joins = own.get(id);
      if (joins === undefined) own.set(id, [membership]);
      else joins.push(membership);
    }
  }

  /** Removes one membership for each pid, and returns the pids that were members. */
  remove(group: unknown, pids: readonly Pid[]): Pid[] {
    const id = canonicalId(group);
    return pids.filter((pid) => {
      const own = this.#byPid.get(pid.key);
      const joins = own?.get(id);
      if (own === undefined || joins === undefined) return false;
      removeFrom(this.#byGroup, id, joins.pop() as Membership);
      if (joins.length === 0) own.delete(id);
      if (own.size === 0) this.#byPid.delete(pid.key);
      return true;
    });
  }

  /** Removes and returns all memberships of a process. */
  removePid(pid: Pid): Membership[] {
    const left = [...(this.#byPid.get(pid.key)?.values() ?? [])].flat();
    this.#byPid.delete(pid.key);
    for (const membership of left) removeFrom(this.#byGroup, membership.id, membership);
    return left;
  }

  has(pid: Pid): boolean {
    return this.#byPid.has(pid.key);
  }

  names(): unknown[] {
    return this.entries().map(({ group }) => group);
  }

  /** Returns the table as the term `[{Group, Pids}]`. */
  terms(): unknown[] {
    return this.entries().map(({ group, pids }) => tuple2(group, pids));
  }

  entries(): { readonly group: unknown; readonly pids: Pid[] }[] {
    return Array.from(this.#byGroup.values(), (members) => {
      const [first] = members;
      return { group: first?.group, pids: pidsOf(members) };
    });
  }
}

function pidsOf(members: Iterable<Membership>): Pid[] {
  return Array.from(members, ({ pid }) => pid);
}
