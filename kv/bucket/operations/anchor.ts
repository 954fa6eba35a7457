/**
 * A key that is bound to a node is bound to a process that lives as long as that run of the node, too. So a member
 * that has not seen the node go, as it was started later, still finds out that it went.
 */
import { GEN_CALL, nameAtom, tuple2, type Scheduler } from '../../../runtime/internal.ts';
import { isPid, type Atom, type Pid, type Self } from '../../../runtime/index.ts';
import { GenServer } from '../../../supervisors/index.ts';
import { isRequest, replyTo } from '../../../supervisors/server/call.ts';
import { tryCall } from '../readiness.ts';
import { markInternal } from '../../common/processes.ts';

export const ANCHOR: Atom = nameAtom('Quorate.Anchor');
const WHO: Atom = nameAtom('who');
const ANSWER_MS = 500;

export async function runAnchor(self: Self): Promise<never> {
  markInternal(self);
  for (;;) {
    const message = await self.receive();
    if (isRequest(message, GEN_CALL) && message[2] === WHO) replyTo(self, message[1], self.pid);
  }
}

/** Each time, as one that was remembered may be of a former run. Undefined: it has none, or does not say so in time. */
export async function askAnchor(at: Scheduler, node: string, withinMs: number): Promise<Pid | undefined> {
  const [to, timeoutMs] = [tuple2(ANCHOR, nameAtom(node)), Math.min(ANSWER_MS, Math.floor(withinMs))];
  const answer: unknown = await tryCall(at, (self) => GenServer.call(to, WHO, { self, timeoutMs }));
  return isPid(answer) && answer.node === node ? answer : undefined;
}
