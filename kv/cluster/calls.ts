/** What the cluster's process of a node is asked, and what it tells its watchers. */
import { encodeTerm } from '../../runtime/internal.ts';
import type { Pid } from '../../runtime/index.ts';
import type { Call, RequestOf } from '../../supervisors/index.ts';
import type { Incarnation, NodeName } from '../paxos/messages.ts';
import type { Request, RequestAnswer } from './state.ts';
import type { Keeping } from './record/record.ts';
import type { RecordStorage } from './record/record-storage.ts';
import type { ClusterStatus } from './status.ts';
import type { BucketView } from './messages/view.ts';
import type { ClusterLogEvent } from './status-line.ts';

/** What watchers get, as casts. */
export type ClusterNews =
  | { readonly kind: 'status'; readonly status: ClusterStatus }
  | { readonly kind: 'dataLost'; readonly bucket: string }
  | { readonly kind: 'log'; readonly event: ClusterLogEvent };

export type ClusterCall =
  | Call<
      {
        readonly kind: 'bucketUp';
        readonly bucket: string;
        readonly boot: number | null;
        /** Its values are on this node's disk. */
        readonly isKept: boolean;
        readonly owner: Pid;
      },
      /** Null: it is kept on the disk, and was not started so. */
      Incarnation | null
    >
  /** The folder of this node's state, null when there is none. */
  | Call<{ readonly kind: 'place' }, Pick<RecordStorage, 'folder' | 'lockName'>>
  /** Why the boot record cannot be saved; null: it can. */
  | Call<{ readonly kind: 'unsaved' }, string | null>
  | Call<{ readonly kind: 'keeps'; readonly bucket: string }, Keeping>
  /** See `ClusterArgs`. */
  | Call<{ readonly kind: 'keepsByDefault' }, boolean>
  /** See `lackingWithoutThis`. */
  | Call<{ readonly kind: 'lacking'; readonly bucket: string }, readonly NodeName[] | null>
  /** Is this node that member, or was it before it lost its seat and took another id? */
  | Call<{ readonly kind: 'isOwn'; readonly member: Incarnation }, boolean>
  /** Afterwards nobody counts on what this node keeps of the bucket: unless it runs, or that could not be saved. */
  | Call<{ readonly kind: 'destroyBucket'; readonly bucket: string }, { runs: boolean; unsaved: string | null }>
  | Call<{ readonly kind: 'watchBucket'; readonly bucket: string; readonly pid: Pid }, BucketView>
  | Call<{ readonly kind: 'watchCluster'; readonly pid: Pid }, ClusterStatus>
  | Call<{ readonly kind: 'status' }, ClusterStatus>
  /** Answered when it is done, refused, or after `timeoutMs`. */
  | Call<
      { readonly kind: 'request'; readonly request: Request; readonly timeoutMs: number; readonly token?: string },
      RequestAnswer
    >;

export type BucketUp = RequestOf<ClusterCall> & { readonly kind: 'bucketUp' };

const OPEN_MAX = 1000;
const REQUEST_BYTES_MAX = 4096;

/** Of the request of another node, while so many are `open`; null: it is taken. */
export function refusalOf(call: unknown, open: number): RequestAnswer | null {
  if (encodeTerm(call).length > REQUEST_BYTES_MAX)
    return { ok: false, code: 'badarg', message: `a request to the cluster has at most ${REQUEST_BYTES_MAX} bytes` };
  const message = `${open} requests to the cluster are open at this node: ask later, or ask another node`;
  return open < OPEN_MAX ? null : { ok: false, code: 'overloaded', message };
}
