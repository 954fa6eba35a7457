/** Ending a task, which its owner may be awaiting meanwhile. */
import { innerOf } from '../../runtime/process/inner.ts';
import type { Self } from '../../runtime/process/self.ts';
import { ABANDONED, isOpen, markOf } from '../server/answer.ts';
import { killUnlessDown } from '../start/end.ts';
import { isResultOf, readOutcome, type TaskHandle, type TaskOutcome } from './task-result.ts';

/** Sends it `signal`, and kills it after so long. Resolves to how it ended, when it is gone. */
export async function endTask<Result>(
  self: Self,
  task: TaskHandle,
  signal: unknown,
  timeoutMs: number,
): Promise<TaskOutcome<Result>> {
  const inner = innerOf(self);
  const mark = inner.expectReply();
  const isResult = (message: unknown): message is readonly unknown[] => isResultOf(task.ref, message);
  self.unlink(task.pid);
  const monitor = self.monitor(task.pid);
  const answer = isOpen(self, task.ref)
    ? inner.receiveReply(mark, [task.ref], isResult, Infinity)
    : inner.takeFirst(isResult, markOf(self, task.ref));
  self.exit(task.pid, signal);
  const down = await killUnlessDown(self, task.pid, monitor, mark, timeoutMs);
  const message = await answer;
  return readOutcome(task, message === null || message[4] === ABANDONED ? down : message);
}
