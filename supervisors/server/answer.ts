/** Waiting for an answer that was asked for earlier, as that of a request or a task. */
import type { Atom, Matcher, Pid, QuorateError, Ref, Self } from '../../runtime/index.ts';
import { otpError } from '../errors.ts';
import { createDown, DOWN, innerOf, nameAtom, type MailMark } from '../../runtime/internal.ts';

export const ABANDONED: Atom = nameAtom('abandoned');

/**
 * What was in the mailbox when something was asked is not searched for the answer: it may be a long backlog. Weakly,
 * as a reference may be kept for much longer than that mail.
 */
const marks: WeakMap<Ref, { readonly asker: string; readonly mark: WeakRef<NonNullable<MailMark>> }> = new WeakMap();

/** All that will have this reference comes behind the mark. */
export function noteAsked(self: Self, ref: Ref, mark: MailMark): void {
  if (mark !== null) marks.set(ref, { asker: self.pid.key, mark: new WeakRef(mark) });
}

export function markOf(self: Self, ref: Ref): MailMark {
  const noted = marks.get(ref);
  return noted !== undefined && noted.asker === self.pid.key ? (noted.mark.deref() ?? null) : null;
}

/** That of the one that was asked first. */
export function markOfAll(self: Self, asked: readonly { readonly ref: Ref }[]): MailMark {
  const { scheduler } = innerOf(self);
  const refs = asked.map(({ ref }) => ref).sort((a, b) => scheduler.countOf(a) - scheduler.countOf(b));
  return refs[0] === undefined ? null : markOf(self, refs[0]);
}

/** A monitor that is an alias too, and ends with the answer. */
export function monitorForAnswer(self: Self, pid: Pid): Ref {
  const mark = innerOf(self).mailLast;
  const ref = self.monitor(pid, { alias: 'replyDemonitor' });
  noteAsked(self, ref, mark);
  return ref;
}

/** Whether its answer is still to come. */
export function isOpen(self: Self, ref: Ref): boolean {
  return innerOf(self).monitors?.get(ref) !== undefined;
}

/**
 * Who waits for an answer that is gone waits for his timeout, as in OTP. But he is told where that would be for ever,
 * and where another wait of the process may have taken it without his knowing.
 */
export function isToldOfLoss(self: Self, timeoutMs: number): boolean {
  return timeoutMs === Infinity || (timeoutMs > 0 && innerOf(self).waiting);
}

export function createTakenError(): QuorateError {
  return otpError('answer_taken', {});
}

/** Null when the time is up. Rejects with `receive_pending` when somebody has taken it already. */
export async function receiveAnswer<T>(self: Self, ref: Ref, match: Matcher<T>, timeoutMs: number): Promise<T | null> {
  const mark = markOf(self, ref);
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
