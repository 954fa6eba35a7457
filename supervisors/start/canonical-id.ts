/** Short Map keys for terms. Very long string keys would make the operations of a Map take quadratic time. */
import { canonicalKey, shortened } from '../../runtime/internal.ts';

/** Returns the same string for equal terms. @throws `not_sendable` */
export function canonicalId(value: unknown): string {
  return shortened(canonicalKey(value));
}
