/** What the proposer of a bucket needs in Postgres and Redis mode. */
import type { Down, Pid } from '../../../runtime/index.ts';
import type { CellPage, PageRequest } from '../../bucket/external.ts';
import type { OperationRequest, Settled } from '../../bucket/requests.ts';
import type { Key } from '../../paxos/messages.ts';
import type { Operation } from '../../paxos/operation.ts';
import type { Selector } from '../../selector.ts';
import type { Backend } from '../backend.ts';
import type { ChangeHint } from '../registers.ts';
import type { Topic } from '../subscriptions.ts';

/** What the node shares with its buckets. Methods reject with a `StoreError`. */
export interface BucketHost {
  /** The host is valid until this process exits. */
  readonly service: Pid;
  readonly backend: Backend;
  /** The buckets that run on this node. */
  readonly buckets: Set<string>;
  /** By bucket, the keys that are bound to a process of this node. They outlive a restart of the bucket. */
  readonly owners: Map<string, Map<Key, Pid>>;
  /** Waits until this node has a lease. */
  ownLease(timeoutMs: number): Promise<string>;
  /** Checks a lease with a linearizable read. */
  isLeaseLive(lease: string, timeoutMs: number): Promise<boolean>;
  onLeaseEnd(listener: (lease: string) => void): () => void;
}

/** How the keys of a bucket map to registers. Methods reject with a `StoreError`. */
export interface Contents {
  run(operation: Operation, request: OperationRequest, isCancelled: () => boolean): Promise<Settled>;
  page(request: PageRequest): Promise<CellPage>;
  /** At least the registers of the selected keys. `watches` is the number of prefix watches so far. */
  topicOf(selector: Selector, watches: number): Topic;
  /** Passes a change of a register to the bucket's learner. */
  onHint(hint: ChangeHint): void;
  onDown?(down: Down): void;
}
