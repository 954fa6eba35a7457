/** Waits for a child or task to exit after it was told to shut down, and kills it on timeout. */
import { innerOf } from '../../runtime/process/internal-self.ts';
import { isDown, type Down } from '../../runtime/process/message.ts';
import type { MailMark } from '../../runtime/process/receiver.ts';
import type { Self } from '../../runtime/process/self.ts';
import { Exit } from '../../runtime/term/exit-reason.ts';
import type { Pid } from '../../runtime/term/pid.ts';
import type { Ref } from '../../runtime/term/ref.ts';

/** Resolves to the DOWN of `monitor`, which comes behind `mark`; after `timeoutMs` the process is killed for it. */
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
