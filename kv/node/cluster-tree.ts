/**
 * The store's process tree on the node's system thread. A root process starts a supervisor for the cluster service and
 * the buckets. After the supervisor has ended, the root waits until the data directory is unlocked.
 */
import {
  Exit,
  isDown,
  isExit,
  isPid,
  isTagged,
  QuorateError,
  type Atom,
  type LocalNode,
  type Pid,
  type Self,
} from '../../runtime/index.ts';
import { DOWN, innerOf, nameAtom, reserveNames, runProcess, tuple2, type PlainError } from '../../runtime/internal.ts';
import { StartError, Supervisor, type SupervisorInit } from '../../supervisors/index.ts';
import { Bucket, type CheckedBucketOptions } from '../bucket/bucket.ts';
import { LOCK_BUCKET } from '../coordination/lock-server/messages.ts';
import { ExternalService, type ExternalOptions } from './instances/service.ts';
import { ClusterServer } from '../membership/cluster-server.ts';
import type { CheckedClusterOptions } from '../membership/options.ts';
import { CLUSTER, START_WATCH } from '../servers/casts.ts';
import { markInternal } from '../servers/processes.ts';
import type { StorageKind } from '../storage/hard-state.ts';
import { replicaClosed } from '../storage/replica.ts';
import { POLL_MS, settlesInTime } from '../storage/timeout.ts';
import { lockServerSpec, type LockSettings } from './coordination.ts';
import { nodeError } from './error-messages.ts';
import type { Log } from './log-messages.ts';
import { watchStart } from './start-watch.ts';

const CLUSTER_STARTED: Atom = nameAtom('$clusterStarted');
const CLUSTER_FAILED: Atom = nameAtom('$clusterFailed');
const STOP: Atom = nameAtom('$clusterStop');
const STOPPED: Atom = nameAtom('$clusterStopped');
/** A tree stops much faster than this. The limit keeps a stuck tree from blocking the application's shutdown. */
const STOP_TIMEOUT_MS = 30_000;
/** How long the root or the cluster service may take to respond. */
const REPLY_TIMEOUT_MS = 15_000;

export type BucketSpec = Pick<CheckedBucketOptions, 'bucket' | 'ephemeral'>;

interface VoterOptions {
  readonly options: CheckedClusterOptions;
  readonly storage: StorageKind;
}

/** The data is either with the voters among the nodes, or in an external backend. */
export type StoreOptions = LockSettings & (VoterOptions | { readonly external: ExternalOptions });

export type TreeOptions = StoreOptions & { readonly buckets: readonly BucketSpec[] };

/** Returns whether the node runs a lock server, which is the case if it runs the bucket `LOCK_BUCKET`. */
export function hasLocks({ buckets }: TreeOptions): boolean {
  return buckets.some(({ bucket }) => bucket === LOCK_BUCKET);
}

/** Resolves to the root process once the tree is running. Rejects with the cause of a failed start, or `timeout`. */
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
    await abandonStart(self, root);
    throw given;
  });
  if (isTagged(answer, CLUSTER_STARTED, 2)) return answer[1] as Pid;
  if (isTagged(answer, CLUSTER_FAILED, 2)) {
    const { code, message, details } = answer[1] as PlainError;
    throw new QuorateError(code, message, { details });
  }
  throw nodeError('cluster_service_exited', { node: name });
}

/** Kills the supervisor first, so that the root has time to wait for the data directory to be unlocked. */
async function abandonStart(self: Self, root: Pid): Promise<void> {
  const supervisor = await self.receive(isPid, { timeoutMs: 0, otherwise: null });
  self.exit(supervisor ?? root, Exit.kill);
  await self.receive(isDown(self.monitor(root)), { timeoutMs: REPLY_TIMEOUT_MS, otherwise: null });
  self.exit(root, Exit.kill);
}

/**
 * The body of the root process. `starter` gets the pid of the supervisor, followed by `{$clusterStarted, Root}` or
 * `{$clusterFailed, Error}`.
 */
export async function runClusterRoot(self: Self, starter: Pid, tree: TreeOptions): Promise<void> {
  self.trapExit(true);
  markInternal(self);
  for (const { bucket } of tree.buckets) reserveNames(bucket); // Reserves the names on the system thread too.
  let supervisor: Pid;
  try {
    supervisor = await startTree(self, starter, tree);
  } catch (error) {
    await untilUnlocked(self);
    self.send(starter, tuple2(CLUSTER_FAILED, toStartFailure(error)));
    return;
  }
  self.send(starter, tuple2(CLUSTER_STARTED, self.pid));
  const isEnd = isExit(supervisor);
  const isStop = (message: unknown): message is readonly unknown[] =>
    (isTagged(message, STOP, 2) && isPid(message[1])) || isEnd(message);
  const message = await self.receive(isStop);
  if (!isEnd(message)) await stopTree(self, supervisor);
  await untilUnlocked(self);
  if (isEnd(message)) self.exit(message.reason);
  self.send(message[1] as Pid, STOPPED);
}

/** A hanging disk keeps the directory locked, but it must not keep the node from stopping. */
export async function untilUnlocked(self: Self): Promise<void> {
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
    await ClusterServer.call(service, { kind: 'status' }, { self, timeoutMs: REPLY_TIMEOUT_MS });
}

async function stopTree(self: Self, supervisor: Pid): Promise<void> {
  try {
    await Supervisor.stop(supervisor, Exit.shutdown, { self, timeoutMs: STOP_TIMEOUT_MS });
  } catch {
    self.exit(supervisor, Exit.kill);
  }
}

/** Hands off, stops the tree and unlocks the data directory. It resolves after a timeout even if the tree is stuck. */
export async function stopClusterRoot(self: Self, root: Pid, log?: Log): Promise<void> {
  await leave(self).catch(() => log?.({ code: 'handoff_skipped' }));
  const ref = self.monitor(root);
  self.send(root, tuple2(STOP, self.pid));
  const isOver = (message: unknown): message is unknown => message === STOPPED || isTagged(message, DOWN, 5);
  await self.receive(isOver, { timeoutMs: STOP_TIMEOUT_MS + REPLY_TIMEOUT_MS, otherwise: null });
  self.demonitor(ref, { flush: true });
}

function startTree(self: Self, starter: Pid, tree: TreeOptions): Promise<Pid> {
  const { env } = innerOf(self).scheduler;
  const args = { ...tree, buckets: tree.buckets.map(({ bucket }) => bucket) };
  const start = (supervisor: Self): Promise<Pid> => {
    markInternal(supervisor);
    supervisor.send(starter, supervisor.pid);
    const named = { self: supervisor, name: CLUSTER.name };
    return 'external' in args ? ExternalService.startLink(args, named) : ClusterServer.startLink(args, named);
  };
  // These buckets stop only with the node, so under `storage: 'memory'` they need not be ephemeral as well.
  const children = tree.buckets.map(({ bucket, ephemeral = false }) => Bucket.childSpec({ bucket, ephemeral, env }));
  if (hasLocks(tree)) children.push(lockServerSpec(tree));
  const init: SupervisorInit = {
    // The lock server cannot outlive the connections of an external backend.
    strategy: 'external' in tree ? 'restForOne' : 'oneForOne',
    intensity: 5,
    children: [{ id: CLUSTER.name, start }, ...children],
  };
  return Supervisor.startLink(init, { self });
}

/** Returns the error for a failed start. A `StartError` only names the child that failed, so its cause is used. */
function toStartFailure(error: unknown): PlainError {
  const why = error instanceof StartError ? (error.cause ?? error) : error;
  const { code, message, details = {} } = why as Partial<PlainError>;
  return { code: typeof code === 'string' ? code : 'start_failed', message: String(message), details };
}
