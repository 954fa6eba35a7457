/**
 * The registered names of a node. A process has at most one name, and a name belongs to at most one process. A node
 * with one thread uses the table in this file. A node with several threads uses thread/shared-names.ts, which keeps
 * registration atomic and synchronous.
 */
import { SteadyMap } from '../steady-map.ts';
import type { Atom } from '../term/atom.ts';
import type { Pid } from '../term/pid.ts';

export interface NameTable {
  /** Returns false if the name is taken or the process already has a name. */
  register(name: Atom, pid: Pid): boolean;
  /** Returns false if the name is not registered. */
  unregister(name: Atom): boolean;
  /** Frees the name of a process that has exited, unless another process has registered it since. */
  release(pid: Pid): void;
  whereis(name: Atom): Pid | undefined;
  nameOf(pid: Pid): Atom | undefined;
  names(): readonly Atom[];
}

export function createNameTable(): NameTable {
  const pids = new SteadyMap<Atom, Pid>();
  const names = new SteadyMap<string, Atom>();
  return {
    register(name, pid) {
      if (pids.has(name) || names.has(pid.key)) return false;
      pids.set(name, pid);
      names.set(pid.key, name);
      return true;
    },
    unregister(name) {
      const pid = pids.get(name);
      if (pid === undefined) return false;
      names.delete(pid.key);
      return pids.delete(name);
    },
    release(pid) {
      const name = names.get(pid.key);
      if (name !== undefined) this.unregister(name);
    },
    whereis: (name) => pids.get(name),
    nameOf: (pid) => names.get(pid.key),
    names: () => Array.from(pids, ([name]) => name),
  };
}

// The upper layers reserve their names so that they can register them even when the table is full. Reservations are per
// thread.

const reserved: Set<string | RegExp> = new Set();

export function reserveNames(names: string | RegExp): void {
  reserved.add(names);
}

export function isReserved(name: string): boolean {
  return [...reserved].some((names) => (typeof names === 'string' ? names === name : names.test(name)));
}
