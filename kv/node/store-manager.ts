/**
 * Keeps the store of a node running, from the thread that started the node. If the system thread dies, the store's tree
 * is started again on its replacement, as after a restart of the application. A tree that exits by itself stays down.
 */
import {
  distChannel,
  Exit,
  hasCode,
  isDown,
  type DistReport,
  type LocalNode,
  type Pid,
  type Self,
} from '../../runtime/index.ts';
import {
  explainReason,
  mayBeThreadEnd,
  realEnv,
  repeat,
  runProcess,
  sleep,
  subscribe,
  type EventOf,
} from '../../runtime/internal.ts';
import { EXTERNAL_MODE } from '../bucket/external.ts';
import type { ClusterStatus } from '../membership/status.ts';
import { standInName } from '../bucket/names.ts';
import { STOPPING } from '../servers/casts.ts';
import { markInternal } from '../servers/processes.ts';
import { leave, startClusterRoot, stopClusterRoot, type TreeOptions } from './cluster-tree.ts';
import { drainLocks } from './coordination.ts';
import { healthReason, type Blocked, type HealthReason, type Log, type StoreFailureFields } from './log-messages.ts';

const RETRY_MS = 1000;
/** The node is not ready once its system thread has been unresponsive for this long. */
export const UNREADY_MS = 2000;
/** After this long the thread is unlikely to recover, so the node is not live either. */
const DEAD_MS = 30_000;
/** During shutdown an unresponsive thread is killed sooner, because orchestrators allow about 30 s in total. */
const STOP_STUCK_MS = 10_000;

export class StoreManager {
  /** Why the store is down; null while it runs, and before its first start. */
  #ended: HealthReason | null = null;
  readonly #node: LocalNode;
  readonly #tree: TreeOptions;
  readonly #log: Log;
  /** While these placeholders live, callers and watchers wait for a bucket instead of treating it as stopped. */
  #standIns: Pid[] = [];
  #root: Pid | null = null;
  /** Restarts run in sequence, because a start whose thread is lost may still succeed on the next thread. */
  #starts: Promise<void> = Promise.resolve();
  #unsubscribe: (() => void) | null = null;
  #threadsLost = 0;
  /** A restart is in progress and has not failed. Restarting the application would not be faster. */
  #isRestarting = false;
  /** No other node has ever been part of the cluster. */
  #wasAlone = true;
  #isStopping = false;
  #isStopped = false;
  /** The process that was last reported to block the system thread. */
  #blockedBy: Pid | undefined;

  constructor(node: LocalNode, tree: TreeOptions, log: Log) {
    this.#node = node;
    this.#tree = tree;
    this.#log = log;
    node.afterStop(() => void (this.#isStopped = true));
  }

  async start(): Promise<void> {
    const node = this.#node;
    const names = this.#tree.buckets.map(({ bucket }) => standInName(bucket));
    if (node.systemThread !== 0) this.#standIns = names.map((name) => node.spawn(standIn, { name }));
    if ('external' in this.#tree) node.spawn(standIn, { name: EXTERNAL_MODE });
    await this.#startRoot(this.#tree);
    if (node.systemThread !== 0) this.#unsubscribe = subscribe(distChannel, this.#onDist);
    node.on('thread', (thread, what) => {
      if (thread !== node.systemThread) return;
      this.#blockedBy = undefined;
      if (what === 'lost') this.#threadsLost += 1;
      else this.#starts = this.#starts.then(() => this.#restart());
    });
    node.on('longSchedule', ({ thread, pid }) => {
      if (thread === node.systemThread) this.#blockedBy = pid;
    });
  }

  /** Updates the health reason when the system thread cannot restart. The runtime has already logged the failure. */
  readonly #onDist = ({ node, code, detail }: DistReport): void => {
    const isRestartFailure = code === 'thread_restart_failed' || code === 'network_restart_failed';
    if (node === this.#node.name && isRestartFailure && this.#ended !== null)
      this.#ended = healthReason({ code: 'store_thread_down', detail: String(detail) });
  };

  /** Why the store has stopped answering, or null. */
  get failure(): HealthReason | null {
    const blocked = this.#stuckFor(UNREADY_MS);
    return this.#ended ?? (blocked && healthReason({ code: 'store_thread_blocked', ...blocked }));
  }

  get isLive(): boolean {
    return !this.#isStopped && (this.#ended === null || this.#isRestarting) && this.#stuckFor(DEAD_MS) === null;
  }

  #stuckFor(ms: number): Blocked | null {
    const thread = this.#node.systemThread;
    return this.#node.silentMs(thread) < ms ? null : { thread, blockedBy: this.#blockedBy?.toString() ?? null };
  }

  onStatus({ members, nonVoters, clusterSize, waits }: ClusterStatus): void {
    if (this.#isRestarting && this.#ended !== null) this.#ended = healthReason({ code: 'store_restarting', waits });
    this.#wasAlone &&= clusterSize === 1 && [...members, ...nonVoters].every((name) => name === this.#node.name);
  }

  /** Reports the exit of a part of the store. */
  watch(part: Pid): void {
    const isRoot = part === this.#root;
    this.#node.spawn(async (self) => {
      markInternal(self);
      const { reason } = await self.receive(isDown(self.monitor(part)));
      const isRestartable = isRoot && mayBeThreadEnd(reason) && this.#node.systemThread !== 0;
      if (isRoot && !isRestartable) for (const pid of this.#standIns) self.exit(pid, Exit.kill);
      this.#reportFailure({ code: 'store_exited', reason: explainReason(reason).text, willRestart: isRestartable });
    });
  }

  /** Calls `onOnlyLocksLeft` if the store has to keep running for locks that are in use. */
  async stop(onOnlyLocksLeft: () => void): Promise<void> {
    this.#isStopping = true;
    this.#unsubscribe?.();
    const root = this.#root;
    if (root === null || this.#isStopped) return;
    if (!this.#node.isStopping) this.#node.spawn(standIn, { name: STOPPING });
    const watchdog = repeat(RETRY_MS, () => this.#killIfStuck());
    try {
      await drainLocks(this.#node.scheduler, async () => {
        // The OS process may exit as soon as it is told, so the vote is handed over first.
        await runProcess(this.#node.scheduler, leave).catch(() => this.#log({ code: 'handoff_skipped' }));
        onOnlyLocksLeft();
      });
      await runProcess(this.#node.scheduler, (self) => stopClusterRoot(self, root, this.#log));
    } catch (error) {
      // The processes behind these calls are killed if the node is stopped meanwhile, which is not an error.
      if (!this.#node.isStopping) throw error;
    } finally {
      watchdog.cancel();
    }
  }

  /** Kills the system thread if it is unresponsive, which ends every wait for its processes. */
  #killIfStuck(): void {
    const stuck = this.#stuckFor(STOP_STUCK_MS);
    if (stuck === null) return;
    this.#log({ code: 'store_thread_killed', ...stuck });
    this.#node.killThread(this.#node.systemThread);
  }

  async #startRoot(tree: TreeOptions): Promise<void> {
    this.#root = await startClusterRoot(this.#node, tree, this.#log);
    this.#ended = null;
    this.watch(this.#root);
  }

  /**
   * Returns the options for a restart. Without a data directory the hard state was lost with the thread, and
   * bootstrapping again would split the cluster.
   */
  #treeForRestart(): TreeOptions {
    const tree = this.#tree;
    if ('external' in tree || tree.options.dataDir !== null || this.#wasAlone) return tree;
    return { ...tree, options: { ...tree.options, mayBootstrap: false } };
  }

  async #restart(): Promise<void> {
    const node = this.#node;
    this.#isRestarting = true;
    let needsNewThread = false;
    for (const lost = this.#threadsLost; lost === this.#threadsLost && !this.#isStopping && !node.isStopping;) {
      if (this.#root !== null && node.isAlive(this.#root)) return;
      if (needsNewThread) return node.killThread(node.systemThread);
      try {
        return await this.#startRoot(this.#treeForRestart());
      } catch (error) {
        this.#reportFailure({ code: 'store_restart_failed', detail: (error as Error).message });
        // Node.js never retries a module that failed to load in a thread, for example for lack of file descriptors.
        needsNewThread = hasCode(error, 'module_failed');
      }
      await sleep(realEnv, RETRY_MS, true);
    }
  }

  #reportFailure(event: EventOf<StoreFailureFields>): void {
    if (this.#isStopping) return;
    const reason = healthReason(event);
    // File names, which follow in parentheses, differ from one attempt to the next.
    if (reason.message.split('(')[0] !== this.#ended?.message.split('(')[0]) this.#log(event);
    this.#ended = reason;
    this.#isRestarting = false;
  }
}

export function standIn(self: Self): Promise<unknown> {
  markInternal(self);
  return self.receive(() => false);
}
