/**
 * The planned exit of a server that another one will replace: `{system, From, '$retire'}`. The server runs `terminate`
 * and exits with `shutdown`. Calls that it has not begun get `noproc`, which tells their callers that they can safely
 * call again.
 */
import { Exit, isTagged, type Atom, type Pid, type Self, type Tuple } from '../../runtime/index.ts';
import {
  aliasOf,
  createDown,
  DOWN,
  GEN_CALL,
  innerOf,
  isCast,
  nameAtom,
  tuple2,
  tuple3,
} from '../../runtime/internal.ts';
import { SYSTEM } from '../atoms.ts';
import { isRequest } from './call.ts';

export const RETIRE: Atom = nameAtom('$retire');

/** Asks a server to stop as soon as it has handled the messages before this request. */
export function askToRetire(self: Self, server: Pid): void {
  self.send(server, tuple3(SYSTEM, tuple2(self.pid, RETIRE), RETIRE));
}

/** Moves the calls and casts of a server on this thread behind the request to retire. */
export function skipBacklog(self: Self, server: Pid): void {
  const process = innerOf(self).scheduler.find(server);
  const isWork = (message: unknown): message is Tuple => isCast(message) || isTagged(message, GEN_CALL, 3);
  for (const message of process?.takeAll(isWork, null) ?? []) process?.deliver(message);
}

/** Refuses the waiting calls and exits in the same step, so that no call can arrive in between. */
export function exitRetired(self: Self, reason: unknown): void {
  refuseWaitingCalls(self);
  innerOf(self).end(reason);
}

export function refuseWaitingCalls(self: Self): void {
  const inner = innerOf(self);
  if (!inner.alive) return;
  for (const [, [, tag]] of inner.takeAll((message) => isRequest(message, GEN_CALL), null)) {
    const alias = aliasOf(tag);
    if (alias !== undefined) inner.sendEnvelope(alias, createDown(alias, self.pid, Exit.noproc, DOWN));
  }
}
