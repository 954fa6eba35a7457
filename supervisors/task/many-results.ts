/** Waiting for the results of several tasks together, and giving them up. */
import { innerOf } from '../../runtime/process/inner.ts';
import type { Self } from '../../runtime/process/self.ts';
import { abandon, createTakenError, isOpen, isToldOfLoss, markOfAll } from '../server/answer.ts';
import { readOutcome, refOfResult, type TaskHandle, type TaskOutcome } from './task-result.ts';

/** Until all have come or the time is up. In the order in which they come: else each would be searched among all. */
export async function receiveEach<Result>(
  self: Self,
  tasks: readonly TaskHandle[],
  timeoutMs: number,
  goesOnAfter: (outcome: TaskOutcome<Result>) => boolean,
): Promise<Map<TaskHandle, TaskOutcome<Result>>> {
  const outcomes = new Map<TaskHandle, TaskOutcome<Result>>();
  const awaited = new Map(tasks.map((task) => [task.ref.key as string | undefined, task]));
  const isAwaited = (message: unknown): message is unknown => awaited.has(refOfResult(message)?.key);
  const goesOn = (message: unknown): boolean => {
    const task = awaited.get(refOfResult(message)?.key);
    if (task === undefined) return true;
    const outcome = readOutcome<Result>(task, message as readonly unknown[]);
    awaited.delete(task.ref.key);
    outcomes.set(task, outcome);
    return goesOnAfter(outcome) && awaited.size > 0;
  };
  if (isToldOfLoss(self, timeoutMs)) assertNoneTaken(self, tasks);
  if (!innerOf(self).takeAll(isAwaited, markOfAll(self, tasks)).every(goesOn)) return outcomes;
  await innerOf(self).receiveWhile(
    tasks.map(({ ref }) => ref),
    isAwaited,
    goesOn,
    timeoutMs,
  );
  return outcomes;
}

/** Takes nothing: the other results can still be awaited. */
function assertNoneTaken(self: Self, tasks: readonly TaskHandle[]): void {
  const missing = new Set(tasks.filter(({ ref }) => !isOpen(self, ref)).map(({ ref }) => ref.key));
  const passOver = (message: unknown): message is never => (missing.delete(refOfResult(message)?.key ?? ''), false);
  if (missing.size > 0) innerOf(self).takeFirst(passOver, markOfAll(self, tasks));
  if (missing.size > 0) throw createTakenError();
}

/** Those that have come, and those that are to come. */
export function dropResults(self: Self, tasks: readonly TaskHandle[]): void {
  const refs = new Set<string | undefined>(tasks.map(({ ref }) => ref.key));
  for (const { ref, pid } of tasks) abandon(self, ref, pid);
  innerOf(self).takeAll((message): message is unknown => refs.has(refOfResult(message)?.key), markOfAll(self, tasks));
}
