/** Waiting for an answer that was asked for earlier, as that of a request or a task. */
import { QuorateError } from '../../runtime/errors.ts';
import { innerOf } from '../../runtime/process/inner.ts';
import type { Matcher, Self } from '../../runtime/process/self.ts';
import type { Ref } from '../../runtime/term/ref.ts';

/** While the monitor of that reference stands, the answer or its DOWN is yet to come. */
export function isOutstanding(self: Self, ref: Ref): boolean {
  const { monitors, scheduler } = innerOf(self);
  return monitors?.has(scheduler.countOf(ref)) === true;
}

/** Null when the time is up. Rejects with `receive_pending` when a receive beside this has taken it already. */
export async function receiveAnswer<T>(self: Self, ref: Ref, match: Matcher<T>, timeoutMs: number): Promise<T | null> {
  const hasCome = timeoutMs > 0 && innerOf(self).waiting && !isOutstanding(self, ref);
  const answer = await innerOf(self).receiveAfter(null, match, hasCome ? 0 : timeoutMs, ref);
  if (answer !== null || !hasCome) return answer;
  const why = 'the answer came while it was not awaited, and went to the receive of the process (handleInfo)';
  throw new QuorateError('receive_pending', `${why}: await all answers at once, as by Promise.all`);
}
