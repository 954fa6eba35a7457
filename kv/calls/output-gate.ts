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
  /** The promises that quorate has given to the method before its first `await`. */
  ownPromises: unknown[] | null;
}

const gates: AsyncLocalStorage<OutputGate> = new AsyncLocalStorage();
let onStack: OutputGate | undefined;

/** Runs an actor's method behind its gate. */
export function runBehind<T>(gate: OutputGate, method: () => T): T {
  const outer = onStack;
  onStack = gate;
  try {
    return gates.run(gate, method);
  } finally {
    onStack = outer;
  }
}

/** The gate of the method that has called the running code, and has not yet returned or awaited anything. */
export function gateOnStack(): OutputGate | undefined {
  return onStack;
}

/**
 * The gate in the async context. It does not prove that the running code belongs to that method: a rate limiter starts
 * each job in the context of the job before it, and a pooled connection keeps the context in which it was opened.
 */
export function gateInContext(): OutputGate | undefined {
  return gates.getStore();
}

/** Returns what an operation must wait for, or null. Operations pass the gate in the order of their calls. */
export function closedGate(): Promise<void> | null {
  return gates.getStore()?.whenOpen() ?? null;
}

/** Marks the promise of an operation that only reads or passes the gate. A method may return it without `async`. */
export function ownPromise<T extends PromiseLike<unknown>>(promise: T): T {
  if (onStack !== undefined) (onStack.ownPromises ??= []).push(promise);
  return promise;
}
