/**
 * Where nodes are found: the interface that distribution needs, and the simplest implementation of it, a function of
 * the user's. The other implementation is EPMD (epmd-directory.ts).
 */
import { parseNodeName } from './node-name.ts';
import { isOutOfHandles, BLOCKED_HERE, type Address, type CloseReason } from '../transport/transport.ts';
import type { Atom } from '../term/atom.ts';
import type { EpmdName } from './epmd-messages.ts';

export const UNKNOWN_NODE = 'unknown_node';

export interface Registration {
  /** Tells this incarnation of the node from others; 0 when the directory does not give one. */
  readonly creation: number;
  /** Gives the name back. */
  close(): void;
}

export interface NodeDirectory {
  /** Others would not have found this node when it was registered. */
  wasOutOfReach?(): boolean;
  /**
   * Makes a node known under the part of its name before `@`.
   *
   * @throws `name_taken` when another node has it, `system_limit` when there is no room for it, `epmd_unreachable` when
   * there is nobody to ask.
   */
  register(name: string, port: number, hidden: boolean): Promise<Registration>;
  /** Where a node listens, or why that is not known: `unknown_node`, or why nobody could be asked. Never throws. */
  lookup(node: Atom): Promise<Address | CloseReason>;
  /** The nodes that a host's directory knows. */
  names(host: string): Promise<readonly EpmdName[]>;
  /** Stops what it does by itself. Registrations are closed by their owners. */
  close(): Promise<void>;
}

export type ResolveNode = (name: string) => Address | null | Promise<Address | null>;

/**
 * A directory that asks `resolve` for the address of a node, by its full name. Nothing is registered: each node
 * listens on a port that the others' `resolve` knows. Creations are random then.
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

/** Where to dial, or why that is not known. */
export async function findAddress(directory: NodeDirectory, node: Atom): Promise<Address | CloseReason> {
  const found = await directory.lookup(node);
  if (typeof found !== 'string' || isOutOfHandles(found) || BLOCKED_HERE.includes(found) || found === 'host_unknown')
    return found;
  // a host without an EPMD has no nodes
  return found === 'timeout' || found === 'unreachable' ? 'host_silent' : UNKNOWN_NODE;
}
