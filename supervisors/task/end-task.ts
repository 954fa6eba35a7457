/** Ending a task, which its owner may be awaiting meanwhile. */
import { innerOf } from '../../runtime/process/inner.ts';
import { isDown } from '../../runtime/process/message.ts';
import type { Self } from '../../runtime/process/self.ts';
import { Exit } from '../../runtime/term/exit-reason.ts';
import { tuple } from '../../runtime/term/tuple.ts';
import { isResultOf, readOutcome, type TaskHandle, type TaskOutcome } from './task-result.ts';

/** Sends it `signal`, and kills it after so long. Resolves to how it ended, when it is gone. */
export async function endTask<Result>(
  self: Self,
  task: TaskHandle,
  signal: unknown,
  timeoutMs: number,
): Promise<TaskOutcome<Result>> {
  const inner = innerOf(self);
  inner.markMail();
  self.unlink(task.pid);
  const isGone = isDown(self.monitor(task.pid));
  const match = (message: unknown): message is unknown => isGone(message) || isResultOf(task.ref, message);
  const heard: (readonly unknown[])[] = [];
  const goesOn = (message: unknown): boolean => heard.push(message as readonly unknown[]) > 0 && !isGone(message);
  const endsBy = async (reason: unknown, ms: number): Promise<boolean> => {
    self.exit(task.pid, reason);
    inner.takeAll(match, null).forEach(goesOn);
    return heard.some(isGone) || (await inner.receiveWhile(match, goesOn, ms)) !== null;
  };
  if (!(await endsBy(signal, timeoutMs))) await endsBy(Exit.kill, Infinity);
  self.demonitor(task.ref, { flush: true });
  const [tag, , ...rest] = heard.find(isGone) ?? [];
  const answer = heard.find((message) => !isGone(message)) ?? tuple(tag, task.ref, ...rest);
  inner.offer(answer);
  return readOutcome(task, answer);
}
