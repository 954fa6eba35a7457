/**
 * What the store's processes take from other nodes: what those of the store say, and nothing else. Whoever has the
 * cookie could otherwise end what holds votes with one wrong message. What is refused is counted, and logged at the
 * 1st, 10th, 100th ... time; a call gets an error.
 */
import { SOMEBODY } from '../../runtime/codec/byte-reader.ts';
import { encodeTerm } from '../../runtime/codec/terms.ts';
import { hasCode } from '../../runtime/errors.ts';
import { withScheduler } from '../../runtime/node/default.ts';
import { onAbort } from '../../runtime/on-abort.ts';
import { currentSelf } from '../../runtime/process/context.ts';
import { onlyAsked, shutUntilBegun } from '../../runtime/process/gate.ts';
import { innerOf } from '../../runtime/process/inner.ts';
import { aliasOf } from '../../runtime/process/message.ts';
import { reserveNames } from '../../runtime/process/reserved-names.ts';
import { runProcess } from '../../runtime/process/run.ts';
import type { Scheduler } from '../../runtime/process/scheduler.ts';
import type { ProcessFunction, Self, SpawnOptions } from '../../runtime/process/self.ts';
import { nameAtom } from '../../runtime/term/atom.ts';
import { Exit } from '../../runtime/term/exit-reason.ts';
import { isPid, type Pid } from '../../runtime/term/pid.ts';
import { assertSendable } from '../../runtime/term/sendable.ts';
import { isTagged, isTuple, tuple2 } from '../../runtime/term/tuple.ts';
import { EXIT, GEN_CALL, GEN_CAST, SYSTEM } from '../../supervisors/atoms.ts';
import { replyTo, type From } from '../../supervisors/index.ts';
import { stopped } from '../errors.ts';
import { castTo, CLUSTER } from './cast.ts';

// also while they are free, as between two starts
reserveNames(/^\$|^(Paxtor|Quorate)\.|\.(Acceptor|Proposer|Learner|StandIn|Writer)(\.\d+)?$/);

/** What a call gets that no caller of the store makes. */
export const REFUSED: unknown = tuple2(nameAtom('error'), nameAtom('badarg'));

export interface Taken {
  /** What is asked in calls. */
  readonly calls?: (request: unknown) => boolean;
  /** Other messages; `from` is the node that they come from, null where the way that they came does not tell. */
  readonly messages?: (message: unknown, from: string | null) => boolean;
}

/** A pid and a reference, with the longest name of a node. */
const CALLER_BYTES_MAX = 2200;

const NOTHING = (): boolean => false;

/** From here on the process takes only that from other nodes; nobody there can end it. */
export function guard(self: Self, what: string, { calls = NOTHING, messages = NOTHING }: Taken = {}): void {
  const refused = new Refusals(self, what);
  // a peer that does not read, be it what it was refused, must not hold up the others
  self.setAsyncDist(true);
  innerOf(self).gate = (message, giver) => {
    // not by a name: a message could say that it is of that node
    const from = giver === SOMEBODY ? null : giver.name;
    if (isTagged(message, GEN_CALL, 3)) {
      const caller = message[1];
      const isCaller = isAnswerable(caller);
      if (isCaller && calls(message[2])) return true;
      if (isCaller) replyTo(self, caller as unknown as From, REFUSED);
    } else if (!isForEveryServer(message) && messages(message, from)) return true;
    refused.add(from ?? 'a node that had it passed on');
    return false;
  };
}

/** These a server answers or obeys before its callbacks see them, whatever else they look like. */
function isForEveryServer(message: unknown): boolean {
  return isTagged(message, GEN_CAST, 3) || isTagged(message, SYSTEM, 3) || isTagged(message, EXIT, 3);
}

/**
 * For a helper of the store, which only waits for answers: whoever ended it, or answered in the place of another, would
 * end a start, a stop or a write.
 */
export function shielded<T>(fn: (self: Self) => T): (self: Self) => T {
  return (self) => {
    innerOf(self).gate = onlyAsked(innerOf(self));
    return fn(self);
  };
}

/** For a process that begins by setting its gate, and has no parent with one. */
export function spawnShut(
  at: { spawn(fn: ProcessFunction, options?: SpawnOptions): Pid },
  fn: ProcessFunction,
  options?: SpawnOptions,
): Pid {
  return shutUntilBegun(at.spawn(fn, options));
}

/** As `runProcess`, in such a helper. */
export function runShielded<T>(at: Scheduler, fn: (self: Self) => T | Promise<T>): Promise<T> {
  return runProcess({ spawn: (run) => spawnShut(at, run) }, shielded(fn));
}

/** For a function of the application, which may end its process, as by a task that fails. That ends with `self`. */
export function runApart<T>(self: Self, fn: (own: Self) => T | Promise<T>): Promise<T> {
  return runShielded(innerOf(self).scheduler, (own) => {
    const unlisten = onAbort(self.signal, () => own.exit(own.pid, Exit.kill));
    onAbort(own.signal, unlisten);
    return fn(own);
  });
}

/**
 * In the calling process; where there is none in such a helper, which only the stop of the node ends. `ifStopped` is
 * the outcome then.
 */
export async function inCallerOrShielded<T>(
  ifStopped: 'unknown' | 'not-applied',
  fn: (self: Self) => Promise<T>,
): Promise<T> {
  const self = currentSelf();
  if (self !== undefined) return fn(self);
  return withScheduler((at) => runShielded(at, fn)).catch((error: unknown) => {
    throw hasCode(error, 'exited') ? stopped('Paxtor', ifStopped) : error;
  });
}

/**
 * An answer goes back to who asked, or anybody could have this process send what he wants to whom he wants; and one
 * that cannot be sent would end who gives it. Who asks may be kept for a while: it is small.
 */
function isAnswerable(caller: unknown): boolean {
  if (!isTuple(caller) || caller.length !== 2 || !isPid(caller[0])) return false;
  if (caller[0].giver !== null || aliasOf(caller[1])?.giver != null) return false;
  try {
    assertSendable(caller, 'caller');
    return encodeTerm(caller).length <= CALLER_BYTES_MAX;
  } catch {
    return false;
  }
}

const ASKED_OF_SUPERVISORS: readonly unknown[] = [nameAtom('which_children'), nameAtom('count_children')];

/** For a supervisor of the store, with which tables end: others may look at its children. */
export function guardSupervisor(self: Self, what: string): void {
  guard(self, what, { calls: (request) => ASKED_OF_SUPERVISORS.includes(request) });
}

/** Counts what a process refused, and says so ever more seldom. */
export class Refusals {
  readonly #self: Self;
  readonly #what: string;
  #count = 0;
  #sayAt = 1;

  constructor(self: Self, what: string) {
    this.#self = self;
    this.#what = what;
  }

  add(from: string): void {
    this.#count += 1;
    if (this.#count < this.#sayAt) return;
    this.#sayAt *= 10;
    const text = `${this.#what} refused what no process of the store says, now from ${from}; ${this.#count} so far`;
    castTo(this.#self, CLUSTER, { kind: 'trouble', text });
  }
}
