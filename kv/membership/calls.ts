/** The calls and casts of the cluster service, and what it sends to its subscribers. */
import { isPid, type Pid } from '../../runtime/index.ts';
import type { Call } from '../../supervisors/index.ts';
import { isName } from '../key.ts';
import type { NodeName } from '../paxos/messages.ts';
import { VOTERS_MAX } from '../paxos/quorum.ts';
import { STORE_LOG_CODES, type StoreLogCode } from '../servers/casts.ts';
import {
  exactly,
  isCount,
  isBoolean,
  isString,
  isDuration,
  listOf,
  object,
  optional,
  orNull,
  union,
  type Shape,
} from '../servers/shape.ts';
import { isId, isNames, SHARED_REQUESTS } from './messages.ts';
import { isSnapshotQuery, type SnapshotAnswer, type SnapshotQuery } from './snapshot-server.ts';
import type { ClusterRequest, RequestAnswer } from './state.ts';
import type { ClusterStatus } from './status.ts';
import { isTransferQuery, type Expectation, type TransferAnswer, type TransferQuery } from './transfer-server.ts';

export type ClusterCall =
  | Call<{ readonly kind: 'status' }, ClusterStatus>
  /** Subscribes the process, which receives `ClusterNews` as casts from now on. */
  | Call<{ readonly kind: 'watchCluster'; readonly pid: Pid }, ClusterStatus>
  /** The reply comes when the request has finished, was refused or timed out. `token` identifies it for `withdraw`. */
  | Call<
      {
        readonly kind: 'request';
        readonly request: ClusterRequest;
        readonly timeoutMs: number;
        readonly token?: string;
      },
      RequestAnswer
    >
  | Call<
      { readonly kind: 'transfer'; readonly expected: Expectation; readonly query: TransferQuery },
      TransferAnswer | null
    >
  | Call<{ readonly kind: 'snapshot'; readonly query: SnapshotQuery }, SnapshotAnswer>;

export const isClusterCall: Shape = union({
  status: {},
  watchCluster: { pid: isPid },
  request: {
    timeoutMs: isDuration,
    token: optional(isId),
    // Unknown fields are refused, because a shared request becomes part of this node's status unchanged.
    request: union(
      {
        ...SHARED_REQUESTS,
        destroyBucket: { bucket: isName },
        force: { cluster: isId, members: listOf(isName, VOTERS_MAX) },
        leave: {},
      },
      exactly,
    ),
  },
  transfer: { expected: object({ id: isId, epoch: isCount, syncedEpoch: isCount }), query: isTransferQuery },
  snapshot: { query: isSnapshotQuery },
});

/** A bucket runs on this node for as long as its supervisor lives. */
export interface BucketUp {
  readonly kind: 'bucketUp';
  readonly bucket: string;
  readonly supervisor: Pid;
  /** Null stands for the default, which depends on the storage. */
  readonly ephemeral: boolean | null;
}

export type ClusterCast =
  | BucketUp
  /** Subscribes the process, which receives a `ViewCast` now and whenever the view changes. */
  | { readonly kind: 'watchBucket'; readonly bucket: string; readonly pid: Pid }
  | { readonly kind: 'withdraw'; readonly token: string }
  | { readonly kind: 'discovered'; readonly names: readonly NodeName[]; readonly failure: string | null }
  /** A line for the node's log. Repetitions are suppressed. */
  | { readonly kind: 'trouble'; readonly code: StoreLogCode; readonly text: string };

export const isClusterCast: Shape = union({
  bucketUp: { bucket: isName, supervisor: isPid, ephemeral: orNull(isBoolean) },
  watchBucket: { bucket: isString, pid: isPid },
  withdraw: { token: isString },
  discovered: { names: isNames, failure: orNull(isString) },
  trouble: { code: (code) => (STORE_LOG_CODES as readonly unknown[]).includes(code), text: isString },
});

export type ClusterNews =
  { readonly kind: 'status'; readonly status: ClusterStatus } | { readonly kind: 'dataLost'; readonly bucket: string };
