/**
 * Keys and cells, judged wherever they arrive: callers are held to the same limits on their own node, but a node with a
 * fault, or of somebody else, is not. Answers too: a proposer writes what it has heard to the member beside it, which
 * trusts it. Everything wrong is a `bad_frame`.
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

/** `keys`: those that are in the table, and were judged. Only a Prepare or an Accept makes a new one. */
export function assertStorable(message: RegisterRequest, keys: { has(key: Key): boolean }): void {
  if (message.kind !== 'prepare' && message.kind !== 'accept') return;
  assertHeld(message.key, message.kind === 'accept' ? message.cell : message.fast, keys.has(message.key));
}

/** Of a snapshot, or a list. */
export function assertEntry([key, { cell }]: KeyedEntry): void {
  assertHeld(key, cell);
}

export function assertHeld(key: Key, cell: Cell | null, isJudged = false): void {
  if (key === PROBE_KEY ? cell?.live === true : !isJudged) assertKey(key);
  if (cell !== null) assertCell(cell);
}

export function assertCell({ value, bind, guard }: Cell): void {
  if (typeof value === 'string') assertValueSize(value.length);
  if (guard !== undefined) assertKey(guard.lock);
  if (bind === null) return;
  if (bind.key !== null) assertKey(bind.key.key);
  if (bind.node !== null && !isName(bind.node)) throw malformed('the node of a bind');
}

export function assertKey(key: Key): void {
  if (!isKey(key)) throw malformed('a key that is none, or longer than one may be');
}

/** A key is the canonical encoding of a term. */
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

/** Nearly all keys are texts: UTF-8, after the number of its bytes. */
function isText(key: Key): boolean {
  let size = 0;
  for (let i = 1; i < BINARY_HEAD; i++) size = size * 256 + key.charCodeAt(i);
  if (size !== key.length - BINARY_HEAD) return false;
  let bits = 0;
  for (let i = BINARY_HEAD; i < key.length; i++) bits |= key.charCodeAt(i);
  return bits < 128 || (bits < 256 && isUtf8(Buffer.from(key.slice(BINARY_HEAD), 'latin1')));
}
