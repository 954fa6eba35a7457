/**
 * Validates keys and cells that arrive from other nodes. Callers are held to the same limits on their own node, but a
 * faulty or hostile node may ignore them. Replies are validated too, because a proposer writes the cells that it
 * receives to its own node's acceptor, which trusts it. Every violation throws `bad_frame`.
 */
import { isUtf8 } from 'node:buffer';
import { canonicalKey, decodeCanonicalKey } from '../../runtime/internal.ts';
import { hasCode } from '../../runtime/index.ts';
import { isName, VALUE_BYTES_MAX } from '../key.ts';
import type { Cell, Key, KeyedEntry, RegisterRequest } from '../paxos/messages.ts';
import { assertValueSize, malformed } from './fields.ts';

/**
 * The key that `waitForBucket` reads. No term has this encoding. It may get a promise and a tombstone, but never a
 * value, which listings would try to decode.
 */
export const PROBE_KEY: Key = '';

const BINARY = 'm';
const BINARY_HEAD = 5;

/**
 * Validates a Prepare or an Accept, the only requests that create entries. The keys in `keys` are known to be valid.
 */
export function assertStorable(message: RegisterRequest, keys: { has(key: Key): boolean }): void {
  if (message.kind !== 'prepare' && message.kind !== 'accept') return;
  assertHeld(message.key, message.kind === 'accept' ? message.cell : message.fast, keys.has(message.key));
}

/** Validates an entry from a state transfer or a key listing. */
export function assertEntry([key, { cell }]: KeyedEntry): void {
  assertHeld(key, cell);
}

export function assertHeld(key: Key, cell: Cell | null, isValidated = false): void {
  if (key === PROBE_KEY ? cell?.live === true : !isValidated) assertKey(key);
  if (cell !== null) assertCell(cell);
}

export function assertCell({ value, bind, fencing }: Cell): void {
  if (typeof value === 'string') assertValueSize(value.length);
  if (fencing !== undefined) assertKey(fencing.lock);
  if (bind === null) return;
  if (bind.key !== null) assertKey(bind.key.key);
  if (bind.node !== null && !isName(bind.node)) throw malformed('an invalid node name in a lifetime');
}

export function assertKey(key: Key): void {
  if (!isKey(key)) throw malformed('a key that is invalid or too long');
}

/** Whether the string is the canonical encoding of a term, and within the size limit. */
export function isKey(key: Key): boolean {
  if (key.length > VALUE_BYTES_MAX) return false;
  if (key.startsWith(BINARY)) return isText(key);
  try {
    return canonicalKey(decodeCanonicalKey(key, { keepFloats: true, skims: true }), true) === key;
  } catch (error) {
    if (hasCode(error, 'bad_frame') || hasCode(error, 'not_sendable')) return false;
    throw error;
  }
}

/** The fast path for string keys, which are the most common: a tag, a length in bytes, and valid UTF-8. */
function isText(key: Key): boolean {
  let size = 0;
  for (let i = 1; i < BINARY_HEAD; i++) size = size * 256 + key.charCodeAt(i);
  if (size !== key.length - BINARY_HEAD) return false;
  let bits = 0;
  for (let i = BINARY_HEAD; i < key.length; i++) bits |= key.charCodeAt(i);
  return bits < 128 || (bits < 256 && isUtf8(Buffer.from(key.slice(BINARY_HEAD), 'latin1')));
}
