/**
 * The process `net_kernel` that every Erlang node has: `net_adm:ping` asks it `is_auth`, and disconnects a node that
 * does not answer `yes`. As the group leader of what we spawn there it has their own node print what they print.
 */
import type { Scheduler } from '../process/scheduler.ts';
import type { Self } from '../process/self.ts';
import { nameAtom, type Atom } from '../term/atom.ts';
import { isPid, type Pid } from '../term/pid.ts';
import { isTagged, isTuple, tuple2 } from '../term/tuple.ts';
import { innerOf } from '../process/internal-self.ts';
import { aliasOf, GEN_CALL, isDown } from '../process/message.ts';
import { NET_KERNEL } from '../process/spawn/spawn-requests.ts';

const IO_REQUEST = nameAtom('io_request');
const USER = nameAtom('user');
const IS_AUTH = nameAtom('is_auth');
const YES = nameAtom('yes');

export function startNetKernel(scheduler: Scheduler): void {
  keepRunning(scheduler, NET_KERNEL, netKernel);
}

/** Starts a process that other nodes need under that name, and restarts it whenever it ends. */
export function keepRunning(scheduler: Scheduler, name: Atom, fn: (self: Self) => Promise<void>): void {
  const keep = async (self: Self): Promise<never> => {
    innerOf(self).isInternal = true;
    for (;;) {
      const [, ref] = self.spawnMonitor(fn, { name, implicitSelf: false });
      await self.receive(isDown(ref));
    }
  };
  scheduler.spawn(keep, { implicitSelf: false });
}

async function netKernel(self: Self): Promise<void> {
  // A peer that asks and does not read the answers must not keep the others waiting.
  self.setAsyncDist(true);
  for (;;) {
    const message = await self.receive();
    if (isTagged(message, IO_REQUEST, 4) && isPid(message[1])) self.send(tuple2(USER, message[1].nodeAtom), message);
    if (!isTagged(message, GEN_CALL, 3) || !isTagged(message[2], IS_AUTH)) continue;
    const from = message[1];
    if (isTuple(from) && isPid(from[0])) replyToCall(self, from[0], from[1], YES);
  }
}

/** A tag `[alias | Ref]` is answered to the alias, so that late answers go nowhere. */
export function replyToCall(self: Self, caller: Pid, tag: unknown, answer: unknown): void {
  self.send(aliasOf(tag) ?? caller, tuple2(tag, answer));
}
