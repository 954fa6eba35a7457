/**
 * The interface between coordination and a backend: linearizable registers with versions. Locks, leaders, singletons,
 * cron and actors need nothing else from a store. Every implementation passes test/kv/backends/contract.ts.
 */
import { tuple } from '../../runtime/index.ts';
import { canonicalKey, nameAtom } from '../../runtime/internal.ts';
import { unwrapChecked, decodeKey, decodeValue, encodeKey, encodeValue, invalid, VALUE_BYTES_MAX } from '../key.ts';
import { rangeOfPrefix, sortPrefixOf, type KeyRange } from '../order.ts';
import type { Selector } from '../selector.ts';

/** A key as a string of bytes, from `registerKey`. */
export type RegisterKey = string;

export interface RegisterState {
  /** At least one byte, each as a character. No backend interprets them. Null if the register does not exist. */
  readonly bytes: string | null;
  /**
   * A safe integer that increases with every write of the key, including a deletion. It is 0 if the register was never
   * written, or if the backend has forgotten its deletion. A new store seeds its versions from the clock, so they start
   * above the versions of an earlier store.
   */
  readonly version: number;
  /** The version of the bytes that an `overwrite` has replaced, if there were any. */
  readonly previous?: number;
}

export const MISSING: RegisterState = { bytes: null, version: 0 };

/** A change function returns this to leave the register as it is. */
export const KEEP: unique symbol = Symbol('keep');

/**
 * Returns the next bytes, null to delete the register, or `KEEP`. It must be pure and synchronous, because it may run
 * several times, also on a state that is only a guess. The run that takes effect is not always the last one.
 */
export type RegisterChange = (current: RegisterState) => string | null | typeof KEEP;

export interface Swapped {
  readonly isWritten: boolean;
  /** The register directly after the operation. */
  readonly current: RegisterState;
}

export interface BackendOptions {
  /** Default: 10,000 ms. Without a quorum, an operation may reject sooner. */
  readonly timeoutMs?: number;
  /** Whether the operation goes ahead of those that are queued. All writes of one key must agree on this. */
  readonly isUrgent?: boolean;
  /** The approximate size of a change. A backend limits the bytes in flight, so that urgent operations get through. */
  readonly bytes?: number;
}

export interface ChangeOptions extends BackendOptions {
  /**
   * What the change amounts to if the register is missing or its first byte is at most `tagMax`. A backend may then
   * write these bytes without calling the function, which saves it a read.
   */
  readonly overwrite?: { readonly bytes: string; readonly tagMax: number } | undefined;
}

export interface PageOptions extends BackendOptions {
  /** Only this many bytes of each value are wanted. With 0, the page has only keys and versions. */
  readonly valueBytes?: number;
  /** Whether the page has the last registers of the range, in descending key order. */
  readonly isReverse?: boolean;
  /**
   * A backend may leave out the registers whose `dueMsOf` (buckets/stored-cell.ts) is later than this, or undefined.
   */
  readonly dueByMs?: number | undefined;
}

export interface ListedRegister extends RegisterState {
  readonly key: RegisterKey;
  readonly bytes: string;
}

export interface Page {
  /** In key order, descending with `isReverse`. A page may be short or empty although more registers follow. */
  readonly registers: readonly ListedRegister[];
  /** The part of the range that follows the page, or null. With `isReverse`, it is the part below the page. */
  readonly rest: KeyRange | null;
}

/** A write that was committed. Hints may be lost, late, repeated or out of order. */
export interface ChangeHint extends Omit<RegisterState, 'bytes'> {
  readonly key: RegisterKey;
  /** Undefined if the backend has left the value out. */
  readonly bytes: string | null | undefined;
}

/** Null means that any number of hints may have been lost. */
export type HintListener = (hint: ChangeHint | null) => void;

/**
 * Operations reject with a `StoreError`, whose `outcome` is `not-applied` or `unknown`. A write that ended as `unknown`
 * may still take effect, but not after the same node has written the key again. Deleting a register that does not
 * exist counts as a write.
 */
export interface Registers {
  /** A linearizable read. */
  read(key: RegisterKey, options?: BackendOptions): Promise<RegisterState>;

  /** Writes at most once, and only if `isAtVersion` holds. Null deletes the register. */
  swap(key: RegisterKey, version: number, bytes: string | null, options?: BackendOptions): Promise<Swapped>;

  /** Applies the function atomically and at most once. Rejects with whatever it throws. */
  change(key: RegisterKey, change: RegisterChange, options?: ChangeOptions): Promise<Swapped>;

  /** Reads the registers at one end of a range, each linearizably. The cost depends on the page, not on the store. */
  page(range: KeyRange, limit: number, options?: PageOptions): Promise<Page>;

  /** Asks that one of this node's next two writes leaves this many versions unused. It is only a hint. */
  skipVersions?(count: number): void;

  /** Reports the selected writes until the returned function is called. follower.ts makes up for lost hints. */
  onChange(selector: Selector, listener: HintListener): () => void;
}

/** The condition of a swap. Version 0 stands for every state in which the register does not exist. */
export function isAtVersion(current: RegisterState, version: number): boolean {
  return current.version === version || (version === 0 && current.bytes === null);
}

/** The change that does what a swap does. */
export function swapAsChange(version: number, bytes: string | null): RegisterChange {
  return (current) => (isAtVersion(current, version) ? bytes : KEEP);
}

const LISTED_PER_PAGE = 500;

/** Yields the registers of a range in key order. Every register that exists during the whole listing appears once. */
export async function* listRegisters(
  registers: Pick<Registers, 'page'>,
  range: KeyRange,
  options: PageOptions = {},
): AsyncGenerator<ListedRegister, void> {
  for (let rest: KeyRange | null = range; rest !== null;) {
    const page: Page = await registers.page(rest, LISTED_PER_PAGE, options);
    yield* page.registers;
    rest = page.rest;
  }
}

/** Lists the groups that a range consists of, such as the kinds of a space. It reads one register of each group. */
export async function listGroups(
  registers: Pick<Registers, 'page'>,
  range: KeyRange,
  groupOf: (key: RegisterKey) => string,
  rangeOfGroup: (group: string) => KeyRange,
): Promise<string[]> {
  const groups: string[] = [];
  for (let rest: KeyRange | null = range; rest !== null;) {
    const page: Page = await registers.page(rest, 1, { valueBytes: 0 });
    const group = page.registers[0] && groupOf(page.registers[0].key);
    if (group !== undefined) groups.push(group);
    rest = group === undefined ? page.rest : { from: rangeOfGroup(group).to, to: range.to };
  }
  return groups;
}

/** The term in a register, or null if the register does not exist. */
export function termIn({ bytes }: Pick<RegisterState, 'bytes'>): unknown {
  return decodeValue(bytes);
}

/** Encodes a term for a register. @throws `invalid_value` */
export function bytesOf(term: unknown): string {
  return unwrapChecked('change', encodeValue(term));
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

/** Selects all keys of a space, or of one kind in it. */
export function selectorOf(space: string, kind?: string): Selector {
  const names = kind === undefined ? [space] : [space, kind];
  return { kind: 'prefix', prefix: canonicalKey(tuple(...names.map(nameAtom))) };
}

export function rangeOf(selector: Selector): KeyRange {
  return rangeOfPrefix(sortPrefixOf(selector));
}

/** The `name` that a key was made from. */
export function nameInKey(key: RegisterKey): unknown {
  return (decodeKey(key) as readonly unknown[])[2];
}

const TUPLE_OF_THREE = 'h\x03';
