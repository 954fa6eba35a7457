/**
 * The process `<bucket>.Proposer` in Postgres and Redis mode. It takes the same messages as in Paxos mode, runs them on
 * the backend, and feeds the bucket's learner with the backend's hints.
 */
import { Exit, isDown, type Down } from '../../../runtime/index.ts';
import { innerOf, onAbort, reasonOf, tuple2 } from '../../../runtime/internal.ts';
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
import type { HintListener } from '../registers.ts';
import { asStoreError } from '../../errors.ts';
import { readChange, type Change } from '../../paxos/change.ts';
import type { Key } from '../../paxos/messages.ts';
import type { Operation } from '../../paxos/operation.ts';
import { handleOrDrop } from '../../servers/casts.ts';
import { isSelector, type Selector } from '../../selector.ts';
import { isString, orNull, union, type Shape } from '../../servers/shape.ts';
import { StoreServer } from '../../servers/store-server.ts';
import { sizeOf } from '../../bucket/admission.ts';
import type { BucketContext } from '../../bucket/context.ts';
import type { CellPage, PageRequest } from '../../bucket/external.ts';
import { withoutValue } from '../../bucket/listing-pages.ts';
import { ClientService } from '../../bucket/proposer/client-service.ts';
import { OperationCounts } from '../../bucket/proposer/operation-counts.ts';
import type { ProposerCall } from '../../bucket/proposer/proposer-server.ts';
import { isCancelTerm, isRunTerm, type Settle, type Settled } from '../../bucket/requests.ts';
import { externalStoreError } from './error-messages.ts';
import { Expiry } from './expiry.ts';
import { ExternalKeys } from './keys.ts';
import type { ExternalStore } from '../../node/instances/store.ts';
import { decodeCell, fromRegisterKey, type StoredCell } from './stored-cell.ts';

export interface ProposerArgs {
  readonly shared: BucketContext;
  readonly store: ExternalStore;
}

type ExternalCall =
  | ProposerCall
  /** The reply is null if the backend is unavailable. */
  | Call<PageRequest, CellPage | null>;

const isAnyDown = isDown();

export class ExternalProposerServer extends StoreServer<null, ExternalCall, never, ProposerArgs> {
  protected override readonly callShape: Shape = union({
    ready: {},
    view: {},
    metrics: {},
    page: { selector: orNull(isSelector), cursor: isString },
  });
  protected override readonly castShape: Shape = () => false;
  readonly #counts = new OperationCounts();
  readonly #cancelled = new WeakSet<Operation>();
  #shared!: BucketContext;
  #store!: ExternalStore;
  #keys!: ExternalKeys;
  #expiry!: Expiry;
  #clients!: ClientService;
  #unsubscribe: (() => void) | null = null;

  protected override begin({ shared, store }: ProposerArgs): InitResult<null> {
    const { self } = this;
    if (shared.run.ephemeral === true)
      return Next.fail(
        tuple2(Exit.shutdown, externalStoreError('ephemeral_unsupported', 'not-applied', { bucket: shared.bucket })),
      );
    this.#store = store;
    this.#shared = shared;
    this.#keys = new ExternalKeys(store, shared.bucket, shared.env, this.#onStored);
    this.#expiry = new Expiry(self, shared, store, this.#keys);
    const run = (operation: Operation): void => this.#inBackground(this.#run(operation));
    this.#clients = new ClientService(
      { run, cancel: (operation) => void this.#cancelled.add(operation) },
      self,
      shared.env,
    );
    self.monitor(store.service);
    store.buckets.add(shared.bucket);
    onAbort(self.signal, () => {
      store.buckets.delete(shared.bucket);
      this.#unsubscribe?.();
    });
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
      case 'page':
        this.#inBackground(
          this.#page(call.selector, call.cursor).then((page) => self.signal.aborted || replyTo(self, from, page)),
        );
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
    this.#expiry.onDown(down);
    return Next.noreply(null);
  }

  #inBackground(work: Promise<unknown>): void {
    work.catch((error: unknown) => this.self.signal.aborted || innerOf(this.self).end(reasonOf(error)));
  }

  async #run(operation: Operation): Promise<void> {
    const { env } = this.#shared;
    const startedMs = env.now();
    const settled = await this.#apply(operation).catch((thrown: unknown): Settled => {
      const error = asStoreError(thrown);
      if (error.code === 'invalid_value') return { kind: 'refused', message: error.message };
      if (error.outcome === 'not-applied' || operation.kind === 'read') return { kind: 'no_quorum' };
      // The write may have bound the key to a process, which must then be monitored.
      void this.#expiry.refresh(operation.key);
      return { kind: 'unknown' };
    });
    this.#counts.add(operation, settled.kind, env.now() - startedMs);
    (operation.tag as Settle)(settled);
  }

  async #apply(operation: Operation): Promise<Settled> {
    const { key, deadlineMs, kind } = operation;
    let hasRun = true;
    const unlessCancelled: Change = (cell, b) => {
      hasRun = !this.#cancelled.has(operation);
      return (hasRun ? operation.change : readChange)(cell, b);
    };
    this.#followIfWatched();
    operation.attempts = 1;
    const { result, stored, isWritten } = await this.#keys.apply({
      key,
      deadlineMs,
      bytes: sizeOf(operation),
      change: kind === 'read' ? readChange : unlessCancelled,
    });
    const cell = stored?.cell ?? null;
    // A claim uses this ballot to determine whether it has created the key.
    if (isWritten && cell !== null) operation.ballot = cell.created;
    return hasRun || isWritten ? { kind: 'ok', result, cell } : { kind: 'no_quorum' };
  }

  async #page(selector: Selector | null, cursor: string): Promise<CellPage | null> {
    this.#followIfWatched();
    const page = await this.#keys.page(selector, cursor).catch((error: unknown) => (asStoreError(error), null));
    return page && { cells: page.cells.map(([key, { cell }]) => [key, withoutValue(cell)]), cursor: page.cursor };
  }

  /**
   * Subscribes to the backend's change hints once the bucket is watched. A watch reads or lists after it has subscribed
   * to the learner, so it misses no change if the hints start here.
   */
  #followIfWatched(): void {
    if (this.#shared.learner?.isWatched === true)
      this.#unsubscribe ??= this.#store.backend.onChange(this.#keys.prefix, this.#onHint);
  }

  readonly #onHint: HintListener = (hint) => {
    const { learner } = this.#shared;
    if (learner?.isWatched !== true) {
      this.#unsubscribe?.();
      this.#unsubscribe = null;
      return;
    }
    if (hint === null) return learner.gap('restarted');
    const key = fromRegisterKey(this.#keys.prefix, hint.key);
    if (!learner.isSelected(key)) return;
    if (hint.value === null) learner.onPurged(key);
    else if (hint.value !== undefined) this.#onLearned(key, decodeCell(hint));
    else void this.#expiry.refresh(key).then((stored) => stored && this.#onLearned(key, stored));
  };

  readonly #onStored = (key: Key, stored: StoredCell | null, isWritten: boolean): void => {
    this.#expiry.followOwner(key, stored);
    if (isWritten && stored !== null) this.#onLearned(key, stored);
    else this.#expiry.followWatched(key, stored);
  };

  #onLearned(key: Key, stored: StoredCell): void {
    this.#expiry.followWatched(key, stored);
    this.#shared.learner?.onChosen(key, stored.cell);
  }
}
