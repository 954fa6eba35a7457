/** A short text for a term, as a key of Maps: long ones in one Map cost their square. */
import { canonicalKey } from '../../runtime/codec/canonical.ts';
import { shortened } from '../../runtime/term/map-keys.ts';

/** The same for terms that are equal. @throws `not_sendable` */
export function canonicalId(value: unknown): string {
  return shortened(canonicalKey(value));
}
