/**
 * Name resolution for nodes. A `NodeDirectory` maps node names to network addresses, and is unrelated to the file
 * system's `Directory` (files.ts). This file has the implementation that calls the `resolve` option. The other
 * implementation uses EPMD (epmd-directory.ts).
 */
import { parseNodeName } from './node-name.ts';
import { isOutOfDescriptors, LOCALLY_BLOCKED, type Address, type CloseReason } from '../transport/transport.ts';
import type { Atom } from '../term/atom.ts';
import type { EpmdName } from './epmd-messages.ts';

export const UNKNOWN_NODE = 'unknown_node';

export interface Registration {
  /** Distinguishes this incarnation of the node from others. It is 0 if the node directory assigns no creations. */
  readonly creation: number;
  /** Releases the name. */
  close(): void;
}

export interface NodeDirectory {
  /** Whether other hosts could not look up this node at the time when it was registered. */
  wasOutOfReach?(): boolean;
  /**
   * Registers a node under the part of its name before `@`.
   *
   * @throws `name_taken` if another node has the name, `system_limit` if the table of names is full, or
   * `epmd_unreachable` if no EPMD answers.
   */
  register(name: string, port: number, hidden: boolean): Promise<Registration>;
  /** Returns the node's address, `unknown_node`, or the reason why the lookup failed. It never rejects. */
  lookup(node: Atom): Promise<Address | CloseReason>;
  /** Lists the nodes that are registered on a host. */
  names(host: string): Promise<readonly EpmdName[]>;
  /** Stops background work, such as an embedded EPMD. Each registration must be closed separately. */
  close(): Promise<void>;
}

/**
 * Maps a full node name (`name@host`) to the `{ host, port }` where that node listens, as an alternative to EPMD. If it
 * returns null or throws, the connection attempt fails with `unknown_node`.
 */
export type ResolveNode = (name: string) => Address | null | Promise<Address | null>;

/**
 * Creates a node directory that calls `resolve` with the full node name. It registers nothing, so each node must listen
 * on a port that the other nodes know, and creations are random.
 */
export function createResolveDirectory(resolve: ResolveNode): NodeDirectory {
  return {
    register: () => Promise.resolve({ creation: 0, close: () => undefined }),
    async lookup(node) {
      if (parseNodeName(node.name) === null) return UNKNOWN_NODE;
      try {
        return (await resolve(node.name)) ?? UNKNOWN_NODE;
      } catch {
        return UNKNOWN_NODE;
      }
    },
    names: () => Promise.resolve([]),
    close: () => Promise.resolve(),
  };
}

/** Returns the address to dial, or the reason why the node is unreachable. */
export async function findAddress(directory: NodeDirectory, node: Atom): Promise<Address | CloseReason> {
  const found = await directory.lookup(node);
  if (
    typeof found !== 'string' ||
    isOutOfDescriptors(found) ||
    LOCALLY_BLOCKED.includes(found) ||
    found === 'host_unknown'
  )
    return found;
  // A host that refuses the EPMD connection has no nodes, so that case counts as an unknown node.
  return found === 'timeout' || found === 'unreachable' ? 'host_silent' : UNKNOWN_NODE;
}
