/**
 * Registers that fail in every way that their interface allows: requests and replies are late, outcomes are unknown,
 * pages are short, and hints are lost or out of order. Faults of the network rarely produce these cases.
 */
import type { ChangeLoop } from '../../../kv/backends/change-loop.ts';
import type {
  BackendOptions,
  ChangeOptions,
  HintListener,
  Page,
  PageOptions,
  RegisterChange,
  Registers,
  RegisterState,
  Swapped,
} from '../../../kv/backends/registers.ts';
import type { ThreadRegisters } from '../../../kv/backends/thread-registers.ts';
import { LEASE_PREFIX } from '../../../kv/coordination/leases/lease.ts';
import type { KeyRange } from '../../../kv/order.ts';
import type { Selector } from '../../../kv/selector.ts';
import type { Incarnation } from '../../../kv/tools/testing/incarnation.ts';
import { Violation } from '../invariants.ts';
import type { LockParameters } from './lock-plan.ts';
import type { World } from './world.ts';

type Write = (options?: BackendOptions) => Promise<Swapped>;

/** The state that the registers of all nodes in a run share. */
export class BackendState {
  isHealed = false;
  readonly leases: Map<string, { readonly owner: Incarnation; isExpired: boolean }> = new Map();
  /** When each node's last write of a lease took effect, at the latest. */
  readonly renewedMs: WeakMap<Incarnation, number> = new WeakMap();
  /** Called with the node whose newest lease has just been deleted. */
  onExpired: (owner: Incarnation) => void = () => undefined;
}

export class UnreliableRegisters implements Registers {
  readonly #inner: Registers;
  readonly #world: World;
  readonly #life: Incarnation;
  readonly #locks: LockParameters;
  /** Writes that were reported as `unknown`. Each takes effect after the next attempt, unless that attempt writes. */
  readonly #pending = new Map<string, Write>();
  #stalledUntilMs = 0;

  constructor(inner: Registers, world: World, life: Incarnation, locks: LockParameters) {
    this.#inner = inner;
    this.#world = world;
    this.#life = life;
    this.#locks = locks;
  }

  read(key: string, options?: BackendOptions): Promise<RegisterState> {
    return this.#query(() => this.#inner.read(key, options));
  }

  swap(key: string, version: number, bytes: string | null, options?: BackendOptions): Promise<Swapped> {
    return this.#write(key, (limits) => this.#inner.swap(key, version, bytes, limits), options);
  }

  change(key: string, change: RegisterChange, options?: ChangeOptions): Promise<Swapped> {
    return this.#write(key, (limits) => this.#inner.change(key, change, limits), options);
  }

  page(range: KeyRange, limit: number, options?: PageOptions): Promise<Page> {
    return this.#query(() => this.#inner.page(range, this.#shouldInject(1) ? 1 : limit, options));
  }

  onChange(selector: Selector, listener: HintListener): () => void {
    const { random, backend } = this.#world;
    let isSubscribed = true;
    const unsubscribe = this.#inner.onChange(selector, (hint) => {
      if (!backend.isHealed && random.chance(this.#locks.lostHints)) return;
      const delivered = hint !== null && this.#shouldInject(1) ? { ...hint, bytes: undefined } : hint;
      void this.#delay().then(() => isSubscribed && listener(delivered));
    });
    return () => {
      isSubscribed = false;
      unsubscribe();
    };
  }

  async #query<T>(query: () => Promise<T>): Promise<T> {
    await this.#delay();
    if (this.#shouldInject(0.3)) throw this.#error('not-applied');
    return query().finally(() => this.#delay());
  }

  async #write(key: string, write: Write, options?: BackendOptions): Promise<Swapped> {
    // Leases are ordered by their first request. A delayed write of a killed lock server can take effect after its
    // successor has created a lease, and must not count as the node's newest lease.
    const { leases } = this.#world.backend;
    if (key.startsWith(LEASE_PREFIX) && !leases.has(key)) leases.set(key, { owner: this.#life, isExpired: false });
    await this.#delay();
    if (this.#shouldInject(0.3)) throw this.#error('not-applied');
    if (this.#shouldInject(1)) {
      this.#pending.set(key, write);
      throw this.#error('unknown');
    }
    const pending = this.#pending.get(key);
    this.#pending.delete(key);
    const result = await this.#apply(key, write, options);
    if (pending !== undefined && !result.isWritten) await this.#apply(key, pending).catch(() => null);
    await this.#delay();
    if (this.#shouldInject(0.5)) throw this.#error('unknown');
    return result;
  }

  /** Other nodes remember that a lease has expired, so its register must never exist again. */
  async #apply(key: string, write: Write, options?: BackendOptions): Promise<Swapped> {
    const { leases, renewedMs, onExpired } = this.#world.backend;
    const lease = leases.get(key);
    if (lease === undefined) return write(options);
    const wasExpired = lease.isExpired;
    const result = await write(options);
    if (result.current.bytes !== null) {
      if (result.isWritten) renewedMs.set(this.#life, this.#world.nowMs);
      if (wasExpired) this.#world.fail(new Violation(`${this.#life.machine.name} has revived an expired lease`));
      return result;
    }
    lease.isExpired = true;
    if ([...leases.values()].findLast(({ owner }) => owner === lease.owner) === lease) onExpired(lease.owner);
    return result;
  }

  /** Some delays are followed by a stall of the whole node, as when its connection degrades and then fails. */
  async #delay(): Promise<void> {
    const { random, nowMs } = this.#world;
    const { backendDelays, leasesMs } = this.#locks;
    const drawMs = (): number => random.between(0, random.pick([0.1, 0.5, 1.5]) * random.pick(leasesMs));
    const delayMs = this.#shouldInject(1, backendDelays) ? drawMs() : this.#stalledUntilMs - nowMs;
    if (delayMs <= 0) return;
    await new Promise<void>((resolve) => this.#life.env.setTimer(delayMs, resolve, true));
    if (this.#shouldInject(1, backendDelays)) this.#stalledUntilMs = this.#world.nowMs + 2 * drawMs();
  }

  #shouldInject(weight: number, share = this.#locks.backendFaults): boolean {
    return !this.#world.backend.isHealed && this.#world.random.chance(weight * share);
  }

  #error(outcome: 'unknown' | 'not-applied'): Error {
    return new this.#world.system.StoreError(outcome === 'unknown' ? 'unknown' : 'no_quorum', outcome, 'injected');
  }
}

/** Outside of the lock server, a change is a loop over reads and swaps, and each of its steps can fail. */
export class UnreliableThreadRegisters extends UnreliableRegisters {
  readonly #loop: ChangeLoop;
  readonly timeoutError: () => Error;
  readonly loadInsertStatement: () => Promise<void>;

  constructor(inner: ThreadRegisters, world: World, life: Incarnation, locks: LockParameters) {
    super(inner, world, life, locks);
    this.timeoutError = () => inner.timeoutError();
    this.loadInsertStatement = () => inner.loadInsertStatement();
    this.#loop = new world.system.ChangeLoop(life.env, this);
  }

  override change(key: string, change: RegisterChange, options?: ChangeOptions): Promise<Swapped> {
    return this.#loop.change(key, change, options);
  }
}
