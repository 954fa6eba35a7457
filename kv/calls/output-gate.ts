/**
 * Holds back the operations that a durable actor starts while its earlier calls are not durable. Without this:
 *
 * 1. One call marks an order as paid, and its write is in flight.
 * 2. The next call sees the mark and writes a receipt to the store.
 * 3. The node crashes. The receipt exists, and the order is open.
 */
import { AsyncLocalStorage } from 'node:async_hooks';

export interface OutputGate {
  /** Returns null if the gate is open. The promise rejects with a `StoreError` if the gate will never open. */
  whenOpen(): Promise<void> | null;
}

/** The gate of the actor's method that the running code belongs to. */
export const outputGates: AsyncLocalStorage<OutputGate> = new AsyncLocalStorage();

/** Returns what an operation must wait for, or null. Operations pass the gate in the order of their calls. */
export function closedGate(): Promise<void> | null {
  return outputGates.getStore()?.whenOpen() ?? null;
}
