/** Whether the holder of a name is still there, when the registry that gave it may not know yet that it is not. */
import { isDown } from '../../runtime/process/message.ts';
import { runProcess } from '../../runtime/process/run.ts';
import type { Scheduler } from '../../runtime/process/scheduler.ts';
import type { Self } from '../../runtime/process/self.ts';
import { Exit } from '../../runtime/term/exit-reason.ts';
import { makePid, pidThread, type Pid } from '../../runtime/term/pid.ts';

/** A node or thread that is that slow is there. */
const ANSWER_MS = 1000;

/** Hardly any node comes to it. Not the first: that is the `init` of an Erlang node. */
const UNUSED_NUMBER = 7 * 2 ** 32;

/** `lost`: its node cannot be reached from here, while others may reach it. */
export type HolderState = 'there' | 'ended' | 'lost';

export function stateOfHolder(at: Scheduler, holder: Pid): HolderState | Promise<HolderState> {
  if (holder.nodeAtom !== at.nodeName) return runProcess(at, (self) => askFor(self, holder));
  const look = (): HolderState => (at.isAlive(holder) ? 'there' : 'ended');
  if (pidThread(holder) === at.thread || !at.isAlive(holder)) return look();
  // An exit signal of this thread may be on its way to it, and a supervisor would use up its restarts before that has
  // left. A question goes behind it; about nobody, as the answer would have a whole mailbox.
  return new Promise<void>((resolve) => {
    const timer = at.env.setTimer(ANSWER_MS, resolve);
    void at.processInfo(nobodyBeside(holder)).then(() => (timer.cancel(), resolve()));
  }).then(look);
}

/** Of the same thread. */
function nobodyBeside(pid: Pid): Pid {
  return makePid(pid.nodeAtom, pid.creation, pidThread(pid), UNUSED_NUMBER);
}

/**
 * What its thread says of a process that has ended comes before what it says of one that is asked about afterwards;
 * another thread of that node may be quicker.
 */
async function askFor(self: Self, holder: Pid): Promise<HolderState> {
  const isEnd = isDown(self.monitor(holder));
  self.monitor(nobodyBeside(holder));
  const answer = await self.receive({ timeoutMs: ANSWER_MS, otherwise: null });
  if (!isEnd(answer)) return 'there';
  return answer.reason === Exit.noconnection ? 'lost' : 'ended';
}
