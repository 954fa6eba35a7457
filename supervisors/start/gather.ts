/** Waiting for many messages that come in any order, among others: each in the mailbox is passed over only so often. */
import { innerOf } from '../../runtime/process/inner.ts';
import type { MailMark } from '../../runtime/process/receiver.ts';
import type { Matcher, Self } from '../../runtime/process/self.ts';

/**
 * Each call gives all that match as soon as there is one, and none when the time is up. What `match` has refused once
 * it is not asked about again.
 */
export function gatherer<T>(self: Self, match: Matcher<T>): (timeoutMs: number) => Promise<T[]> {
  const inner = innerOf(self);
  let mark: MailMark = null;
  return async (timeoutMs) => {
    const first = await inner.receiveAfter(mark, match, timeoutMs);
    const others = inner.takeAll(match, mark);
    mark = inner.markMail();
    return first === null ? others : [first, ...others];
  };
}
