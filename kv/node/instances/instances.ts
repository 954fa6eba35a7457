/** Finds the other instances by their leases, and links to those that can be reached. */
import type { Self } from '../../../runtime/index.ts';
import { innerOf, isOnOtherMachine, hasMachineTag, onAbort, type Scheduler } from '../../../runtime/internal.ts';
import { nameInKey, type RegisterKey, type Registers } from '../../backends/registers.ts';
import { isLeaseRecord, LEASE_PREFIX, type LeaseId } from '../../coordination/leases/lease.ts';
import { asStoreError } from '../../errors.ts';

interface Instance {
  readonly node: string;
  /** When the instance counts as gone unless it renews its lease. The hint about the end of its lease may be lost. */
  readonly untilMs: number;
  readonly wasLinked: boolean;
}

export class Instances {
  readonly #at: Scheduler;
  readonly #byLease = new Map<LeaseId, Instance>();
  readonly #endListeners = new Set<(lease: LeaseId) => void>();

  /** The instances are tracked until `self` exits. */
  constructor(self: Self, registers: Registers) {
    const at = (this.#at = innerOf(self).scheduler);
    onAbort(
      self.signal,
      registers.onChange(LEASE_PREFIX, (hint) => hint?.value !== undefined && this.#observe(hint.key, hint.value)),
    );
    onAbort(
      self.signal,
      at.outside.onNodeUp(({ name }) => {
        for (const [lease, one] of this.#byLease)
          if (one.node === name) this.#byLease.set(lease, { ...one, wasLinked: true });
      }),
    );
    // If this fails, each instance is found at its next renewal.
    this.#list(registers).catch(asStoreError);
  }

  /** This node and all others that have a lease. */
  nodes(): string[] {
    const nowMs = this.#at.env.now();
    for (const [lease, { untilMs }] of this.#byLease) if (untilMs < nowMs) this.#byLease.delete(lease);
    return [...new Set([this.#at.nodeName.name, ...Array.from(this.#byLease.values(), ({ node }) => node)])].sort();
  }

  /**
   * For a node with a loopback name, a link is the only proof that it runs on this machine. The link proves that only
   * if no other node can have the name. Otherwise:
   * 1. Two cloned machines with the same hostname each run a@127.0.0.1 and b@127.0.0.1.
   * 2. On the first machine, b links to its own a, and takes the lease of the second machine's a for that node's.
   * 3. b finds no OS process with the id in that lease, and expires the lease while its holders still run.
   */
  isOnThisMachine(node: string): boolean {
    return hasMachineTag(node) && [...this.#byLease.values()].some((one) => one.node === node && one.wasLinked);
  }

  onLeaseEnd(listener: (lease: LeaseId) => void): () => void {
    this.#endListeners.add(listener);
    return () => void this.#endListeners.delete(listener);
  }

  async #list(registers: Registers): Promise<void> {
    for await (const { key, value } of registers.list(LEASE_PREFIX)) this.#observe(key, value);
  }

  #observe(key: RegisterKey, value: unknown): void {
    const { env, outside, nodeName } = this.#at;
    const lease = String(nameInKey(key));
    if (!isLeaseRecord(value)) {
      this.#byLease.delete(lease);
      for (const listener of this.#endListeners) listener(lease);
      return;
    }
    const { node, nodeAtom } = value.server;
    const isLinked = outside.nodes().includes(nodeAtom);
    const wasLinked = isLinked || this.#byLease.get(lease)?.wasLinked === true;
    this.#byLease.set(lease, { node, untilMs: env.now() + 2 * value.leaseMs, wasLinked });
    if (!isLinked && nodeAtom !== nodeName && !isOnOtherMachine(node)) outside.watchNode(nodeAtom);
  }
}
