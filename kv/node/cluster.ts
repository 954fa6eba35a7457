/** The cluster service of a node: its size, what it waits for, and when it has a quorum. */
import type { EventEmitter } from 'eventemitter3';
import { Exit, isTagged, QuorateError, realEnv, type Pid, type Self } from '../../runtime/index.ts';
import { nodeError, nodeStoreError } from './error-messages.ts';
import {
  assertKnown,
  DOWN,
  GEN_CAST,
  invalidArgument,
  invalidType,
  isCleanExit,
  logLine,
  onAbort,
  runProcess,
  silenceMsOf,
  stderrLogger,
  tellListeners,
  withScheduler,
  writeLog,
  type LogLine,
} from '../../runtime/internal.ts';
import { CallError, type ChildSpec } from '../../supervisors/index.ts';
import { clusterChild, openStorage } from './cluster-tree.ts';
import type { ClusterNews } from '../cluster/calls.ts';
import { createKept } from '../cluster/cluster-args.ts';
import { ClusterServer } from '../membership/cluster-server.ts';
import { isId } from '../cluster/messages/system-shape.ts';
import {
  checkClusterOptions,
  isDialable,
  type CheckedClusterOptions,
  type ClusterOptions,
} from '../membership/options.ts';
import { randomId } from '../server/random-id.ts';
import type { RecordStorage } from '../cluster/record/record-storage.ts';
import type { Request } from '../cluster/state.ts';
import type { ClusterStatus } from '../membership/status.ts';
import { aborted } from '../errors.ts';
import { VOTERS_MAX } from '../paxos/quorum.ts';
import { CLUSTER } from '../server/cast.ts';
import { asListener } from '../server/as-listener.ts';
import { markInternal } from '../server/processes.ts';
import { healthReason, NODE_LOG, type Log } from './log-messages.ts';

/** How long a request of an operator is worked on, and how long its answer may be on the way. */
const REQUEST_MS = 60_000;
const ANSWER_MS = 5000;

export interface RequestOptions {
  /** Default 60 s. */
  readonly timeoutMs?: number;
  /** Rejects with `aborted`; steps that were taken stay. */
  readonly signal?: AbortSignal;
}

export interface ClusterEvents {
  /** The quorum or the number of connected members changed. It may be there before you listen: read `status` too. */
  quorum: [status: ClusterStatus];
  status: [status: ClusterStatus];
  /**
   * A bucket began anew, or goes on with what some of its members hold: values may be lost. The log says which. Also
   * at the first start of a bucket after a reset by force: the members that were given up may have had it.
   */
  dataLost: [bucket: string];
  /** The lines of the store, as a `logger` function receives them. */
  log: LogLine;
}

export const CLUSTER_EVENTS: Record<keyof ClusterEvents, true> = {
  quorum: true,
  status: true,
  dataLost: true,
  log: true,
};

/** Follows the cluster's process of this node for as long as `self` lives, and emits what it says. */
export async function followCluster(self: Self, events: EventEmitter<ClusterEvents>): Promise<never> {
  markInternal(self);
  let last: ClusterStatus | null = null;
  const onStatus = (status: ClusterStatus): void => {
    const isNew = last === null || last.hasQuorum !== status.hasQuorum || last.connected !== status.connected;
    last = status;
    asListener(() => tellListeners(events, 'status', status));
    if (isNew) asListener(() => tellListeners(events, 'quorum', status));
  };
  for (;;) {
    const server = self.whereis(CLUSTER);
    if (server === undefined) {
      await self.receive({ timeoutMs: 50, otherwise: null });
      continue;
    }
    const ref = self.monitor(server);
    const status = await watchCluster(self, server);
    if (status !== null) onStatus(status);
    while (status !== null) {
      const message = await self.receive();
      if (isTagged(message, GEN_CAST, 2))
        asListener(() => emitNews(self.node, events, message[1] as ClusterNews, onStatus));
      else if (isTagged(message, DOWN, 5)) {
        // as with its thread: this node is in no quorum until the next one says so
        const waits = [healthReason({ code: 'store_down' }).message];
        if (!isCleanExit(message[4])) onStatus({ ...(last ?? status), hasQuorum: false, connected: 1, waits });
        break;
      }
    }
    self.demonitor(ref, { flush: true });
  }
}

/** Null when it has ended, or is too busy to answer: then it is asked again. */
async function watchCluster(self: Self, server: Pid): Promise<ClusterStatus | null> {
  try {
    return await ClusterServer.call(server, { kind: 'watchCluster', pid: self.pid }, { self });
  } catch (error) {
    if (error instanceof CallError) return null;
    throw error;
  }
}

function emitNews(
  node: string,
  events: EventEmitter<ClusterEvents>,
  news: ClusterNews,
  onStatus: (s: ClusterStatus) => void,
): void {
  switch (news.kind) {
    case 'status':
      return onStatus(news.status);
    case 'dataLost':
      return tellListeners(events, 'dataLost', news.bucket);
    case 'log':
      return tellListeners(events, 'log', ...logLine(NODE_LOG, node, news.event));
  }
}

async function status(): Promise<ClusterStatus> {
  return saidSo((self) => ClusterServer.call(CLUSTER, { kind: 'status' }, { self }));
}

async function request(wanted: Request, options: RequestOptions = {}): Promise<void> {
  assertKnown(options, { timeoutMs: true, signal: true }, 'Cluster');
  const { timeoutMs = REQUEST_MS, signal } = options;
  if (signal?.aborted === true) throw aborted('not-applied');
  if (!Number.isFinite(timeoutMs) || timeoutMs < 0) {
    throw invalidArgument('Cluster', 'timeoutMs', 'a number >= 0', timeoutMs);
  }
  const token = randomId(realEnv);
  const call = { kind: 'request', request: wanted, timeoutMs, token } as const;
  const asked = saidSo((self) => ClusterServer.call(CLUSTER, call, { self, timeoutMs: timeoutMs + ANSWER_MS }));
  let unlisten: () => void = () => undefined;
  const isAborted = new Promise<null>((resolve) => (unlisten = onAbort(signal, () => resolve(null))));
  const answer = await Promise.race([asked, isAborted]).finally(unlisten);
  if (answer === null) {
    // the signal may be that of a caller who has ended, and can send nothing
    await saidSo(async (self) => ClusterServer.cast(CLUSTER, { kind: 'withdraw', token }, { self })).catch(
      () => undefined,
    );
    throw aborted('unknown');
  }
  if (!answer.ok) throw new QuorateError(answer.code, answer.message);
}

/** Asks from a process of its own: the caller may be one that waits for something else. */
async function saidSo<T>(ask: (self: Self) => Promise<T>): Promise<T> {
  try {
    return await withScheduler((at) => runProcess(at, ask));
  } catch (error) {
    if (!(error instanceof CallError) || error.code === 'timeout') throw error;
    if (error.code !== 'noproc') {
      const condition = error.why === Exit.shutdown ? 'stopped_during_request' : 'service_exited_during_request';
      throw nodeStoreError(condition, 'unknown', {}, error);
    }
    throw nodeError('no_cluster', {});
  }
}

/** @throws `badarg` */
function checkNames(operation: string, argument: string, names: unknown): void {
  if (Array.isArray(names) && names.length > VOTERS_MAX)
    throw nodeError('too_many_members', { operation, argument, count: names.length, limit: VOTERS_MAX });
  if (Array.isArray(names) && names.every(isDialable)) return;
  throw invalidArgument(operation, argument, "node names such as 'n1@127.0.0.1'", names);
}

/** @throws `badarg` */
function checkResize(clusterSize: number): void {
  if (Number.isInteger(clusterSize) && clusterSize >= 1 && clusterSize <= VOTERS_MAX) return;
  throw invalidArgument('resizeCluster', 'size', `a whole number from 1 to ${VOTERS_MAX}`, clusterSize);
}

export const Cluster: {
  /**
   * The configured size: the number of seats, not the number of nodes that are connected.
   *
   * ```ts
   * const seats = await Cluster.clusterSize();
   * ```
   */
  clusterSize(): Promise<number>;
  /**
   * Changes the number of seats, one agreed step at a time; every bucket of this node follows each step before the
   * next. To grow: resize, then start the new node (a cluster of one needs the second node first). To shrink: resize,
   * and stop a member while that waits; then no client gets its seat. A vacant seat goes first, then a member that is
   * not connected. Of two members the one that is asked stays, and both must run. Resolves when cluster and buckets
   * have that size, and every connected member votes. Rejects with `badarg`, `no_cluster`, `resize_conflict` when
   * another resize went the other way, `timeout` (after 60 s, or `timeoutMs`) saying what is awaited, `stopped` when
   * the node or its cluster service ends meanwhile: steps that were taken stay.
   *
   * ```ts
   * await Cluster.resizeCluster(5);
   * ```
   */
  resizeCluster(clusterSize: number, options?: RequestOptions): Promise<void>;
  /**
   * Gives the seat of `leaving` to `joining`, a connected node without a seat: it merges what was decided before it
   * votes, in the cluster and in every bucket, and the promise resolves when it does. `leaving` may be up, and is a
   * client from then on, or be gone for good. If `leaving` is a founder that never took its seat, a vacant one is given
   * away. Rejects as `resizeCluster`, with `member_already` when `joining` has a seat, `no_member` when `leaving` has
   * none; but where both hold, it counts as done, so that it can be asked again. `no_member` also when `joining` loses
   * the seat before it votes.
   *
   * ```ts
   * await Cluster.replaceMember('n3@old.example', 'n4@new.example');
   * ```
   */
  replaceMember(leaving: string, joining: string, options?: RequestOptions): Promise<void>;
  /**
   * The last resort when too many members are lost: goes on with what `members`, all connected to this node, still
   * hold. Values may be lost, or be back. `cluster` is the cluster's id as `status()` shows it, to be typed in. Whoever
   * else comes back joins as a new member. The reset is logged, and stays in the cluster's configurations for ever
   * (`status().resets`). Never use it while the other members may be alive elsewhere. It waits for the takeover time
   * first, so that holders of locks on nodes that are cut off have stopped. Rejects with `wrong_cluster`,
   * `not_connected`, `badarg`, `no_cluster`, and with `state_unusable` when the boot record cannot be saved. It may
   * count all the same if the node is killed while that disk hangs: let it run until it has saved again.
   *
   * ```ts
   * await Cluster.forceReset({ cluster: '5f2c9a1e77d04b36', members: ['n1@127.0.0.1'] });
   * ```
   */
  forceReset(reset: { readonly cluster: string; readonly members: readonly string[] }): Promise<void>;
  /**
   * How this node sees the cluster, and in words what is awaited and would help. Rejects with `no_cluster` when the
   * service does not run.
   *
   * ```ts
   * const { hasQuorum, waits } = await Cluster.status();
   * ```
   */
  status(): Promise<ClusterStatus>;
  /**
   * The service as a child of a supervisor, for nodes that were not started by `startQuorate`. Exactly one per node.
   * The node's buckets are on disk, unless they are `ephemeral` or `dataDir` is null.
   *
   * ```ts
   * await Supervisor.startLink({ children: [Cluster.childSpec({ clusterSize: 3 })] });
   * ```
   */
  childSpec(options?: ClusterOptions): ChildSpec;
} = {
  clusterSize: async () => (await status()).clusterSize,
  async resizeCluster(clusterSize, options) {
    checkResize(clusterSize);
    await request({ kind: 'resize', clusterSize }, options);
  },
  async replaceMember(leaving, joining, options) {
    checkNames('replaceMember', 'leaving and joining', [leaving, joining]);
    await request({ kind: 'replaceMember', leaving, joining }, options);
  },
  async forceReset(reset) {
    const { cluster, members } = Object(reset) as typeof reset;
    if (!isId(cluster)) throw invalidArgument('forceReset', 'cluster', 'the id that status() shows', cluster);
    checkNames('forceReset', 'members', members);
    await request({ kind: 'force', cluster, members });
  },
  status,
  childSpec(options = {}) {
    const kept = createKept();
    /** One for all starts of the child by its supervisor. */
    let opened: RecordStorage | null = null;
    const openOnce = async (self: Self, checked: CheckedClusterOptions): Promise<RecordStorage> => {
      if (opened !== null) return opened;
      const storage = await openStorage(self, checked);
      opened = storage;
      self.signal.addEventListener('abort', () => {
        opened = null;
        void storage.release();
      });
      return storage;
    };
    return {
      id: CLUSTER.name,
      start: async (self, ...extra) => {
        const checked = checkClusterOptions(self.node, options);
        const storage = await openOnce(self, checked);
        const log: Log = (event) => writeLog(stderrLogger(), logLine(NODE_LOG, self.node, event));
        // a process does not see the options of its node: the longer of the defaults
        const silenceMs = silenceMsOf({ threads: 0 });
        const args = { options: checked, silenceMs, storage, env: realEnv, log, ...kept };
        const { start } = clusterChild({ ...args, keepsByDefault: storage.folder !== null });
        if (typeof start !== 'function') throw invalidType('Cluster.childSpec', 'start', 'a function', start);
        return start(self, ...extra);
      },
    };
  },
};
