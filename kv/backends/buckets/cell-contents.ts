/** A bucket of the application, whose cells are stored in registers. */
import type { Down, Self } from '../../../runtime/index.ts';
import { sizeOf } from '../../bucket/admission.ts';
import type { BucketContext } from '../../bucket/context.ts';
import type { CellPage, PageRequest } from '../../bucket/external.ts';
import { headOf } from '../../bucket/listing-pages.ts';
import type { OperationRequest, Settled } from '../../bucket/requests.ts';
import { asStoreError } from '../../errors.ts';
import { sortPrefixOf } from '../../order.ts';
import { readChange, type Change } from '../../paxos/change.ts';
import type { Key } from '../../paxos/messages.ts';
import type { Operation } from '../../paxos/operation.ts';
import type { Selector } from '../../selector.ts';
import { fromRegisterKey } from '../register-order.ts';
import type { ChangeHint, ChangeOptions, RegisterState } from '../registers.ts';
import type { Topic } from '../subscriptions.ts';
import type { BucketHost, Contents } from './contents.ts';
import { Expiry } from './expiry.ts';
import { ExternalKeys } from './keys.ts';
import { decodeCell, overwriteOf, type StoredCell } from './stored-cell.ts';

/** Every writer compares its keys with each prefix that is followed. Further watches follow the whole bucket. */
const PREFIXES_MAX = 64;

export class CellContents implements Contents {
  readonly #shared: BucketContext;
  readonly #keys: ExternalKeys;
  readonly #expiry: Expiry;

  /** The contents are maintained until `self` exits. */
  constructor(self: Self, shared: BucketContext, host: BucketHost) {
    this.#shared = shared;
    this.#keys = new ExternalKeys(host, shared.bucket, shared.env, this.#onStored);
    this.#expiry = new Expiry(self, shared, host, this.#keys);
  }

  async run(operation: Operation, request: OperationRequest, isCancelled: () => boolean): Promise<Settled> {
    const [{ key }, { deadlineMs, kind }] = [request, operation];
    let hasRun = true;
    const unlessCancelled: Change = (cell, b) => {
      hasRun = !isCancelled();
      return (hasRun ? operation.change : readChange)(cell, b);
    };
    const change = kind === 'read' ? readChange : unlessCancelled;
    try {
      const applied = await this.#keys.apply({
        key,
        deadlineMs,
        bytes: sizeOf(operation),
        change,
        overwrite: overwriteFor(request, this.#keys),
      });
      const cell = applied.stored?.cell ?? null;
      // A claim uses this ballot to determine whether it has created the key.
      if (applied.isWritten && cell !== null) operation.ballot = cell.created;
      return hasRun || applied.isWritten ? { kind: 'ok', result: applied.result, cell } : { kind: 'no_quorum' };
    } catch (error) {
      // The write may have bound the key to a process, which must then be monitored.
      if (asStoreError(error).outcome === 'unknown') void this.#expiry.refresh(key);
      throw error;
    }
  }

  async page({ range, limit, valueBytes }: PageRequest): Promise<CellPage> {
    const { cells, rest } = await this.#keys.page(range, limit);
    return { cells: cells.map(([key, { cell }]) => [key, valueBytes === 0 ? headOf(cell) : cell]), rest };
  }

  topicOf(selector: Selector, watches: number): Topic {
    const isKey = selector.kind === 'key';
    return { prefix: this.#keys.sortPrefix + (isKey || watches < PREFIXES_MAX ? sortPrefixOf(selector) : ''), isKey };
  }

  onHint(hint: ChangeHint): void {
    const { learner } = this.#shared;
    const key = fromRegisterKey(this.#keys.prefix, hint.key);
    if (learner?.isSelected(key) !== true) return;
    if (hint.bytes === null) learner.onPurged(key);
    else if (hint.bytes !== undefined) this.#onLearned(key, decodeCell(hint as RegisterState) as StoredCell);
    else void this.#expiry.refresh(key).then((stored) => stored && this.#onLearned(key, stored));
  }

  onDown(down: Down): void {
    this.#expiry.onDown(down);
  }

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

function overwriteFor(request: OperationRequest, keys: ExternalKeys): ChangeOptions['overwrite'] {
  if (request.kind !== 'write' || request.expected !== 'any' || request.guard !== null || request.value === null)
    return undefined;
  const { value, lifetime, isCombined } = request;
  return overwriteOf(
    value,
    lifetime === null || lifetime === 'kept' ? lifetime : keys.toStoreTime(lifetime),
    isCombined,
  );
}
