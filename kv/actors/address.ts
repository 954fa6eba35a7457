/** What identifies an actor, and how messages and errors name it. */
import { assertArgument } from '../coordination/error-messages.ts';

export interface Address {
  readonly type: string;
  readonly key: string;
}

export const KEY_LENGTH_MAX = 1024;

export function isActorKey(key: unknown): boolean {
  return typeof key === 'string' && key.length <= KEY_LENGTH_MAX;
}

const KEY_FORM = `a string of up to ${KEY_LENGTH_MAX} characters, such as String(id)`;

/** @throws `invalid_value` */
export function assertActorKey(operation: string, key: string): void {
  assertArgument(operation, 'key', isActorKey(key), KEY_FORM);
}

export function labelOf(type: string, key: string, method?: string): string {
  return `${type}(${JSON.stringify(key)})${method === undefined ? '' : `.${method}`}`;
}
