/** What lets the stored work of one actor run: a slot of its host, or a permit of its type's limiter. */
import { groupOf, needsPermit } from '../limits/lanes.ts';
import type { Permit } from '../limits/permits.ts';
import type { Message } from '../message.ts';
import type { RunningTask, StoredRun } from '../state/transaction.ts';
import type { FailingActor } from './failures.ts';

export interface Claim {
  readonly permit: Permit | null;
  /** Lets other work use the slot until the promise has resolved. The claim must have no permit. */
  yieldUntil(wait: Promise<unknown>): Promise<void>;
  /** Lets further work of the same actor start. */
  share(): void;
  /** Whether another lane waits for a slot. */
  isContended(): boolean;
}

/** The attempt of a message or a task that is about to run. */
export function runOf(
  { record, hostPid }: FailingActor,
  message: Message,
  permit: Permit | null,
  task?: RunningTask,
): StoredRun {
  const onStart = (): void => (permit?.use(), record.keys.report(message, 'running', undefined, hostPid));
  return { attempt: (message.attempts ?? 0) + 1, onStart, task };
}

/** Returns the permit that the start of a message uses, null if it needs none, and undefined if it must not start. */
export function permitFor(
  { at, record, hostDefinition }: FailingActor,
  { permit }: Claim,
  { method }: Message,
  isTask: boolean,
): Permit | null | undefined {
  // Other work would hold the permit for as long as it runs.
  if (!needsPermit(hostDefinition, method, isTask)) return permit === null ? null : undefined;
  return permit !== null && permit.starts > 0 && permit.group === groupOf(at, hostDefinition, record.key)
    ? permit
    : undefined;
}
