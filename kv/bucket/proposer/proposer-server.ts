/**
 * The process `<bucket>.Proposer`, which runs the operations of callers on this node. After a restart it has a new
 * random proposer number, so it never reuses a ballot.
 */
import { innerOf, nameAtom, type Scheduler } from '../../../runtime/internal.ts';
import {
  Next,
  type Call,
  type CallResult,
  type CastResult,
  type InitResult,
  type RequestOf,
} from '../../../supervisors/index.ts';
import { proposerName } from '../names.ts';
import { tryCall } from '../../servers/processes.ts';
import { isViewCast, type BucketView, type ViewCast } from '../../membership/view.ts';
import { handleOrDrop } from '../../servers/casts.ts';
import { union, type Shape } from '../../servers/shape.ts';
import { StoreServer } from '../../servers/store-server.ts';
import { ViewSubscription } from '../view-subscription.ts';
import { unregisterLocalBucket, registerLocalBucket, registerComponent, type BucketContext } from '../context.ts';
import { isCancelTerm, isRunTerm } from '../requests.ts';
import { readReplyTerm } from '../wire.ts';
import { ClientService } from './client-service.ts';
import type { OperationCount } from './operation-counts.ts';
import { ProposerEngine } from './proposer-engine.ts';

export interface Readiness {
  /** Whether a quorum is connected, and this node votes if it is a voter or is about to become one. */
  readonly isReady: boolean;
  /** What the bucket is waiting for, as a message. */
  readonly waits: string | null;
  /** False until a cluster service has started on this node. */
  readonly hasCluster: boolean;
  /** Whether operations wait for a missing quorum instead of failing at once. See `BucketView`. */
  readonly awaitsQuorum: boolean;
}

/** The metrics of one bucket on this node since its proposer started. */
export interface ProposerMetrics {
  /** The counts and latencies, with one entry for each combination of kind and outcome. */
  readonly operations: readonly OperationCount[];
  /** A moving average of the round-trip time to the other members, in milliseconds. */
  readonly roundTripMs: number;
  /** The number of entries in this node's table, including tombstones. */
  readonly keys: number;
  /** The number of deleted keys that have not been purged yet. */
  readonly tombstones: number;
}

export type ProposerCall =
  | Call<{ readonly kind: 'ready' }, Readiness>
  | Call<{ readonly kind: 'view' }, BucketView | null>
  | Call<{ readonly kind: 'metrics' }, ProposerMetrics>;

export class ProposerServer extends StoreServer<null, ProposerCall, ViewCast, BucketContext> {
  protected override readonly callShape: Shape = union({ ready: {}, view: {}, metrics: {} });
  protected override readonly castShape: Shape = isViewCast;
  #engine!: ProposerEngine;
  #shared!: BucketContext;
  #clients!: ClientService;
  #viewSubscription!: ViewSubscription;

  protected override async begin(shared: BucketContext): Promise<InitResult<null>> {
    const { self } = this;
    this.#shared = shared;
    this.#engine = new ProposerEngine(shared, self);
    this.#viewSubscription = new ViewSubscription(self, shared, (view) => this.#engine.onView(view));
    await this.#viewSubscription.attach();
    this.#clients = new ClientService(this.#engine, self, shared.env);
    registerComponent(shared, 'proposer', this.#engine, self.signal);
    const { scheduler } = innerOf(self);
    registerLocalBucket(scheduler, shared);
    self.signal.addEventListener('abort', () => {
      if (shared.proposer === null) unregisterLocalBucket(scheduler, shared);
      this.#engine.close();
    });
    return Next.ok(null);
  }

  protected override onCall(
    request: RequestOf<ProposerCall>,
  ): CallResult<null, Readiness | BucketView | ProposerMetrics | null> {
    switch (request.kind) {
      case 'ready':
        return Next.reply(
          {
            isReady: this.#engine.hasQuorum() && this.#engine.view?.isSettled === true,
            waits: this.#engine.view?.waits ?? null,
            hasCluster: this.#engine.view !== null,
            awaitsQuorum: this.#engine.core.awaitsQuorum,
          },
          null,
        );
      case 'view':
        return Next.reply(this.#engine.view, null);
      case 'metrics':
        return Next.reply(this.#metrics(), null);
    }
  }

  protected override onCast(message: ViewCast): CastResult<null> {
    this.#viewSubscription.onView(message.view);
    return Next.noreply(null);
  }

  override handleInfo(message: unknown): CastResult<null> {
    if (!this.#viewSubscription.onMessage(message))
      handleOrDrop(this.self, this.#shared.bucket, () => this.#handleMessage(message));
    return Next.noreply(null);
  }

  #handleMessage(message: unknown): void {
    if (isRunTerm(message)) return this.#clients.onRun(message[1], message[2]);
    if (isCancelTerm(message)) return this.#clients.onCancel(message[1], message[2]);
    const batch = readReplyTerm(message);
    if (batch !== null) this.#engine.onReplies(batch);
  }

  #metrics(): ProposerMetrics {
    const keys = this.#shared.acceptor?.core.keys;
    return {
      operations: this.#engine.counts.list(),
      roundTripMs: this.#engine.core.roundTripMs,
      keys: keys?.size ?? 0,
      tombstones: keys?.tombstones ?? 0,
    };
  }
}

/** Asks the proposer on this node whether its bucket is ready. Resolves to null if the proposer does not answer. */
export function queryReadiness(at: Scheduler, bucket: string): Promise<Readiness | null> {
  const proposer = nameAtom(proposerName(bucket));
  return tryCall(at, (self) => ProposerServer.call(proposer, { kind: 'ready' }, { self }));
}
