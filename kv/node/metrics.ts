/** Figures of a node, as plain data. Nothing is counted for them while nobody asks. */
import type { Self, ThreadStats } from '../../runtime/index.ts';
import { innerOf } from '../../runtime/process/inner.ts';
import { nameAtom } from '../../runtime/term/atom.ts';
import { tuple2 } from '../../runtime/term/tuple.ts';
import { CallError, callServer } from '../../supervisors/index.ts';
import type { PartitionMetrics } from '../bucket/proposer/proposer-server.ts';
import type { ClusterStatus } from '../cluster/status.ts';
import { proposerName } from '../cluster/messages/view.ts';
import type { NodeBucket } from './quorate-options.ts';

export interface BucketMetrics extends PartitionMetrics {
  readonly bucket: string;
  readonly partition: number;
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
  /** Null until the cluster's part of this node has said how it is. */
  readonly cluster: ClusterStatus | null;
  readonly threads: readonly ThreadStats[];
  readonly peers: readonly PeerMetrics[];
  /** Of what is running: a bucket that does not answer is missing. */
  readonly buckets: readonly BucketMetrics[];
}

/** A partition that is being started again is left out. */
export async function bucketMetrics(self: Self, specs: readonly NodeBucket[]): Promise<readonly BucketMetrics[]> {
  const all: BucketMetrics[] = [];
  for (const { bucket, partitions = 1 } of specs) {
    for (let partition = 0; partition < partitions; partition++) {
      try {
        const proposer = nameAtom(proposerName(bucket, partition));
        const own = (await callServer(self, proposer, { kind: 'metrics' })) as PartitionMetrics;
        all.push({ bucket, partition, ...own });
      } catch (error) {
        if (!(error instanceof CallError)) throw error;
      }
    }
  }
  return all;
}

const PING_MS = 1000;
const IS_AUTH = nameAtom('is_auth');

/** Asks what every node answers, also one of Erlang. */
export async function peerMetrics(self: Self, node: string, queuedBytes: number): Promise<PeerMetrics> {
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
