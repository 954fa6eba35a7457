/** A store outside the nodes, such as Postgres. A node opens it once, on its system thread. */
import type { Env } from '../../runtime/index.ts';
import type { Registers } from './registers.ts';

/**
 * While the store cannot be reached, the backend keeps reconnecting, and operations wait for it until their timeout.
 * They then reject with `no_quorum` if they cannot take effect, and with `unknown` otherwise.
 *
 * Unlike those of Paxos buckets, the prefixes of `list` and `onChange` are plain prefixes of bytes.
 */
export interface Backend extends Registers {
  /** Why operations cannot be served now, or null. It never contains a password. */
  readonly outage: string | null;
  /** Rejects the operations in flight and closes all connections. */
  close(): void;
}

export interface BackendHost {
  readonly env: Env;
  /** Keeps the keys of this application apart from those of others. */
  readonly namespace: string;
  /** Loads a package that the application has installed. Rejects with `module_not_found`. */
  load(name: string): Promise<unknown>;
  /** `outage` has changed. */
  onOutageChange(): void;
  /**
   * The store has lost acknowledged writes. This is called before any operation returns the older state. Versions
   * continue above those that were lost.
   */
  onDataLost(): void;
  /** Logs a problem that does not stop operations, such as the loss of one of three servers. */
  warn(detail: string): void;
}
