/** The display name and the id of a key. The id is the encoded key in base64url, so that it can be part of a URL. */
import { createHash } from 'node:crypto';
import { BadArgumentError, nameOf } from '../../../runtime/internal.ts';
import { unwrapChecked, decodeKey, encodeKey } from '../../key.ts';
import type { Key } from '../../paxos/messages.ts';

/**
 * A longer key gets a hash as its id. Otherwise the HTTP server could refuse its URL, and lists of keys would be huge.
 */
const KEY_BYTES_MAX = 4096;
const TOO_LONG = '~';

export const NAME_MAX = 200;

export function describeName(key: unknown): string {
  const name = nameOf(key);
  return name.length > NAME_MAX ? `${name.slice(0, NAME_MAX)}…` : name;
}

export function keyId(key: unknown): string {
  const bytes = Buffer.from(unwrapChecked('observe', encodeKey(key)), 'latin1');
  if (bytes.length <= KEY_BYTES_MAX) return bytes.toString('base64url');
  return TOO_LONG + createHash('sha256').update(bytes).digest('base64url');
}

/** Whether the id is a hash, which distinguishes the key from others but cannot be decoded. */
export function isTooLong(id: string): boolean {
  return id.startsWith(TOO_LONG);
}

/** @throws `bad_frame` if the id is malformed, and `badarg` if it is a hash */
export function keyOfId(id: string): unknown {
  return decodeKey(encodedOfId(id));
}

export function encodedOfId(id: string): Key {
  if (isTooLong(id))
    throw new BadArgumentError(`The key has more than ${KEY_BYTES_MAX} bytes, so the dashboard can only list it.`);
  return Buffer.from(id, 'base64url').toString('latin1');
}
