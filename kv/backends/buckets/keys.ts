/**
 * The keys of one bucket in a backend. An operation is one change of a register, with the same rules as in Paxos.
 *
 * No server watches lifetimes there, so the node that finds an expired key writes its tombstone. It does so before it
 * reports the key as missing. Otherwise:
 *
 * 1. One node finds that the TTL has passed, and reports the key as missing.
 * 2. A second node with a slower clock renews the key.
 * 3. The key exists again, although no request has created it.
 */
import type { Env, Pid } from '../../../runtime/index.ts';
import { KEEP, type RegisterKey, type Versioned } from '../registers.ts';
import { readChange, TOMBSTONE, type Change, type Draft } from '../../paxos/change.ts';
import type { Cell, Key } from '../../paxos/messages.ts';
import { selectsOf, type Selector } from '../../selector.ts';
import { externalStoreError } from './error-messages.ts';
import type { ExternalStore } from '../../node/instances/store.ts';
import {
  bucketPrefix,
  decodeCell,
  encodeCell,
  fromRegisterKey,
  PENDING,
  toRegisterKey,
  type StoredCell,
} from './stored-cell.ts';

export interface KeyRequest {
  readonly key: Key;
  readonly change: Change;
  readonly deadlineMs: number;
  /** The size of the value that the change writes, if it is known. */
  readonly bytes?: number;
  /** A process of this node that is known to have exited. */
  readonly exited?: Pid;
}

export interface Applied {
  readonly result: unknown;
  readonly stored: StoredCell | null;
  readonly isWritten: boolean;
}

export interface KeysPage {
  readonly cells: readonly (readonly [Key, StoredCell])[];
  readonly cursor: string | null;
}

/**
 * The facts about leases that a request has fetched so far. A change function is synchronous, so it cannot fetch them.
 */
interface LeaseFacts {
  readonly isLive: Map<string, boolean>;
  ownLease: string | null;
}

/** The outcome of one run of the change function. The request is repeated after all kinds except `done`. */
type Step =
  | { readonly kind: 'done'; readonly result: unknown; readonly next: unknown }
  | { readonly kind: 'erase'; readonly next: unknown }
  | { readonly kind: 'checkLease'; readonly lease: string; readonly next: typeof KEEP }
  | { readonly kind: 'getOwnLease'; readonly next: typeof KEEP };

type OnApplied = (key: Key, stored: StoredCell | null, isWritten: boolean) => void;

const REFRESH_MS = 10_000;

export class ExternalKeys {
  readonly prefix: RegisterKey;
  readonly #store: ExternalStore;
  readonly #bucket: string;
  readonly #env: Env;
  readonly #onStored: OnApplied;

  /** `onStored` gets the state of a key whenever a request has read or written it. */
  constructor(store: ExternalStore, bucket: string, env: Env, onStored: OnApplied) {
    this.prefix = bucketPrefix(bucket);
    this.#store = store;
    this.#bucket = bucket;
    this.#env = env;
    this.#onStored = onStored;
  }

  /** Rejects with a `StoreError`. */
  async apply(request: KeyRequest): Promise<Applied> {
    const known: LeaseFacts = { isLive: new Map(), ownLease: null };
    const leftMs = (): number => Math.max(0, request.deadlineMs - this.#env.now());
    for (;;) {
      const { step, current } = await this.#runOnce(request, known, leftMs());
      const stored = current && decodeCell(current);
      if (step.kind === 'checkLease') known.isLive.set(step.lease, await this.#store.isLeaseLive(step.lease, leftMs()));
      else if (step.kind === 'getOwnLease') known.ownLease = await this.#store.ownLease(leftMs());
      else this.#onStored(request.key, stored, step.next !== KEEP);
      if (step.kind === 'done') return { result: step.result, stored, isWritten: step.next !== KEEP };
    }
  }

  /** Reads a key, and so erases it if its lifetime has ended. */
  async refresh(key: Key, exited?: Pid): Promise<StoredCell | null> {
    const deadlineMs = this.#env.now() + REFRESH_MS;
    return (await this.apply({ key, change: readChange, deadlineMs, ...(exited && { exited }) })).stored;
  }

  /** Reads one page of the selected keys, including tombstones. It erases the keys whose lifetime has ended. */
  async page(selector: Selector | null, cursor: string): Promise<KeysPage> {
    const page = await this.#store.backend.page(bucketPrefix(this.#bucket, selector), cursor);
    const selects = selector === null ? () => true : selectsOf(selector);
    const listed = page.registers.map((one) => [fromRegisterKey(this.prefix, one.key), decodeCell(one)] as const);
    const refreshed = listed
      .filter(([key]) => selects(key))
      .map(async ([key, stored]) => {
        const mayHaveEnded = stored.cell.live && (stored.lease !== null || this.#isOverdue(stored.cell));
        const current = mayHaveEnded ? await this.refresh(key) : stored;
        return current === null ? [] : [[key, current] as const];
      });
    return { cells: (await Promise.all(refreshed)).flat(), cursor: page.cursor };
  }

  /** Deletes the register of a tombstone, unless it has been written since. */
  async purge(key: Key, { cell }: StoredCell): Promise<void> {
    const version = cell.history[0]?.round;
    await this.#store.backend.change(toRegisterKey(this.prefix, key), (found) =>
      found?.version === version ? null : KEEP,
    );
  }

  async #runOnce(
    request: KeyRequest,
    known: LeaseFacts,
    timeoutMs: number,
  ): Promise<{ step: Step; current: Versioned | null }> {
    const { backend } = this.#store;
    const key = toRegisterKey(this.prefix, request.key);
    if (request.change === readChange) {
      const current = await backend.read(key, { timeoutMs });
      const step = this.#step(request, current, known);
      if (step.next === KEEP) return { step, current };
    }
    const steps: Step[] = [];
    const change = (found: Versioned | null): unknown => (steps[steps.length] = this.#step(request, found, known)).next;
    const { current, isWritten } = await backend.change(key, change, { timeoutMs, bytes: request.bytes ?? 0 });
    return { step: steps.findLast(({ next }) => next === (isWritten ? current?.value : KEEP)) as Step, current };
  }

  #step({ change, exited }: KeyRequest, found: Versioned | null, known: LeaseFacts): Step {
    const { cell = null, lease = null } = found === null ? {} : decodeCell(found);
    const systemMs = this.#env.systemTime();
    if (cell?.live === true) {
      const isLive = lease === null || known.isLive.get(lease);
      if (isLive === false || this.#isOverdue(cell) || exited?.equals(cell.bind?.pid) === true)
        return { kind: 'erase', next: encodeCell(TOMBSTONE, cell, null, systemMs) };
      if (isLive === undefined) return { kind: 'checkLease', lease: lease as string, next: KEEP };
    }
    const { draft, result } = change(cell, PENDING);
    if (draft === null) return { kind: 'done', result, next: KEEP };
    const keepsLifetime = draft.bind !== null && draft.bind === cell?.bind;
    const needsLease = !keepsLifetime && this.#needsLease(draft);
    if (needsLease && known.ownLease === null) return { kind: 'getOwnLease', next: KEEP };
    const nextLease = keepsLifetime ? lease : needsLease ? known.ownLease : null;
    return { kind: 'done', result, next: encodeCell(draft, cell, nextLease, systemMs) };
  }

  /** @throws `invalid_value` for a lifetime whose end this node cannot observe */
  #needsLease({ bind }: Draft): boolean {
    if (bind === null) return false;
    const nodes = [bind.node, bind.pid?.node].filter((node) => node != null);
    if (bind.key !== null) throw externalStoreError('lifetime_key_unsupported', 'not-applied', {});
    for (const node of nodes)
      if (node !== this.#store.service.node)
        throw externalStoreError('lifetime_on_other_node', 'not-applied', { node });
    return nodes.length > 0;
  }

  #isOverdue({ bind }: Cell): boolean {
    return (bind?.until ?? Infinity) <= this.#env.systemTime();
  }
}
