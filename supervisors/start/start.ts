/**
 * Starts a process and waits for its init to finish, like OTP's `proc_lib`. The new process sends an acknowledgement
 * with the result of the start. If it exits first, the start fails with its exit reason. If it times out, it is killed.
 *
 * Invariants:
 * - A server registers its name before its init runs, and releases the name before it acknowledges a failure.
 * - A start that timed out leaves no process behind, and no message in the starter's mailbox.
 */
import {
  describeValue,
  flushTo,
  innerOf,
  isSendable,
  makePid,
  nameAtom,
  pidThread,
  runProcess,
  sameRef,
  tuple2,
  tuple3,
  tupleOf,
  type Scheduler,
} from '../../runtime/internal.ts';
import {
  Exit,
  isDown,
  isExit,
  isPid,
  isRef,
  isTagged,
  isTuple,
  type Atom,
  type Pid,
  type Placement,
  type Ref,
  type Self,
  type TupleOf,
} from '../../runtime/index.ts';
import { isStruct, struct } from '../../runtime/erlang/index.ts';
import { ERROR, IGNORE, OK, TIMEOUT } from '../atoms.ts';
import { StartError } from '../errors.ts';
import type { CallerOptions } from './caller.ts';
import { claimInRegistry, isRegistryName, releaseInRegistry, whereisInRegistry, type ServerName } from './names.ts';

const ACK: Atom = nameAtom('ack');
const ALREADY_STARTED: Atom = nameAtom('already_started');
/** The reason of a start whose name was taken on every attempt, but never had an owner on the following lookup. */
const NAME_REFUSED: Atom = nameAtom('name_refused');
/** Limits the attempts to claim a name. The owner may exit between a failed claim and the lookup. */
const CLAIMS_MAX = 20;

/** The options of `start` and `startLink`. */
export interface StartOptions extends CallerOptions {
  /**
   * The name to register before `init` runs: a local name, a `{ via, name }` or a cluster-wide `{ global }` name. If
   * the name is taken, the start fails with `already_started`.
   */
  readonly name?: ServerName;
  /**
   * How long `init` may take, in milliseconds. After that, the process is killed and the start fails with `timeout`.
   * There is no timeout by default.
   *
   * The limit does not cover the name lookup, or waiting for an unresponsive thread or node to spawn or kill the
   * process.
   */
  readonly timeoutMs?: number;
  /**
   * The scheduler thread to run on, or a way to choose it. The class needs `static module = import.meta.url`. Default:
   * the caller's thread.
   */
  readonly thread?: Placement;
  /**
   * The node to run on. That node must have registered the class with `modules: startable(Counter)`, or the start
   * rejects with `notsup`. A local `name` is registered on that node. Default: this node.
   */
  readonly node?: string | Atom;
}

export const START_OPTIONS: Readonly<Record<keyof StartOptions, true>> = {
  self: true,
  name: true,
  timeoutMs: true,
  thread: true,
  node: true,
};

/** The parameters of a start function. `args` is optional if its type allows undefined. */
export type StartArguments<A, Options = StartOptions> = undefined extends A
  ? [args?: A, options?: Options]
  : unknown extends A
    ? [args?: A, options?: Options]
    : [args: A, options?: Options];

/** The result of a start. It corresponds to OTP's `{ok, Pid}`, `{ok, Pid, Info}`, `ignore` and `{error, Reason}`. */
export type StartResult =
  | { readonly kind: 'ok'; readonly pid: Pid; readonly info?: unknown }
  | { readonly kind: 'ignore' }
  | { readonly kind: 'error'; readonly reason: unknown };

/**
 * `{Pid, Ref, Parent}`: the process that awaits the acknowledgement, the tag of the acknowledgement, and the parent.
 * `Parent` is true if `Pid` is the parent, false if there is none, or another pid that the new process must link to.
 */
export type Starter = TupleOf<readonly [Pid, Ref, boolean | Pid]>;

/**
 * Validates a starter from another node. If it held a name instead of a pid, a message sent to that name would appear
 * to come from this node.
 */
export function isStarter(value: unknown): value is Starter {
  if (!isTuple(value) || value.length !== 3) return false;
  return isPid(value[0]) && isRef(value[1]) && (typeof value[2] === 'boolean' || isPid(value[2]));
}

/** The options for waiting until a new process has started. */
export interface AwaitStartOptions {
  /** How long to wait for `init`, in milliseconds. There is no timeout by default. */
  readonly timeoutMs?: number | undefined;
  /** The parent of the new process, if that is not the starter. */
  readonly parent?: Pid | undefined;
  /** Receives the monitor after a successful start. As with OTP's `start_monitor`, the starter becomes the parent. */
  readonly onMonitor?: ((monitor: Ref) => void) | undefined;
}

/** Returns the parent of a new process. As in OTP, a process without a link or monitor is its own parent. */
export function parentOf(self: Self, starter: Starter): Pid {
  const parent = starter[2];
  if (typeof parent === 'boolean') return parent ? starter[0] : self.pid;
  self.link(parent);
  return parent;
}

export function failedStart(reason: unknown): StartResult {
  return { kind: 'error', reason };
}

/** Converts a result to its OTP term. */
export function startTerm(result: StartResult): unknown {
  if (result.kind === 'ignore') return IGNORE;
  if (result.kind === 'error') return tuple2(ERROR, result.reason);
  return 'info' in result ? tuple3(OK, result.pid, result.info) : tuple2(OK, result.pid);
}

/** Interprets the return value of a start function. An unrecognized value becomes the reason of an error. */
export function readStartTerm(returned: unknown): StartResult {
  if (isPid(returned)) return { kind: 'ok', pid: returned };
  if (returned === IGNORE) return { kind: 'ignore' };
  if (isTagged(returned, OK, 2) && isPid(returned[1])) return { kind: 'ok', pid: returned[1] };
  if (isTagged(returned, OK, 3) && isPid(returned[1])) return { kind: 'ok', pid: returned[1], info: returned[2] };
  if (isTagged(returned, ERROR, 2)) return failedStart(returned[1]);
  if (isStartResult(returned)) return returned;
  return failedStart(returned);
}

function isStartResult(value: unknown): value is StartResult {
  if (typeof value !== 'object' || value === null) return false;
  const { kind, pid } = value as { kind?: unknown; pid?: unknown };
  return kind === 'ignore' || (kind === 'error' && 'reason' in value) || (kind === 'ok' && isPid(pid));
}

/** Returns the pid of a successful start, or throws a `StartError`. `what` names the server in the message. */
export function pidOf(what: string, result: StartResult): Pid {
  if (result.kind === 'ok') return result.pid;
  throw result.kind === 'ignore' ? new StartError(what, IGNORE, true) : new StartError(what, result.reason);
}

/**
 * Calls `spawn(starter)` and waits for the acknowledgement. `link` tells whether `spawn` links the process to `self`. A
 * spawn on another thread or node must also return a monitor, because the process may exit before its pid is known.
 */
export async function startAndWait(
  self: Self,
  spawn: (starter: Starter) => Pid | Promise<readonly [Pid, Ref]>,
  link: boolean,
  options: AwaitStartOptions = {},
): Promise<StartResult> {
  const { timeoutMs = Infinity, parent, onMonitor } = options;
  const ackRef = self.makeRef();
  const inner = innerOf(self);
  const mark = inner.expectReply();
  const spawned = spawn(tuple3(self.pid, ackRef, parent ?? (link || onMonitor !== undefined)) as Starter);
  const [pid, monitor] = isPid(spawned) ? [spawned, self.monitor(spawned)] : await spawned;
  const isChildDown = isDown(monitor);
  const isAckOrDown = (message: unknown): message is readonly unknown[] =>
    isChildDown(message) || (isTagged(message, ACK, 3) && isRef(message[1]) && sameRef(message[1], ackRef));
  const answer = await inner.receiveReply(mark, [ackRef, monitor], isAckOrDown, timeoutMs);
  if (answer === null) {
    if (link) self.unlink(pid);
    self.exit(pid, Exit.kill);
    // Flush a late acknowledgement, the DOWN, and an EXIT that arrived before the unlink.
    if (!inner.takeAll(isAckOrDown, mark).some(isChildDown))
      await inner.receiveWhile([ackRef, monitor], isAckOrDown, (message) => !isChildDown(message), Infinity);
    inner.takeFirst(isExit(pid), mark);
    return failedStart(TIMEOUT);
  }
  if (!isChildDown(answer)) {
    const result = readStartTerm(answer[2]);
    if (onMonitor !== undefined && result.kind === 'ok') onMonitor(monitor);
    else if (!self.demonitor(monitor, { info: true })) inner.takeFirst(isChildDown, mark);
    // Ignore the pid that another node reports. It could name a local process that cannot be killed, and a supervisor
    // would then wait for that process forever.
    return result.kind === 'ok' && pid.nodeAtom !== self.nodeAtom ? { ...result, pid } : result;
  }
  // The process exited before it acknowledged. As in `proc_lib`, the result replaces its EXIT message.
  if (link) inner.takeFirst(isExit(pid), mark);
  return failedStart(answer.reason);
}

/** Sends the result of the start to the starter. Parts of a reason that cannot be sent are replaced by descriptions. */
export function acknowledge(self: Self, starter: Starter, result: StartResult): void {
  const sendable = result.kind === 'error' ? failedStart(madeSendable(result.reason)) : result;
  self.send(starter[0], tuple3(ACK, starter[1], startTerm(sendable)));
  flushTo(self, starter[0]);
}

/** Returns the owner of a name. */
export function holderOf(self: Self, name: ServerName): Pid | undefined | Promise<Pid | undefined> {
  return isRegistryName(name) ? whereisInRegistry(name) : self.whereis(name);
}

/** Releases the name of a process whose `init` did not succeed. */
export function releaseName(self: Self, name: ServerName): unknown {
  return isRegistryName(name) ? releaseInRegistry(self, name) : self.unregister(name);
}

/** Registers the name. Resolves to null on success, and otherwise to the result of the failed start. */
export async function claimName(self: Self, name: ServerName): Promise<StartResult | null> {
  for (let left = CLAIMS_MAX; left > 0; left--) {
    const holder = isRegistryName(name) ? await claimInRegistry(self, name) : claimLocal(self, name, left === 1);
    if (holder !== undefined) return holder && alreadyStarted(holder);
  }
  return failedStart(NAME_REFUSED);
}

/** Like `claimInRegistry`, for a local name. */
function claimLocal(self: Self, name: string | Atom, isLast: boolean): Pid | null | undefined {
  try {
    self.register(name);
    return null;
  } catch (error) {
    const holder = self.whereis(name);
    if (holder === undefined && isLast) throw error;
    return holder;
  }
}

export function alreadyStarted(holder: Pid): StartResult {
  return failedStart(tuple2(ALREADY_STARTED, holder));
}

/**
 * Replaces the parts of a reply that cannot be sent, such as a class used as a child id, by their descriptions, so that
 * a process does not crash on its own reply. Only the outer `levels` of the reply keep their structure.
 */
export function madeSendable(term: unknown, levels = 4): unknown {
  try {
    // The nested lists leave enough depth for the tuples that will wrap the reply.
    if (isSendable([[[[[[[[term]]]]]]]])) return term;
  } catch {
    // A getter threw.
  }
  const made = (part: unknown): unknown => madeSendable(part, levels - 1);
  if (levels > 0 && Array.isArray(term))
    return isTuple(term) ? tupleOf(Array.from(term, made)) : Array.from(term, made);
  if (levels > 0 && isStruct(term))
    return struct(Object.fromEntries(Object.entries(term).map(([name, part]) => [name, made(part)])));
  return describeValue(term, 200);
}

/** If the owner's node or thread does not respond within this time, the owner is assumed to be alive. */
const PROBE_TIMEOUT_MS = 1000;

/** A process number that a node is very unlikely to reach. It is not 0, which is `init` on an Erlang node. */
const UNUSED_NUMBER = 7 * 2 ** 32;

/** `lost` means that the owner's node is unreachable from this node. Other nodes may still reach it. */
export type HolderState = 'there' | 'ended' | 'lost';

/** Checks whether the holder of a name is alive, because the registry may not have noticed its exit yet. */
export function stateOfHolder(at: Scheduler, holder: Pid): HolderState | Promise<HolderState> {
  if (holder.nodeAtom !== at.nodeName) return runProcess(at, (self) => probeRemoteHolder(self, holder));
  const check = (): HolderState => (at.isAlive(holder) ? 'there' : 'ended');
  if (pidThread(holder) === at.thread || !at.isAlive(holder)) return check();
  // An exit signal from this thread to the owner may still be in flight, and a supervisor would use up its restarts
  // before the signal arrives. So wait for a query that is queued behind the signal. The query is about an unused pid,
  // because the info of a real process would include its whole mailbox.
  return new Promise<void>((resolve) => {
    const timer = at.env.setTimer(PROBE_TIMEOUT_MS, resolve);
    void at.processInfo(unusedPidBeside(holder)).then(() => (timer.cancel(), resolve()));
  }).then(check);
}

/** Returns a pid on the same thread as `pid` that belongs to no process. */
function unusedPidBeside(pid: Pid): Pid {
  return makePid(pid.nodeAtom, pid.creation, pidThread(pid), UNUSED_NUMBER);
}

/**
 * Monitors the owner and then an unused pid. If the owner is dead, its DOWN arrives first. The unused pid must be on
 * the owner's thread, because another thread of that node could reply sooner.
 */
async function probeRemoteHolder(self: Self, holder: Pid): Promise<HolderState> {
  const isEnd = isDown(self.monitor(holder));
  self.monitor(unusedPidBeside(holder));
  const answer = await self.receive({ timeoutMs: PROBE_TIMEOUT_MS, otherwise: null });
  if (!isEnd(answer)) return 'there';
  return answer.reason === Exit.noconnection ? 'lost' : 'ended';
}
