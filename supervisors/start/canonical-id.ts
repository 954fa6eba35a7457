/** A short text for a term, as a key of Maps: long ones in one Map cost their square. */
import { createHash } from 'node:crypto';
import { canonicalKey } from '../../runtime/codec/canonical.ts';

const CHARACTERS_MAX = 256;

/** The same for terms that are equal. @throws `not_sendable` */
export function canonicalId(value: unknown): string {
  return shortened(canonicalKey(value));
}

export function shortened(key: string): string {
  return key.length <= CHARACTERS_MAX ? key : `#${createHash('sha256').update(key, 'utf16le').digest('hex')}`;
}
