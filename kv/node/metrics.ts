/** Collects the metrics of a node on demand, as plain data. */
import type { LocalNode, Self, ThreadStats } from '../../runtime/index.ts';
import { innerOf, nameAtom, pidThread, runProcess, tuple2 } from '../../runtime/internal.ts';
import { CallError } from '../../supervisors/index.ts';
import { callServer } from '../../supervisors/server/call.ts';
import { actorMetricsAt } from '../actors/hosting/host.ts';
import { type ActorMetrics } from '../actors/hosting/metrics.ts';
import { runCountsAt, type RunCount } from '../coordination/run-counts.ts';
import type { ProposerMetrics } from '../bucket/proposer/proposer-server.ts';
import type { ClusterStatus } from '../membership/status.ts';
import { proposerName } from '../bucket/names.ts';
import { UNREADY_MS } from './store-manager.ts';

/** The metrics of one bucket on this node. */
export interface BucketMetrics extends ProposerMetrics {
  readonly bucket: string;
}

/** The metrics of the connection to another node. */
export interface PeerMetrics {
  readonly node: string;
  /** The number of bytes that are waiting to be sent to the node. */
  readonly queuedBytes: number;
  /** The round-trip time of a ping during this measurement. Null if there was no reply within one second. */
  readonly roundTripMs: number | null;
}

/** The result of `Quorate.metrics()`. */
export interface Metrics {
  /**
   * The cluster status, or null until the cluster service has first reported it. `hasQuorum` is false while the store
   * is down or unresponsive.
   */
  readonly cluster: ClusterStatus | null;
  /** One entry per thread. A blocked thread is left out, and reports its event loop delay after it has recovered. */
  readonly threads: readonly ThreadStats[];
  /** One entry per connected node. */
  readonly peers: readonly PeerMetrics[];
  /** One entry per bucket that runs on this node. A bucket that does not answer is left out. */
  readonly buckets: readonly BucketMetrics[];
  /** One entry per actor type that the application's thread hosts. */
  readonly actors: readonly ActorMetrics[];
  /** The methods of actors and the cron jobs that have run on the application's thread. */
  readonly runs: readonly RunCount[];
}

/**
 * A consumer of metrics. Each gets the longest event loop delay since its own previous reading, regardless of the
 * other.
 */
export type Reader = 'scraper' | 'page';

export class Meter {
  readonly #node: LocalNode;
  readonly #unreportedDelayMs: Record<Reader, number[]> = { scraper: [], page: [] };

  constructor(node: LocalNode) {
    this.#node = node;
  }

  async threads(): Promise<readonly ThreadStats[]> {
    const threads = await this.#node.stats();
    for (const unreportedDelayMs of Object.values(this.#unreportedDelayMs))
      for (const { thread, loopDelayMs } of threads)
        unreportedDelayMs[thread] = Math.max(unreportedDelayMs[thread] ?? 0, loopDelayMs);
    return threads;
  }

  async measure(reader: Reader, names: readonly string[]): Promise<Omit<Metrics, 'cluster'>> {
    const { scheduler } = this.#node;
    const measuring = [...new Set(names)].map((bucket) => this.#measureBucket(bucket));
    const [buckets, stats] = await Promise.all([Promise.all(measuring), this.threads()]);
    const threads = stats.map((one) => {
      const loopDelayMs = this.#unreportedDelayMs[reader][one.thread] ?? 0;
      this.#unreportedDelayMs[reader][one.thread] = 0;
      return { ...one, loopDelayMs };
    });
    const queued = threads.flatMap(({ queuedBytes }) => Object.entries(queuedBytes));
    const peers = queued.map(([name, bytes]) => runProcess(scheduler, (self) => peerMetrics(self, name, bytes)));
    return {
      threads,
      peers: await Promise.all(peers),
      buckets: buckets.filter((one) => one !== null),
      actors: actorMetricsAt(scheduler),
      runs: runCountsAt(scheduler),
    };
  }

  /** Resolves to null if the bucket does not run here or does not answer. */
  async #measureBucket(bucket: string): Promise<BucketMetrics | null> {
    const node = this.#node;
    const proposer = node.whereis(proposerName(bucket));
    // The application may have started the bucket on a thread that is now blocked. A scrape must not wait for it.
    if (proposer === undefined || node.silentMs(pidThread(proposer)) >= UNREADY_MS) return null;
    return runProcess(node.scheduler, (self) => callServer(self, proposer, { kind: 'metrics' })).then(
      (own) => ({ bucket, ...(own as ProposerMetrics) }),
      () => null,
    );
  }
}

const PING_MS = 1000;
const IS_AUTH = nameAtom('is_auth');

/** Measures the round trip with the request of `net_adm:ping`, which Erlang nodes answer too. */
async function peerMetrics(self: Self, node: string, queuedBytes: number): Promise<PeerMetrics> {
  const { env } = innerOf(self).scheduler;
  const sinceMs = env.now();
  try {
    await callServer(self, tuple2(nameAtom('net_kernel'), nameAtom(node)), tuple2(IS_AUTH, self.nodeAtom), PING_MS);
  } catch (error) {
    if (!(error instanceof CallError)) throw error;
    return { node, queuedBytes, roundTripMs: null };
  }
  return { node, queuedBytes, roundTripMs: env.now() - sinceMs };
}
