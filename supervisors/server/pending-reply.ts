/** Waits for the reply to a request or task that was started earlier. */
import type { Atom, Matcher, Pid, QuorateError, Ref, Self } from '../../runtime/index.ts';
import { otpError } from '../errors.ts';
import { createDown, DOWN, innerOf, nameAtom, type MailMark } from '../../runtime/internal.ts';

export const ABANDONED: Atom = nameAtom('abandoned');

/**
 * The end of the mailbox at the time of each request. The search for the reply starts there, which skips any backlog.
 * The mark is held weakly, because a reference may be kept much longer than the marked message.
 */
const marks: WeakMap<Ref, { readonly asker: string; readonly mark: WeakRef<NonNullable<MailMark>> }> = new WeakMap();

/** Records that every message with this reference will arrive after `mark`. */
export function recordMark(self: Self, ref: Ref, mark: MailMark): void {
  if (mark !== null) marks.set(ref, { asker: self.pid.key, mark: new WeakRef(mark) });
}

export function markOf(self: Self, ref: Ref): MailMark {
  const noted = marks.get(ref);
  return noted !== undefined && noted.asker === self.pid.key ? (noted.mark.deref() ?? null) : null;
}

/** Returns the mark of the oldest request. */
export function markOfAll(self: Self, asked: readonly { readonly ref: Ref }[]): MailMark {
  const { scheduler } = innerOf(self);
  const refs = asked.map(({ ref }) => ref).sort((a, b) => scheduler.countOf(a) - scheduler.countOf(b));
  return refs[0] === undefined ? null : markOf(self, refs[0]);
}

/** Creates a monitor that is also an alias. The reply removes both. */
export function monitorForAnswer(self: Self, pid: Pid): Ref {
  const mark = innerOf(self).mailLast;
  const ref = self.monitor(pid, { alias: 'replyDemonitor' });
  recordMark(self, ref, mark);
  return ref;
}

/** Whether the reply is still outstanding. */
export function isOpen(self: Self, ref: Ref): boolean {
  return innerOf(self).monitors?.get(ref) !== undefined;
}

/**
 * Whether a wait for a reply that was already consumed should fail immediately. Normally the wait times out, as in OTP.
 * It fails if it would never end, or if a concurrent receive of the same process may have taken the reply.
 */
export function failsIfTaken(self: Self, timeoutMs: number): boolean {
  return timeoutMs === Infinity || (timeoutMs > 0 && innerOf(self).waiting);
}

export function createTakenError(): QuorateError {
  return otpError('answer_taken', {});
}

/** Resolves to null on timeout. May reject with `receive_pending` if the reply was already consumed. */
export async function receiveAnswer<T>(self: Self, ref: Ref, match: Matcher<T>, timeoutMs: number): Promise<T | null> {
  const mark = markOf(self, ref);
  if (isOpen(self, ref) || !failsIfTaken(self, timeoutMs))
    return innerOf(self).receiveReply(mark, [ref], match, timeoutMs);
  return innerOf(self).takeFirst(match, mark) ?? Promise.reject(createTakenError());
}

/** Discards the future reply, and gives other waiters a DOWN with `abandoned`. Returns false if it has arrived. */
export function abandon(self: Self, ref: Ref, asked: unknown): boolean {
  if (!self.demonitor(ref, { info: true })) return false;
  innerOf(self).offer(createDown(ref, asked as Pid, ABANDONED, DOWN));
  return true;
}
