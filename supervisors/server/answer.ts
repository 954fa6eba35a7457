/** Waiting for an answer that was asked for earlier, as that of a request or a task. */
import { QuorateError } from '../../runtime/errors.ts';
import { innerOf } from '../../runtime/process/inner.ts';
import { createDown, DOWN } from '../../runtime/process/message.ts';
import type { MailMark } from '../../runtime/process/receiver.ts';
import type { Matcher, Self } from '../../runtime/process/self.ts';
import { nameAtom, type Atom } from '../../runtime/term/atom.ts';
import type { Pid } from '../../runtime/term/pid.ts';
import type { Ref } from '../../runtime/term/ref.ts';

export const ABANDONED: Atom = nameAtom('abandoned');

/** Whether its answer is still to come. */
export function isOpen(self: Self, ref: Ref): boolean {
  const { monitors, scheduler } = innerOf(self);
  return monitors?.has(scheduler.countOf(ref)) === true;
}

/**
 * Who waits for an answer that is gone waits for his timeout, as in OTP. But he is told where that would be for ever,
 * and where another wait of the process may have taken it without his knowing.
 */
export function isToldOfLoss(self: Self, timeoutMs: number): boolean {
  return timeoutMs === Infinity || (timeoutMs > 0 && innerOf(self).waiting);
}

export function createTakenError(): QuorateError {
  const why =
    'the answer is gone: it was awaited or given up before, or went to the receive of the process (handleInfo)';
  return new QuorateError('receive_pending', `${why}; await each answer once, and all at once, as by Promise.all`);
}

/** Null when the time is up. Rejects with `receive_pending` when somebody has taken it already. */
export async function receiveAnswer<T>(
  self: Self,
  ref: Ref,
  match: Matcher<T>,
  timeoutMs: number,
  mark: MailMark = null,
): Promise<T | null> {
  if (isOpen(self, ref) || !isToldOfLoss(self, timeoutMs))
    return innerOf(self).receiveReply(mark, [ref], match, timeoutMs);
  return innerOf(self).takeFirst(match, mark) ?? Promise.reject(createTakenError());
}

/** No answer comes any more; who else waits for it hears `abandoned`. False: it has come already. */
export function abandon(self: Self, ref: Ref, asked: unknown): boolean {
  if (!self.demonitor(ref, { info: true })) return false;
  innerOf(self).offer(createDown(ref, asked as Pid, ABANDONED, DOWN));
  return true;
}
