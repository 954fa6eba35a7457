/**
 * The `net_kernel` process that Erlang expects on every node. `net_adm:ping` sends it `is_auth`, and disconnects unless
 * the reply is `yes`. It is also the group leader of the processes that this node spawns on Erlang nodes, and redirects
 * their output to the `user` process of their own node.
 *
 * A process of this node can call it with `{declare_store, Store, Place}`; see `Distribution.declareStore`.
 */
import type { Distribution } from '../dist/distribution-types.ts';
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
const DECLARE_STORE = nameAtom('declare_store');
const YES = nameAtom('yes');

export function startNetKernel(scheduler: Scheduler, dist: Distribution): void {
  keepRunning(scheduler, NET_KERNEL, (self) => netKernel(self, dist));
}

/** Starts a registered process that other nodes depend on, and restarts it whenever it exits. */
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

async function netKernel(self: Self, dist: Distribution): Promise<void> {
  // Disable backpressure, so that a peer that does not read its replies cannot delay other peers.
  self.setAsyncDist(true);
  for (;;) {
    const message = await self.receive();
    if (isTagged(message, IO_REQUEST, 4) && isPid(message[1])) self.send(tuple2(USER, message[1].nodeAtom), message);
    if (!isTagged(message, GEN_CALL, 3)) continue;
    const [, from, request] = message;
    if (!isTuple(from) || !isPid(from[0])) continue;
    const isDeclaration = isTagged(request, DECLARE_STORE, 3) && from[0].node === self.node;
    if (isDeclaration) dist.declareStore(String(request[1]), String(request[2]));
    if (isDeclaration || isTagged(request, IS_AUTH)) replyToCall(self, from[0], from[1], YES);
  }
}

/** Replies to a call. If the tag contains an alias, the reply goes there, so that a late reply is dropped. */
export function replyToCall(self: Self, caller: Pid, tag: unknown, answer: unknown): void {
  self.send(aliasOf(tag) ?? caller, tuple2(tag, answer));
}
