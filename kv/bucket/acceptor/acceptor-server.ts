/**
 * The process `<bucket>.Acceptor`. It votes with the bucket's table while this node is a voting member, and refuses
 * requests otherwise. The table belongs to the node's storage, so a restart of this process loses nothing.
 */
import { isTagged, type Atom } from '../../../runtime/index.ts';
import { innerOf, nameAtom } from '../../../runtime/internal.ts';
import {
  Next,
  type Call,
  type CallResult,
  type CastResult,
  type InitResult,
  type RequestOf,
} from '../../../supervisors/index.ts';
import { isViewCast, type BucketView, type ViewCast } from '../../membership/view.ts';
import { ALL_KEYS, type DirectedRange } from '../../order.ts';
import type { Key } from '../../paxos/messages.ts';
import { memberIndexOf } from '../../paxos/quorum.ts';
import { handleOrDrop } from '../../servers/casts.ts';
import { isBoolean, isCount, isString, optional, union, type Shape } from '../../servers/shape.ts';
import { VALUE_HEAD_BYTES } from '../../storage/fields.ts';
import { StoreServer } from '../../servers/store-server.ts';
import { storageAt } from '../../storage/replica.ts';
import { ViewSubscription } from '../view-subscription.ts';
import { registerComponent, type BucketContext } from '../context.ts';
import { INDEXING, pageOf, writeKeysPage } from '../listing-pages.ts';
import { readRequestTerm, replyTerm, recipientIdOf, type RequestBatch } from '../wire.ts';
import { AcceptorEngine, inactiveReply } from './acceptor-engine.ts';
import { RESUME, Pacer } from './pacer.ts';
import { Replies } from './replies.ts';

const SWEEP: Atom = nameAtom('$sweep');
const SWEEP_MS = 2000;

/**
 * Asks for an acceptor's entries: the entry of one key, or the first page of a range. They have no values, unless
 * `valueBytes` asks for up to `VALUE_HEAD_BYTES` of each.
 */
export type KeysRequest =
  | { readonly kind: 'entry'; readonly key: Key }
  | ({ readonly kind: 'page'; readonly limit: number; readonly valueBytes?: number } & DirectedRange);

/** The reply counts toward a quorum, so it is null unless the member votes (in `epoch`, if that is given). */
type KeysReply = Uint8Array | typeof INDEXING | null;

export type AcceptorCall = Call<KeysRequest & { readonly epoch?: number }, KeysReply>;

const isHeadSize: Shape = (bytes) => isCount(bytes) && (bytes as number) <= VALUE_HEAD_BYTES;
const isCall: Shape = union({
  entry: { key: isString, epoch: optional(isCount) },
  page: {
    from: isString,
    to: isString,
    isReverse: optional(isBoolean),
    limit: isCount,
    valueBytes: optional(isHeadSize),
    epoch: optional(isCount),
  },
});

export class AcceptorServer extends StoreServer<null, AcceptorCall, ViewCast, BucketContext> {
  protected override readonly callShape: Shape = isCall;
  protected override readonly castShape: Shape = isViewCast;
  #shared!: BucketContext;
  #viewSubscription!: ViewSubscription;
  #pacer!: Pacer;
  #view: BucketView | null = null;
  /** Null while this node does not vote. */
  #engine: AcceptorEngine | null = null;
  readonly #refusals: Replies = new Replies();

  protected override async begin(shared: BucketContext): Promise<InitResult<null>> {
    const { self } = this;
    this.#shared = shared;
    this.#pacer = new Pacer(self, (batch) => this.#answer(batch));
    self.signal.addEventListener('abort', () => this.#engine?.close());
    this.#viewSubscription = new ViewSubscription(self, shared, (view) => this.#onView(view));
    await this.#viewSubscription.attach();
    self.sendAfter(SWEEP_MS, self.pid, SWEEP);
    return Next.ok(null);
  }

  protected override onCall(request: RequestOf<AcceptorCall>): CallResult<null, KeysReply> {
    const engine = this.#engine;
    const isVoting = engine?.isCurrent === true && engine.core.epoch === (request.epoch ?? engine.core.epoch);
    if (!isVoting) return Next.reply(null, null);
    const { keys } = engine.core;
    if (request.kind === 'page') {
      if (!engine.ensureIndex()) return Next.reply(INDEXING, null);
      return Next.reply(writeKeysPage(pageOf(keys, request, request.limit), request.valueBytes), null);
    }
    const entry = keys.get(request.key);
    const entries = entry === undefined ? [] : [[request.key, entry] as const];
    return Next.reply(writeKeysPage({ next: ALL_KEYS.to, entries }), null);
  }

  protected override onCast({ view }: ViewCast): CastResult<null> {
    this.#viewSubscription.onView(view);
    return Next.noreply(null);
  }

  override handleInfo(message: unknown): CastResult<null> {
    if (message === SWEEP) {
      if (this.#engine?.isCurrent === true) this.#engine.sweep();
      this.self.sendAfter(SWEEP_MS, this.self.pid, SWEEP);
    } else if (!this.#viewSubscription.onMessage(message))
      handleOrDrop(this.self, this.#shared.bucket, () => this.#handleMessage(message));
    return Next.noreply(null);
  }

  #onView(view: BucketView): void {
    this.#view = view;
    if (this.#engine?.isCurrent === true) return;
    this.#engine?.close();
    this.#engine = null;
    const { bucket } = this.#shared;
    const storage = storageAt(innerOf(this.self).scheduler);
    const isMember = view.config !== null && view.me !== null && memberIndexOf(view.config, view.me) >= 0;
    const table = isMember ? storage?.tableOf(bucket) : null;
    if (storage === null || table?.acceptor.active !== true) return;
    const engine = new AcceptorEngine(this.#shared, this.self, storage, table);
    this.#engine = engine;
    registerComponent(this.#shared, 'acceptor', engine, engine.signal);
  }

  #handleMessage(message: unknown): void {
    const engine = this.#engine;
    const batch = readRequestTerm(message);
    if (batch !== null) return void (this.#pacer.take(batch) || engine?.noteDropped());
    if (isTagged(message, RESUME, 2)) return this.#pacer.resume(message[1] as Atom);
    engine?.onSignal(message);
  }

  #answer(batch: RequestBatch): RequestBatch | undefined {
    const engine = this.#engine;
    if (engine?.accepts(batch) === true) return engine.onRequests(batch);
    const place = this.#placeFor(batch);
    const send = (bytes: Uint8Array): void =>
      this.self.send(batch.from, replyTerm(batch.nonce, place, batch.epoch, 0, bytes));
    return this.#refusals.answer(batch, (request) => this.#refusals.push(inactiveReply(request, place)), send);
  }

  /**
   * This member's index in the configuration. It is -1 if the batch is for another epoch, or for an earlier member with
   * this node's name.
   */
  #placeFor({ recipientId, epoch }: RequestBatch): number {
    const { config = null, me = null } = this.#view ?? {};
    if (
      config?.epoch !== epoch ||
      me === null ||
      recipientId !== recipientIdOf(config.cluster, this.#shared.bucket, me)
    )
      return -1;
    return memberIndexOf(config, me);
  }
}
