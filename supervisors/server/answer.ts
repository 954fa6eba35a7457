/** Waiting for an answer that was asked for earlier, as that of a request or a task. */
import { QuorateError } from '../../runtime/errors.ts';
import { innerOf } from '../../runtime/process/inner.ts';
import type { Matcher, Self } from '../../runtime/process/self.ts';
import type { Ref } from '../../runtime/term/ref.ts';

/** Whether it is of no use to wait for it: its monitor is gone, and a receive beside this may have taken it. */
export function hasCome(self: Self, ref: Ref, timeoutMs: number): boolean {
  const { monitors, scheduler, waiting } = innerOf(self);
  return timeoutMs > 0 && waiting && monitors?.has(scheduler.countOf(ref)) !== true;
}

export function createTakenError(): QuorateError {
  const why = 'the answer came while it was not awaited, and went to the receive of the process (handleInfo)';
  return new QuorateError('receive_pending', `${why}: await all answers at once, as by Promise.all`);
}

/** Null when the time is up. Rejects with `receive_pending` when a receive beside this has taken it already. */
export async function receiveAnswer<T>(self: Self, ref: Ref, match: Matcher<T>, timeoutMs: number): Promise<T | null> {
  const isOver = hasCome(self, ref, timeoutMs);
  const answer = await innerOf(self).receiveAfter(null, match, isOver ? 0 : timeoutMs, ref);
  if (answer === null && isOver) throw createTakenError();
  return answer;
}
