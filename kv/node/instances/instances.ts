/** Finds the other instances by their leases, and links to those that can be reached. */
import type { Self } from '../../../runtime/index.ts';
import { hasMachineTag, innerOf, onAbort, type Scheduler } from '../../../runtime/internal.ts';
import type { HintListener, Registers } from '../../backends/registers.ts';
import {
  leaseIdOf,
  leaseIn,
  LEASES,
  listLeases,
  type LeaseId,
  type LeaseRecord,
} from '../../coordination/leases/lease.ts';
import { asStoreError } from '../../errors.ts';
import { isGuestName } from './guest-name.ts';
import type { Links } from './links.ts';

interface Instance {
  readonly node: string;
  /** When this node learned of the lease. */
  readonly sinceMs: number;
  /** When the instance counts as gone unless it renews its lease. The hint about the end of its lease may be lost. */
  readonly untilMs: number;
  readonly wasLinkedDirectly: boolean;
}

export class Instances {
  readonly #at: Scheduler;
  readonly #links: Links;
  readonly #byLease = new Map<LeaseId, Instance>();
  readonly #endListeners = new Set<(lease: LeaseId) => void>();

  /** The instances are tracked until `self` exits. */
  constructor(self: Self, registers: Registers, links: Links) {
    this.#links = links;
    const at = (this.#at = innerOf(self).scheduler);
    const onHint: HintListener = (hint) =>
      void (hint?.bytes !== undefined && this.#observe(leaseIdOf(hint.key), leaseIn({ bytes: hint.bytes })));
    onAbort(self.signal, registers.onChange(LEASES, onHint));
    onAbort(
      self.signal,
      at.outside.onNodeUp(({ name }) => {
        for (const [lease, one] of this.#byLease)
          if (one.node === name && links.kindOf(name) === 'direct')
            this.#byLease.set(lease, { ...one, wasLinkedDirectly: true });
      }),
    );
    // If this fails, each instance is found at its next renewal.
    this.#list(registers).catch(asStoreError);
  }

  /** This node and all others that have a lease. */
  nodes(): string[] {
    return [...new Set([this.#at.nodeName.name, ...Array.from(this.#byLease.values(), ({ node }) => node)])].sort();
  }

  /** The nodes that are not CLI commands. */
  ofApplication(): string[] {
    return this.nodes().filter((node) => !isGuestName(node));
  }

  /** Must be called periodically. */
  forgetSilent(): void {
    const nowMs = this.#at.env.now();
    for (const [lease, { untilMs }] of this.#byLease) if (untilMs < nowMs) this.#forget(lease);
    this.#links.relay?.keepOnly(this.nodes());
  }

  /**
   * For a node with a loopback name, a direct link is the only proof that it runs on this machine. The link proves that
   * only if no other node can have the name. Otherwise:
   * 1. Two cloned machines with the same hostname each run a@127.0.0.1 and b@127.0.0.1.
   * 2. On the first machine, b links to its own a, and takes the lease of the second machine's a for that node's.
   * 3. b finds no OS process with the id in that lease, and expires the lease while its holders still run.
   */
  isOnThisMachine(node: string): boolean {
    return hasMachineTag(node) && [...this.#byLease.values()].some((one) => one.node === node && one.wasLinkedDirectly);
  }

  onLeaseEnd(listener: (lease: LeaseId) => void): () => void {
    this.#endListeners.add(listener);
    return () => void this.#endListeners.delete(listener);
  }

  async #list(registers: Registers): Promise<void> {
    for (const { id, record } of await listLeases(registers)) this.#observe(id, record);
  }

  #observe(lease: LeaseId, value: LeaseRecord | null): void {
    if (value === null) {
      this.#forget(lease);
      for (const listener of this.#endListeners) listener(lease);
      return;
    }
    const { node, nodeAtom } = value.server;
    const isDirect = this.#links.kindOf(node) === 'direct';
    const wasLinkedDirectly = isDirect || this.#byLease.get(lease)?.wasLinkedDirectly === true;
    const sinceMs = this.#byLease.get(lease)?.sinceMs ?? this.#at.env.now();
    this.#byLease.set(lease, { node, sinceMs, untilMs: this.#at.env.now() + 2 * value.leaseMs, wasLinkedDirectly });
    if (nodeAtom !== this.#at.nodeName) this.#links.connect(nodeAtom);
  }

  #forget(lease: LeaseId): void {
    const node = this.#byLease.get(lease)?.node;
    this.#byLease.delete(lease);
    // An instance that has restarted under the same name has a newer lease.
    const successor = [...this.#byLease.values()].find((one) => one.node === node);
    if (node !== undefined) this.#links.onLeaseEnd(node, successor?.sinceMs);
  }
}
