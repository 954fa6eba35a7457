/** Figures of a node, as plain data. Nothing is counted for them while nobody asks. */
import type { LocalNode, Self, ThreadStats } from '../../runtime/index.ts';
import { innerOf, nameAtom, pidThread, runProcess, tuple2 } from '../../runtime/internal.ts';
import { CallError } from '../../supervisors/index.ts';
import { callServer } from '../../supervisors/server/call.ts';
import type { ProposerMetrics } from '../bucket/proposer/proposer-server.ts';
import type { ClusterStatus } from '../membership/status.ts';
import { proposerName } from '../common/bucket-names.ts';
import { UNREADY_MS } from './store-keeper.ts';

export interface BucketMetrics extends ProposerMetrics {
  readonly bucket: string;
}

/** Of a node that is connected. */
export interface PeerMetrics {
  readonly node: string;
  /** What waits to be sent to it. */
  readonly queuedBytes: number;
  /** How long it took to answer just now; null: longer than a second. */
  readonly roundTripMs: number | null;
}

export interface Metrics {
  /**
   * Null until the cluster's part of this node has said how it is. No quorum while that is stopped or stuck.
   */
  readonly cluster: ClusterStatus | null;
  /** One that stands still is missing, and tells of its delay afterwards. */
  readonly threads: readonly ThreadStats[];
  readonly peers: readonly PeerMetrics[];
  /** Of what is running: a bucket that does not answer is missing. */
  readonly buckets: readonly BucketMetrics[];
}

/** Each is told the longest delays since he asked last, whoever has asked meanwhile. */
export type Reader = 'scraper' | 'page';

export class Meter {
  readonly #node: LocalNode;
  readonly #untoldMs: Record<Reader, number[]> = { scraper: [], page: [] };

  constructor(node: LocalNode) {
    this.#node = node;
  }

  async threads(): Promise<readonly ThreadStats[]> {
    const threads = await this.#node.stats();
    for (const untoldMs of Object.values(this.#untoldMs))
      for (const { thread, loopDelayMs } of threads) untoldMs[thread] = Math.max(untoldMs[thread] ?? 0, loopDelayMs);
    return threads;
  }

  async measure(reader: Reader, names: readonly string[]): Promise<Omit<Metrics, 'cluster'>> {
    const { scheduler } = this.#node;
    const buckets = Promise.all([...new Set(names)].map((bucket) => this.#measureBucket(bucket)));
    const threads = (await this.threads()).map((one) => {
      const loopDelayMs = this.#untoldMs[reader][one.thread] ?? 0;
      this.#untoldMs[reader][one.thread] = 0;
      return { ...one, loopDelayMs };
    });
    const queued = threads.flatMap(({ queuedBytes }) => Object.entries(queuedBytes));
    const peers = queued.map(([name, bytes]) => runProcess(scheduler, (self) => peerMetrics(self, name, bytes)));
    return { threads, peers: await Promise.all(peers), buckets: (await buckets).filter((one) => one !== null) };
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

/** Asks what every node answers, also one of Erlang. */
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
