/** Recognizes the messages that an owner receives from a task: `{Ref, Result}`, or a DOWN with the same reference. */
import { isRef, isTuple, type Pid, type Ref, type Self } from '../../runtime/index.ts';
import { sameRef } from '../../runtime/internal.ts';
import { DOWN } from '../atoms.ts';
import { describeDown } from '../server/call.ts';
import type { MaybePromise } from '../server/gen-server-types.ts';

/** The function that a task runs. `self` is the task's process. */
export type TaskFunction<Result> = (self: Self) => MaybePromise<Result>;

/** The result of a task (`ok`), or the reason why it exited without a result (`exit`). */
export type TaskOutcome<Result> =
  { readonly kind: 'ok'; readonly value: Result } | { readonly kind: 'exit'; readonly reason: unknown };

/** The fields that identify a task's messages. */
export interface TaskHandle {
  readonly pid: Pid;
  readonly ref: Ref;
}

/** Whether `message` is the result or the DOWN of the task with this reference. */
export function isResultOf(ref: Ref, message: unknown): message is readonly unknown[] {
  const found = refOfResult(message);
  return found !== null && sameRef(found, ref);
}

/** Returns the reference of a result or DOWN message, and null for any other message. */
export function refOfResult(message: unknown): Ref | null {
  if (!isTuple(message)) return null;
  if (message.length === 2) return isRef(message[0]) ? message[0] : null;
  return message.length === 5 && message[0] === DOWN && isRef(message[1]) ? message[1] : null;
}

export function readOutcome<Result>(task: TaskHandle, message: readonly unknown[]): TaskOutcome<Result> {
  if (message.length === 2) return { kind: 'ok', value: message[1] as Result };
  return { kind: 'exit', reason: describeDown(message[4], task.pid).why };
}
