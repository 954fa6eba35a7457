/**
 * The faults, drawn from the seed during the run. Any number of nodes may be killed, stopped, paused or partitioned at
 * once, also while they recover, and the store must lose nothing.
 */
import type { Random } from '../../kv/tools/testing/random.ts';
import type { FaultCluster } from './cluster.ts';
import type { Breakage, Network } from './network.ts';

export const FAULT_KINDS = ['kill', 'restart', 'stop', 'resize', 'link', 'netns'] as const;
export type FaultKind = (typeof FAULT_KINDS)[number];

export interface Fault extends Breakage {
  readonly kind: FaultKind;
  readonly durationMs: number;
}

const DURATION_MS: Readonly<Record<FaultKind, readonly [number, number]>> = {
  kill: [100, 2_500],
  restart: [100, 2_000],
  stop: [100, 4_000],
  resize: [500, 4_000],
  link: [200, 5_000],
  netns: [200, 5_000],
};

/** Returns a fault of a random kind, or null if a fault of that kind is not possible at the moment. */
export function drawFault(
  random: Random,
  kinds: readonly FaultKind[],
  cluster: FaultCluster,
  network: Network,
): Fault | null {
  const kind = random.pick(kinds);
  const [least, most] = DURATION_MS[kind];
  const durationMs = random.between(least, most);
  const { running } = cluster;
  if (running.length === 0) return null;
  switch (kind) {
    case 'kill':
    case 'restart': {
      // The resize fault starts and stops the spare node itself.
      const victims = someOf(
        random,
        running.filter((number) => number !== cluster.spare),
      );
      return victims.length === 0 ? null : { kind, durationMs, ...restart(cluster, victims, kind === 'kill') };
    }
    case 'stop':
      return { kind, durationMs, ...pause(cluster, random.pick(running)) };
    case 'resize':
      return cluster.isResizing ? null : { kind, durationMs, ...resize(cluster) };
    case 'link':
    case 'netns':
      return { kind, durationMs, ...network.draw(random, cluster.numbers) };
  }
}

/** Picks between one and all of the nodes. Each count is equally likely. */
function someOf(random: Random, numbers: readonly number[]): number[] {
  const chosen = [...numbers];
  for (let spared = random.below(numbers.length); spared > 0; spared--) chosen.splice(random.below(chosen.length), 1);
  return chosen;
}

function restart(cluster: FaultCluster, victims: readonly number[], isKill: boolean): Breakage {
  const forAll = async (action: (victim: number) => Promise<void>): Promise<void> =>
    void (await Promise.all(victims.map(action)));
  return {
    text: `${isKill ? 'SIGKILL' : 'graceful shutdown'} of ${victims.join(', ')}`,
    begin: () => forAll((victim) => (isKill ? cluster.kill(victim) : cluster.stop(victim))),
    end: () => forAll((victim) => cluster.start(victim).then(() => cluster.load(victim))),
  };
}

function resize(cluster: FaultCluster): Breakage {
  return {
    text: `growing to ${cluster.numbers.length + 1} nodes`,
    begin: () => cluster.grow(),
    end: () => cluster.shrink(),
  };
}

function pause(cluster: FaultCluster, victim: number): Breakage {
  return {
    text: `SIGSTOP of ${victim}`,
    begin: () => Promise.resolve(cluster.pause(victim)),
    end: () => Promise.resolve(cluster.resume(victim)),
  };
}
