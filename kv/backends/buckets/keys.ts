/**
 * The keys of one bucket in a backend. An operation is one change of a register, with the same rules as in Paxos.
 *
 * No server watches lifetimes there, so the node that finds an expired key writes its tombstone. It does so before it
 * reports the key as missing. Otherwise:
 *
 * 1. One node finds that the TTL has passed, and reports the key as missing.
 * 2. A second node, whose reading of the store's clock is older, renews the key.
 * 3. The key exists again, although no request has created it.
 */
import type { Env, Pid } from '../../../runtime/index.ts';
import type { KeyRange, SortKey } from '../../order.ts';
import { sameBallot } from '../../paxos/ballot.ts';
import { readChange, TOMBSTONE, versionOf, type Change, type Draft, type Written } from '../../paxos/change.ts';
import type { Ballot, Cell, Key, Lifetime } from '../../paxos/messages.ts';
import { bucketSortPrefix, fromRegisterKey, toRegisterKey } from '../register-order.ts';
import { KEEP, type ChangeOptions, type RegisterChange, type RegisterKey, type RegisterState } from '../registers.ts';
import type { BucketHost } from './contents.ts';
import { externalStoreError } from './error-messages.ts';
import { bucketPrefix, decodeCell, encodeAsParent, encodeCell, PENDING, type StoredCell } from './stored-cell.ts';

export interface KeyRequest {
  readonly key: Key;
  readonly change: Change;
  readonly deadlineMs: number;
  /** The size of the value that the change writes, if it is known. */
  readonly bytes?: number;
  readonly overwrite?: ChangeOptions['overwrite'];
  /** A process of this node that is known to have exited. */
  readonly exited?: Pid;
  /** The keys whose check has led to this one. Keys can be bound to each other in a cycle. */
  readonly descendants?: readonly Parent[];
}

type Parent = NonNullable<Lifetime['key']>;

export interface Applied {
  readonly result: unknown;
  readonly stored: StoredCell | null;
  readonly isWritten: boolean;
}

export interface KeysPage {
  readonly cells: readonly (readonly [Key, StoredCell])[];
  readonly rest: KeyRange | null;
}

/** What a request has fetched so far. A change function is synchronous, so it cannot fetch anything itself. */
interface Facts {
  readonly isLive: Map<string, boolean>;
  ownLease: string | null;
  /** The parent that the key was found with, and whether that incarnation exists. */
  parent: (Parent & { readonly isLive: boolean }) | null;
  /** The incarnation that a new lifetime binds the key to. */
  adopted: Ballot | null;
}

/** The outcome of one run of the change function. The request is repeated after all kinds except `done`. */
type Step =
  | { readonly kind: 'done'; readonly result: unknown; readonly next: string | typeof KEEP }
  | { readonly kind: 'erase'; readonly next: string }
  | { readonly kind: 'fetch'; readonly next: typeof KEEP; fetch(timeoutMs: number): Promise<unknown> };

type OnApplied = (key: Key, stored: StoredCell | null, isWritten: boolean) => void;

const OVERWRITTEN: Step = { kind: 'done', result: 'written' satisfies Written, next: '' };
const REFRESH_MS = 10_000;

const fetching = (fetch: (timeoutMs: number) => Promise<unknown>): Step => ({ kind: 'fetch', next: KEEP, fetch });
const isSame = (a: Parent, b: Parent): boolean => a.key === b.key && sameBallot(a.created, b.created);

export class ExternalKeys {
  readonly prefix: RegisterKey;
  readonly sortPrefix: SortKey;
  readonly #store: BucketHost;
  readonly #env: Env;
  readonly #onStored: OnApplied;

  /** `onStored` gets the state of a key whenever a request has read or written it. */
  constructor(store: BucketHost, bucket: string, env: Env, onStored: OnApplied) {
    this.prefix = bucketPrefix(bucket);
    this.#store = store;
    this.sortPrefix = bucketSortPrefix(bucket);
    this.#env = env;
    this.#onStored = onStored;
  }

  /** Rejects with a `StoreError`. */
  async apply(request: KeyRequest): Promise<Applied> {
    const known: Facts = { isLive: new Map(), ownLease: null, parent: null, adopted: null };
    const leftMs = (): number => Math.max(0, request.deadlineMs - this.#env.now());
    for (;;) {
      const { step, current } = await this.#runOnce(request, known, leftMs());
      const stored = decodeCell(current);
      if (step.kind === 'fetch') await step.fetch(leftMs());
      else this.#onStored(request.key, stored, step.next !== KEEP);
      if (step.kind === 'done') return { result: step.result, stored, isWritten: step.next !== KEEP };
    }
  }

  /** Reads a key, and so erases it if its lifetime has ended. */
  async refresh(key: Key, exited?: Pid): Promise<StoredCell | null> {
    const deadlineMs = this.#env.now() + REFRESH_MS;
    return (await this.apply({ key, change: readChange, deadlineMs, ...(exited && { exited }) })).stored;
  }

  /** Reads one page of the bucket's keys, including tombstones. It erases the keys whose lifetime has ended. */
  async page({ from, to }: KeyRange, limit: number, dueByMs?: number): Promise<KeysPage> {
    const { prefix, sortPrefix } = this;
    const { registers, rest } = await this.#store.backend.page(
      { from: sortPrefix + from, to: sortPrefix + to },
      limit,
      { dueByMs },
    );
    const refreshed = registers
      .map((one) => [fromRegisterKey(prefix, one.key), decodeCell(one) as StoredCell] as const)
      .map(async ([key, stored]) => {
        const mayHaveEnded =
          stored.cell.live &&
          ((stored.lease ?? stored.cell.bind?.key ?? null) !== null || this.#isOverdue(stored.cell));
        const current = mayHaveEnded ? await this.refresh(key) : stored;
        return current === null ? [] : [[key, current] as const];
      });
    return {
      cells: (await Promise.all(refreshed)).flat(),
      rest: rest && { from: rest.from.slice(sortPrefix.length), to },
    };
  }

  /** Moves the end of a TTL from this machine's clock to the store's clock. */
  toStoreTime(lifetime: Lifetime): Lifetime {
    if (lifetime.until === null || lifetime.isTtl !== true) return lifetime;
    const behindMs = Math.floor(this.#store.backend.systemTime() - this.#env.systemTime());
    return { ...lifetime, until: lifetime.until + behindMs };
  }

  /** Deletes the register of a tombstone, unless it has been written since. */
  async purge(key: Key, { cell }: StoredCell): Promise<void> {
    await this.#store.backend.swap(toRegisterKey(this.prefix, key), versionOf(cell), null);
  }

  async #runOnce(
    request: KeyRequest,
    known: Facts,
    timeoutMs: number,
  ): Promise<{ step: Step; current: RegisterState }> {
    const { backend } = this.#store;
    const key = toRegisterKey(this.prefix, request.key);
    if (request.change === readChange) {
      const current = await backend.read(key, { timeoutMs });
      const step = this.#step(request, current, known);
      if (step.next === KEEP) return { step, current };
    }
    const steps: Step[] = [];
    const change: RegisterChange = (found) => (steps[steps.length] = this.#step(request, found, known)).next;
    const options = { timeoutMs, bytes: request.bytes ?? 0, overwrite: request.overwrite };
    const { current, isWritten } = await backend.change(key, change, options);
    return { step: steps.findLast(({ next }) => next === (isWritten ? current.bytes : KEEP)) ?? OVERWRITTEN, current };
  }

  #step(request: KeyRequest, found: RegisterState, known: Facts): Step {
    const stored = decodeCell(found);
    const { cell = null, lease = null } = stored ?? {};
    const encode = (draft: Draft, nextLease: string | null): string =>
      encodeCell(draft, stored, nextLease, this.#store.backend.systemTime());
    const isLive = cell?.live !== true || this.#checkLifetime(request, cell, lease, known);
    if (isLive !== true) return isLive === false ? { kind: 'erase', next: encode(TOMBSTONE, null) } : isLive;
    const { draft, result } = request.change(cell, PENDING);
    if (draft === null) return { kind: 'done', result, next: KEEP };
    const { bind } = draft;
    if (bind === null || bind === cell?.bind) return { kind: 'done', result, next: encode(draft, bind && lease) };
    const { key: parent } = bind;
    const needsLease = this.#needsLease(bind);
    if (needsLease && known.ownLease === null)
      return fetching(async (timeoutMs) => (known.ownLease = await this.#store.ownLease(timeoutMs)));
    if (parent !== null && known.adopted === null)
      return fetching(async (timeoutMs) => (known.adopted = await this.#markAsParent(parent, timeoutMs)));
    const own = { ...this.toStoreTime(bind), key: parent && { key: parent.key, created: known.adopted as Ballot } };
    return { kind: 'done', result, next: encode({ ...draft, bind: own }, needsLease ? known.ownLease : null) };
  }

  /** Returns whether the lifetime of a live cell continues, or the step that finds that out. */
  #checkLifetime(request: KeyRequest, cell: Cell, lease: string | null, known: Facts): boolean | Step {
    const isLive = lease === null || known.isLive.get(lease);
    if (isLive === false || this.#isOverdue(cell) || request.exited?.equals(cell.bind?.pid) === true) return false;
    if (lease !== null && isLive === undefined)
      return fetching(async (timeoutMs) => known.isLive.set(lease, await this.#store.isLeaseLive(lease, timeoutMs)));
    const parent = cell.bind?.key ?? null;
    if (parent === null) return true;
    if (known.parent !== null && isSame(known.parent, parent)) return known.parent.isLive;
    const { key, deadlineMs } = request;
    const descendants = [...(request.descendants ?? []), { key, created: cell.created }];
    const inCycle = descendants.find((one) => one.key === parent.key);
    if (inCycle !== undefined) return isSame(inCycle, parent);
    return fetching(async () => {
      const { stored } = await this.apply({ key: parent.key, change: readChange, deadlineMs, descendants });
      known.parent = {
        ...parent,
        isLive: stored?.cell.live === true && sameBallot(stored.cell.created, parent.created),
      };
    });
  }

  /** Resolves to the parent's incarnation. An overwrite may have changed its name since the caller has read it. */
  async #markAsParent({ key, created }: Parent, timeoutMs: number): Promise<Ballot> {
    const mark: RegisterChange = (found) => {
      const stored = decodeCell(found);
      return stored?.cell.live === true && stored.isParent !== true ? encodeAsParent(stored) : KEEP;
    };
    const { current } = await this.#store.backend.change(toRegisterKey(this.prefix, key), mark, { timeoutMs });
    const cell = decodeCell(current)?.cell;
    return cell?.live === true ? cell.created : created;
  }

  /** @throws `invalid_value` for a lifetime whose end this node cannot observe */
  #needsLease(bind: Lifetime): boolean {
    const nodes = [bind.node, bind.pid?.node].filter((node) => node != null);
    for (const node of nodes)
      if (node !== this.#store.service.node)
        throw externalStoreError('lifetime_on_other_node', 'not-applied', { node });
    return nodes.length > 0;
  }

  #isOverdue({ bind }: Cell): boolean {
    return bind?.until != null && bind.until <= this.#store.backend.systemTime();
  }
}
