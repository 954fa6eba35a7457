/** Whether the holder of a name is still there, when the registry that gave it may not know yet that it is not. */
import { isDown } from '../../runtime/process/message.ts';
import { runProcess } from '../../runtime/process/run.ts';
import type { Scheduler } from '../../runtime/process/scheduler.ts';
import type { Self } from '../../runtime/process/self.ts';
import { nameAtom, type Atom } from '../../runtime/term/atom.ts';
import { Exit } from '../../runtime/term/exit-reason.ts';
import { makePid, pidThread, type Pid } from '../../runtime/term/pid.ts';
import { tuple, tuple2, tuple3 } from '../../runtime/term/tuple.ts';
import { GEN_CALL } from '../atoms.ts';

const NET_KERNEL: Atom = nameAtom('net_kernel');
const IS_AUTH: Atom = nameAtom('is_auth');
/** A node or thread that is that slow is there. */
const ANSWER_MS = 1000;

/** `lost`: its node cannot be reached from here, while others may reach it. */
export type HolderState = 'there' | 'ended' | 'lost';

export function stateOfHolder(at: Scheduler, holder: Pid): HolderState | Promise<HolderState> {
  if (holder.nodeAtom !== at.nodeName) return runProcess(at, (self) => askFor(self, holder));
  const look = (): HolderState => (at.isAlive(holder) ? 'there' : 'ended');
  if (pidThread(holder) === at.thread || !at.isAlive(holder)) return look();
  // An exit signal of this thread may be on its way to it, and a supervisor would use up its restarts before that has
  // left. A question goes behind it; about nobody, as the answer would have a whole mailbox.
  const nobody = makePid(at.nodeName, at.creation, pidThread(holder), 0);
  return new Promise<void>((resolve) => {
    const timer = at.env.setTimer(ANSWER_MS, resolve);
    void at.processInfo(nobody).then(() => (timer.cancel(), resolve()));
  }).then(look);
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
