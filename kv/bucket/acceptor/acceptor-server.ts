/**
 * The process `<bucket>.Acceptor`. It votes with the bucket's table while this node is a voting member, and refuses
 * requests otherwise. The table belongs to the node's storage, so a restart of this process loses nothing.
 */
import { isTagged, type Atom } from '../../../runtime/index.ts';
import { innerOf, nameAtom } from '../../../runtime/internal.ts';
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
import { memberIndexOf } from '../../paxos/quorum.ts';
import { handleOrDrop } from '../../servers/casts.ts';
import { isCount, optional, orNull, union, type Shape } from '../../servers/shape.ts';
import { StoreServer } from '../../servers/store-server.ts';
import { SHARDS } from '../../storage/keys/shards.ts';
import { storageAt } from '../../storage/replica.ts';
import { ViewSubscription } from '../view-subscription.ts';
import { registerComponent, type BucketContext } from '../context.ts';
import { gatherKeysPage, Lister, writeKeysPage } from '../listing-pages.ts';
import { isSelector, type Selector } from '../../selector.ts';
import { readRequestTerm, replyTerm, recipientIdOf, type RequestBatch } from '../wire.ts';
import { AcceptorEngine, inactiveReply } from './acceptor-engine.ts';
import { RESUME, Pacer } from './pacer.ts';
import { Replies } from './replies.ts';

const SWEEP: Atom = nameAtom('$sweep');
const SWEEP_MS = 2000;
/** The approximate number of entries in one page of a key listing. Such a page takes milliseconds to produce. */
const PAGE_ENTRIES = 2000;

/**
 * Requests this acceptor's entries without their values: either the selected key, or a page that starts at the shard
 * `from`. The reply counts toward a quorum, so it is null unless the member votes (in `epoch`, if that is given).
 */
export type AcceptorCall = Call<
  { readonly kind: 'keys'; readonly selector: Selector | null; readonly from: number; readonly epoch?: number },
  Uint8Array | null
>;

const isCall: Shape = union({ keys: { selector: orNull(isSelector), from: isCount, epoch: optional(isCount) } });

export class AcceptorServer extends StoreServer<null, AcceptorCall, ViewCast, BucketContext> {
  protected override readonly callShape: Shape = isCall;
  protected override readonly castShape: Shape = isViewCast;
  #shared!: BucketContext;
  #viewSubscription!: ViewSubscription;
  #pacer!: Pacer;
  #view: BucketView | null = null;
  /** Null while this node does not vote. */
  #voter: { readonly engine: AcceptorEngine; readonly lister: Lister } | null = null;
  readonly #refusals: Replies = new Replies();

  protected override async begin(shared: BucketContext): Promise<InitResult<null>> {
    const { self } = this;
    this.#shared = shared;
    this.#pacer = new Pacer(self, (batch) => this.#answer(batch));
    self.signal.addEventListener('abort', () => this.#voter?.engine.close());
    this.#viewSubscription = new ViewSubscription(self, shared, (view) => this.#onView(view));
    await this.#viewSubscription.attach();
    self.sendAfter(SWEEP_MS, self.pid, SWEEP);
    return Next.ok(null);
  }

  protected override onCall(
    { selector, from, epoch }: RequestOf<AcceptorCall>,
    caller: From,
  ): CallResult<null, Uint8Array | null> {
    if (this.#voter === null) return Next.reply(null, null);
    const { engine, lister } = this.#voter;
    const expectedEpoch = epoch ?? engine.core.epoch;
    const isVoting = (): boolean => engine.isCurrent && engine.core.epoch === expectedEpoch;
    if (!isVoting()) return Next.reply(null, null);
    if (selector?.kind === 'key') {
      const entry = engine.core.keys.get(selector.key);
      const entries = entry === undefined ? [] : [[selector.key, entry] as const];
      return Next.reply(writeKeysPage({ next: SHARDS, entries }, selector), null);
    }
    const { self } = this;
    lister
      .request(
        from,
        selector?.prefix ?? null,
        (page) => void (self.signal.aborted || GenServer.reply(caller, isVoting() ? page : null, { self })),
      )
      .catch((error: unknown) => void (self.signal.aborted || self.exit(self.pid, error)));
    return Next.noreply(null);
  }

  protected override onCast({ view }: ViewCast): CastResult<null> {
    this.#viewSubscription.onView(view);
    return Next.noreply(null);
  }

  override handleInfo(message: unknown): CastResult<null> {
    if (message === SWEEP) {
      if (this.#voter?.engine.isCurrent === true) this.#voter.engine.sweep();
      this.self.sendAfter(SWEEP_MS, this.self.pid, SWEEP);
    } else if (!this.#viewSubscription.onMessage(message))
      handleOrDrop(this.self, this.#shared.bucket, () => this.#handleMessage(message));
    return Next.noreply(null);
  }

  #onView(view: BucketView): void {
    this.#view = view;
    if (this.#voter?.engine.isCurrent === true) return;
    this.#voter?.engine.close();
    this.#voter = null;
    const { bucket, env } = this.#shared;
    const storage = storageAt(innerOf(this.self).scheduler);
    const isMember = view.config !== null && view.me !== null && memberIndexOf(view.config, view.me) >= 0;
    const table = isMember ? storage?.tableOf(bucket) : null;
    if (storage === null || table?.acceptor.active !== true) return;
    const engine = new AcceptorEngine(this.#shared, this.self, storage, table);
    const lister = new Lister(env, (from) => gatherKeysPage(table.acceptor.keys.from(from, PAGE_ENTRIES), env));
    this.#voter = { engine, lister };
    registerComponent(this.#shared, 'acceptor', engine, engine.signal);
  }

  #handleMessage(message: unknown): void {
    const engine = this.#voter?.engine;
    const batch = readRequestTerm(message);
    if (batch !== null) return void (this.#pacer.take(batch) || engine?.noteDropped());
    if (isTagged(message, RESUME, 2)) return this.#pacer.resume(message[1] as Atom);
    engine?.onSignal(message);
  }

  #answer(batch: RequestBatch): RequestBatch | undefined {
    const engine = this.#voter?.engine;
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
