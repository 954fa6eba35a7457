/**
 * The interface between coordination and a backend: linearizable registers with versions. Locks, leaders, singletons
 * and cron need nothing else from a store. Every implementation passes the suite in test/kv/backends/contract.ts.
 */
import { canonicalKey, nameAtom } from '../../runtime/internal.ts';
import { unwrapChecked, decodeKey, encodeKey, invalid, VALUE_BYTES_MAX } from '../key.ts';

/** A key as a string of bytes, from `registerKey`. */
export type RegisterKey = string;

export interface Versioned {
  /** Any term except null and undefined, of at most 1 MiB when encoded. */
  readonly value: unknown;
  /**
   * A positive safe integer that increases with every write of the key, also after the key was deleted. A new store
   * seeds its versions from the clock, so they start above the versions of an earlier store.
   */
  readonly version: number;
}

/** A change function returns this to leave the register as it is. */
export const KEEP: unique symbol = Symbol('keep');

/**
 * Returns the next value, null to delete the register, or `KEEP`. It must be pure and synchronous, because it may run
 * several times. The run that takes effect is not always the last one.
 */
export type RegisterChange = (current: Versioned | null) => unknown;

export interface ChangeResult {
  /** The register directly after the change. */
  readonly current: Versioned | null;
  /** False if the function returned `KEEP`. */
  readonly isWritten: boolean;
}

export interface BackendOptions {
  /** Default: 10,000 ms. Without a quorum, an operation may reject sooner. */
  readonly timeoutMs?: number;
  /** Whether the operation goes ahead of those that are queued. */
  readonly isUrgent?: boolean;
  /** The approximate size of a change. A backend limits the bytes in flight, so that urgent operations get through. */
  readonly bytes?: number;
}

/** A write that was committed. Hints may be lost, late or out of order. */
export interface ChangeHint {
  readonly key: RegisterKey;
  readonly version: number;
  /** Null after a deletion, and undefined if the backend does not send values. */
  readonly value: unknown;
}

/** Null means that any number of hints may have been lost. */
export type HintListener = (hint: ChangeHint | null) => void;

/** Operations reject with a `StoreError`, whose `outcome` is `not-applied` or `unknown`. */
export interface Registers {
  /** A linearizable read. Resolves to null if the register does not exist. */
  read(key: RegisterKey, options?: BackendOptions): Promise<Versioned | null>;

  /**
   * Applies the function atomically and at most once. Rejects with whatever it throws, and with `invalid_value` if its
   * result cannot be stored. A change that ended as `unknown` may still take effect, but not after a later change of
   * the key has written. Deleting a register that does not exist counts as a write.
   */
  change(key: RegisterKey, change: RegisterChange, options?: BackendOptions): Promise<ChangeResult>;

  /** Yields every register with the prefix that exists during the whole listing, once and in any order. */
  list(prefix: RegisterKey): AsyncIterable<Versioned & { readonly key: RegisterKey }>;

  /** Reports writes of keys with the prefix until the returned function is called. A whole key is a prefix too. */
  onChange(prefix: RegisterKey, listener: HintListener): () => void;
}

/** Encodes the key `{space, kind, name}`. `name` is any term. @throws `invalid_value` */
export function registerKey(operation: string, space: string, kind: string, name: unknown): RegisterKey {
  const key = prefixOf(space, kind) + unwrapChecked(operation, encodeKey(name));
  return key.length > VALUE_BYTES_MAX ? unwrapChecked(operation, invalid('key', 'the key is too large')) : key;
}

/** The bytes that all keys of a space, or of one kind in it, begin with. */
export function prefixOf(space: string, kind?: string): RegisterKey {
  return TUPLE_OF_THREE + canonicalKey(nameAtom(space)) + (kind === undefined ? '' : canonicalKey(nameAtom(kind)));
}

/** The `name` that a key was made from. */
export function nameInKey(key: RegisterKey): unknown {
  return (decodeKey(key) as readonly unknown[])[2];
}

const TUPLE_OF_THREE = 'h\x03';
