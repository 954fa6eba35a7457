/** A store outside the nodes, such as Postgres. A node opens it once, on its system thread. */
import type { Env } from '../../runtime/index.ts';
import { KeyMap } from '../key-map.ts';
import type { RegisterKey, Registers, Versioned } from './registers.ts';

/**
 * While the store cannot be reached, the backend keeps reconnecting, and operations wait for it until their timeout.
 * They then reject with `no_quorum` if they cannot take effect, and with `unknown` otherwise.
 *
 * Unlike in Paxos buckets, a key is any string of bytes, not only an encoded term, and a prefix is a plain prefix of
 * those bytes. After a write, `current.value` is the very object that the change function returned.
 */
export interface Backend extends Registers {
  /** Why operations cannot be served now, or null. It never contains a password. */
  readonly outage: string | null;
  /** Returns one page of `list`, and needs no state between calls. The first cursor is the empty string. */
  page(prefix: RegisterKey, cursor: string): Promise<Page>;
  /** Rejects the operations in flight and closes all connections. */
  close(): void;
}

export type ListedRegister = Versioned & { readonly key: RegisterKey };

export interface Page {
  /** A register may appear on several pages, and a page may be empty. */
  readonly registers: readonly ListedRegister[];
  /** Null on the last page. */
  readonly cursor: string | null;
}

export interface BackendHost {
  readonly env: Env;
  /** Keeps the keys of this application apart from those of others. */
  readonly namespace: string;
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

/** Implements `list` with `page`. */
export async function* listByPages(backend: Backend, prefix: RegisterKey): AsyncGenerator<ListedRegister> {
  const listed = new KeyMap<true>();
  for (let cursor: string | null = ''; cursor !== null;) {
    const page: Page = await backend.page(prefix, cursor);
    for (const register of page.registers)
      if (!listed.has(register.key) && listed.set(register.key, true)) yield register;
    cursor = page.cursor;
  }
}
