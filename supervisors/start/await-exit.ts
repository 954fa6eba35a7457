/** Waits for a child or task to exit after it was told to shut down, and kills it on timeout. */
import { innerOf, type MailMark } from '../../runtime/internal.ts';
import { Exit, isDown, type Down, type Pid, type Ref, type Self } from '../../runtime/index.ts';

/**
 * Resolves to the DOWN message of `monitor`, and kills the process after `timeoutMs`. `mark` is the position in the
 * mailbox from which to search.
 */
export async function killUnlessDown(
  self: Self,
  pid: Pid,
  monitor: Ref,
  mark: MailMark,
  timeoutMs: number,
): Promise<Down> {
  const downWithin = (ms: number): Promise<Down | null> =>
    innerOf(self).receiveReply(mark, [monitor], isDown(monitor), ms);
  const down = await downWithin(timeoutMs);
  if (down !== null) return down;
  self.exit(pid, Exit.kill);
  return (await downWithin(Infinity)) as Down;
}
