/** The options of a node's part in a cluster, checked before anything starts. */
import { resolve } from 'node:path';
import type { QuorateError } from '../../runtime/index.ts';
import { hostOf, invalidArgument, isLoopback, parseNodeName } from '../../runtime/internal.ts';
import type { NodeName } from '../paxos/messages.ts';
import { VOTERS_MAX } from '../paxos/quorum.ts';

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
   * The directory for the node's keys and cluster membership; default `~/.local/state/quorate/<node>`. With null the
   * node keeps both in memory, and `bootstrap` is required.
   */
  readonly dataDir?: string | null;
  /**
   * Use `new` at the first start of this node and `join` at every later start. With `join`, the node never bootstraps
   * a cluster, even if its data directory is empty. Required with `dataDir: null`.
   */
  readonly bootstrap?: 'new' | 'join';
  /**
   * How long a voter may be unavailable before a non-voting node replaces it, if there is one. Default 20,000 ms.
   * With `Infinity`, only `Cluster.replaceMember` does.
   */
  readonly replaceAfterMs?: number;
}

export interface CheckedClusterOptions {
  readonly clusterSize: number;
  readonly founders: readonly NodeName[];
  readonly join: readonly NodeName[];
  readonly dataDir: string | null | undefined;
  readonly mayFound: boolean;
  readonly replaceAfterMs: number;
  /** A cluster may run on nodes that this one has not been told of, or not yet: they dial their founders. */
  readonly listensFirst?: boolean;
  readonly takesAnySize?: boolean;
}

type Given = { readonly [Name in keyof ClusterOptions]: ClusterOptions[Name] | undefined };

function invalidOption(option: string, expected: string, value: unknown): QuorateError {
  return invalidArgument('Cluster options', option, expected, value);
}

/** Call this before the path is normalized, because `path.join` turns `./~/x` into `~/x`. @throws `badarg` */
export function assertDataDir(path: string | null | undefined): void {
  if (typeof (path ?? '') !== 'string' || path === '') throw invalidOption('dataDir', 'the path of a directory', path);
  if (/^~(\/|$)/.test(path ?? '')) throw invalidOption('dataDir', 'a path without ~, which only a shell expands', path);
}

/** `looksUp`: the nodes to join are looked up, and told later. @throws `badarg` */
export function checkClusterOptions(nodeName: NodeName, options: Given, looksUp = false): CheckedClusterOptions {
  const { clusterSize = 3, join = [], dataDir, bootstrap, replaceAfterMs = 20_000 } = options;
  if (!Number.isInteger(clusterSize) || clusterSize < 1 || clusterSize > VOTERS_MAX)
    throw invalidOption('clusterSize', `an integer from 1 to ${VOTERS_MAX}`, clusterSize);
  if (bootstrap !== undefined && bootstrap !== 'new' && bootstrap !== 'join')
    throw invalidOption('bootstrap', "'new' or 'join'", bootstrap);
  if (typeof replaceAfterMs !== 'number' || !(replaceAfterMs >= 0))
    throw invalidOption('replaceAfterMs', 'a number of milliseconds', replaceAfterMs);
  assertDataDir(dataDir);
  for (const [option, names] of Object.entries({ founders: options.founders, join })) {
    if (names === undefined || (Array.isArray(names) && names.every(isDialable))) continue;
    const expected = "an array of ASCII node names without ports, such as ['n1@127.0.0.1'] or ['n1@fd00::1']";
    throw invalidOption(option, option === 'join' ? `dns:HOST, srv:NAME or ${expected}` : expected, names);
  }
  // a cluster of one that names nobody to join is this node alone, whatever number its name ends in
  const isAlone = clusterSize === 1 && join.length === 0;
  const isJoiner = options.founders === undefined && joinsOthers(nodeName, join);
  const founders =
    options.founders ?? (isJoiner ? [...new Set(join)] : isAlone ? [nodeName] : defaultFounders(nodeName, clusterSize));
  // too few for `clusterSize` may be right: the cluster may have grown since they founded it
  if (founders.length === 0 || new Set(founders).size !== founders.length)
    throw invalidOption('founders', 'a list of one or more different node names', founders);
  if (dataDir === null && bootstrap === undefined) {
    const isOnlyMember = isAlone && founders.join() === nodeName;
    const expected = isOnlyMember ? "'new'" : "'new' at the node's first start and 'join' at later starts";
    throw invalidOption('bootstrap', `${expected} when dataDir is null`, bootstrap);
  }
  return {
    clusterSize,
    founders,
    join: join.filter((name) => name !== nodeName),
    // the program may go to another folder later
    dataDir: typeof dataDir === 'string' ? resolve(dataDir) : dataDir,
    mayFound: bootstrap !== 'join',
    replaceAfterMs,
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
    throw invalidOption('name', 'numbered, as in n1@host, unless founders or join lists other nodes', nodeName);
  }
  return Array.from({ length: clusterSize }, (_, i) => `${base}${i + 1}${rest}`);
}
