/**
 * Serves remote calls from Erlang nodes. `erpc` spawns `erpc:execute_call/4` on this node, and older nodes and some
 * `rpc` functions send requests to the `rex` server.
 *
 * Only functions in the node's `modules` option can be called. Any other call fails with `undef`, like a missing
 * function on the BEAM. A function receives its process and then the arguments, and its return value is the result.
 *
 * Source: OTP 25, erpc.erl and rpc.erl. Options for standard output (`send_stdout_to_caller`, group leaders) are
 * ignored.
 */
import { ProcessExit, reasonOf } from '../process/exit.ts';
import type { Scheduler } from '../process/scheduler.ts';
import type { Self } from '../process/self.ts';
import { findRegistered, type ModuleTable } from '../process/spawn/load-function.ts';
import { isAtom, nameAtom, type Atom } from '../term/atom.ts';
import { copyTerm } from '../term/copy.ts';
import { isPid, type Pid } from '../term/pid.ts';
import type { Ref } from '../term/ref.ts';
import { isTagged, isTuple, tuple, tuple2, tuple3 } from '../term/tuple.ts';
import { keepRunning, replyToCall } from './net-kernel.ts';
import { innerOf } from '../process/internal-self.ts';
import { GEN_CALL, GEN_CAST, isDown } from '../process/message.ts';

const REX = nameAtom('rex');
const CALL = nameAtom('call');
const BLOCK_CALL = nameAtom('block_call');
const CAST = nameAtom('cast');
const SBCAST = nameAtom('sbcast');
const NONEXISTING_NAME = nameAtom('nonexisting_name');
const FEATURES_REQUEST = nameAtom('features_request');
const FEATURES_REPLY = nameAtom('features_reply');
const ERPC = nameAtom('erpc');
const RETURN = nameAtom('return');
const THROW = nameAtom('throw');
const EXIT = nameAtom('exit');
const ERROR = nameAtom('error');
const UNDEF = nameAtom('undef');
const BADRPC = nameAtom('badrpc');
const EXITED = nameAtom('EXIT');

/** The outcome of a call, as erpc reports it. `kind` is `return`, `throw`, `exit` or `error`. */
interface Result {
  readonly kind: Atom;
  readonly value: unknown;
  /** Present only for errors. */
  readonly stack?: unknown;
}

/** Adds the `erpc` entry points to the application's modules. */
export function withRpc(modules: ModuleTable): ModuleTable {
  async function execute_call(self: Self, ref: Ref, module: unknown, fn: unknown, args: unknown): Promise<void> {
    const { kind, value, stack } = await apply(modules, self, module, fn, args);
    self.exit(stack === undefined ? tuple3(ref, kind, value) : tuple(ref, kind, value, stack));
  }
  async function execute_cast(self: Self, module: unknown, fn: unknown, args: unknown): Promise<void> {
    const { kind, value, stack } = await apply(modules, self, module, fn, args);
    if (kind !== RETURN) self.exit(stack === undefined ? value : tuple2(value, stack));
  }
  return { ...modules, erpc: { execute_call, execute_cast } };
}

async function apply(modules: ModuleTable, self: Self, module: unknown, fn: unknown, args: unknown): Promise<Result> {
  const isNamed = isAtom(module) && isAtom(fn);
  const found = isNamed ? findRegistered(modules, module.name, fn.name) : undefined;
  if (found === undefined || !Array.isArray(args)) {
    return { kind: ERROR, value: UNDEF, stack: [tuple(module, fn, args, [])] };
  }
  try {
    return { kind: RETURN, value: copyTerm(await found(...([self, ...args] as never[])), 'result') };
  } catch (thrown) {
    return describeThrown(thrown);
  }
}

/** Classifies a thrown value as an exit, an error with its stack, or a throw. */
function describeThrown(thrown: unknown): Result {
  const reason = reasonOf(thrown);
  if (thrown instanceof ProcessExit) return { kind: EXIT, value: reason };
  const [value, stack] = reason as readonly [unknown, unknown];
  if (thrown instanceof Error) return { kind: ERROR, value, stack };
  return { kind: THROW, value: (value as readonly unknown[])[1] };
}

/** Starts the `rex` server. It must run on the thread that has the application's modules. */
export function startRex(scheduler: Scheduler, modules: ModuleTable): void {
  keepRunning(scheduler, REX, (self) => rex(self, modules));
}

async function rex(self: Self, modules: ModuleTable): Promise<void> {
  self.setAsyncDist(true); // A peer that does not read its replies must not delay other peers.
  for (;;) {
    const message = await self.receive();
    if (!isTuple(message)) continue;
    const [label, from, request] = message as readonly unknown[];
    if (label === GEN_CALL && isTuple(from) && isPid(from[0])) {
      const [caller, tag] = from as readonly [Pid, unknown];
      const call = serve(self, modules, request, (other, answer) => replyToCall(other, caller, tag, answer));
      if (call !== null && isTagged(request, BLOCK_CALL, 5)) await untilEnded(self, call);
    } else if (label === GEN_CAST && isTagged(from, CAST, 5)) {
      serve(self, modules, from, () => undefined);
    } else if (isPid(label) && message.length === 2) serveLegacy(self, modules, label, from);
  }
}

function untilEnded(self: Self, pid: Pid): Promise<unknown> {
  const mark = innerOf(self).expectReply();
  const ref = self.monitor(pid);
  return innerOf(self).receiveReply(mark, [ref], isDown(ref), Infinity);
}

/** Serves the legacy format `{From, Request}`. Calls are answered with `{rex, Result}`. */
function serveLegacy(self: Self, modules: ModuleTable, from: Pid, request: unknown): void {
  if (request === FEATURES_REQUEST) self.send(from, tuple3(FEATURES_REPLY, self.nodeAtom, [ERPC]));
  else if (isTagged(request, SBCAST, 3)) serveBroadcast(self, from, request[1], request[2]);
  else serve(self, modules, request, (other, answer) => other.send(from, tuple2(REX, answer)));
}

/** Serves `rpc:sbcast`. */
function serveBroadcast(self: Self, from: Pid, name: unknown, message: unknown): void {
  const pid = isAtom(name) ? self.whereis(name) : undefined;
  if (pid !== undefined) self.send(pid, message);
  self.send(from, tuple3(REX, self.nodeAtom, pid === undefined ? tuple2(NONEXISTING_NAME, name) : self.nodeAtom));
}

/** Runs a call in a new process, so that it does not block other calls. Returns null if the request is not a call. */
function serve(
  self: Self,
  modules: ModuleTable,
  request: unknown,
  reply: (self: Self, answer: unknown) => void,
): Pid | null {
  if (!isTuple(request) || request.length !== 5) return null;
  const [what, module, fn, args] = request as readonly unknown[];
  if (what !== CALL && what !== BLOCK_CALL && what !== CAST) return null;
  let isAnswered = false;
  const call = async (own: Self): Promise<void> => {
    reply(own, answerOf(await apply(modules, own, module, fn, args)));
    isAnswered = true;
  };
  return self.spawn(async (watcher) => {
    const [, ref] = watcher.spawnMonitor(call, { implicitSelf: true });
    const { reason } = await watcher.receive(isDown(ref));
    if (!isAnswered) reply(watcher, answerOf({ kind: EXIT, value: reason }));
  });
}

/**
 * Formats a result as `rpc:call` does. Exits and errors become `{badrpc, {'EXIT', Reason}}`, and throws are results.
 */
function answerOf({ kind, value, stack }: Result): unknown {
  if (kind === RETURN || kind === THROW) return value;
  return tuple2(BADRPC, tuple2(EXITED, stack === undefined ? value : tuple2(value, stack)));
}
