/**
 * The driver's view of the nodes of a scenario. The driver runs on n1 and can start and kill the other nodes.
 * `placements.ts` implements this interface.
 */
import { type Atom, atom, type LocalNode } from '../../../runtime/index.ts';

export interface Cluster {
  /** The node n1. */
  readonly node: LocalNode;
  /**
   * True if all nodes are quorate nodes. They report their state only after a barrier, so the driver does not need to
   * sleep before it polls them.
   */
  readonly isExact: boolean;
  readonly running: ReadonlySet<string>;
  /** Converts a node name in the kit to a full node name, whether or not that node exists. */
  nodeName(name: string): Atom;
  /** Starts a node other than n1. The node may not be reachable yet when the promise resolves. */
  start(name: string): Promise<void>;
  /** Kills a node with SIGKILL. Resolves when its OS process has exited. */
  kill(name: string): Promise<void>;
}

/** Converts between the kit's node names and full node names: `n2` becomes `cf_n2_TAG@127.0.0.1`. */
export function clusterNames(tag: string): { nodeName(name: string): Atom; nameOf(node: Atom): string | undefined } {
  const form = new RegExp(`^cf_(.+)_${tag}@127\\.0\\.0\\.1$`);
  return {
    nodeName: (name) => atom(`cf_${name}_${tag}@127.0.0.1`) as Atom,
    nameOf: (node) => form.exec(node.name)?.[1],
  };
}
