/** Starts clusters of lock-program.ts on loopback. */
import type { Owner } from '../../kit/programs.ts';
import { testProgram } from '../../kit/package.ts';
import { ClusterProgram, type NodeProgram } from './cluster-program.ts';
import type { Held, LockOp } from './lock-program.ts';

export type LockProgram = NodeProgram<LockOp>;
export type ThreePrograms = readonly [LockProgram, LockProgram, LockProgram];

export const LOCK_PROGRAM: URL | string = testProgram('kv/kit/lock-program.js');

export async function createLockCluster(test: Owner, leaseMs: number): Promise<ClusterProgram> {
  const cluster = await ClusterProgram.create({ logger: false, leaseMs }, { program: LOCK_PROGRAM });
  test.after(() => cluster.end());
  return cluster;
}

export async function startReady(cluster: ClusterProgram, number: number): Promise<LockProgram> {
  const program = (await cluster.start(number)) as unknown as LockProgram;
  await program.ask('ready');
  return program;
}

export function startThree(cluster: ClusterProgram): Promise<ThreePrograms> {
  return Promise.all([startReady(cluster, 1), startReady(cluster, 2), startReady(cluster, 3)]);
}

export const hold = (at: LockProgram, key: string, options = {}): Promise<Held> =>
  at.ask('hold', key, options) as Promise<Held>;

export const statesAt = (at: LockProgram): Promise<Record<string, Held>> =>
  at.ask('states') as Promise<Record<string, Held>>;
