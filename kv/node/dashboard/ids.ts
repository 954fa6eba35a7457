/** What the page calls a key, and by which it asks for it again: its encoding, as a place in an address can have it. */
import { createHash } from 'node:crypto';
import { nameOf } from '../../../runtime/internal.ts';
import { accepted, decodeKey, encodeKey } from '../../key.ts';
import type { Key } from '../../paxos/messages.ts';

/** Beyond that an address is refused, and a list of such keys would be as large as they all are. */
const KEY_BYTES_MAX = 4096;
const TOO_LONG = '~';

export const TOO_LONG_TEXT: string = `its key has more than ${KEY_BYTES_MAX} bytes: the page lists it, and can do no more`;

export const NAME_MAX = 200;

export function describeName(key: unknown): string {
  const name = nameOf(key);
  return name.length > NAME_MAX ? `${name.slice(0, NAME_MAX)}…` : name;
}

export function keyId(key: unknown): string {
  const bytes = Buffer.from(accepted('observe', encodeKey(key)), 'latin1');
  if (bytes.length <= KEY_BYTES_MAX) return bytes.toString('base64url');
  return TOO_LONG + createHash('sha256').update(bytes).digest('base64url');
}

/** Such an id tells its key from others, and does not lead back to it. */
export function isTooLong(id: string): boolean {
  return id.startsWith(TOO_LONG);
}

/** @throws `bad_frame` for what is no id */
export function keyOfId(id: string): unknown {
  return decodeKey(encodedOfId(id));
}

export function encodedOfId(id: string): Key {
  return Buffer.from(id, 'base64url').toString('latin1');
}
