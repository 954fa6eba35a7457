/**
 * The part of a node that belongs to the cluster, as one process tree on the node's system thread: a root process that
 * holds the boot record's folder, and under it a supervisor of the cluster's process and the buckets. The root answers
 * when the tree stands, or with the error that kept it from it.
 */
import {
  Exit,
  isDown,
  isExit,
  isPid,
  isTagged,
  QuorateError,
  tuple,
  type Atom,
  type LocalNode,
  type Pid,
  type Self,
} from '../../runtime/index.ts';
import { DOWN, innerOf, nameAtom, reserveNames, runProcess, tuple2 } from '../../runtime/internal.ts';
import { StartError, Supervisor, type ChildSpec, type SupervisorInit } from '../../supervisors/index.ts';
import { Bucket, type CheckedBucketOptions } from '../bucket/bucket.ts';
import type { BucketContext } from '../bucket/context.ts';
import { lockServerSpec } from '../locks/lock-server.ts';
import { LOCK_BUCKET } from '../locks/messages.ts';
import { LOCK_TIMES, type LockTimes } from '../locks/times.ts';
import { ClusterServer } from '../membership/cluster-server.ts';
import type { CheckedClusterOptions } from '../membership/options.ts';
import { CLUSTER } from '../server/cast.ts';
import { markInternal } from '../server/processes.ts';
import { START_WATCH } from '../server/start-steps.ts';
import type { StorageKind } from '../storage/hard-state.ts';
import { replicaClosed } from '../storage/replica.ts';
import { POLL_MS, settlesInTime } from '../storage/timeout.ts';
import { nodeError } from './error-messages.ts';
import type { Log } from './log-messages.ts';
import { watchStart } from './start-watch.ts';

const CLUSTER_STARTED: Atom = nameAtom('$clusterStarted');
const CLUSTER_FAILED: Atom = nameAtom('$clusterFailed');
const STOP: Atom = nameAtom('$clusterStop');
const STOPPED: Atom = nameAtom('$clusterStopped');
/** Trees are gone in far less; it keeps a program from waiting for ever for what went wrong. */
const STOP_MS = 30_000;
/** How much longer the root is waited for. */
const ROOT_MS = 15_000;

export type BucketSpec = Pick<CheckedBucketOptions, 'bucket' | 'ephemeral'>;

export interface TreeOptions {
  readonly options: CheckedClusterOptions;
  readonly buckets: readonly BucketSpec[];
  readonly storage: StorageKind;
  /** Null: this node keeps no locks. */
  readonly locks: LockTimes | null;
}

/** The root process, when its tree stands. Rejects with what kept it from it, and with `timeout`. */
export async function startClusterRoot(node: LocalNode, tree: TreeOptions, log?: Log): Promise<Pid> {
  const { systemThread, name } = node;
  const answer = await runProcess(node.scheduler, async (self) => {
    const starter = self.pid;
    self.register(START_WATCH);
    const module = new URL('./cluster-tree.js', import.meta.url).href;
    const root =
      systemThread === 0
        ? node.spawn((own) => runClusterRoot(own, starter, tree))
        : await self.spawn(module, 'runClusterRoot', [starter, tree], { thread: systemThread });
    self.monitor(root);
    const given = await watchStart(self, log);
    if (!(given instanceof QuorateError)) return given;
    await giveUp(self, root);
    throw given;
  });
  if (isTagged(answer, CLUSTER_STARTED, 2)) return answer[1] as Pid;
  if (isTagged(answer, CLUSTER_FAILED, 3)) throw new QuorateError(String(answer[1]), String(answer[2]));
  throw nodeError('cluster_service_exited', { node: name });
}

/** The root is given time to release its folder. */
async function giveUp(self: Self, root: Pid): Promise<void> {
  const supervisor = await self.receive(isPid, { timeoutMs: 0, otherwise: null });
  self.exit(supervisor ?? root, Exit.kill);
  await self.receive(isDown(self.monitor(root)), { timeoutMs: ROOT_MS, otherwise: null });
  self.exit(root, Exit.kill);
}

/**
 * Body of the root process. `starter` gets the pid of the supervisor, and at last `{$clusterStarted, Root}` or
 * `{$clusterFailed, Code, Message}`.
 */
export async function runClusterRoot(self: Self, starter: Pid, tree: TreeOptions): Promise<void> {
  self.trapExit(true);
  markInternal(self);
  for (const { bucket } of tree.buckets) reserveNames(bucket); // on this thread too
  let supervisor: Pid;
  try {
    supervisor = await startTree(self, starter, tree);
  } catch (error) {
    await release(self);
    const { code, message } = whyFailed(error);
    self.send(starter, tuple(CLUSTER_FAILED, code, message));
    return;
  }
  self.send(starter, tuple2(CLUSTER_STARTED, self.pid));
  const isEnd = isExit(supervisor);
  const isStop = (message: unknown): message is readonly unknown[] =>
    (isTagged(message, STOP, 2) && isPid(message[1])) || isEnd(message);
  const message = await self.receive(isStop);
  if (!isEnd(message)) await endTree(self, supervisor);
  await release(self);
  if (isEnd(message)) self.exit(message.reason);
  self.send(message[1] as Pid, STOPPED);
}

/** A hanging disk keeps the directory locked, but it must not keep the node from stopping. */
export async function release(self: Self): Promise<void> {
  const { scheduler } = innerOf(self);
  await settlesInTime(replicaClosed(scheduler), scheduler.env);
}

/** Hands this node's vote over if possible. Rejects if the cluster service exits or stops responding. */
export async function leave(self: Self): Promise<void> {
  const service = self.whereis(CLUSTER);
  if (service === undefined) return;
  const id = ClusterServer.sendRequest(
    service,
    { kind: 'request', request: { kind: 'leave' }, timeoutMs: 0 },
    { self },
  );
  while ((await ClusterServer.waitResponse(id, { self, timeoutMs: POLL_MS })) === undefined)
    await ClusterServer.call(service, { kind: 'status' }, { self, timeoutMs: ROOT_MS });
}

/** However it ends, the record is released after it. */
async function endTree(self: Self, supervisor: Pid): Promise<void> {
  try {
    await Supervisor.stop(supervisor, Exit.shutdown, { self, timeoutMs: STOP_MS });
  } catch {
    self.exit(supervisor, Exit.kill);
  }
}

/**
 * Ends the tree and releases the record; resolves when it is done, or takes too long: the node's end is the end of
 * both.
 */
export async function stopClusterRoot(self: Self, root: Pid, log?: Log): Promise<void> {
  await leave(self).catch(() => log?.({ code: 'handoff_skipped' }));
  const ref = self.monitor(root);
  self.send(root, tuple2(STOP, self.pid));
  const isOver = (message: unknown): message is unknown => message === STOPPED || isTagged(message, DOWN, 5);
  await self.receive(isOver, { timeoutMs: STOP_MS + ROOT_MS, otherwise: null });
  self.demonitor(ref, { flush: true });
}

function startTree(self: Self, starter: Pid, { options, storage, buckets, locks }: TreeOptions): Promise<Pid> {
  const { env } = innerOf(self).scheduler;
  // A node without locks is still a member for the locks of other nodes.
  const { takeoverMs } = locks ?? LOCK_TIMES;
  const args = { options, storage, takeoverMs, buckets: buckets.map(({ bucket }) => bucket) };
  const start = (supervisor: Self): Promise<Pid> => {
    markInternal(supervisor);
    supervisor.send(starter, supervisor.pid);
    return ClusterServer.startLink(args, { self: supervisor, name: CLUSTER.name });
  };
  // These buckets stop only with the node, so under `storage: 'memory'` they need not be ephemeral as well.
  const children = buckets.map(({ bucket, ephemeral = false }) => {
    const more = (shared: BucketContext): ChildSpec[] =>
      bucket === LOCK_BUCKET && locks !== null ? [lockServerSpec(shared, locks)] : [];
    return Bucket.childSpec({ bucket, ephemeral, env, more });
  });
  const init: SupervisorInit = {
    strategy: 'oneForOne',
    intensity: 5,
    children: [{ id: CLUSTER.name, start }, ...children],
  };
  return Supervisor.startLink(init, { self });
}

/** What a start failed for: a StartError only says that it did. */
function whyFailed(error: unknown): { readonly code: string; readonly message: string } {
  const why = error instanceof StartError ? (error.cause ?? error) : error;
  const { code, message } = why as { readonly code?: unknown; readonly message?: unknown };
  return { code: typeof code === 'string' ? code : 'start_failed', message: String(message) };
}
