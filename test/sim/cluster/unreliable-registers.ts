/**
 * Registers that fail in every way that their interface allows: requests and replies are late, outcomes are unknown,
 * and hints are lost or out of order. Faults of the network rarely produce these cases.
 */
import type {
  BackendOptions,
  ChangeResult,
  HintListener,
  RegisterChange,
  Registers,
  Versioned,
} from '../../../kv/backends/registers.ts';
import { LEASE_PREFIX } from '../../../kv/coordination/leases/lease.ts';
import type { Incarnation } from '../../../kv/tools/testing/incarnation.ts';
import { Violation } from '../invariants.ts';
import type { LockParameters } from './lock-plan.ts';
import type { World } from './world.ts';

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
  /** Changes that were reported as `unknown`. They take effect after the next change, unless that change writes. */
  readonly #pending = new Map<string, RegisterChange>();
  #stalledUntilMs = 0;

  constructor(inner: Registers, world: World, life: Incarnation, locks: LockParameters) {
    this.#inner = inner;
    this.#world = world;
    this.#life = life;
    this.#locks = locks;
  }

  async read(key: string, options?: BackendOptions): Promise<Versioned | null> {
    await this.#delay();
    if (this.#shouldInject(0.3)) throw this.#error('not-applied');
    return this.#inner.read(key, options).finally(() => this.#delay());
  }

  async change(key: string, change: RegisterChange, options?: BackendOptions): Promise<ChangeResult> {
    // Leases are ordered by their first request. A delayed write of a killed lock server can take effect after its
    // successor has created a lease, and must not count as the node's newest lease.
    const { leases } = this.#world.backend;
    if (key.startsWith(LEASE_PREFIX) && !leases.has(key)) leases.set(key, { owner: this.#life, isExpired: false });
    await this.#delay();
    if (this.#shouldInject(0.3)) throw this.#error('not-applied');
    if (this.#shouldInject(1)) {
      this.#pending.set(key, change);
      throw this.#error('unknown');
    }
    const pending = this.#pending.get(key);
    this.#pending.delete(key);
    const result = await this.#apply(key, change, options);
    if (pending !== undefined && !result.isWritten) await this.#apply(key, pending).catch(() => null);
    await this.#delay();
    if (this.#shouldInject(0.5)) throw this.#error('unknown');
    return result;
  }

  list(prefix: string): ReturnType<Registers['list']> {
    return this.#inner.list(prefix);
  }

  onChange(prefix: string, listener: HintListener): () => void {
    const { random, backend } = this.#world;
    let isSubscribed = true;
    const unsubscribe = this.#inner.onChange(prefix, (hint) => {
      if (!backend.isHealed && random.chance(this.#locks.lostHints)) return;
      const delivered =
        hint !== null && this.#shouldInject(1) ? { key: hint.key, version: hint.version, value: undefined } : hint;
      void this.#delay().then(() => isSubscribed && listener(delivered));
    });
    return () => {
      isSubscribed = false;
      unsubscribe();
    };
  }

  /** Other nodes remember that a lease has expired, so its register must never exist again. */
  async #apply(key: string, change: RegisterChange, options?: BackendOptions): Promise<ChangeResult> {
    const { leases, renewedMs, onExpired } = this.#world.backend;
    const lease = leases.get(key);
    if (lease === undefined) return this.#inner.change(key, change, options);
    const wasExpired = lease.isExpired;
    const result = await this.#inner.change(key, change, options);
    if (result.current !== null) {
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
