/** Encodes an actor's state within its size limit. */
import { largestPath, termToText, TOO_LARGE } from '../../../runtime/internal.ts';
import { encodeValue, unwrapChecked, VALUE_BYTES_MAX } from '../../key.ts';
import { actorError } from '../error-messages.ts';
import type { ActorTimer } from '../storage/head.ts';

/** The limit for state and timers together. It leaves room for the results in a register of 1 MiB. */
const STATE_BYTES_MAX = 256 * 1024;
/** The stored size of a timer without its name and arguments. */
const TIMER_BYTES = 128;

export function timerBytes(timers: readonly ActorTimer[]): number {
  return timers.reduce((sum, { name, args }) => sum + 2 * name.length + args.length + TIMER_BYTES, 0);
}

/** @throws `invalid_value` with the path of the field that cannot be stored or is too large */
export function encodeState(actor: string, state: unknown, timers: readonly ActorTimer[] = []): string {
  const encoded = encodeValue(state, 'state');
  const stateBytes = encoded.ok ? encoded.value.length : isHuge(state) ? Infinity : 0;
  if (stateBytes + timerBytes(timers) <= STATE_BYTES_MAX) return unwrapChecked(actor, encoded);
  const path = timerBytes(timers) > stateBytes ? 'timers' : largestPath(state, 'state');
  throw actorError('actor_state_too_large', 'not-applied', { actor, path, limit: STATE_BYTES_MAX });
}

/** Tells a state that was refused for its size from one that is not plain data. */
function isHuge(state: unknown): boolean {
  try {
    termToText(state, 'state', VALUE_BYTES_MAX);
    return false;
  } catch (error) {
    return error === TOO_LARGE;
  }
}
