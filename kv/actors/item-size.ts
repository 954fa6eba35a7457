/** The size limit of what an actor stores besides its state. */
import { actorError } from './error-messages.ts';

/** The limit for a row, an event and the arguments of a message. */
export const ITEM_BYTES_MAX: number = 256 * 1024;

/** Returns the encoded item. @throws `invalid_value` */
export function assertItemSize(operation: string, what: string, encoded: string): string {
  if (encoded.length <= ITEM_BYTES_MAX) return encoded;
  throw actorError('actor_item_too_large', 'not-applied', { operation, what, limit: ITEM_BYTES_MAX });
}
