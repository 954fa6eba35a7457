/** A short text for a term, as a key of Maps: long ones in one Map cost their square. */
import { canonicalKey, shortened } from '../../runtime/internal.ts';

/** The same for terms that are equal. @throws `not_sendable` */
export function canonicalId(value: unknown): string {
  return shortened(canonicalKey(value));
}
