/**
 * The processes of one partition of a bucket: learner, acceptor and proposer under a supervisor that holds their table.
 * Partitions of one bucket live on different threads of the node, where there are some.
 */
import { Exit, hasCode, isDown, realEnv, type Env, type Pid, type Ref, type Self } from '../../runtime/index.ts';
import { innerOf, mayBeThreadEnd, nameAtom, sleep } from '../../runtime/internal.ts';
import { StartError, Supervisor, type ChildSpec, type SupervisorInit } from '../../supervisors/index.ts';
import { pidOf, startAndWait, type Starter } from '../../supervisors/start/start.ts';
import { acceptorName, learnerName, proposerName, standInName } from '../cluster/messages/view.ts';
import { AcceptorServer } from './acceptor/acceptor-server.ts';
import { takeBoot } from './acceptor/take-boot.ts';
import { LearnerServer } from './learner/learner-server.ts';
import { ProposerServer } from './proposer/proposer-server.ts';
import type { SweepTimes } from './table.ts';
import {
  createPartition,
  type Partition,
  type BucketStorage,
  type ForeignMembers,
  type PartitionOptions,
} from './partition.ts';
import { markInternal } from '../server/processes.ts';

export const INTENSITY: Pick<SupervisorInit, 'intensity' | 'periodMs'> = { intensity: 5, periodMs: 5000 };

/** A thread that died is replaced within this time; until then nothing can be started on it. */
const THREAD_WAIT_MS = 5000;
const THREAD_RETRY_MS = 50;
const NAME_WAIT_MS = 2000;

/** Starts that fail no oftener do not use up a supervisor's restarts. */
const PASSING_MS = 1500;
/** The cluster's process is being replaced with its thread; file handles or a disk are wanting. */
const PASSING = ['no_cluster', 'state_unusable', 'module_failed'];

/** A child that has run waits through trouble that passes, instead of ending its bucket and the store with it. */
function patient(env: Env, start: (self: Self) => Promise<Pid>): (self: Self) => Promise<Pid> {
  let hasRun = false;
  return async (self) => {
    try {
      const pid = await start(self);
      hasRun = true;
      return pid;
    } catch (error) {
      const why = error instanceof StartError ? error.cause : error;
      if (hasRun && PASSING.some((code) => hasCode(why, code))) await sleep(env, PASSING_MS);
      throw error;
    }
  };
}

/** Learner, acceptor and proposer around one table. The supervisor that runs this holds it. */
export function tripleOf(shared: Partition): SupervisorInit {
  const { bucket, partition } = shared;
  const withHolder = (start: (self: Self) => Promise<Pid>) =>
    patient(shared.env, (self) => {
      markInternal(self);
      shared.table.holder = self.pid;
      return start(self);
    });
  const children: ChildSpec[] = [
    {
      id: 'learner',
      start: withHolder((self) => LearnerServer.startLink(shared, { self, name: learnerName(bucket, partition) })),
    },
    {
      id: 'acceptor',
      start: withHolder((self) => AcceptorServer.startLink(shared, { self, name: acceptorName(bucket, partition) })),
    },
    {
      id: 'proposer',
      start: withHolder((self) => ProposerServer.startLink(shared, { self, name: proposerName(bucket, partition) })),
    },
  ];
  return { ...INTENSITY, strategy: 'oneForOne', children };
}

/** Only the proposer: the members are elsewhere. What speaks with them ends with it, and is made anew with it. */
export function foreignOf(bucket: string, createMembers: () => ForeignMembers, env: Env): SupervisorInit {
  const options = { bucket, partitions: 1, partition: 0, boot: null, ownerPid: null, storage: 'memory' } as const;
  const start = (self: Self): Promise<Pid> => {
    markInternal(self);
    const shared = createPartition(options, env, createMembers());
    return ProposerServer.startLink(shared, { self, name: proposerName(bucket) });
  };
  return { ...INTENSITY, strategy: 'oneForOne', children: [{ id: 'proposer', start }] };
}

interface PartitionArgs extends PartitionOptions {
  readonly env?: Env;
}

class PartitionSupervisor extends Supervisor<PartitionArgs> {
  override init({ env = realEnv, ...options }: PartitionArgs): SupervisorInit {
    return tripleOf(createPartition(options, env));
  }
}

export const PARTITION_MODULE: string = new URL('./partition-tree.js', import.meta.url).href;

/**
 * Body of that supervisor on any thread. As a class it would wait for its module first, open to other nodes.
 *
 * @public
 */
export function runPartition(self: Self, args: PartitionArgs, starter: Starter): Promise<void> {
  return PartitionSupervisor.runIn(self, args, starter, undefined);
}

interface BucketSettings {
  readonly bucket: string;
  readonly env?: Env;
  readonly sweepTimes?: SweepTimes | undefined;
  readonly storage?: BucketStorage | undefined;
}

/** The partitions as children of the bucket's supervisor, which starts and ends them together. */
export function partitionSpecs(
  { bucket, env = realEnv, sweepTimes, storage = 'memory' }: BucketSettings,
  partitions: number,
): ChildSpec[] {
  let boot = 0;
  return Array.from({ length: partitions }, (_, partition) => ({
    id: `partition ${partition}`,
    type: 'supervisor' as const,
    start: patient(env, async (self) => {
      markInternal(self);
      standIn(self, bucket);
      if (partition === 0) boot = await takeBoot(self, { bucket, partitions, storage, env });
      const args: PartitionArgs = { bucket, partitions, partition, boot, ownerPid: self.pid, storage, sweepTimes };
      if (env !== realEnv) return PartitionSupervisor.startLink({ ...args, env }, { self });
      await waitForNames(self, bucket, partition);
      return startSomewhere(self, args);
    }),
  }));
}

/** Callers and watchers wait while it is there, instead of taking the bucket for stopped. */
function standIn(supervisor: Self, bucket: string): void {
  const name = standInName(bucket);
  if (supervisor.whereis(name) !== undefined) return;
  const last = (self: Self): Promise<unknown> => {
    markInternal(self);
    return self.receive(isDown(self.monitor(supervisor.pid)));
  };
  supervisor.spawn(last, { name });
}

/** Processes of a partition outlive for a moment a supervisor that died with another thread. */
async function waitForNames(self: Self, bucket: string, partition: number): Promise<void> {
  for (const name of [acceptorName, proposerName, learnerName].map((of) => nameAtom(of(bucket, partition)))) {
    const pid = self.whereis(name);
    if (pid === undefined) continue;
    const ref = self.monitor(pid);
    await self.receive(isDown(ref), { timeoutMs: NAME_WAIT_MS, otherwise: null });
    self.demonitor(ref, { flush: true });
  }
}

/** On the next of the node's threads; a thread that just died is passed over, or waited for. */
async function startSomewhere(self: Self, args: PartitionArgs): Promise<Pid> {
  const { spawner } = innerOf(self).scheduler;
  const until = realEnv.now() + THREAD_WAIT_MS;
  const spawn = (starter: Starter): Promise<[Pid, Ref]> =>
    self.spawnMonitor(PARTITION_MODULE, 'runPartition', [args, starter], { thread: spawner.nextWorker(), link: true });
  for (;;) {
    try {
      return pidOf(PartitionSupervisor.name, await startAndWait(self, spawn, true));
    } catch (error) {
      if (!isThreadGone(error) || realEnv.now() > until) throw error;
    }
    await sleep(realEnv, THREAD_RETRY_MS);
  }
}

function isThreadGone(error: unknown): boolean {
  if (hasCode(error, 'noconnection')) return true;
  const { reason } = error as StartError;
  return reason === Exit.noproc || reason === Exit.noconnection || mayBeThreadEnd(reason);
}
