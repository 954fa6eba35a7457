/**
 * The planned end of a server that another one follows: `{system, From, {'$hand_over', IdleMs, LeaveMs}}`. When no call
 * and no cast has come for so long (0: at once, after what came before) the server says what it hands over, runs
 * `terminate`, answers `{Handed, Casts}` and ends; `killed` when that takes longer than `LeaveMs` (null: it may). What
 * it has not begun is not lost: `Casts` are for the next one, and who waits for the answer to a call gets `noproc`,
 * which tells him that nothing was done. Casts whose senders wait to hear of them are among `Casts` as far as they fit.
 */
import {
  aliasOf,
  createDown,
  DOWN,
  encodeTerm,
  innerOf,
  isCast,
  nameAtom,
  pidThread,
  reasonOf,
  tuple3,
} from '../../runtime/internal.ts';
import { Exit, isTagged, type Atom, type Pid, type Ref, type Self, type Tuple } from '../../runtime/index.ts';
import { GEN_CALL, OK, SYSTEM } from '../atoms.ts';
import { isRequest, replyTo, sendRequestTo } from './call.ts';
import type { From } from './gen-server-types.ts';
import type { Shutdown } from '../start/child-spec.ts';

const HAND_OVER: Atom = nameAtom('$hand_over');
const HANDED_OVER: Atom = nameAtom('$handed_over');

/** They are kept in one value with what is handed over, which has a limit. */
const CASTS_BYTES = 256 * 1024;
const TOGETHER_BYTES = 1023 * 1024;
/** The call for which it was started is still on its way. */
const FIRST_USE_MS = 1000;

export interface HandedOver {
  /** Undefined: nothing. */
  readonly handed: unknown;
  readonly casts: readonly unknown[];
}

/** Arguments of a server that follows another one: its `init` gets what that handed over as second argument. */
export function argsAfter(args: unknown, handed: unknown): unknown {
  return tuple3(HANDED_OVER, args, handed);
}

export function readArgs(args: unknown): readonly [args: unknown, handed?: unknown] {
  return isTagged(args, HANDED_OVER, 3) ? [args[1], args[2]] : [args];
}

/** Asks for it; the answer is a message of that reference. */
export function askToHandOver(self: Self, server: Pid, idleMs: number, shutdown: Shutdown): Ref {
  const leaveMs = shutdown === 'infinity' ? null : shutdown === 'brutalKill' ? 0 : shutdown;
  return sendRequestTo(self, server, SYSTEM, tuple3(HAND_OVER, idleMs, leaveMs));
}

/** After `askToHandOver`, of a server of this node: it begins no more calls and casts before it does. */
export function hurryHandOver(self: Self, server: Pid): void {
  const thread = pidThread(server);
  if (thread === pidThread(self.pid)) putBacklogLast(self, server);
  // where that fails, as with its thread, it is only not hurried
  else self.spawn(import.meta.url, 'putBacklogLast', [server], { thread }).catch(() => undefined);
}

/**
 * On the server's thread. From outside, so that no server has to look through its mailbox for the request.
 *
 * @public
 */
export function putBacklogLast(self: Self, server: Pid): void {
  const process = innerOf(self).scheduler.find(server);
  if (process === undefined) return;
  const isWork = (message: unknown): message is Tuple => isCast(message) || isTagged(message, GEN_CALL, 3);
  for (const message of process.takeAll(isWork, null)) process.deliver(message);
}

/** What the answer says; null when the server ended without one, or does not know the question. */
export function readHandedOver(answer: Tuple): HandedOver | null {
  const said = answer[1];
  return answer.length === 2 && isTagged(said, HANDED_OVER, 3)
    ? { handed: said[1], casts: said[2] as readonly unknown[] }
    : null;
}

interface HandOver {
  readonly idleMs: number;
  readonly leaveMs: number | null;
}

/** In a server; null: another request. */
export function readHandOver(request: unknown): HandOver | null {
  if (!isTagged(request, HAND_OVER, 3) || typeof request[1] !== 'number') return null;
  return { idleMs: request[1], leaveMs: typeof request[2] === 'number' ? request[2] : null };
}

/** Calls `onLate` when the process is still there after that time. What that throws ends only the process. */
export function limitEnd(self: Self, leaveMs: number | null, onLate: () => void): void {
  if (leaveMs === null) return;
  const onTime = (): void => {
    try {
      onLate();
    } catch (thrown) {
      innerOf(self).end(reasonOf(thrown));
    }
  };
  const timer = innerOf(self).scheduler.env.setTimer(leaveMs, onTime, true);
  self.signal.addEventListener('abort', () => timer.cancel());
}

/** A server that hands over when nobody has used it for a while. */
export class Rest {
  readonly #self: Self;
  readonly #from: From;
  readonly #asked: HandOver;
  #atMs = 0;

  constructor(self: Self, from: From, asked: HandOver) {
    this.#self = self;
    this.#from = from;
    this.#asked = asked;
    this.#atMs = this.#nowMs() + Math.max(asked.idleMs, FIRST_USE_MS);
  }

  onUse(): void {
    this.#atMs = this.#nowMs() + this.#asked.idleMs;
  }

  leftMs(): number {
    return Math.max(0, this.#atMs - this.#nowMs());
  }

  /** What comes when the time is over. */
  get message(): unknown {
    return tuple3(SYSTEM, this.#from, tuple3(HAND_OVER, 0, this.#asked.leaveMs));
  }

  #nowMs(): number {
    return innerOf(this.#self).scheduler.env.now();
  }
}

/** What a cast says. Who wants to know hears that it is not his to send again. */
export function takeCast(self: Self, cast: Tuple): unknown {
  if (cast.length === 3) replyTo(self, cast[2] as From, OK);
  return cast[1];
}

/** The last thing that a server does, all in one go: nothing can come in between and be lost. */
export function endHandedOver(self: Self, from: From, handed: unknown, reason: Atom = Exit.shutdown): void {
  giveHanded(self, from, handed);
  innerOf(self).end(reason);
}

/** Asked for one cast after the other: is there still room for it beside what is handed over? */
export function fitsBeside(handed: unknown): (cast: unknown) => boolean {
  let room: number | undefined;
  return (cast) => {
    room ??= TOGETHER_BYTES - encodeTerm(handed).length;
    const { length } = encodeTerm(cast);
    if (length > room) return false;
    room -= length;
    return true;
  };
}

/** Answers the request, and passes on what is in the mailbox. */
export function giveHanded(self: Self, from: From, handed: unknown): void {
  const { messages } = self.processInfo();
  const fits = fitsBeside(handed);
  let [bytes, isFull] = [0, false];
  // the others are sent again by who has not heard that they were taken
  const isKept = (cast: Tuple): boolean => {
    if (cast.length === 2) fits(cast[1]);
    else isFull ||= (bytes += encodeTerm(cast).length) > CASTS_BYTES || !fits(cast[1]);
    return cast.length === 2 || !isFull;
  };
  const casts = messages
    .filter(isCast)
    .filter(isKept)
    .map((cast) => takeCast(self, cast));
  replyTo(self, from, tuple3(HANDED_OVER, handed, casts));
  for (const message of messages) if (isRequest(message, GEN_CALL)) refuse(self, message[1]);
}

/** The caller sees what he would have seen had he called a moment later. */
function refuse(self: Self, [, tag]: From): void {
  const alias = aliasOf(tag);
  if (alias !== undefined) innerOf(self).sendMade(alias, createDown(alias, self.pid, Exit.noproc, DOWN));
}
