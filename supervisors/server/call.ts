/**
 * The call and cast protocol of `gen_server`. The request is `{'$gen_call', {From, [alias | Ref]}, Request}`, and the
 * reply is `{[alias | Ref], Reply}`. Each call monitors the server. The monitor's reference is an alias that is removed
 * by the reply, the DOWN or the timeout, so a late reply is never delivered.
 *
 * A call that gets no reply rejects with a `CallError`, which carries OTP's exit reason
 * `{Why, {gen_server, call, Args}}`.
 */
import {
  Exit,
  isAtom,
  isPid,
  isTagged,
  isTuple,
  type Atom,
  type Env,
  type Pid,
  type QuorateError,
  type Ref,
  type Self,
  type Tuple,
} from '../../runtime/index.ts';
import { ImproperList } from '../../runtime/erlang/index.ts';
import {
  aliasOf,
  copyTerm,
  explainReason,
  traceHooks,
  withTurnBudget,
  innerOf,
  neverResume,
  invalidArgument,
  invalidType,
  isReplyTo,
  isFrom,
  nameAtom,
  nameOf,
  REQUEST_MONITOR,
  pidThread,
  samePid,
  textOf,
  tuple2,
  tuple3,
  type MailMark,
  type PlainError,
  unwrapSelf,
} from '../../runtime/internal.ts';
import { ALIAS, GEN_CALL, GEN_CAST, INFINITY, NODEDOWN } from '../atoms.ts';
import { CallError, renderOtpError, type CallErrorCode } from '../errors.ts';
import type { From, ServerRef } from './gen-server-types.ts';
import { recordMark } from './pending-reply.ts';
import {
  holdLane,
  isRegistryName,
  hasSuccessors,
  registryNameTerm,
  sendToRegistryName,
  successorOf,
  resolveInOrder,
  type DirectRef,
  type GlobalName,
  type ViaName,
} from '../start/names.ts';

export const CALL_TIMEOUT_MS = 5000;
/** Limits the retries for a name whose processes keep exiting right after they start. */
const TRIES_MAX = 5;

const ALIAS_HEAD: readonly unknown[] = [ALIAS];
export const CALLING_SELF: Atom = nameAtom('calling_self');
const MODULE: Atom = nameAtom('gen_server');
const CALL: Atom = nameAtom('call');

/** The function in the exit reason of a failed call, such as `{gen_server, call, Args}`. */
export interface CalledFunction {
  readonly module: Atom;
  readonly fn: Atom;
  readonly args: readonly unknown[];
}

/**
 * Calls `server` from the process `self` and resolves to the reply. Without `timeoutMs`, the timeout is 5000 ms and is
 * omitted from the exit reason.
 *
 * @throws CallError (rejects): `noproc`, `timeout`, `noconnection`, `calling_self`, `exit`
 */
export function callServer(self: Self, server: ServerRef, request: unknown, timeoutMs?: number): Promise<unknown> {
  return requestReply(self, server, GEN_CALL, request, timeoutMs ?? CALL_TIMEOUT_MS, (failed) => {
    const args = [serverTerm(server), request];
    if (timeoutMs !== undefined) args.push(timeoutTerm(timeoutMs));
    return createCallError(failed, server, { module: MODULE, fn: CALL, args }, timeoutMs ?? CALL_TIMEOUT_MS);
  });
}

/** Why a request got no reply. */
export interface FailedRequest {
  readonly code: CallErrorCode;
  readonly why: unknown;
  /** The timeout expired before the name was resolved. */
  readonly isUnsent?: true;
}

type Fail = (failed: FailedRequest) => Error;

/** Sends a request with the given label (`$gen_call` or `system`). `fail` creates the error if no reply arrives. */
export function requestReply(
  self: Self,
  server: ServerRef,
  label: Atom,
  request: unknown,
  timeoutMs: number,
  fail: Fail,
): Promise<unknown> {
  if (traceHooks !== null && label === GEN_CALL) {
    const step = { kind: 'call', of: server, what: request } as const;
    return traceHooks.trace(step, askServer.bind(null, self, server, label, request, timeoutMs, fail));
  }
  return askServer(self, server, label, request, timeoutMs, fail);
}

function askServer(
  self: Self,
  server: ServerRef,
  label: Atom,
  request: unknown,
  timeoutMs: number,
  fail: Fail,
): Promise<unknown> {
  try {
    const target = resolveServer(self, server);
    if (!(target instanceof Promise) && !hasSuccessors(server))
      return askTarget(self, target, label, request, timeoutMs, fail);
    if (target instanceof Promise) target.catch(() => undefined); // Avoid an unhandled rejection if `copyTerm` throws.
    const copy = copyTerm(request);
    return callWithLookup(self, server as ViaName | GlobalName, target, timeoutMs, fail, (pid, leftMs, failNow) =>
      askTarget(self, pid, label, copy, leftMs, failNow),
    );
  } catch (error) {
    return Promise.reject(error as Error);
  }
}

/**
 * Calls a name that resolves asynchronously, or that moves to a successor when its process exits. After `noproc`, the
 * call is retried with the successor. The lookups and all attempts share `timeoutMs`.
 */
async function callWithLookup(
  self: Self,
  server: ViaName | GlobalName,
  found: DirectRef | undefined | Promise<Pid | undefined>,
  timeoutMs: number,
  fail: Fail,
  ask: (target: DirectRef | undefined, leftMs: number, fail: Fail) => Promise<unknown>,
): Promise<unknown> {
  const { scheduler, alive } = innerOf(self);
  const { env } = scheduler;
  const deadline = env.now() + timeoutMs;
  const leftMs = (): number => Math.max(0, deadline - env.now());
  let next: DirectRef | undefined | Promise<Pid | undefined> = found;
  for (let triesLeft = TRIES_MAX; ; triesLeft--) {
    // Later messages to this name wait for `release`. They resume asynchronously, so the `ask` below goes first.
    const release = next instanceof Promise ? holdLane(self, server) : null;
    let target: DirectRef | undefined;
    try {
      target = next instanceof Promise ? await withTimeout(env, next, leftMs(), fail) : next;
    } finally {
      release?.();
      // A process that exited during the lookup must not resume, just as if it had been waiting for the reply.
      if (alive && !innerOf(self).alive) await neverResume(self);
    }
    let isGone = false;
    try {
      return await ask(target, leftMs(), (failed) => {
        isGone = failed.code === 'noproc';
        return fail(failed);
      });
    } catch (error) {
      next = isGone && triesLeft > 0 && isPid(target) ? successorOf(server, target) : undefined;
      if (next === undefined) throw error;
    }
  }
}

/** Applies the call's timeout to the name lookup. */
function withTimeout<T>(env: Env, target: Promise<T>, timeoutMs: number, fail: Fail): Promise<T> {
  if (timeoutMs === Infinity) return target;
  return new Promise((resolve, reject) => {
    const timer = env.setTimer(timeoutMs, () => reject(fail({ code: 'timeout', why: Exit.timeout, isUnsent: true })));
    target.then(resolve, reject).finally(() => timer.cancel());
  });
}

function askTarget(
  self: Self,
  target: DirectRef | undefined,
  label: Atom,
  request: unknown,
  timeoutMs: number,
  fail: Fail,
): Promise<unknown> {
  try {
    if (target === undefined)
      return withTurnBudget<never>(self, () => Promise.reject(fail({ code: 'noproc', why: Exit.noproc })));
    if (isPid(target) && samePid(target, self.pid)) throw fail({ code: 'calling_self', why: CALLING_SELF });
    const mark = innerOf(self).expectReply();
    const ref = sendRequestTo(self, target, label, request, true);
    // This function is not async, so that a call allocates only one promise.
    return innerOf(self).receiveRead(mark, ref, timeoutMs, (answer) =>
      answer === null ? onTimeout(self, ref, mark, target, fail) : readAnswer(answer as Tuple, target, fail),
    );
  } catch (error) {
    return Promise.reject(error as Error);
  }
}

/** Handles a timeout. A reply that arrived between the deadline and the removal of the alias is still used. */
function onTimeout(self: Self, ref: Ref, mark: MailMark, target: DirectRef, fail: Fail): unknown {
  const isUnanswered = self.demonitor(ref, { flush: true, info: true });
  const isAnswer = (message: unknown): message is Tuple => isReplyTo(ref, message);
  const late = isUnanswered ? null : innerOf(self).takeFirst(isAnswer, mark);
  if (late !== null) return readAnswer(late, target, fail);
  throw fail({ code: 'timeout', why: Exit.timeout });
}

/**
 * Sends the request with a new monitor and alias, and returns their reference. `isAwaited` means that the caller waits
 * for the reply immediately. `caller` is the pid that the server sees in `From`.
 */
export function sendRequestTo(
  self: Self,
  target: DirectRef,
  label: Atom,
  request: unknown,
  isAwaited = false,
  caller: Pid = self.pid,
): Ref {
  const isDirect = isAwaited && isPid(target);
  const mark = isAwaited ? null : innerOf(self).expectReply();
  const ref = isDirect ? innerOf(self).monitorForCall(target) : self.monitor(target, REQUEST_MONITOR);
  recordMark(self, ref, mark);
  const from = tuple2(caller, new ImproperList(ALIAS_HEAD, ref));
  try {
    const message = tuple3(label, from, request);
    const context = traceHooks === null || label !== GEN_CALL ? undefined : traceHooks.currentContext();
    if (isPid(target)) innerOf(self).sendEnvelope(target, message, context);
    else innerOf(self).scheduler.send(innerOf(self).sender, target, message, context);
  } catch (error) {
    self.demonitor(ref, { flush: true });
    throw error;
  }
  return ref;
}

function readAnswer(answer: Tuple, target: DirectRef, fail: (failed: FailedRequest) => Error): unknown {
  if (answer.length === 2) return answer[1];
  throw fail(describeDown(answer[4], target));
}

/** Converts the reason of a DOWN message into a call failure. */
export function describeDown(reason: unknown, target: DirectRef): FailedRequest {
  if (reason === Exit.noproc) return { code: 'noproc', why: reason };
  if (reason === Exit.noconnection) return { code: 'noconnection', why: tuple2(NODEDOWN, nodeOf(target)) };
  return { code: 'exit', why: reason };
}

function nodeOf(target: DirectRef): unknown {
  if (isPid(target)) return target.nodeAtom;
  return isTuple(target) ? target[1] : undefined;
}

/** Resolves a local name to a pid, or to undefined if it is not registered. Other references are returned unchanged. */
export function locate(self: Self, given: DirectRef | Self): DirectRef | undefined {
  const server = unwrapSelf(given);
  if (isPid(server)) return server;
  if (typeof server === 'string' || isAtom(server)) return self.whereis(server);
  if (!Array.isArray(server)) throw createNoServerError(server);
  return server[1] === self.nodeAtom ? self.whereis(server[0]) : server;
}

function createNoServerError(given: unknown): QuorateError {
  return (given instanceof Promise ? invalidType : invalidArgument)(
    'GenServer',
    'server',
    'a pid, a name, { via, name } or { global }',
    given,
  );
}

/** Like `locate`, but also resolves `{ via }` and `{ global }` names. */
export function resolveServer(self: Self, server: ServerRef): DirectRef | undefined | Promise<Pid | undefined> {
  if (isPid(server)) return server;
  return isRegistryName(server) ? resolveInOrder(self, server) : locate(self, server);
}

export type Place = 'thread' | 'node' | 'away';

/**
 * Returns where a server runs: on the caller's `thread`, on another thread of this `node`, or `away` on another node. A
 * server that does not exist counts as `thread`.
 */
export function placeOfTarget(self: Self, target: DirectRef | undefined): Place {
  if (!isPid(target)) return isTuple(target) ? 'away' : 'thread';
  if (target.nodeAtom !== self.nodeAtom) return 'away';
  return pidThread(target) === pidThread(self.pid) ? 'thread' : 'node';
}

/** Returns a server reference as it appears in an exit reason, where names are atoms. */
export function serverTerm(server: ServerRef): unknown {
  if (isRegistryName(server)) return registryNameTerm(server);
  return typeof server === 'string' ? nameAtom(server) : unwrapSelf(server);
}

/** Returns a timeout as it appears in an exit reason. */
export function timeoutTerm(timeoutMs: number): unknown {
  return timeoutMs === Infinity ? INFINITY : timeoutMs;
}

/** Creates the error of a failed call. Its exit reason is `{Why, {Module, Function, Args}}`. */
export function createCallError(
  failed: FailedRequest,
  server: ServerRef,
  called: CalledFunction,
  timeoutMs: number,
): CallError {
  const reason = tuple2(failed.why, tuple3(called.module, called.fn, called.args));
  return createExitError(failed, reason, `${called.fn.name} of ${describeServer(server)}`, timeoutMs);
}

/**
 * Creates the error of a request that got no reply. If the server failed with an Error, that becomes the `cause`.
 * `what` names the operation and the server in the message.
 */
export function createExitError(failed: FailedRequest, reason: unknown, what: string, timeoutMs: number): CallError {
  const { text, error } = explainReason(failed.why);
  return new CallError(describeFailed(failed, what, text, timeoutMs), failed.why, reason, error);
}

function describeFailed(
  { code, why, isUnsent }: FailedRequest,
  operation: string,
  text: string,
  timeoutMs: number,
): PlainError<CallErrorCode> {
  switch (code) {
    case 'noproc':
      return renderOtpError('call_noproc', { operation });
    case 'timeout':
      return renderOtpError(isUnsent === true ? 'call_unsent' : 'call_timeout', { operation, timeoutMs });
    case 'noconnection': {
      const node = isTuple(why) ? textOf(why[1]) : 'its node';
      return renderOtpError('call_noconnection', { operation, node });
    }
    case 'calling_self':
      return renderOtpError('calling_self', { operation });
    case 'exit':
      return renderOtpError('call_exit', { operation, why: text });
  }
}

export function describeServer(server: ServerRef): string {
  if (isTuple(server)) return `${textOf(server[0])} on ${textOf(server[1])}`;
  return nameOf(isRegistryName(server) && 'via' in server ? server.name : unwrapSelf(server));
}

/** Sends `{'$gen_cast', Message}`. A missing server is not an error. */
export function castServer(self: Self, server: ServerRef, message: unknown): void {
  if (isRegistryName(server)) return sendToRegistryName(self, server, tuple2(GEN_CAST, message));
  const target = locate(self, server);
  // With tracing enabled, send to the name, so that the span shows the name instead of the pid.
  if (target !== undefined) self.send(traceHooks === null ? target : server, tuple2(GEN_CAST, message));
}

/**
 * Replies to a call. `from` may have the form of any OTP release: `{Pid, [alias | Ref]}`, `{Pid, [[alias | Ref] | _]}`
 * or `{Pid, Tag}`.
 */
export function replyTo(self: Self, from: From, reply: unknown): void {
  const tag = from[1];
  innerOf(self).sendEnvelope(aliasOf(tag) ?? from[0], tuple2(tag, reply));
}

/** `{Label, From, Request}`, as `requestReply` sends it. */
export type RequestMessage = readonly [label: Atom, from: From, request: unknown];

/** A process without a server loop must check this before `replyTo`, which throws for a malformed `From`. */
export function isRequest(message: unknown, label: Atom): message is RequestMessage {
  return isTagged(message, label, 3) && isFrom(message[1]);
}
