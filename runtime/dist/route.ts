/** The route to one node. It holds the connection, or queues signals in order until there is one. */
import { encodeSignal, type EncodedMessage } from '../codec/control.ts';
import type { Established } from './connection.ts';
import type { Atom } from '../term/atom.ts';
import type { Signal } from '../term/signal.ts';

export class Route {
  readonly node: Atom;
  established: Established | null = null;
  /** The number of bytes queued until a connection exists. */
  waitingBytes = 0;
  #waiting: EncodedMessage[] = [];
  #connects: ((up: boolean) => void)[] = [];
  #drains: (() => void)[] = [];

  constructor(node: Atom) {
    this.node = node;
  }

  /** The number of unsent bytes, either in this queue or in the connection. */
  get pendingBytes(): number {
    return this.established?.outbox.pendingBytes ?? this.waitingBytes;
  }

  /** Whether the route has no connection, signals or waiters, and can be discarded. */
  get isIdle(): boolean {
    return this.established === null && this.#waiting.length === 0 && this.#connects.length === 0;
  }

  /**
   * Encodes a signal now, and queues it until there is a connection.
   *
   * @throws `not_sendable`
   */
  enqueue(signal: Signal): void {
    const { control, payload } = encodeSignal(signal);
    this.enqueueEncoded(control, payload);
  }

  enqueueEncoded(control: Uint8Array, payload: Uint8Array | null): void {
    this.#waiting.push({ control, payload });
    this.waitingBytes += control.length + (payload?.length ?? 0);
  }

  whenConnected(): Promise<boolean> {
    if (this.established !== null) return Promise.resolve(true);
    return new Promise((resolve) => this.#connects.push(resolve));
  }

  /** Resolves when the connection has drained, or when it has failed or ended. */
  drained(): Promise<void> {
    if (this.established !== null) return this.established.outbox.drained();
    if (this.#waiting.length === 0) return Promise.resolve();
    return new Promise((resolve) => this.#drains.push(resolve));
  }

  /** Adopts a new connection. The queued signals are sent first, which preserves their order. */
  open(established: Established): void {
    const { outbox } = established;
    for (const { control, payload } of this.#waiting) outbox.sendEncoded(control, payload);
    this.#clear();
    this.established = established;
    for (const resolve of this.#drains.splice(0)) void outbox.drained().then(resolve);
    for (const resolve of this.#connects.splice(0)) resolve(true);
  }

  /** Detaches a connection that has ended. */
  close(): void {
    this.established?.outbox.drop();
    this.established = null;
  }

  /** Discards the queued signals after a failed connection attempt. */
  abandon(): void {
    this.#clear();
    for (const resolve of this.#drains.splice(0)) resolve();
    for (const resolve of this.#connects.splice(0)) resolve(false);
  }

  #clear(): void {
    this.#waiting = [];
    this.waitingBytes = 0;
  }
}
