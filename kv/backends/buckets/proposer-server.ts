/**
 * The process `<bucket>.Proposer` in Postgres and Redis mode. It takes the same messages as in Paxos mode, runs them on
 * the backend, and feeds the bucket's learner with the backend's hints.
 */
import { Exit, isDown, type Down } from '../../../runtime/index.ts';
import { canonicalKey, innerOf, nameAtom, onAbort, reasonOf, tuple2 } from '../../../runtime/internal.ts';
import {
  Next,
  type Call,
  type CallResult,
  type CastResult,
  type From,
  type InitResult,
  type RequestOf,
} from '../../../supervisors/index.ts';
import { replyTo } from '../../../supervisors/server/call.ts';
import type { BucketContext, LocalLearner } from '../../bucket/context.ts';
import type { CellPage, Insertion, PageRequest } from '../../bucket/external.ts';
import { ClientService } from '../../bucket/proposer/client-service.ts';
import { OperationCounts } from '../../bucket/proposer/operation-counts.ts';
import type { ProposerCall } from '../../bucket/proposer/proposer-server.ts';
import { isCancelTerm, isRunTerm, type OperationRequest, type Settle, type Settled } from '../../bucket/requests.ts';
import { asStoreError } from '../../errors.ts';
import type { Operation } from '../../paxos/operation.ts';
import type { Selector } from '../../selector.ts';
import { handleOrDrop } from '../../servers/casts.ts';
import { isCount, isString, object, union, type Shape } from '../../servers/shape.ts';
import { StoreServer } from '../../servers/store-server.ts';
import { PROBE_KEY } from '../../storage/storable.ts';
import type { HintListener } from '../registers.ts';
import { CellContents } from './cell-contents.ts';
import type { BucketHost, Contents } from './contents.ts';
import { externalStoreError } from './error-messages.ts';
import { RegisterContents } from './register-contents.ts';

export interface ProposerArgs {
  readonly shared: BucketContext;
  readonly store: BucketHost;
  /** Whether the keys of the bucket are the backend's registers themselves. */
  readonly holdsRegisters: boolean;
}

type ExternalCall =
  | ProposerCall
  | Call<{ readonly kind: 'insertion' }, Insertion>
  /** The reply is null if the backend is unavailable. */
  | Call<PageRequest, CellPage | null>;

const isAnyDown = isDown();
/** A backend takes only keys that have a place in the order of keys. */
const PROBE_TERM = canonicalKey(nameAtom('$probe'));

export class ExternalProposerServer extends StoreServer<null, ExternalCall, never, ProposerArgs> {
  protected override readonly callShape: Shape = union({
    ready: {},
    view: {},
    metrics: {},
    insertion: {},
    page: {
      range: object({ from: isString, to: isString }),
      limit: isCount,
      valueBytes: (bytes) => Number(bytes) >= 0,
    },
  });
  protected override readonly castShape: Shape = () => false;
  readonly #counts = new OperationCounts();
  readonly #cancelled = new WeakSet<Operation>();
  #shared!: BucketContext;
  readonly #subscriptions = new Set<() => void>();
  #store!: BucketHost;
  #contents!: Contents;
  #clients!: ClientService;
  #learner: LocalLearner | null = null;
  #prefixWatches = 0;

  protected override begin({ shared, store, holdsRegisters }: ProposerArgs): InitResult<null> {
    const { self } = this;
    if (shared.run.ephemeral === true)
      return Next.fail(
        tuple2(Exit.shutdown, externalStoreError('ephemeral_unsupported', 'not-applied', { bucket: shared.bucket })),
      );
    this.#store = store;
    this.#shared = shared;
    this.#contents = holdsRegisters
      ? new RegisterContents(shared, store.backend)
      : new CellContents(self, shared, store);
    const run = (operation: Operation, request: OperationRequest): void =>
      void this.#run(operation, request).catch(this.#crash);
    this.#clients = new ClientService(
      { run, cancel: (operation) => void this.#cancelled.add(operation) },
      self,
      shared.env,
    );
    self.monitor(store.service);
    store.buckets.add(shared.bucket);
    onAbort(self.signal, () => {
      store.buckets.delete(shared.bucket);
      for (const unsubscribe of this.#subscriptions) unsubscribe();
    });
    this.#followWatches();
    return Next.ok(null);
  }

  protected override onCall(call: RequestOf<ExternalCall>, from: From): CallResult<null, ExternalCall['reply']> {
    const { self } = this;
    const { outage } = this.#store.backend;
    switch (call.kind) {
      case 'ready':
        return Next.reply({ isReady: outage === null, waits: outage, hasCluster: true, awaitsQuorum: true }, null);
      case 'view':
        return Next.reply(null, null);
      case 'metrics':
        return Next.reply({ operations: this.#counts.list(), roundTripMs: 0, keys: 0, tombstones: 0 }, null);
      case 'insertion':
        return Next.reply({ sql: this.#store.backend.insertStatement ?? null }, null);
      case 'page':
        this.#page(call)
          .then((page) => self.signal.aborted || replyTo(self, from, page))
          .catch(this.#crash);
        return Next.noreply(null);
    }
  }

  protected override onCast(): CastResult<null> {
    return Next.noreply(null);
  }

  override handleInfo(message: unknown): CastResult<null> {
    if (isAnyDown(message)) return this.#onDown(message);
    handleOrDrop(this.self, this.#shared.bucket, () => {
      if (isRunTerm(message)) this.#clients.onRun(message[1], message[2]);
      else if (isCancelTerm(message)) this.#clients.onCancel(message[1], message[2]);
    });
    return Next.noreply(null);
  }

  #onDown(down: Down): CastResult<null> {
    if (this.#store.service.equals(down.object)) return Next.stop(Exit.shutdown, null);
    this.#contents.onDown?.(down);
    return Next.noreply(null);
  }

  readonly #crash = (error: unknown): void => {
    if (!this.self.signal.aborted) innerOf(this.self).end(reasonOf(error));
  };

  async #run(operation: Operation, request: OperationRequest): Promise<void> {
    const { env } = this.#shared;
    const startedMs = env.now();
    let settled: Settled;
    this.#followWatches();
    operation.attempts = 1;
    try {
      const ordered = request.key === PROBE_KEY ? { ...request, key: PROBE_TERM } : request;
      settled = await this.#contents.run(operation, ordered, () => this.#cancelled.has(operation));
    } catch (thrown) {
      const { code, message, outcome } = asStoreError(thrown);
      const isUnknown = outcome !== 'not-applied' && operation.kind !== 'read';
      settled = code === 'invalid_value' ? { kind: 'refused', message } : { kind: isUnknown ? 'unknown' : 'no_quorum' };
    }
    this.#counts.add(operation, settled.kind, env.now() - startedMs);
    (operation.tag as Settle)(settled);
  }

  #page(request: PageRequest): Promise<CellPage | null> {
    this.#followWatches();
    return this.#contents.page(request).catch((error: unknown) => (asStoreError(error), null));
  }

  /**
   * The learner may have restarted. A watch reads after it has subscribed, so it misses no change if hints start here.
   */
  #followWatches(): void {
    const { learner } = this.#shared;
    if (learner === this.#learner) return;
    for (const unsubscribe of this.#subscriptions) unsubscribe();
    this.#learner = learner;
    learner?.followWith((selector) => this.#follow(selector));
  }

  #follow(selector: Selector): () => void {
    if (this.self.signal.aborted) return () => undefined;
    const prefixes = selector.kind === 'prefix' ? 1 : 0;
    const end = this.#store.backend.onTopic(this.#contents.topicOf(selector, this.#prefixWatches), this.#onHint);
    const unsubscribe = (): void => {
      if (!this.#subscriptions.delete(unsubscribe)) return;
      this.#prefixWatches -= prefixes;
      end();
    };
    this.#prefixWatches += prefixes;
    this.#subscriptions.add(unsubscribe);
    return unsubscribe;
  }

  readonly #onHint: HintListener = (hint) =>
    hint === null ? this.#shared.learner?.gap('restarted') : this.#contents.onHint(hint);
}
