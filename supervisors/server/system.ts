/**
 * System messages, `{system, From, Request}`: the functions that send them and the code that answers them. They follow
 * OTP's `sys` module, so an Erlang node can send them too. A server answers them between its other messages.
 */
import {
  Exit,
  isDown,
  isTagged,
  isTuple,
  tuple,
  type Atom,
  type Pid,
  type QuorateError,
  type Self,
} from '../../runtime/index.ts';
import {
  copyTerm,
  describeTerm,
  equalTerms,
  explainReason,
  normalizeReason,
  innerOf,
  nameAtom,
  NodeLocal,
  textOf,
  truncateReason,
  tuple2,
} from '../../runtime/internal.ts';
import { ERROR, NOTSUP, OK, SYSTEM } from '../atoms.ts';
import { otpError, type CallError, type CallErrorCode } from '../errors.ts';
import { CALL_OPTIONS, inProcess, type CallerOptions } from '../start/caller.ts';
import { isRegistryName, type DirectRef } from '../start/names.ts';
import {
  CALLING_SELF,
  createCallError,
  createExitError,
  describeServer,
  locate,
  replyTo,
  requestReply,
  resolveServer,
  serverTerm,
  timeoutTerm,
  type FailedRequest,
} from './call.ts';
import type { From, ServerRef } from './gen-server-types.ts';

const DEBUG: Atom = nameAtom('debug');
const SYS: Atom = nameAtom('sys');
const TERMINATE: Atom = nameAtom('terminate');
const SYSTEM_TIMEOUT_MS = 5000;
/**
 * How long the helper of a stop outlives a timeout, because it may not have sent its request yet. A longer time would
 * risk stopping a different process that has taken over the name.
 */
const HELPER_GRACE_MS = 100;

/** The options of `getState` and the other system requests. */
export interface SystemOptions extends CallerOptions {
  /** How long to wait for the reply, in milliseconds. Default: 5000. */
  readonly timeoutMs?: number;
}

/**
 * Resolves to a copy of a server's state. It is intended for debugging and tests.
 *
 * ```ts
 * await getState('counter'); // 5
 * ```
 *
 * Source: OTP 25, `sys:get_state/2`.
 *
 * @throws CallError (rejects) as `GenServer.call` does
 * @throws (rejects) `not_sendable` if the state is not a term. The server keeps running.
 */
export function getState(server: ServerRef, options: SystemOptions = {}): Promise<unknown> {
  return inProcess(options, 'getState', CALL_OPTIONS, (self) => askState(self, server, options));
}

/**
 * Suspends a server, so that its messages stay in the mailbox until `resume`. The server still handles system requests,
 * and still exits with its parent.
 *
 * ```ts
 * await suspend('counter');
 * ```
 *
 * Source: OTP 25, `sys:suspend/2`.
 *
 * @throws CallError (rejects) as `GenServer.call` does
 */
export function suspend(server: ServerRef, options: SystemOptions = {}): Promise<void> {
  return inProcess(
    options,
    'suspend',
    CALL_OPTIONS,
    async (self) => void (await askSystem(self, server, nameAtom('suspend'), options)),
  );
}

/**
 * Resumes a suspended server, which then handles the messages that arrived in the meantime.
 *
 * ```ts
 * await resume('counter');
 * ```
 *
 * Source: OTP 25, `sys:resume/2`.
 *
 * @throws CallError (rejects) as `GenServer.call` does
 */
export function resume(server: ServerRef, options: SystemOptions = {}): Promise<void> {
  return inProcess(
    options,
    'resume',
    CALL_OPTIONS,
    async (self) => void (await askSystem(self, server, nameAtom('resume'), options)),
  );
}

/**
 * Replaces the state of a server on this node with `change(state)`, and resolves to the new state. `change` runs in the
 * caller while the server keeps running. If the state changed in the meantime, `change` is called again. Use this for
 * debugging and repairs, and use a call for regular updates.
 *
 * ```ts
 * await replaceState('counter', (count: number) => count + 1);
 * ```
 *
 * Source: OTP 25, `sys:replace_state/3`.
 *
 * @throws CallError (rejects) as `GenServer.call` does
 * @throws (rejects) `timeout` if the state keeps changing; `notsup` for a server on another quorate node;
 * `unknown_system_msg` for a server on an Erlang node
 */
export function replaceState<State = unknown>(
  server: ServerRef,
  change: (state: State) => State,
  options: SystemOptions = {},
): Promise<State> {
  return inProcess(options, 'replaceState', CALL_OPTIONS, async (self) => {
    const { env } = innerOf(self).scheduler;
    const untilMs = env.now() + (options.timeoutMs ?? SYSTEM_TIMEOUT_MS);
    for (;;) {
      const before = await askState(self, server, options);
      // `change` gets a copy, because it may mutate its argument.
      const after = change(copyTerm(before) as State);
      const request = tuple2(REPLACE_STATE, new NodeLocal(copyTerm([before, after])));
      const answer = await askSystem(self, server, request, options);
      if (isTagged(answer, ERROR, 2) && answer[1] === NOTSUP) throw otpError('replace_state_remote', {});
      if (isTagged(answer, OK, 2)) return answer[1] as State;
      if (!isTagged(answer, ERROR, 2) || answer[1] !== CHANGED)
        throw createUnknownError('replaceState', server, answer);
      if (env.now() > untilMs) throw otpError('replace_state_conflict', {});
    }
  });
}

/** The result of `getStatus`. */
export interface ServerStatus {
  readonly pid: Pid;
  /** The name of the server's class, or the module of an Erlang server. */
  readonly module: string;
  /** `suspended` between calls of `suspend` and `resume`, otherwise `running`. */
  readonly status: 'running' | 'suspended';
  /** The process that started the server with a link, such as its supervisor. Otherwise the server's own pid. */
  readonly parent: Pid;
  /** Whether `trace` is enabled. For an Erlang server, whether any debug option is set. */
  readonly traced: boolean;
  readonly state: unknown;
}

/**
 * Resolves to the status of a server: its state, its parent, and whether it is suspended or traced.
 *
 * ```ts
 * const { status, state } = await getStatus('counter');
 * ```
 *
 * Source: OTP 25, `sys:get_status/2`.
 *
 * @throws CallError (rejects) as `GenServer.call` does
 */
export function getStatus(server: ServerRef, options: SystemOptions = {}): Promise<ServerStatus> {
  return inProcess(options, 'getStatus', CALL_OPTIONS, async (self) => {
    const answer = await askSystem(self, server, nameAtom('get_status'), options);
    if (!isTagged(answer, nameAtom('status'), 4)) throw createUnknownError('getStatus', server, answer);
    const [, pid, module, [, status, parent, debug, misc]] = answer as unknown as StatusTerm;
    const state = Array.isArray(misc) ? findState(misc) : misc;
    return { pid, module: textOf(module[1]), status: status.name, parent, traced: debug.length > 0, state };
  });
}

type StatusTerm = readonly [
  tag: Atom,
  pid: Pid,
  module: readonly [Atom, Atom],
  rest: readonly [unknown, Atom<'running' | 'suspended'>, Pid, readonly unknown[], unknown],
];

/** Finds the state in the last `{data, [{"State", State}]}` element. */
function findState(misc: readonly unknown[]): unknown {
  const last = misc.findLast((one) => isTagged(one, nameAtom('data'), 2));
  const [entry] = isTuple(last) && Array.isArray(last[1]) ? (last[1] as unknown[]) : [];
  return isTuple(entry) ? entry[1] : misc;
}

/**
 * Turns tracing of a server on or off. A traced server publishes every message and reply on the diagnostics channel
 * `quorate:trace`, which is written to the node's logger.
 *
 * ```ts
 * await trace('counter', true);
 * ```
 *
 * Source: OTP 25, `sys:trace/3`.
 *
 * @throws CallError (rejects) as `GenServer.call` does
 */
export function trace(server: ServerRef, flag: boolean, options: SystemOptions = {}): Promise<void> {
  const request = tuple2(DEBUG, tuple2(nameAtom('trace'), flag));
  return inProcess(options, 'trace', CALL_OPTIONS, async (self) => {
    const answer = await askSystem(self, server, request, options);
    if (answer !== OK) throw createUnknownError('trace', server, answer);
  });
}

function createUnknownError(what: string, server: ServerRef, answer: unknown): QuorateError {
  return otpError('unknown_system_msg', {
    operation: what,
    server: describeTerm(serverTerm(server)),
    answer: describeTerm(answer),
  });
}

/** As in OTP, the reply to `get_state` is the state without a wrapper. */
async function askState(self: Self, server: ServerRef, options: SystemOptions): Promise<unknown> {
  const answer = await askSystem(self, server, nameAtom('get_state'), options);
  if (isTagged(answer, ERROR, 2) && isTagged(answer[1], nameAtom('unknown_system_msg'), 2)) {
    throw createUnknownError('getState', server, answer);
  }
  return answer;
}

/** Returns the `sys` function for a request, followed by its arguments after the server. It is used in exit reasons. */
function callOf(request: unknown): readonly [Atom, ...unknown[]] {
  if (isTagged(request, DEBUG, 2)) return request[1] as [Atom, unknown];
  return [(isTuple(request) ? request[0] : request) as Atom];
}

/** Sends a system message and resolves to the reply. `request` is an atom, or a tuple that starts with an atom. */
async function askSystem(self: Self, server: ServerRef, request: unknown, options: SystemOptions): Promise<unknown> {
  const [fn, ...given] = callOf(request);
  if (options.timeoutMs !== undefined) given.push(timeoutTerm(options.timeoutMs));
  const timeoutMs = options.timeoutMs ?? SYSTEM_TIMEOUT_MS;
  const answer = await requestReply(self, server, SYSTEM, request, timeoutMs, (failed) =>
    createCallError(failed, server, { module: SYS, fn, args: [serverTerm(server), ...given] }, timeoutMs),
  );
  if (!isTagged(answer, ERROR, 2) || !isTagged(answer[1], NOT_SENDABLE, 2)) return answer;
  throw otpError('state_not_sendable', {
    operation: fn.name,
    server: describeTerm(serverTerm(server)),
    why: textOf(answer[1][1]),
  });
}

/**
 * Stops a server and waits until it has exited. A helper process sends the request, so that no late message reaches the
 * caller.
 */
export async function stopServer(
  self: Self,
  server: ServerRef,
  given: unknown = Exit.normal,
  timeoutMs: number = Infinity,
): Promise<void> {
  if (isOptions(given)) throw otpError('stop_options_as_reason', {});
  const reason = normalizeReason(given);
  // Validate the reference here, so that the caller gets the error and not the helper.
  if (!isRegistryName(server)) locate(self, server);
  const mark = innerOf(self).expectReply();
  /** Holds the error of a failed name lookup, in which case no request is sent. */
  const lookup: { failure?: unknown } = {};
  const [helper, monitor] = self.spawnMonitor(async (own) => {
    // Send as the caller, so that the caller's earlier messages arrive first.
    innerOf(own).duty = innerOf(self).sender;
    let target: DirectRef | undefined;
    try {
      target = await resolveServer(own, server);
    } catch (error) {
      return void (lookup.failure = error);
    }
    return askToStop(own, self.pid, { server, target }, reason, timeoutMs);
  });
  const down = await innerOf(self).receiveReply(mark, [monitor], isDown(monitor), timeoutMs);
  if (down === null) {
    self.demonitor(monitor, { flush: true });
    const { scheduler } = innerOf(self);
    const asker = scheduler.find(helper);
    if (asker !== undefined)
      scheduler.env.setTimer(HELPER_GRACE_MS, () => scheduler.terminate(asker, Exit.normal), true);
    throw stopError('timeout', Exit.timeout, server, timeoutMs);
  }
  if ('failure' in lookup) throw lookup.failure;
  if (equalTerms(down.reason, truncateReason(reason))) return;
  if (isRefusal(down.reason, Exit.noproc)) throw stopError('noproc', Exit.noproc, server, timeoutMs);
  throw stopError(isRefusal(down.reason, CALLING_SELF) ? 'calling_self' : 'exit', down.reason, server, timeoutMs);
}

/** Detects options that were passed as the reason. Such a reason would crash the server's linked processes. */
function isOptions(given: unknown): boolean {
  return given?.constructor === Object && Object.keys(given).every((key) => Object.hasOwn(CALL_OPTIONS, key));
}

/** Asks a server to stop. `ms` only appears in the exit reason, because the caller enforces the timeout. */
async function askToStop(
  self: Self,
  caller: Pid,
  { server, target }: { readonly server: ServerRef; readonly target: DirectRef | undefined },
  reason: unknown,
  ms: number,
): Promise<void> {
  const args = [serverTerm(server), reason, timeoutTerm(ms)];
  const fail = (failed: FailedRequest): CallError =>
    createCallError(failed, server, { module: SYS, fn: TERMINATE, args }, Infinity);
  if (target === undefined) throw fail({ code: 'noproc', why: Exit.noproc });
  if (caller.equals(target)) throw fail({ code: 'calling_self', why: CALLING_SELF });
  const monitor = self.monitor(target);
  await requestReply(self, target, SYSTEM, tuple2(TERMINATE, reason), Infinity, fail);
  const down = await self.receive(isDown(monitor));
  self.exit(down.reason);
}

/** Matches `{Why, {sys, terminate, _}}`, the reason of a stop request that failed. */
function isRefusal(reason: unknown, why: Atom): boolean {
  return isTagged(reason, why, 2) && isTagged(reason[1], SYS, 3) && reason[1][1] === TERMINATE;
}

function stopError(code: CallErrorCode, reason: unknown, server: ServerRef, timeoutMs: number): CallError {
  return createExitError({ code, why: reason }, reason, `stop of ${describeServer(server)}`, timeoutMs);
}

const GET_STATE: Atom = nameAtom('get_state');
const GET_STATUS: Atom = nameAtom('get_status');
const SUSPEND: Atom = nameAtom('suspend');
const RESUME: Atom = nameAtom('resume');
const TRACE: Atom = nameAtom('trace');
const NO_DEBUG: Atom = nameAtom('no_debug');
const STATUS: Atom = nameAtom('status');
const MODULE: Atom = nameAtom('module');
const RUNNING: Atom = nameAtom('running');
const SUSPENDED: Atom = nameAtom('suspended');
const DATA: Atom = nameAtom('data');
const HEADER: Atom = nameAtom('header');
const UNKNOWN_SYSTEM_MSG: Atom = nameAtom('unknown_system_msg');
/**
 * `{'$replace_state', [Old, New]}` sets the state to New if it still equals Old. OTP sends a function instead, which
 * quorate cannot run. The pair must be a `NodeLocal`, because a server may load, start or open what its state names.
 */
const REPLACE_STATE: Atom = nameAtom('$replace_state');
/** `{error, {'$not_sendable', Why}}` replaces a state that cannot be sent, such as one that holds a socket. */
const NOT_SENDABLE: Atom = nameAtom('$not_sendable');
const CHANGED: Atom = nameAtom('changed');

/** The parts of a server that system requests read and change. */
export interface SystemTarget {
  readonly self: Self;
  readonly name: string;
  readonly parent: Pid;
  state: unknown;
  isSuspended: boolean;
  isTraced: boolean;
}

/** Replies to a system request. Returns the exit reason for a `terminate` request, and null for any other request. */
export function answerSystem(server: SystemTarget, from: From, request: unknown): { reason: unknown } | null {
  const end = isTagged(request, TERMINATE, 2) ? { reason: request[1] } : null;
  try {
    replyTo(server.self, from, end === null ? answerOf(server, request) : OK);
  } catch (error) {
    // The state is not sendable, or one of its getters threw. Inspecting a server must not crash it.
    replyTo(server.self, from, tuple2(ERROR, tuple2(NOT_SENDABLE, explainReason(error).text)));
  }
  return end;
}

function answerOf(server: SystemTarget, request: unknown): unknown {
  if (request === GET_STATE) return server.state;
  if (request === GET_STATUS) return statusTerm(server);
  if (isTagged(request, REPLACE_STATE, 2)) return answerReplaceState(server, request[1]);
  if (request === SUSPEND || request === RESUME) {
    server.isSuspended = request === SUSPEND;
    return OK;
  }
  const traced = isTagged(request, DEBUG, 2) ? readTrace(request[1]) : undefined;
  if (traced === undefined) return tuple2(ERROR, tuple2(UNKNOWN_SYSTEM_MSG, request));
  server.isTraced = traced;
  return OK;
}

function answerReplaceState(server: SystemTarget, sent: unknown): unknown {
  if (!(sent instanceof NodeLocal)) return tuple2(ERROR, NOTSUP);
  const [before, after] = sent.value as readonly unknown[];
  if (!equalTerms(server.state, before)) return tuple2(ERROR, CHANGED);
  server.state = after;
  return tuple2(OK, after);
}

function readTrace(asked: unknown): boolean | undefined {
  if (asked === NO_DEBUG) return false;
  return isTagged(asked, TRACE, 2) && typeof asked[1] === 'boolean' ? asked[1] : undefined;
}

/** `{status, Pid, {module, Class}, [Dictionary, running | suspended, Parent, Debug, Misc]}`. */
function statusTerm({ self, name, parent, state, isSuspended, isTraced }: SystemTarget): unknown {
  const running = isSuspended ? SUSPENDED : RUNNING;
  const details = [
    tuple2('Status', running),
    tuple2('Parent', parent),
    tuple2('Name', innerOf(self).registeredName ?? self.pid),
  ];
  const misc = [tuple2(HEADER, `Status for ${name}`), tuple2(DATA, details), tuple2(DATA, [tuple2('State', state)])];
  const debug = isTraced ? [tuple2(TRACE, true)] : [];
  return tuple(STATUS, self.pid, tuple2(MODULE, nameAtom(name)), [[], running, parent, debug, misc]);
}
