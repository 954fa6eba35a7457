/** A store outside the nodes, such as Postgres. A node opens it once, on its system thread. */
import type { Env } from '../../runtime/index.ts';
import type { HintListener, Registers } from './registers.ts';
import type { Topic } from './subscriptions.ts';

/**
 * While the store cannot be reached, the backend keeps reconnecting, and operations wait for it until their timeout.
 * They then reject with `no_quorum` if they cannot take effect, and with `unknown` otherwise.
 *
 * A backend also holds the keys of the buckets, which are not terms (register-order.ts).
 */
export interface Backend extends Registers {
  /** Why operations cannot be served now, or null. It never contains a password. */
  readonly outage: string | null;
  /** The cause of the outage if retrying cannot help, such as a wrong password. A start then rejects with it. */
  readonly refusal?: Error | null;
  /**
   * SQL by which the application creates a register in a transaction of its own. `$1` is the sort key, `$2` the key and
   * `$3` the bytes, all in base64. The key must never have been used. The write leaves no hint.
   */
  readonly insertStatement?: string | undefined;
  /** The system time of the store's servers, as of the latest reply. It decides when keys expire. */
  systemTime(): number;
  /** Like `onChange`, but it can also select keys of a bucket. */
  onTopic(topic: Topic, listener: HintListener): () => void;
  /** Sends bytes to the `inbox` of another node, without storing them. They may be lost, repeated or reordered. */
  post(node: string, datagram: string): void;
  /** Rejects the operations in flight and closes all connections. */
  close(): void;
}

/** The registers as they were at one moment. */
export interface RegisterSnapshot extends Pick<Registers, 'read' | 'page'> {
  /** About how many registers it has. */
  readonly size: number;
  close(): Promise<unknown>;
}

/** What a backup and a restore need beyond registers. The methods reject with a `StoreError`. */
export interface Archive {
  snapshot(): Promise<RegisterSnapshot>;
  /** Makes the versions of new registers higher than this one. */
  raiseVersions(version: number): Promise<void>;
}

export interface Inbox {
  readonly node: string;
  receive(datagram: string): void;
}

export interface BackendHost {
  readonly env: Env;
  /** Keeps the keys of this application apart from those of others. */
  readonly namespace: string;
  /** Whether to refuse a store that does not exist yet, instead of creating it. */
  readonly mustExist?: boolean | undefined;
  /** Without it, the node receives no datagrams. */
  readonly inbox?: Inbox | undefined;
  /** Loads an export of a package that the application has installed. Rejects with `module_not_found`. */
  load(name: string, exported?: string): Promise<unknown>;
  /** Called when `outage` has changed. */
  onOutageChange(): void;
  /**
   * Called when the store has lost acknowledged writes, before any operation returns the older state. Versions continue
   * above those that were lost.
   */
  onDataLost(): void;
  /** Logs a problem that does not stop operations, such as the loss of one of three servers. */
  warn(detail: string): void;
}
