/** An operator refers to a timer that is failing or parked by an id like that of a message. */
import { createHash } from 'node:crypto';
import type { ActorTimer } from './head.ts';

export function timerIdOf({ name, firstDueMs }: ActorTimer): string {
  return createHash('sha256').update(`${name}@${firstDueMs}`, 'utf16le').digest('hex').slice(0, 30);
}

/** Null while the timer is not listed. */
export function listedIdOf(timer: ActorTimer): string | null {
  return timer.parkedId ?? (timer.failures > 0 ? timerIdOf(timer) : null);
}
