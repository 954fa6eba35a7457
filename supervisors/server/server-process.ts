/**
 * The main loop of a server process. It runs `init`, acknowledges the start, and handles one message at a time until a
 * callback stops the server, a callback fails, or the parent exits. If a callback returns a promise, the next message
 * waits until the promise settles.
 *
 * A callback returns an outcome (see `Next`). As with OTP's `throw`, a thrown value that is not an Error counts as
 * returned. An exit or error stops the server after `terminate`, which sees the state from before the callback.
 */
import {
  Exit,
  isPid,
  isTagged,
  ProcessExit,
  traceChannel,
  tuple,
  Tuple,
  type Atom,
  type Pid,
  type Self,
  type ServerDetails,
  type TraceReport,
} from '../../runtime/index.ts';
import {
  assertAlive,
  traceHooks,
  GEN_CALL,
  withTurnBudget,
  flushTo,
  innerOf,
  isCast,
  isCleanExit,
  isFrom,
  isThenable,
  nameAtom,
  reasonOf,
  samePid,
  tuple2,
  type TraceHooks,
  type ServerInfo,
} from '../../runtime/internal.ts';
import { BAD_RETURN_VALUE, EXIT, IGNORE, OK, SYSTEM, TIMEOUT } from '../atoms.ts';
import type { ServerName } from '../start/names.ts';
import { acknowledge, claimName, failedStart, parentOf, releaseName, type Starter } from '../start/start.ts';
import { replyTo } from './call.ts';
import { Outcome, type After, type AnyOutcome, type From } from './gen-server-types.ts';
import { exitRetired, refuseWaitingCalls, RETIRE } from './retire.ts';
import { answerSystem, type SystemTarget } from './system.ts';

/** The callbacks that the loop runs. */
export interface ServerCallbacks {
  init(args: unknown): unknown;
  handleCall(request: unknown, from: From, state: unknown): unknown;
  handleCast(message: unknown, state: unknown): unknown;
  handleInfo(message: unknown, state: unknown): unknown;
  handleContinue(term: unknown, state: unknown): unknown;
  terminate(reason: unknown, state: unknown): unknown;
  childPids?(): readonly Pid[];
  /** The name and kind that reports and process info show. Default: a server with the name of its class. */
  readonly face?: Face;
}

export interface Face extends Pick<ServerInfo, 'name' | 'kind'> {
  /** For crash reports: the last step and its state, if one message can cause several steps. */
  readonly lastStep?: () => ServerDetails | null;
}

/** Means that no `handleContinue` is pending. */
const NONE: unique symbol = Symbol('none');

/**
 * The number of queued calls that are handled in a row without an `await`, which would cost as much as the call. The
 * limit lets other processes run.
 */
const CALLS_IN_ROW = 8;
const isCall = (message: unknown): message is Tuple => isTagged(message, GEN_CALL, 3);

/** Runs a server in this process until it exits. The promise rejects with the exit reason of the process. */
export async function runServer(
  self: Self,
  server: ServerCallbacks,
  args: unknown,
  starter: Starter,
  name?: ServerName,
): Promise<void> {
  const parent = parentOf(self, starter);
  if (name !== undefined) {
    const taken = await claimName(self, name);
    if (taken !== null) return acknowledge(self, starter, taken);
    assertAlive(self);
  }
  const running = new ServerProcess(self, server, parent);
  innerOf(self).becomeServer(running);
  const outcome = await running.init(args, starter, name);
  if (outcome === null) return;
  acknowledge(self, starter, { kind: 'ok', pid: self.pid });
  if (outcome.after !== undefined) running.follow(outcome.after);
  // Do not await here. A suspended function would retain the arguments and the initial state.
  return running.run();
}

class ServerProcess implements ServerInfo, SystemTarget {
  readonly self: Self;
  readonly parent: Pid;
  state: unknown = undefined;
  lastMessage: unknown = undefined;
  pendingCallback: Promise<void> | null = null;
  isFailing = false;
  isSuspended = false;
  isTraced = false;
  readonly #server: ServerCallbacks;
  #timeoutMs: number | undefined = undefined;
  #continuation: unknown = NONE;
  /** The caller that the running callback may reply to. */
  #from: From | null = null;

  constructor(self: Self, server: ServerCallbacks, parent: Pid) {
    this.self = self;
    this.parent = parent;
    this.#server = server;
  }

  get name(): string {
    return this.#server.face?.name ?? this.#server.constructor.name;
  }

  get children(): readonly Pid[] {
    // Check the kind, because an application's server class may have an unrelated `childPids` method.
    return this.kind === 'supervisor' ? (this.#server.childPids?.() ?? []) : [];
  }

  get kind(): ServerInfo['kind'] {
    return this.#server.face?.kind ?? 'server';
  }

  /** Runs the `init` callback. Resolves to its outcome, or to null if it returned `ignore`. */
  async init(args: unknown, starter: Starter, name: ServerName | undefined): Promise<AnyOutcome | null> {
    const { self } = this;
    const refuse = async (reason: unknown): Promise<ProcessExit> => {
      // Release the name before notifying the starter, so that the starter can retry immediately.
      if (name !== undefined) await releaseName(self, name);
      acknowledge(self, starter, failedStart(reason));
      this.isFailing = !isCleanExit(reason);
      return new ProcessExit(reason);
    };
    let outcome: unknown;
    try {
      outcome = await this.#server.init(args);
    } catch (thrown) {
      if (thrown instanceof Error) {
        await refuse(reasonOf(thrown));
        throw thrown;
      }
      outcome = thrown;
    }
    if (outcome instanceof Outcome && (outcome.after === undefined || isAfter(outcome.after))) {
      if (outcome.kind === 'ok') {
        this.state = outcome.state;
        return outcome;
      }
      if (outcome.kind === 'stopInit') throw await refuse(outcome.reason);
      if (outcome.kind === 'ignore') {
        if (name !== undefined) await releaseName(self, name);
        acknowledge(self, starter, { kind: 'ignore' });
        return null;
      }
    }
    throw await refuse(tuple2(BAD_RETURN_VALUE, outcomeTerm(outcome)));
  }

  async run(): Promise<never> {
    for (let inRow = 0; ;) {
      while (this.#continuation !== NONE) {
        const pending = withTurnBudget<void | null>(this.self, () => {
          assertAlive(this.self);
          return this.#continue();
        });
        if (pending !== null) await pending;
      }
      const queued = inRow < CALLS_IN_ROW && !this.isSuspended ? innerOf(this.self).takeNext(isCall) : null;
      inRow = queued === null ? 0 : inRow + 1;
      const message = queued ?? (await this.#next());
      assertAlive(this.self);
      const pending = traceHooks === null ? this.#handle(message) : this.#handleFollowed(message, traceHooks);
      if (pending === null) continue;
      await (this.pendingCallback = pending);
      this.pendingCallback = null;
    }
  }

  #next(): Promise<unknown> {
    if (this.isSuspended) return this.self.receive((message): message is Tuple => this.#isUrgent(message));
    if (this.#timeoutMs === undefined) return this.self.receive();
    return this.self.receive({ timeoutMs: this.#timeoutMs, otherwise: TIMEOUT });
  }

  /** A suspended server still handles system messages and the exit of its parent. */
  #isUrgent(message: unknown): boolean {
    return isTagged(message, SYSTEM, 3) || this.#isParentExit(message);
  }

  #isParentExit(message: unknown): boolean {
    return isTagged(message, EXIT, 3) && isPid(message[1]) && samePid(message[1], this.parent);
  }

  /** A trace follows a request into the server, except into the store's servers, which serve many callers at once. */
  #handleFollowed(message: unknown, by: TraceHooks): Promise<void> | null {
    const { context, isInternal } = innerOf(this.self);
    if (context === undefined || isInternal) return this.#handle(message);
    return by.trace({ kind: 'handle', of: this.name, what: message, context }, () => this.#handle(message));
  }

  /** Returns null if the message was handled synchronously. Otherwise returns a promise, which rejects on an exit. */
  #handle(message: unknown): Promise<void> | null {
    this.#from = null;
    try {
      if (message instanceof Tuple && message[0] === SYSTEM && message.length === 3 && isFrom(message[1])) {
        return this.#system(message[1], message[2]);
      }
      this.lastMessage = message;
      if (this.isTraced) this.#trace('in', message);
      if (!(message instanceof Tuple)) return this.#info(message);
      const tag = message[0];
      if (tag === GEN_CALL && message.length === 3 && isFrom(message[1])) return this.#call(message[1], message[2]);
      if (isCast(message)) return this.#cast(message[1]);
      if (tag === EXIT && this.#isParentExit(message)) return this.#terminate(message[2], undefined, true);
      return this.#info(message);
    } catch (thrown) {
      return this.#fail(thrown);
    }
  }

  #call(from: From, request: unknown): Promise<void> | null {
    this.#timeoutMs = undefined;
    this.#from = from;
    return this.#take(this.#server.handleCall(request, from, this.state));
  }

  #cast(message: unknown): Promise<void> | null {
    this.#timeoutMs = undefined;
    return this.#take(this.#server.handleCast(message, this.state));
  }

  #info(message: unknown): Promise<void> | null {
    this.#timeoutMs = undefined;
    return this.#take(this.#server.handleInfo(message, this.state));
  }

  #continue(): Promise<void> | null {
    const term = this.#continuation;
    this.#continuation = NONE;
    if (this.#from !== null) flushTo(this.self, this.#from[0]);
    this.#from = null;
    try {
      return this.#take(this.#server.handleContinue(term, this.state));
    } catch (thrown) {
      return this.#fail(thrown);
    }
  }

  #take(result: unknown): Promise<void> | null {
    return isThenable(result) ? this.#settle(result) : this.#accept(result);
  }

  async #settle(result: PromiseLike<unknown>): Promise<void> {
    let pending: Promise<void> | null;
    try {
      pending = this.#accept(await result);
    } catch (thrown) {
      pending = this.#fail(thrown);
    }
    if (pending !== null) await pending;
  }

  #accept(result: unknown): Promise<void> | null {
    const from = this.#from;
    if (result instanceof Outcome && (result.after === undefined || isAfter(result.after))) {
      switch ((result as AnyOutcome).kind) {
        case 'reply':
          if (from === null) break;
          replyTo(this.self, from, result.reply);
          this.state = result.state;
          if (this.isTraced) this.#trace('out', result.reply, from[0]);
          return result.after === undefined ? null : this.follow(result.after);
        case 'noreply':
          this.state = result.state;
          if (this.isTraced) this.#trace('noreply', undefined);
          return result.after === undefined ? null : this.follow(result.after);
        case 'stop':
          this.state = result.state;
          return this.#terminate(result.reason);
        case 'stopReply':
          if (from === null) break;
          this.state = result.state;
          return this.#stopReplying(result.reason, from, result.reply);
        case 'ok':
        case 'ignore':
        case 'stopInit':
          break;
      }
    }
    return this.#terminate(tuple2(BAD_RETURN_VALUE, outcomeTerm(result)));
  }

  follow(after: After): null {
    if ('timeoutMs' in after) this.#timeoutMs = after.timeoutMs === Infinity ? undefined : after.timeoutMs;
    // `continue: undefined` is a valid continuation, unless it accompanies `timeoutMs`.
    if ('continue' in after && (after.continue !== undefined || !('timeoutMs' in after)))
      this.#continuation = after.continue;
    return null;
  }

  #fail(thrown: unknown): Promise<void> | null {
    if (thrown instanceof Error) return this.#terminate(reasonOf(thrown), thrown);
    try {
      return this.#accept(thrown);
    } catch (again) {
      return this.#terminate(reasonOf(again), again);
    }
  }

  /**
   * Runs `terminate`, and then rejects with `thrown` or with an exit for `reason`. An exit that comes from the parent
   * is not reported as a failure of this server.
   */
  async #terminate(reason: unknown, thrown?: unknown, isFromParent = false): Promise<never> {
    this.isFailing = !isFromParent && !isCleanExit(reason);
    Object.assign(this, this.#server.face?.lastStep?.());
    await this.#leave(reason);
    throw thrown ?? new ProcessExit(reason);
  }

  async #leave(reason: unknown): Promise<void> {
    assertAlive(this.self);
    try {
      await this.#server.terminate(reason, this.state);
    } catch (failure) {
      if (failure instanceof ProcessExit) this.isFailing = !isCleanExit(failure.reason);
      if (failure instanceof Error) throw failure;
    }
    assertAlive(this.self);
  }

  async #retire(): Promise<void> {
    const { self } = this;
    try {
      await this.#leave(Exit.shutdown);
    } catch (failure) {
      refuseWaitingCalls(self);
      throw failure;
    }
    exitRetired(self, Exit.shutdown);
  }

  /** As in OTP, the reply is sent after `terminate`, even if `terminate` fails. */
  async #stopReplying(reason: unknown, from: From, reply: unknown): Promise<never> {
    try {
      return await this.#terminate(reason);
    } finally {
      if (innerOf(this.self).alive) replyTo(this.self, from, reply);
    }
  }

  #system(from: From, request: unknown): Promise<void> | null {
    if (request === RETIRE) return this.#retire();
    const end = answerSystem(this, from, request);
    return end === null ? null : this.#terminate(end.reason);
  }

  #trace(event: TraceReport['event'], message: unknown, to?: Pid): void {
    if (!traceChannel.hasSubscribers) return;
    const { self, state } = this;
    const { registeredName } = innerOf(self);
    traceChannel.publish({
      pid: self.pid,
      registeredName,
      event,
      message,
      to,
      state: event === 'in' ? undefined : state,
    });
  }
}

const REPLY: Atom = nameAtom('reply');
const NOREPLY: Atom = nameAtom('noreply');
const CONTINUE: Atom = nameAtom('continue');
const HIBERNATE: Atom = nameAtom('hibernate');
const STOP: Atom = nameAtom('stop');

/** Validates the `after` of an outcome. An invalid value is a bad return value. */
function isAfter(after: unknown): after is After {
  if (typeof after !== 'object' || after === null) return false;
  if (!('timeoutMs' in after) || after.timeoutMs === undefined) return 'continue' in after || 'hibernate' in after;
  return typeof after.timeoutMs === 'number' && after.timeoutMs >= 0;
}

/** Returns the last element of OTP's result tuple, if any: a timeout, `{continue, Term}` or `hibernate`. */
function afterTerms(after: After | undefined): unknown[] {
  if (after === undefined) return [];
  if (!isAfter(after)) return [after];
  if ('continue' in after) return [tuple2(CONTINUE, after.continue)];
  return ['timeoutMs' in after ? after.timeoutMs : HIBERNATE];
}

/** Converts an outcome to OTP's result tuple, for `{bad_return_value, Term}`. Other values are returned unchanged. */
function outcomeTerm(value: unknown): unknown {
  if (!(value instanceof Outcome)) return value;
  const outcome = value as AnyOutcome;
  switch (outcome.kind) {
    case 'ok':
      return tuple(OK, outcome.state, ...afterTerms(outcome.after));
    case 'ignore':
      return IGNORE;
    case 'stopInit':
      return tuple2(STOP, outcome.reason);
    case 'reply':
      return tuple(REPLY, outcome.reply, outcome.state, ...afterTerms(outcome.after));
    case 'noreply':
      return tuple(NOREPLY, outcome.state, ...afterTerms(outcome.after));
    case 'stop':
      return tuple(STOP, outcome.reason, outcome.state);
    case 'stopReply':
      return tuple(STOP, outcome.reason, outcome.reply, outcome.state);
  }
}
