/**
 * The members of process groups, as one scope sees them: a pure table of who joined what how often, by the scope that
 * told of it.
 */
import { canonicalId } from '../start/canonical-id.ts';
import type { Pid } from '../../runtime/term/pid.ts';
import { tuple2 } from '../../runtime/term/tuple.ts';
import { PidTable, type PidEntry } from './pid-table.ts';

interface Membership extends PidEntry {
  readonly group: unknown;
}

export class Groups {
  readonly #table = new PidTable<Membership>();

  members(group: unknown): Pid[] {
    return pidsOf(this.#table.under(canonicalId(group)));
  }

  add(group: unknown, pids: readonly Pid[]): void {
    const id = canonicalId(group);
    for (const pid of pids) this.#table.add({ id, pid, group });
  }

  /** Takes each out once; gives those that were in. */
  remove(group: unknown, pids: readonly Pid[]): Pid[] {
    const id = canonicalId(group);
    // the way to the first of a Set leads over all that were deleted before it
    const rests = new Map(pids.map((pid) => [pid.key, this.#table.ofUnder(pid, id)]));
    return pids.filter((pid) => {
      const found = rests.get(pid.key)?.next().value;
      if (found !== undefined) this.#table.delete(found);
      return found !== undefined;
    });
  }

  /** Takes a process out of all; gives what it was in, each as often as it had joined. */
  removePid(pid: Pid): Membership[] {
    const left = [...this.#table.of(pid)];
    for (const membership of left) this.#table.delete(membership);
    return left;
  }

  has(pid: Pid): boolean {
    return this.#table.of(pid).size > 0;
  }

  names(): unknown[] {
    return this.entries().map(({ group }) => group);
  }

  /** `[{Group, Pids}]`. */
  terms(): unknown[] {
    return this.entries().map(({ group, pids }) => tuple2(group, pids));
  }

  entries(): { readonly group: unknown; readonly pids: Pid[] }[] {
    return Array.from(this.#table.groups(), (members) => {
      const [first] = members as ReadonlySet<Membership>;
      return { group: first?.group, pids: pidsOf(members) };
    });
  }
}

function pidsOf(members: ReadonlySet<Membership>): Pid[] {
  return Array.from(members, ({ pid }) => pid);
}
