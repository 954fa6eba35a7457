/** The names of a scenario's processes and nodes. They are sent to other threads as a `NameList`. */
import type { Atom } from '../../../runtime/term/atom.ts';
import { nameAtom } from '../../../runtime/term/atom.ts';
import type { Pid } from '../../../runtime/term/pid.ts';
import { tuple } from '../../../runtime/term/tuple.ts';
import type { ServerRef } from '../../../supervisors/index.ts';
import { kitRegistry } from './global-names.ts';
import type { Json } from './terms.ts';

export type NameList = readonly [
  pids: readonly (readonly [string, Pid])[],
  counts: readonly (readonly [string, number])[],
  nodes: readonly (readonly [string, Atom])[],
];

export class KnownNames {
  readonly pids: Map<string, Pid>;
  /** The number of starts of each id. */
  readonly counts: Map<string, number>;
  /** The full node names, keyed by the scenario's names. `$node` is the node that runs the scenario. */
  readonly nodes: Map<string, Atom>;

  constructor([pids, counts, nodes]: NameList = [[], [], []]) {
    this.pids = new Map(pids);
    this.counts = new Map(counts);
    this.nodes = new Map(nodes);
  }

  toList(): NameList {
    return [[...this.pids], [...this.counts], [...this.nodes]];
  }

  /** Returns the pid with this name or, for an id, the pid of its most recent start. */
  pidOf(name: string): Pid | undefined {
    const exact = this.pids.get(name);
    if (exact !== undefined) return exact;
    for (let count = this.counts.get(name) ?? 0; count > 0; count--) {
      const pid = this.pids.get(`${name}#${count}`);
      if (pid !== undefined) return pid;
    }
    return undefined;
  }

  /** Returns the full name of a node. If the scenario has not started that node, the name is used unchanged. */
  nodeOf(name: string): Atom {
    return this.nodes.get(name) ?? nameAtom(name);
  }

  /** Resolves the `to` field of a step or action. */
  destinationOf(to: Json): ServerRef {
    if (typeof to === 'string') return this.pidOf(to) ?? fail(`${to} never started`);
    const given = to as Readonly<Record<string, Json>>;
    if (typeof given['name'] === 'string') return nameAtom(given['name']);
    if (typeof given['client'] === 'string') return this.pidOf(given['client']) ?? fail('no such client');
    if (typeof given['global'] === 'string') return { global: nameAtom(given['global']) };
    if (typeof given['via'] === 'string') return { via: kitRegistry, name: nameAtom(given['via']) };
    if (!Array.isArray(given['remote'])) return fail(`no way to address ${JSON.stringify(to)}`);
    const [name, node] = given['remote'] as [string, string];
    return tuple(nameAtom(name), this.nodeOf(node));
  }
}

function fail(why: string): never {
  throw new TypeError(why);
}
