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
  realEnv,
  tuple,
  type Atom,
  type Env,
  type LocalNode,
  type Pid,
  type Self,
} from '../../runtime/index.ts';
import { nodeError } from './error-messages.ts';
import { DOWN, innerOf, nameAtom, reserveNames, runProcess, tuple2 } from '../../runtime/internal.ts';
import { StartError, Supervisor, type ChildSpec, type SupervisorInit } from '../../supervisors/index.ts';
import { Bucket, type CheckedBucketOptions } from '../bucket/bucket.ts';
import { waitForLog } from '../bucket/disk/log-server.ts';
import type { BucketStorage } from '../bucket/context.ts';
import { leave } from '../bucket/seat-server.ts';
import { createKept, type ClusterArgs } from '../cluster/cluster-args.ts';
import { ClusterServer } from '../membership/cluster-server.ts';
import type { CheckedClusterOptions } from '../membership/options.ts';
import { openRecordFile } from '../cluster/record/record-file.ts';
import { createMemoryStorage, type RecordStorage } from '../cluster/record/record-storage.ts';
import { endsInTime } from '../cluster/record/hang.ts';
import { defaultDataDir } from '../storage/default-directory.ts';
import { CLUSTER } from '../server/cast.ts';
import { lockServerSpec } from '../locks/lock-server.ts';
import { LOCK_BUCKET } from '../locks/messages.ts';
import { LOCK_TIMES, type LockTimes } from '../locks/times.ts';
import { START_WATCH, tellStep } from '../server/start-steps.ts';
import { DEFAULT_BUCKET } from '../operations/kv-options.ts';
import { watchStart } from './start-watch.ts';
import { markInternal } from '../server/processes.ts';
import type { Log } from './log-messages.ts';

const CLUSTER_STARTED: Atom = nameAtom('$clusterStarted');
const CLUSTER_FAILED: Atom = nameAtom('$clusterFailed');
const STOP: Atom = nameAtom('$clusterStop');
const STOPPED: Atom = nameAtom('$clusterStopped');
/** Trees are gone in far less; it keeps a program from waiting for ever for what went wrong. */
const STOP_MS = 30_000;
/** What is not settled by then is at the next start. */
const LOG_MS = 5000;
/** How much longer the root is waited for. */
const ROOT_MS = 15_000;

export type BucketSpec = Pick<CheckedBucketOptions, 'bucket' | 'ephemeral'>;

export interface TreeOptions {
  readonly options: CheckedClusterOptions;
  readonly buckets: readonly BucketSpec[];
  /** The default for buckets that are started later. */
  readonly storage?: BucketStorage | undefined;
  /** Null: this node keeps no locks. */
  readonly locks: LockTimes | null;
  readonly silenceMs?: number;
  /** Of the data directory, where who starts the tree has taken that. */
  readonly lockName?: string | undefined;
}

export interface LocalParts {
  readonly env?: Env | undefined;
  readonly storage?: RecordStorage | undefined;
}

/** The root process, when its tree stands. Rejects with what kept it from it, and with `timeout`. */
export async function startClusterRoot(
  node: LocalNode,
  tree: TreeOptions,
  parts: LocalParts = {},
  log?: Log,
): Promise<Pid> {
  const { systemThread, name } = node;
  const answer = await runProcess(node.scheduler, async (self) => {
    const starter = self.pid;
    self.register(START_WATCH);
    const module = new URL('./cluster-tree.js', import.meta.url).href;
    const root =
      systemThread === 0
        ? node.spawn((own) => runClusterRoot(own, starter, tree, parts))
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
export async function runClusterRoot(
  self: Self,
  starter: Pid,
  tree: TreeOptions,
  parts: LocalParts = {},
): Promise<void> {
  self.trapExit(true);
  markInternal(self);
  for (const { bucket } of tree.buckets) reserveNames(bucket); // on this thread too
  const { env = realEnv } = parts;
  let storage: RecordStorage | null = null;
  let supervisor: Pid;
  try {
    storage = parts.storage ?? (await openStorage(self, tree.options, tree.lockName));
    supervisor = await startTree(self, starter, tree, storage, env);
  } catch (error) {
    await release(self, storage, env);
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
  await release(self, storage, env);
  if (isEnd(message)) self.exit(message.reason);
  self.send(message[1] as Pid, STOPPED);
}

/** A disk that hangs keeps the folder; it must not keep the node's connections, and its seat with them. */
async function release(self: Self, storage: RecordStorage | null, env: Env): Promise<void> {
  await waitForLog(self, LOG_MS);
  if (storage !== null) await endsInTime(storage.release(), env, 1);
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
  await leave(self, null).catch(() => log?.({ code: 'handoff_skipped' }));
  const ref = self.monitor(root);
  self.send(root, tuple2(STOP, self.pid));
  const isOver = (message: unknown): message is unknown => message === STOPPED || isTagged(message, DOWN, 5);
  await self.receive(isOver, { timeoutMs: STOP_MS + ROOT_MS, otherwise: null });
  self.demonitor(ref, { flush: true });
}

export async function openStorage(
  self: Self,
  { dataDir }: CheckedClusterOptions,
  lockName?: string,
): Promise<RecordStorage> {
  if (dataDir === null) return createMemoryStorage();
  return openRecordFile(dataDir ?? defaultDataDir(self.node), lockName);
}

function startTree(self: Self, starter: Pid, tree: TreeOptions, storage: RecordStorage, env: Env): Promise<Pid> {
  const { options, locks, silenceMs } = tree;
  // one that keeps no locks itself is a member for those of others
  const ofLocks = { bucket: LOCK_BUCKET, takeoverMs: (locks ?? LOCK_TIMES).takeoverMs };
  // its log lines go to those who watch the cluster
  const args = { options, locks: ofLocks, silenceMs, storage, env, log: () => undefined, ...createKept() };
  const ofBuckets = { buckets: tree.buckets.map(({ bucket }) => bucket), keepsByDefault: tree.storage === 'disk' };
  const cluster = clusterChild({ ...args, ...ofBuckets }, (own) => {
    markInternal(own);
    own.send(starter, own.pid);
    tellStep(innerOf(own).scheduler, `the boot record in ${storage.place}`);
  });
  const buckets = tree.buckets
    .toSorted(inOrderOfStart)
    .map((spec) =>
      spec.bucket === LOCK_BUCKET && locks !== null
        ? Bucket.childSpec({ ...spec, env, more: (shared) => [lockServerSpec(shared, locks)] })
        : Bucket.childSpec({ ...spec, env }),
    );
  const init: SupervisorInit = { strategy: 'oneForOne', intensity: 5, children: [cluster, ...buckets] };
  return Supervisor.startLink(init, { self });
}

/** The same on all nodes: a damaged bucket waits for others to start it, and they must not wait for a later one. */
function inOrderOfStart(a: BucketSpec, b: BucketSpec): number {
  const rank = ({ bucket }: BucketSpec): number => [LOCK_BUCKET, DEFAULT_BUCKET].indexOf(bucket);
  return rank(b) - rank(a) || (a.bucket < b.bucket ? -1 : 1);
}

/** `prepare` is called with the supervisor. */
export function clusterChild(args: ClusterArgs, prepare?: (self: Self) => void): ChildSpec {
  const start = (self: Self): Promise<Pid> => {
    prepare?.(self);
    return ClusterServer.startLink(args, { self, name: CLUSTER.name });
  };
  return { id: CLUSTER.name, start };
}

/** What a start failed for: a StartError only says that it did. */
function whyFailed(error: unknown): { readonly code: string; readonly message: string } {
  const why = error instanceof StartError ? (error.cause ?? error) : error;
  const { code, message } = why as { readonly code?: unknown; readonly message?: unknown };
  return { code: typeof code === 'string' ? code : 'start_failed', message: String(message) };
}
