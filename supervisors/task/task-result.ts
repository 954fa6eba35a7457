/** What a task gives its owner: a message `{Ref, Result}`, or the DOWN of the monitor with that reference. */
import { isRef, isTuple, type Pid, type Ref, type Self } from '../../runtime/index.ts';
import { sameRef } from '../../runtime/internal.ts';
import { DOWN } from '../atoms.ts';
import { describeDown } from '../server/call.ts';
import type { MaybePromise } from '../server/gen-server-types.ts';

/** Runs in the task's process. */
export type TaskFunction<Result> = (self: Self) => MaybePromise<Result>;

/** How a task ended. */
export type TaskOutcome<Result> =
  { readonly kind: 'ok'; readonly value: Result } | { readonly kind: 'exit'; readonly reason: unknown };

/** What is needed to know a task's messages. */
export interface TaskHandle {
  readonly pid: Pid;
  readonly ref: Ref;
}

/** Whether `message` is the result of the task with that reference, or its end. */
export function isResultOf(ref: Ref, message: unknown): message is readonly unknown[] {
  const found = refOfResult(message);
  return found !== null && sameRef(found, ref);
}

/** The reference of the task whose result or end that would be. */
export function refOfResult(message: unknown): Ref | null {
  if (!isTuple(message)) return null;
  if (message.length === 2) return isRef(message[0]) ? message[0] : null;
  return message.length === 5 && message[0] === DOWN && isRef(message[1]) ? message[1] : null;
}

export function readOutcome<Result>(task: TaskHandle, message: readonly unknown[]): TaskOutcome<Result> {
  if (message.length === 2) return { kind: 'ok', value: message[1] as Result };
  return { kind: 'exit', reason: describeDown(message[4], task.pid).why };
}
