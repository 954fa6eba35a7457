/**
 * The placements, which determine where a scenario runs:
 *
 * - `thread`: everything runs on one thread, with a new scheduler and a virtual clock.
 * - `threads`: the clients, parent and driver run on the main thread, and the supervisors, children and servers are
 *   spread over worker threads.
 * - `nodes`: the scenario runs on a distributed node with one worker thread and can start peer nodes.
 */
import { LocalNode, isDown, tuple } from '../../../runtime/index.ts';
import { realEnv, type Env } from '../../../runtime/env.ts';
import { createScheduler } from '../../../runtime/process/process.ts';
import type { Scheduler } from '../../../runtime/process/scheduler.ts';
import { nameAtom } from '../../../runtime/term/atom.ts';
import { Exit } from '../../../runtime/term/exit-reason.ts';
import type { Pid } from '../../../runtime/term/pid.ts';
import { freePort } from '../../kit/ports.ts';
import { createKitClock } from './clock.ts';
import { useGlobalNames } from './global-names.ts';
import { createPeers, type KitPeers } from './peers.ts';

export const PLACEMENTS = ['thread', 'threads', 'nodes'] as const;
export type Placement = (typeof PLACEMENTS)[number];

/** The environment of one run of a scenario. */
export interface Stage {
  /** The longest time by which a wait overran. */
  lateMs: number;
  readonly scheduler: Scheduler;
  readonly env: Env;
  readonly agents: readonly Pid[];
  readonly peers: KitPeers | null;
  isAlive(pid: Pid): Promise<boolean>;
  /** Kills the processes and nodes that the scenario left running. */
  end(pids: readonly Pid[]): Promise<void>;
}

/** Waits for `waitMs` and then for the messages in flight. Records the overrun in `stage.lateMs`. */
export async function settle(
  stage: Stage,
  waitMs: number,
  pause: (ms: number) => Promise<void>,
  rest: () => Promise<void>,
): Promise<void> {
  const startedAt = stage.env.now();
  await pause(waitMs);
  await rest();
  stage.lateMs = Math.max(stage.lateMs, stage.env.now() - startedAt - waitMs);
}

/** Provides a stage for one scenario at a time. */
export interface Place {
  open(): Stage;
  close(): Promise<void>;
}

const reporterUrl = new URL('./reporter.js', import.meta.url).href;
const WORKER_THREADS = 2;
const EXIT_TIMEOUT_MS = 3000;

export async function createPlace(placement: Placement): Promise<Place> {
  if (placement === 'thread') return { open: openThread, close: () => Promise.resolve() };
  const isNamed = placement === 'nodes';
  const epmdPort = isNamed ? await freePort() : 0;
  const cookie = `kit${process.pid}`;
  const name = `kit${process.pid}@127.0.0.1`;
  const distributed = isNamed ? { name, cookie, hidden: false, epmd: { port: epmdPort } } : {};
  const threads = isNamed ? 1 : WORKER_THREADS;
  const node = await LocalNode.start({ threads, implicitSelf: false, logger: false, ...distributed });
  const agents = await startAgents(node, threads);
  const peers = isNamed ? createPeers(node, { cookie, epmdPort }) : null;
  return {
    open: () => openNode(node, agents, peers),
    close: async () => {
      await peers?.killAll();
      await node.stop();
    },
  };
}

function openThread(): Stage {
  const clock = createKitClock();
  const scheduler = createScheduler({ nodeName: nameAtom('kit@nohost'), creation: 1, env: clock, implicitSelf: false });
  useGlobalNames(scheduler);
  return {
    lateMs: 0,
    scheduler,
    env: clock,
    agents: [],
    peers: null,
    isAlive: async (pid) => scheduler.isAlive(pid),
    end: async () => {
      clock.stop();
      scheduler.stop(Exit.kill);
    },
  };
}

function openNode(node: LocalNode, agents: readonly Pid[], peers: KitPeers | null): Stage {
  useGlobalNames(node.scheduler);
  return {
    lateMs: 0,
    scheduler: node.scheduler,
    env: realEnv,
    agents,
    peers,
    isAlive: (pid) => isAliveOnAnyNode(node, pid),
    async end(pids) {
      await peers?.killAll();
      const own = pids.filter((pid) => pid.nodeAtom === node.nodeAtom);
      await node.run(async (self) => {
        const waiting = own.map((pid) => isDown(self.monitor(pid)));
        for (const pid of own) self.exit(pid, Exit.kill);
        for (const isGone of waiting) await self.receive(isGone, { timeoutMs: EXIT_TIMEOUT_MS, otherwise: null });
      });
    },
  };
}

async function startAgents(node: LocalNode, threads: number): Promise<Pid[]> {
  const agents: Pid[] = [];
  for (let thread = 0; thread <= threads; thread++) agents.push(await node.spawn(reporterUrl, 'agent', [], { thread }));
  return agents;
}

async function isAliveOnAnyNode(node: LocalNode, pid: Pid): Promise<boolean> {
  if (pid.nodeAtom === node.nodeAtom) return (await node.processInfo(pid)) !== undefined;
  return node.nodes().includes(pid.node) && !(await hasExitedRemotely(node, pid));
}

/**
 * Monitors the pid and then an unregistered name on the same node. The name always produces a DOWN, which arrives first
 * only if the process is alive.
 */
function hasExitedRemotely(node: LocalNode, pid: Pid): Promise<boolean> {
  return node.run(async (self) => {
    const monitor = self.monitor(pid);
    self.monitor(tuple(nameAtom('$nobody'), pid.nodeAtom));
    return (await self.receive(isDown())).ref.equals(monitor);
  });
}
