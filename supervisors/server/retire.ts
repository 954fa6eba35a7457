/**
 * The planned exit of a server that another one will replace: `{system, From, {'$retire', IdleMs}}`. When no call or
 * cast has arrived for `IdleMs`, the server sends `'$retiring'` to the sender, runs `terminate` and exits with
 * `shutdown`. Calls that it has not begun get `noproc`, which tells their callers that they can safely call again.
 */
import { Exit, isTagged, type Atom, type Env, type Pid, type Self, type Tuple } from '../../runtime/index.ts';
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

const RETIRE: Atom = nameAtom('$retire');
export const RETIRING: Atom = nameAtom('$retiring');

/** The minimum time before the first use, because the call that caused the start may still be in flight. */
const FIRST_USE_MS = 1000;

/**
 * Asks a server to stop once it has been idle for `idleMs`. With an `idleMs` of 0, the server retires as soon as it has
 * handled the messages before this request.
 */
export function askToRetire(self: Self, server: Pid, idleMs: number): void {
  self.send(server, retireMessage(self.pid, idleMs));
}

function retireMessage(from: Pid, idleMs: number): unknown {
  return tuple3(SYSTEM, tuple2(from, RETIRE), tuple2(RETIRE, idleMs));
}

/** Returns null for any other system request. */
export function retireAfterMs(request: unknown): number | null {
  return isTagged(request, RETIRE, 2) && typeof request[1] === 'number' ? request[1] : null;
}

/** Moves the calls and casts of a server on this thread behind the request to retire. */
export function skipBacklog(self: Self, server: Pid): void {
  const process = innerOf(self).scheduler.find(server);
  const isWork = (message: unknown): message is Tuple => isCast(message) || isTagged(message, GEN_CALL, 3);
  for (const message of process?.takeAll(isWork, null) ?? []) process?.deliver(message);
}

/** Measures how long a server has been idle. */
export class IdleTimer {
  /** The retire request that the server handles when the timer expires. */
  readonly message: unknown;
  readonly #env: Env;
  readonly #idleMs: number;
  #dueMs: number;

  constructor(self: Self, requester: Pid, idleMs: number) {
    this.message = retireMessage(requester, 0);
    this.#env = innerOf(self).scheduler.env;
    this.#idleMs = idleMs;
    this.#dueMs = this.#env.now() + Math.max(idleMs, FIRST_USE_MS);
  }

  onUse(): void {
    this.#dueMs = this.#env.now() + this.#idleMs;
  }

  remainingMs(): number {
    return Math.max(0, this.#dueMs - this.#env.now());
  }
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
