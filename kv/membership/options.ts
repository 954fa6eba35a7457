/** The options that determine a node's role in a cluster. They are validated before anything starts. */
import { resolve } from 'node:path';
import type { QuorateError } from '../../runtime/index.ts';
import { addressInName, hostOf, invalidArgument, isLoopback } from '../../runtime/internal.ts';
import type { NodeName } from '../paxos/messages.ts';
import { VOTERS_MAX } from '../paxos/quorum.ts';
import { DEFAULT_PORT, peerNames } from './peer-names.ts';

/** The options of a node that stores data itself. Invalid values fail with `badarg`. */
export interface ClusterOptions {
  /** The number of voters when the cluster is bootstrapped, from 1 to 30. Default: 3. A quorum is more than half. */
  readonly clusterSize?: number;
  /**
   * The initial members, as `host:port` or node names: the nodes that may bootstrap the cluster. Use the same list on
   * all nodes, and keep it when the cluster grows. A node that is not in the list only joins.
   *
   * For a node named `n2@host`, the default is `n1@host` up to `clusterSize`. With `clusterSize: 1`, the default is
   * this node, so each instance forms its own cluster.
   */
  readonly peers?: readonly string[];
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
   * How long a voter may be unavailable before a non-voting node, if there is one, replaces it. Default: 20,000 ms.
   * With `Infinity`, an unavailable voter is not replaced after any time; use `Cluster.replaceMember`.
   */
  readonly replaceAfterMs?: number;
  /**
   * The duration of this node's lease. If the node fails, other nodes take over its locks, leaderships and singletons
   * after this time. The node keeps them through a stall of up to half of this time. Default: 5,000 ms; minimum: 250
   * ms.
   */
  readonly leaseMs?: number;
}

export interface CheckedClusterOptions {
  readonly clusterSize: number;
  readonly initialMembers: readonly NodeName[];
  /** Further nodes to dial. */
  readonly join: readonly NodeName[];
  readonly dataDir: string | null | undefined;
  readonly mayBootstrap: boolean;
  readonly replaceAfterMs: number;
  /** A cluster may exist on nodes that this node does not know, so it waits for them to dial before it bootstraps. */
  readonly listensFirst?: boolean;
  /** The initial members are the nodes that a lookup finds (PROTOCOL.md, 8.3). */
  readonly looksUp?: boolean;
  readonly takesAnySize?: boolean;
  /** Local mode: the node that holds the lock on `dataDir` is the only member, and the others stand by. */
  readonly isLocal?: boolean;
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

/**
 * Validates the options and applies the defaults. `looksUp` means that the peers are looked up while the node runs.
 *
 * @throws `badarg`
 */
export function checkClusterOptions(nodeName: NodeName, options: Given, looksUp = false): CheckedClusterOptions {
  const { clusterSize = 3, dataDir, bootstrap, replaceAfterMs = 20_000 } = options;
  if (!Number.isInteger(clusterSize) || clusterSize < 1 || clusterSize > VOTERS_MAX)
    throw invalidOption('clusterSize', `an integer from 1 to ${VOTERS_MAX}`, clusterSize);
  if (bootstrap !== undefined && bootstrap !== 'new' && bootstrap !== 'join')
    throw invalidOption('bootstrap', "'new' or 'join'", bootstrap);
  if (typeof replaceAfterMs !== 'number' || !(replaceAfterMs >= 0))
    throw invalidOption('replaceAfterMs', 'a number of milliseconds', replaceAfterMs);
  assertDataDir(dataDir);
  const { peers: given = looksUp ? [nodeName] : defaultInitialMembers(nodeName, clusterSize) } = options;
  const peers = peerNames(given, addressInName(nodeName)?.port ?? DEFAULT_PORT);
  // The list may be too short for `clusterSize`, because the cluster may have grown since its bootstrap.
  if (peers.length === 0 || new Set(peers).size !== peers.length)
    throw invalidOption('peers', 'a list of one or more different nodes', peers);
  if (dataDir === null && bootstrap === undefined) {
    const isOnlyMember = !looksUp && clusterSize === 1 && peers.join() === nodeName;
    const expected = isOnlyMember ? "'new'" : "'new' at the node's first start and 'join' at later starts";
    throw invalidOption('bootstrap', `${expected} when dataDir is null`, bootstrap);
  }
  return {
    clusterSize,
    initialMembers: peers,
    join: [],
    // The application may change its working directory later.
    dataDir: typeof dataDir === 'string' ? resolve(dataDir) : dataDir,
    mayBootstrap: bootstrap !== 'join',
    replaceAfterMs,
    // Not on loopback: tests bootstrap many clusters there, and a local data directory outlives its process.
    listensFirst: looksUp || (bootstrap !== 'new' && !isLoopback(hostOf(nodeName))),
    looksUp,
    takesAnySize: (looksUp || !peers.includes(nodeName)) && options.clusterSize === undefined,
  };
}

/** Whether the value has the form `name@host`. */
export function isNodeName(name: unknown): name is NodeName {
  return typeof name === 'string' && /^[^@]+@[^@]+$/.test(name);
}

function defaultInitialMembers(nodeName: NodeName, clusterSize: number): readonly NodeName[] {
  if (clusterSize === 1) return [nodeName];
  const [, base, , rest] = /^(.*?)(\d+)(@.*)$/.exec(nodeName) ?? [];
  if (base === undefined || rest === undefined)
    throw invalidOption('name', 'numbered, as in n1@host, unless peers is given', nodeName);
  return Array.from({ length: clusterSize }, (_, i) => `${base}${i + 1}${rest}`);
}
