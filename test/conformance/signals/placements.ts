/**
 * The placements, which determine where the agents run:
 *
 * - `thread`: all agents share the only thread of a node.
 * - `threads`: each agent runs on its own worker thread, and the driver runs on the main thread.
 * - `nodes`: each node is a quorate node in its own OS process.
 * - `otp`: n1 is a quorate node, and the others are Erlang nodes.
 * - `otp-driver`: n1 is an Erlang node, and the others are quorate nodes (see `oracle.ts`).
 */
import type { LocalNode } from '../../../runtime/index.ts';
import { clusterNames, type Cluster } from './cluster.ts';
import { Driver } from './driver.ts';
import { startMember } from './member.ts';
import { freePort } from '../../kit/ports.ts';
import { createErlangPeers, Peers, startOurPeer } from './peers.ts';
import type { Scenario, Trace } from './scenario.ts';

export const PLACEMENTS = ['thread', 'threads', 'nodes', 'otp', 'otp-driver'] as const;
export type Placement = (typeof PLACEMENTS)[number];

/** The number of agents in the largest scenarios. */
const THREADS = 5;
/** The number of worker threads per node in the multi-node placements. */
export const PEER_THREADS = 2;

/** Whether the placement can run the scenario. A multi-node scenario needs a multi-node placement. */
export function canRun(placement: Placement, scenario: Scenario): boolean {
  return placement === 'nodes' || placement === 'otp' || appliesTo(placement, scenario);
}

/** Whether the scenario is worth running in the placement: both must be single-node, or both multi-node. */
export function appliesTo(placement: Placement, scenario: Scenario): boolean {
  return (placement === 'thread' || placement === 'threads') === (scenario.nodes.length === 1);
}

export interface Runner {
  run(scenario: Scenario): Promise<Trace>;
  stop(): Promise<void>;
}

/** @param oracle the directory of the kit's Erlang sources, used only by the placement `otp` */
export async function startRunner(placement: Exclude<Placement, 'otp-driver'>, oracle: string): Promise<Runner> {
  const { nodeName, nameOf } = clusterNames(String(process.pid));
  const cookie = `conf${process.pid}`;
  const epmdPort = await freePort();
  const erlang = placement === 'otp' ? createErlangPeers(oracle) : null;
  const peers = new Peers(erlang?.start ?? startOurPeer);
  const threads = placement === 'thread' ? 0 : placement === 'threads' ? THREADS : PEER_THREADS;
  const node: LocalNode = await startMember({ name: nodeName('n1').name, cookie, threads, epmdPort });
  const cluster: Cluster = {
    node,
    isExact: placement !== 'otp',
    get running() {
      return peers.names;
    },
    nodeName,
    start: (name) => Promise.resolve(peers.start(name, { name: nodeName(name).name, cookie, epmdPort })),
    kill: (name) => peers.kill(name),
  };
  return {
    run: (scenario) => node.run((self) => new Driver(self, cluster, scenario, nameOf).run()),
    async stop() {
      await peers.killAll();
      await node.stop();
      erlang?.cleanUp();
    },
  };
}
