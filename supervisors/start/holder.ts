/** Whether the holder of a name is still there, when the registry that gave it may not know yet that it is not. */
import { isDown } from '../../runtime/process/message.ts';
import { runProcess } from '../../runtime/process/run.ts';
import type { Scheduler } from '../../runtime/process/scheduler.ts';
import type { Self } from '../../runtime/process/self.ts';
import { nameAtom, type Atom } from '../../runtime/term/atom.ts';
import { Exit } from '../../runtime/term/exit-reason.ts';
import type { Pid } from '../../runtime/term/pid.ts';
import { tuple, tuple2, tuple3 } from '../../runtime/term/tuple.ts';
import { GEN_CALL } from '../atoms.ts';

const NET_KERNEL: Atom = nameAtom('net_kernel');
const IS_AUTH: Atom = nameAtom('is_auth');
/** A node that is that slow is there. */
const ANSWER_MS = 1000;

/** `lost`: its node cannot be reached from here, while others may reach it. */
export type HolderState = 'there' | 'ended' | 'lost';

export function stateOfHolder(at: Scheduler, holder: Pid): HolderState | Promise<HolderState> {
  if (holder.nodeAtom === at.nodeName) return at.isAlive(holder) ? 'there' : 'ended';
  return runProcess(at, (self) => askFor(self, holder));
}

/** What its node says of a process that has ended comes before the answer to a question that is asked afterwards. */
async function askFor(self: Self, holder: Pid): Promise<HolderState> {
  const isEnd = isDown(self.monitor(holder));
  const question = tuple3(GEN_CALL, tuple2(self.pid, self.makeRef()), tuple2(IS_AUTH, self.nodeAtom));
  self.send(tuple(NET_KERNEL, holder.nodeAtom), question);
  const answer = await self.receive({ timeoutMs: ANSWER_MS, otherwise: null });
  if (!isEnd(answer)) return 'there';
  return answer.reason === Exit.noconnection ? 'lost' : 'ended';
}
