/** The options of a node's part in a cluster, checked before anything starts. */
import { resolve } from 'node:path';
import { describeValue, hostOf, isLoopback, parseNodeName } from '../../runtime/internal.ts';
import { BadArgumentError } from '../../runtime/index.ts';
import type { NodeName } from '../paxos/messages.ts';
import { SEATS_MAX } from '../paxos/quorum.ts';

export interface ClusterOptions {
  /**
   * The number of nodes that the cluster is meant to have; default 3. More than half of them must be connected for
   * anything to be decided.
   */
  readonly clusterSize?: number;
  /**
   * The nodes that may found the cluster, the same list on all of them: `clusterSize` names or more, or exactly one.
   * The list stays when the cluster grows; too few for a quorum found nothing, and say so.
   * Default, for a name that ends in a number: the numbers from 1 to `clusterSize` with the same rest of the name.
   * With `clusterSize: 1` and no `join` it is this node: each instance is a cluster then, with its own locks and jobs.
   */
  readonly founders?: readonly NodeName[];
  /**
   * More nodes to look for; one of the cluster is enough. Without `founders`, a node founds nothing when all of these
   * are called otherwise than itself, as `web1` that joins `n1`. Nodes that are looked up do not count for that.
   */
  readonly join?: readonly NodeName[];
  /**
   * Folder of the boot record; default `~/.local/state/quorate/<node>`. null: keep it in memory, which is only right
   * with the true word for `bootstrap`.
   */
  readonly dataDir?: string | null;
  /**
   * `new` at the very first start of this name, `join` at every other: then it founds nothing, whatever has become of
   * its folder. Needed with `dataDir: null`.
   */
  readonly bootstrap?: 'new' | 'join';
}

export interface CheckedClusterOptions {
  readonly clusterSize: number;
  readonly founders: readonly NodeName[];
  readonly join: readonly NodeName[];
  readonly dataDir: string | null | undefined;
  readonly mayFound: boolean;
  /** A cluster may run on nodes that this one has not been told of, or not yet: they dial their founders. */
  readonly listensFirst?: boolean;
  readonly takesAnySize?: boolean;
}

type Given = { readonly [Name in keyof ClusterOptions]: ClusterOptions[Name] | undefined };

/** As it was typed: `join` makes `~/x` of `./~/x`. @throws `badarg` */
export function assertFolder(what: string, given: string | null | undefined): void {
  if (typeof (given ?? '') !== 'string')
    throw new BadArgumentError(`${what} must be the path of a folder, or null for none, not ${describeValue(given)}`);
  if (given === '') throw new BadArgumentError(`${what} is empty: give a folder, or leave it out for the default one`);
  if (!/^~(\/|$)/.test(given ?? '')) return;
  throw new BadArgumentError(
    `${what} ${given}: only a shell takes ~ for the home; give the whole path, or ./${given} if that is meant`,
  );
}

/** `looksUp`: the nodes to join are looked up, and told later. @throws `badarg` */
export function checkClusterOptions(nodeName: NodeName, options: Given, looksUp = false): CheckedClusterOptions {
  const { clusterSize = 3, join = [], dataDir, bootstrap } = options;
  if (!Number.isInteger(clusterSize) || clusterSize < 1 || clusterSize > SEATS_MAX) {
    throw new BadArgumentError(
      `clusterSize must be a whole number from 1 to ${SEATS_MAX}, not ${typeof clusterSize} ${String(clusterSize)}`,
    );
  }
  if (bootstrap !== undefined && bootstrap !== 'new' && bootstrap !== 'join')
    throw new BadArgumentError(`bootstrap must be 'new' or 'join', not ${String(bootstrap)}`);
  assertFolder('dataDir', dataDir);
  for (const [option, names] of Object.entries({ founders: options.founders, join })) {
    if (names === undefined || (Array.isArray(names) && names.every(isDialable))) continue;
    const also = option === 'join' ? '; or, instead of the array, one dns:HOST or srv:NAME' : '';
    throw new BadArgumentError(
      `${option} must be an array of node names in ASCII, like ['n1@127.0.0.1'] or ['n1@fd00::1'], without ports${also}, not ${describeValue(names, 200)}`,
    );
  }
  // a cluster of one that names nobody to join is this node alone, whatever number its name ends in
  const isAlone = clusterSize === 1 && join.length === 0;
  const isJoiner = options.founders === undefined && joinsOthers(nodeName, join);
  const founders =
    options.founders ?? (isJoiner ? [...new Set(join)] : isAlone ? [nodeName] : defaultFounders(nodeName, clusterSize));
  // too few for `clusterSize` may be right: the cluster may have grown since they founded it
  if (founders.length === 0) throw new BadArgumentError('founders is empty: name at least one, or leave it out');
  if (new Set(founders).size !== founders.length)
    throw new BadArgumentError(`founders [${founders.join(', ')}] names a node twice`);
  if (dataDir === null && bootstrap === undefined) {
    const when =
      isAlone && founders.join() === nodeName
        ? 'every start, as it is alone'
        : "its very first start and 'join' at all others";
    throw new BadArgumentError(
      `with dataDir: null the node cannot know whether it has run before: say bootstrap: 'new' at ${when}`,
    );
  }
  return {
    clusterSize,
    founders,
    join: join.filter((name) => name !== nodeName),
    // the program may go to another folder later
    dataDir: typeof dataDir === 'string' ? resolve(dataDir) : dataDir,
    mayFound: bootstrap !== 'join',
    // not on loopback: tests and first steps found many clusters, and there folders outlive their programs
    listensFirst: looksUp || (bootstrap !== 'new' && !isLoopback(hostOf(nodeName))),
    takesAnySize: isJoiner && options.clusterSize === undefined,
  };
}

/** Also in `startQuorate`, which needs one to begin with. */
export function isNodeName(name: unknown): name is NodeName {
  return typeof name === 'string' && /^[^@]+@[^@]+$/.test(name);
}

/** Not with the quotes of a file of variables, nor with one colon: an IPv6 address has more, and no brackets. */
export function isDialable(name: unknown): boolean {
  return typeof name === 'string' && parseNodeName(name) !== null && !/["']|@\[|@[^:]*:\d+$/.test(name);
}

/** As `web1` that is to join `n1`: it is no founder, with `web2` or otherwise, and knows only of those. */
function joinsOthers(nodeName: NodeName, join: readonly NodeName[]): boolean {
  const stemOf = (name: NodeName): string => name.replace(/\d*@.*/, '');
  return join.length > 0 && join.every((name) => stemOf(name) !== stemOf(nodeName));
}

function defaultFounders(nodeName: NodeName, clusterSize: number): readonly NodeName[] {
  const [, base, , rest] = /^(.*?)(\d+)(@.*)$/.exec(nodeName) ?? [];
  if (base === undefined || rest === undefined) {
    if (clusterSize === 1) return [nodeName];
    throw new BadArgumentError(
      `the founders of a cluster cannot be told from the name ${nodeName}: give them, or end the names in numbers ` +
        '(n1@host, n2@host, ...); for a cluster that runs, name a node of it in join',
    );
  }
  return Array.from({ length: clusterSize }, (_, i) => `${base}${i + 1}${rest}`);
}
