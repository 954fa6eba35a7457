/**
 * Starts a process and waits for its init to finish, like OTP's `proc_lib`. The new process sends an acknowledgement
 * with the result of the start. If it exits first, the start fails with its exit reason. If it times out, it is killed.
 */
import {
  describeValue,
  hurryTo,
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
import { claimKept, isKeptName, releaseKept, whereisKept, type ServerName } from './names.ts';

const ACK: Atom = nameAtom('ack');
const ALREADY_STARTED: Atom = nameAtom('already_started');
/** The name was taken, and free again when asked who has it. */
const NAME_REFUSED: Atom = nameAtom('name_refused');
/** Who had a name may have ended before it is asked who that is. */
const CLAIMS_MAX = 20;

export interface StartOptions extends CallerOptions {
  /**
   * Registered before init runs, on this node, with a registry (`{ via, name }`) or in the cluster (`{ global }`). A
   * name that is taken fails the start with `already_started`.
   */
  readonly name?: ServerName;
  /**
   * How long init may take; then the process is killed and the start fails with `timeout`. Default: for ever. A thread
   * or node that stands still is waited for besides, until it goes on or is lost: to spawn there, to kill, and
   * for a `Registry`; that of who has the name, for a second; and the lookup of a `{ global }` name, for up to ten.
   */
  readonly timeoutMs?: number;
  /** The scheduler thread to run on, or how to choose one; needs `static module`. Default: the caller's. */
  readonly thread?: Placement;
  /**
   * The node to run on; its application must have registered the class, as `LocalNode.start({ modules:
   * startable(Counter) })` does, else the start rejects with `notsup`. A name of a node is then one of that node.
   * Default: this node.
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

/** Of start functions: the argument may be left out where it may be undefined. */
export type StartArguments<A, Options = StartOptions> = undefined extends A
  ? [args?: A, options?: Options]
  : unknown extends A
    ? [args?: A, options?: Options]
    : [args: A, options?: Options];

/** What a start came to: OTP's `{ok, Pid}`, `{ok, Pid, Info}`, `ignore`, `{error, Reason}`. */
export type StartResult =
  | { readonly kind: 'ok'; readonly pid: Pid; readonly info?: unknown }
  | { readonly kind: 'ignore' }
  | { readonly kind: 'error'; readonly reason: unknown };

/**
 * Whom a starting process tells that it is ready, and its parent: true for that same process, which has made a link or
 * a monitor, or a pid that it is to link to. Can be sent.
 */
export type Starter = TupleOf<readonly [Pid, Ref, boolean | Pid]>;

/** For what another node gave: with a name in the place of a pid, what is sent there would count as this node's own. */
export function isStarter(value: unknown): value is Starter {
  if (!isTuple(value) || value.length !== 3) return false;
  return isPid(value[0]) && isRef(value[1]) && (typeof value[2] === 'boolean' || isPid(value[2]));
}

export interface AwaitStartOptions {
  readonly timeoutMs?: number | undefined;
  /** A process other than the starter to be its parent. */
  readonly parent?: Pid | undefined;
  /** Takes over the monitor of a process that runs. As with OTP's `start_monitor`, the starter is its parent. */
  readonly onMonitor?: ((monitor: Ref) => void) | undefined;
}

/**
 * The parent of a process that was started so. Who was started without a link or a monitor is its own
 * parent, as OTP has it.
 */
export function parentOf(self: Self, starter: Starter): Pid {
  const parent = starter[2];
  if (typeof parent === 'boolean') return parent ? starter[0] : self.pid;
  self.link(parent);
  return parent;
}

export function failedStart(reason: unknown): StartResult {
  return { kind: 'error', reason };
}

/** The OTP term of a result. */
export function startTerm(result: StartResult): unknown {
  if (result.kind === 'ignore') return IGNORE;
  if (result.kind === 'error') return tuple2(ERROR, result.reason);
  return 'info' in result ? tuple3(OK, result.pid, result.info) : tuple2(OK, result.pid);
}

/** What a start function returned: a pid, a StartResult or OTP's terms; anything else is an error of that reason. */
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

/** The pid of a start, or a throw of StartError. `what` names it in the message. */
export function pidOf(what: string, result: StartResult): Pid {
  if (result.kind === 'ok') return result.pid;
  throw result.kind === 'ignore' ? new StartError(what, IGNORE, true) : new StartError(what, result.reason);
}

/**
 * Spawns with `spawn(starter)` and waits for the acknowledgement. `link`: the process that `spawn` makes is linked to
 * `self`. One that starts elsewhere comes with its monitor: it may end before its pid is known here.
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
  const isDownOfIt = isDown(monitor);
  const isAckOrDown = (message: unknown): message is readonly unknown[] =>
    isDownOfIt(message) || (isTagged(message, ACK, 3) && isRef(message[1]) && sameRef(message[1], ackRef));
  const answer = await inner.receiveReply(mark, [ackRef, monitor], isAckOrDown, timeoutMs);
  if (answer === null) {
    if (link) self.unlink(pid);
    self.exit(pid, Exit.kill);
    // with what it says too late, and an end of its own that came before the unlink
    if (!inner.takeAll(isAckOrDown, mark).some(isDownOfIt))
      await inner.receiveWhile([ackRef, monitor], isAckOrDown, (message) => !isDownOfIt(message), Infinity);
    inner.takeFirst(isExit(pid), mark);
    return failedStart(TIMEOUT);
  }
  if (!isDownOfIt(answer)) {
    const result = readStartTerm(answer[2]);
    if (onMonitor !== undefined && result.kind === 'ok') onMonitor(monitor);
    else if (!self.demonitor(monitor, { info: true })) inner.takeFirst(isDownOfIt, mark);
    // another node might name a process of this one that cannot be ended, and a supervisor would wait for it
    return result.kind === 'ok' && pid.nodeAtom !== self.nodeAtom ? { ...result, pid } : result;
  }
  // It ended before it could say anything: its EXIT is answered by the result, as in proc_lib.
  if (link) inner.takeFirst(isExit(pid), mark);
  return failedStart(answer.reason);
}

/** Tells the starter what its start function is to return. What cannot be sent of a reason goes as words. */
export function acknowledge(self: Self, starter: Starter, result: StartResult): void {
  const sendable = result.kind === 'error' ? failedStart(madeSendable(result.reason)) : result;
  self.send(starter[0], tuple3(ACK, starter[1], startTerm(sendable)));
  hurryTo(self, starter[0]);
}

/** Who has the name. */
export function holderOf(self: Self, name: ServerName): Pid | undefined | Promise<Pid | undefined> {
  return isKeptName(name) ? whereisKept(name) : self.whereis(name);
}

/** Frees a name of this process, which has not begun to run under it. */
export function releaseName(self: Self, name: ServerName): unknown {
  return isKeptName(name) ? releaseKept(self, name) : self.unregister(name);
}

/** Takes the name, or says who has it. */
export async function claimName(self: Self, name: ServerName): Promise<StartResult | null> {
  for (let left = CLAIMS_MAX; left > 0; left--) {
    const holder = isKeptName(name) ? await claimKept(self, name) : claimLocal(self, name, left === 1);
    if (holder !== undefined) return holder && alreadyStarted(holder);
  }
  return failedStart(NAME_REFUSED);
}

/** As `claimKept`. */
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
    // The lists stand for the tuples that a reply is wrapped in.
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

/** A node or thread that is that slow is there. */
const ANSWER_MS = 1000;

/** Hardly any node comes to it. Not the first: that is the `init` of an Erlang node. */
const UNUSED_NUMBER = 7 * 2 ** 32;

/** `lost`: its node cannot be reached from here, while others may reach it. */
export type HolderState = 'there' | 'ended' | 'lost';

/** Checks whether the holder of a name is alive, because the registry may not have noticed its exit yet. */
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
