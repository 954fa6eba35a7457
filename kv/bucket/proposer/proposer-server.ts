/**
 * The process `<bucket>.Proposer`: runs operations for callers on this node. A proposer that restarts has a new number,
 * so none of its ballots repeats; what it had running rejects.
 */
import { Exit, tuple } from '../../../runtime/index.ts';
import { innerOf } from '../../../runtime/internal.ts';
import {
  GenServer,
  Next,
  type Call,
  type CallResult,
  type CastResult,
  type From,
  type InitResult,
  type RequestOf,
} from '../../../supervisors/index.ts';
import { isViewCast, type BucketView, type ViewCast } from '../../membership/view.ts';
import type { Key } from '../../paxos/messages.ts';
import { castTo, CLUSTER, takeOrDrop, tellTrouble } from '../../server/cast.ts';
import { isFlag, isText, listOf, orNull, union, type Shape } from '../../server/shape.ts';
import { StoreServer } from '../../server/store-server.ts';
import { Attachment } from '../attach.ts';
import { takePart, type BucketContext, type LocalProposer, type Names } from '../context.ts';
import { dropLocal, keepLocal } from '../local.ts';
import { isCancelTerm, isRunTerm } from '../requests.ts';
import { isSelector, type Selector } from '../../server/selector.ts';
import { readReplyTerm } from '../wire.ts';
import { ClientService } from './client-service.ts';
import type { OperationCount } from './operation-counts.ts';
import { ProposerEngine } from './proposer-engine.ts';

export interface Readiness {
  /** A quorum of the bucket's members is connected, and this node's member votes, if it has one or gets one. */
  readonly isReady: boolean;
  readonly waits: string | null;
  /** False until a cluster service has started on this node. */
  readonly hasCluster: boolean;
  /** Its members are no nodes. */
  readonly isForeign?: boolean;
}

/** The metrics of one bucket on this node since its proposer started. */
export interface ProposerMetrics {
  readonly operations: readonly OperationCount[];
  /** Of a message to the other members and back, as a moving average. */
  readonly roundTripMs: number;
  /** Entries that this node's member holds, tombstones among them. */
  readonly keys: number;
  readonly tombstones: number;
}

export type ProposerCall =
  | Call<{ readonly kind: 'ready' }, Readiness>
  | Call<{ readonly kind: 'view' }, BucketView | null>
  | Call<{ readonly kind: 'metrics' }, ProposerMetrics>
  /** To members that are no nodes, as `ForeignMembers` has it. */
  | Call<{ readonly kind: 'held'; readonly member: string; readonly key: Key }, Uint8Array | null>
  | Call<{ readonly kind: 'names'; readonly selector: Selector | null; readonly after: string }, Names | null>
  | Call<{ readonly kind: 'agreedOn'; readonly keys: readonly Key[]; readonly isAgain: boolean }, Uint8Array | null>;

export class ProposerServer extends StoreServer<null, ProposerCall, ViewCast, BucketContext> {
  protected override readonly asks: Shape = union({
    ready: {},
    view: {},
    metrics: {},
    held: { member: isText, key: isText },
    names: { selector: orNull(isSelector), after: isText },
    agreedOn: { keys: listOf(isText), isAgain: isFlag },
  });
  protected override readonly tells: Shape = isViewCast;
  #engine!: ProposerEngine;
  #shared!: BucketContext;
  #clients!: ClientService;
  /** To the cluster's process; null: the members are no nodes, and it knows nothing of them. */
  #attachment: Attachment | null = null;

  protected override async begin(shared: BucketContext): Promise<InitResult<null>> {
    const { self } = this;
    this.#shared = shared;
    this.#engine = new ProposerEngine(shared, self);
    let proposer: LocalProposer = this.#engine;
    if (shared.foreign === null) {
      this.#attachment = new Attachment(self, shared, (view) => this.#engine.onView(view));
      await this.#attachment.attach();
    } else {
      const opened = await shared.foreign.open(this.#engine, (view) => this.#engine.onView(view), {
        say: (level, text) =>
          self.signal.aborted || castTo(self, CLUSTER, { kind: 'said', code: `bucket_${level}`, text }),
        sparingly: (text) => tellTrouble(innerOf(self).scheduler, 'bucket_error', text),
      });
      // a refusal is no crash, and gets no report
      if (opened instanceof Error) return Next.fail(tuple(Exit.shutdown, opened));
      proposer = opened;
    }
    this.#clients = new ClientService(proposer, self, shared.env);
    takePart(shared, 'proposer', proposer, self.signal);
    const { scheduler } = innerOf(self);
    keepLocal(scheduler, shared);
    self.signal.addEventListener('abort', () => {
      if (shared.proposer === null) dropLocal(scheduler, shared);
      shared.foreign?.close();
      this.#engine.close();
    });
    return Next.ok(null);
  }

  protected override onCall(
    request: RequestOf<ProposerCall>,
    from: From,
  ): CallResult<null, Readiness | BucketView | ProposerMetrics | Uint8Array | Names | null> {
    const { foreign } = this.#shared;
    switch (request.kind) {
      case 'ready':
        return Next.reply(
          {
            isReady: this.#engine.hasQuorum() && this.#engine.view?.isSettled === true,
            waits: this.#engine.view?.waits ?? null,
            hasCluster: this.#engine.view !== null || foreign !== null,
            isForeign: this.#engine.view?.isForeign === true,
          },
          null,
        );
      case 'view':
        return Next.reply(this.#engine.view, null);
      case 'metrics':
        return Next.reply(this.#metrics(), null);
      case 'held':
        return this.#answerLater(from, foreign?.held(request.member, request.key));
      case 'names':
        return this.#answerLater(from, foreign?.names(request.selector, request.after));
      case 'agreedOn':
        return this.#answerLater(from, foreign?.agreedOn(request.keys, request.isAgain));
    }
  }

  protected override onCast(message: ViewCast): CastResult<null> {
    this.#attachment?.onView(message.view);
    return Next.noreply(null);
  }

  override handleInfo(message: unknown): CastResult<null> {
    if (this.#attachment?.onMessage(message) !== true)
      takeOrDrop(this.self, this.#shared.bucket, () => this.#take(message));
    return Next.noreply(null);
  }

  #take(message: unknown): void {
    if (isRunTerm(message)) return this.#clients.onRun(message[1], message[2]);
    if (isCancelTerm(message)) return this.#clients.onCancel(message[1], message[2]);
    const batch = readReplyTerm(message);
    if (batch !== null) this.#engine.onReplies(batch);
  }

  #answerLater(from: From, answer: Promise<unknown> = Promise.resolve(null)): CallResult<null, never> {
    const { self } = this;
    // what cannot be read of its members is no answer, and no reason to end the program
    void answer.catch(() => null).then((given) => self.signal.aborted || GenServer.reply(from, given, { self }));
    return Next.noreply(null);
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
