/**
 * An in-memory transport for tests and simulation. It has TCP's ordering and events. All timing comes from the `Env`,
 * so it also works with virtual time.
 *
 * Each direction of a connection is a queue of deliveries. A delivery is due `latencyMs` after it was written and never
 * overtakes an earlier one. Bytes are copied when they are written.
 */
import { QuorateError } from '../../runtime/errors.ts';
import type { Env } from '../../runtime/env.ts';
import type {
  Address,
  CloseReason,
  Connection,
  ConnectionEvents,
  Listener,
  Transport,
} from '../../runtime/transport/transport.ts';

export interface MemoryNetworkOptions {
  readonly env: Env;
  /** Called for each write to get its delay. The default is 0, which delivers in the next turn. */
  readonly latencyMs?: () => number;
  /** The largest chunk that is delivered at once. By default, writes are not split. */
  readonly chunkBytesMax?: number;
  /** `write` returns false when this many bytes are undelivered. The default is 64 KiB. */
  readonly highWaterBytes?: number;
}

type Accept = (connection: Connection) => ConnectionEvents;

/** A network whose transports can all connect to each other. */
export class MemoryNetwork {
  readonly #options: MemoryNetworkOptions;
  readonly #listeners = new Map<string, Accept>();
  readonly #ends = new Set<MemoryEnd>();
  #portNext = 40_000;

  constructor(options: MemoryNetworkOptions) {
    this.#options = options;
  }

  /** The number of open connections. */
  get connectionCount(): number {
    return this.#ends.size / 2;
  }

  /** Resets every open connection. Both ends close with the reason `reset`. */
  cutAll(): void {
    for (const end of this.#ends) end.cut('reset');
  }

  transport(): Transport {
    return {
      listen: (address, onConnection) => this.#listen(address, onConnection),
      dial: (address, events) => this.#dial(address, events),
    };
  }

  #listen(address: Address, onConnection: Accept): Promise<Listener> {
    const port = address.port === 0 ? this.#portNext++ : address.port;
    const key = `${address.host}:${port}`;
    if (this.#listeners.has(key)) {
      return Promise.reject(
        new QuorateError('port_in_use', `cannot listen on ${key}: that port is in use; choose another`),
      );
    }
    this.#listeners.set(key, onConnection);
    return Promise.resolve({
      port,
      close: () => {
        this.#listeners.delete(key);
        return Promise.resolve();
      },
    });
  }

  #dial(address: Address, events: ConnectionEvents): Connection {
    const key = `${address.host}:${address.port}`;
    const clientEnd = new MemoryEnd(key, events, this.#options, this.#ends);
    clientEnd.later(() => {
      if (clientEnd.ended) return;
      const accept = this.#listeners.get(key);
      if (accept === undefined) return clientEnd.cut('refused');
      const serverEnd = new MemoryEnd(`memory:${key}`, null, this.#options, this.#ends);
      clientEnd.other = serverEnd;
      serverEnd.other = clientEnd;
      serverEnd.events = accept(serverEnd);
      events.onOpen();
    });
    return clientEnd;
  }
}

class MemoryEnd implements Connection {
  readonly remote: string;
  readonly isLocal = true;
  events: ConnectionEvents | null;
  other: MemoryEnd | null = null;
  ended = false;
  bufferedBytes = 0;
  readonly #options: MemoryNetworkOptions;
  readonly #ends: Set<MemoryEnd>;
  readonly #due: (() => void)[] = [];
  #full = false;
  #dueAt = 0;

  constructor(remote: string, events: ConnectionEvents | null, options: MemoryNetworkOptions, ends: Set<MemoryEnd>) {
    this.remote = remote;
    this.events = events;
    this.#options = options;
    this.#ends = ends;
    ends.add(this);
  }

  write(bytes: Uint8Array, onWritten?: () => void): boolean {
    if (this.ended) return true;
    const size = bytes.length;
    const piece = this.#options.chunkBytesMax ?? Math.max(size, 1);
    for (let start = 0; start < size; start += piece) {
      const part = bytes.slice(start, start + piece);
      this.later(() => this.other?.receive(part));
    }
    this.bufferedBytes += size;
    this.later(() => {
      this.bufferedBytes -= size;
      onWritten?.();
      if (this.#full && this.bufferedBytes === 0) {
        this.#full = false;
        if (!this.ended) this.events?.onDrain();
      }
    });
    this.#full ||= this.bufferedBytes >= (this.#options.highWaterBytes ?? 65_536);
    return !this.#full;
  }

  close(): void {
    this.later(() => {
      this.cut('closed');
    });
  }

  destroy(): void {
    this.cut('closed');
  }

  receive(bytes: Uint8Array): void {
    if (!this.ended) this.events?.onBytes(bytes);
  }

  /** Closes this end. The other end closes after it has received the data in flight. */
  cut(reason: CloseReason): void {
    if (this.ended) return;
    this.ended = true;
    this.#ends.delete(this);
    const { env } = this.#options;
    env.yieldTurn(() => this.events?.onClose(reason));
    this.later(() => this.other?.cut(reason));
  }

  /** Runs `fn` in a later turn, after all functions that were queued before it. */
  later(fn: () => void): void {
    const { env, latencyMs } = this.#options;
    const next = (): void => this.#due.shift()?.();
    this.#due.push(fn);
    const delayMs = latencyMs?.() ?? 0;
    if (delayMs === 0 && this.#dueAt <= env.now()) return env.yieldTurn(next);
    // The k-th callback runs the k-th entry, so an early timer cannot reorder deliveries. `#dueAt` only sets the pace.
    this.#dueAt = Math.max(this.#dueAt, env.now() + delayMs);
    env.setTimer(this.#dueAt - env.now(), next);
  }
}
