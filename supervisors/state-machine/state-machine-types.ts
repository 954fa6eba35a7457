/**
 * The events, transitions and actions of a state machine. They are plain values, which state-machine-process.ts
 * interprets.
 */
import type { AnyCall, Call, From } from '../server/gen-server-types.ts';

/** A call that awaits a reply. Reply with `Action.reply(event.from, value)`, now or while handling a later event. */
export type CallEvent<Calls extends AnyCall> =
  Calls extends Call<infer Request, infer Reply>
    ? { readonly kind: 'call'; readonly request: Request; readonly from: From<Reply> }
    : never;

/**
 * An event that a state machine handles.
 *
 * - `call`, `cast` and `info`: a call, a cast, or any other message.
 * - `internal`: an event that the machine inserted with `Action.internal`.
 * - `stateTimeout`, `eventTimeout` and `timeout`: the expiry of a timeout that the `Action` of the same name set.
 *
 * Source: OTP 25, `gen_statem:event_type()`.
 */
export type MachineEvent<Calls extends AnyCall = Call<unknown, unknown>, Cast = unknown, Info = unknown> =
  | CallEvent<Calls>
  | { readonly kind: 'cast'; readonly message: Cast }
  | { readonly kind: 'info'; readonly message: Info }
  | { readonly kind: 'internal'; readonly content: unknown }
  | { readonly kind: 'stateTimeout'; readonly content: unknown }
  | { readonly kind: 'eventTimeout'; readonly content: unknown }
  | { readonly kind: 'timeout'; readonly name: unknown; readonly content: unknown };

/** An event of any machine, as accepted by `Action.nextEvent`. */
export type AnyEvent = MachineEvent;

/** The three kinds of timeout of a state machine. @inline */
export type TimeoutKind = 'stateTimeout' | 'eventTimeout' | 'timeout';

/** An action that accompanies a transition, created by `Action`. Actions run in the order given. */
export type MachineAction =
  | { readonly kind: 'postpone' }
  | { readonly kind: 'hibernate' }
  | { readonly kind: 'reply'; readonly from: From; readonly reply: unknown }
  | { readonly kind: 'nextEvent'; readonly event: AnyEvent }
  | {
      readonly kind: 'setTimeout';
      readonly of: TimeoutKind;
      readonly name: unknown;
      /** In milliseconds. `Infinity` cancels the timeout, and 0 puts its event behind the queued events. */
      readonly timeoutMs: number;
      readonly content: unknown;
    }
  | { readonly kind: 'updateTimeout'; readonly of: TimeoutKind; readonly name: unknown; readonly content: unknown };

function setTimeoutOf(of: TimeoutKind, name: unknown, timeoutMs: number, content: unknown): MachineAction {
  return { kind: 'setTimeout', of, name, timeoutMs, content };
}

/**
 * Creates the actions that a `Transition` accepts.
 *
 * Source: OTP 25, `gen_statem:action()`.
 */
export const Action: {
  /** Handles the current event again after the next state change. It has no effect in `init`. */
  postpone(): MachineAction;
  /** Accepted for compatibility with OTP. It has no effect. */
  hibernate(): MachineAction;
  /** Replies to a call, which may be from an earlier event. */
  reply<Reply>(from: From<Reply>, reply: Reply): MachineAction;
  /** Inserts an event before all queued events. Several inserted events keep their order. */
  nextEvent(event: AnyEvent): MachineAction;
  /** Inserts an `internal` event, as `nextEvent` does. */
  internal(content: unknown): MachineAction;
  /** Fires a `stateTimeout` event after `timeoutMs`, unless the state changes first. */
  stateTimeout(timeoutMs: number, content?: unknown): MachineAction;
  /** Fires an `eventTimeout` event after `timeoutMs`, unless another event occurs first. */
  eventTimeout(timeoutMs: number, content?: unknown): MachineAction;
  /** Fires a `timeout` event after `timeoutMs`, in any state. It replaces a running timeout with the same name. */
  timeout(name: unknown, timeoutMs: number, content?: unknown): MachineAction;
  /** Cancels the state timeout, if it is running. */
  cancelStateTimeout(): MachineAction;
  /** Cancels the named timeout, if it is running. */
  cancelTimeout(name: unknown): MachineAction;
  /** Changes the content of the running state timeout. If none is running, the timeout fires immediately. */
  updateStateTimeout(content: unknown): MachineAction;
  /** Like `updateStateTimeout`, for a named timeout. */
  updateTimeout(name: unknown, content: unknown): MachineAction;
} = {
  postpone: () => ({ kind: 'postpone' }),
  hibernate: () => ({ kind: 'hibernate' }),
  reply: (from, reply) => ({ kind: 'reply', from, reply }),
  nextEvent: (event) => ({ kind: 'nextEvent', event }),
  internal: (content) => ({ kind: 'nextEvent', event: { kind: 'internal', content } }),
  stateTimeout: (timeoutMs, content) => setTimeoutOf('stateTimeout', undefined, timeoutMs, content),
  eventTimeout: (timeoutMs, content) => setTimeoutOf('eventTimeout', undefined, timeoutMs, content),
  timeout: (name, timeoutMs, content) => setTimeoutOf('timeout', name, timeoutMs, content),
  cancelStateTimeout: () => setTimeoutOf('stateTimeout', undefined, Infinity, undefined),
  cancelTimeout: (name) => setTimeoutOf('timeout', name, Infinity, undefined),
  updateStateTimeout: (content) => ({ kind: 'updateTimeout', of: 'stateTimeout', name: undefined, content }),
  updateTimeout: (name, content) => ({ kind: 'updateTimeout', of: 'timeout', name, content }),
};

export type StepKind = 'start' | 'ignore' | 'fail' | 'next' | 'keep' | 'keepAll' | 'repeat' | 'repeatAll' | 'stop';

/** As in OTP, a single action does not need a list. @inline */
type Actions = MachineAction | readonly MachineAction[];

/** The result of a state machine callback, created by `Transition`. */
export class Step<Kind extends StepKind = StepKind, State = unknown, Data = unknown> {
  readonly kind: Kind;
  readonly state: State;
  readonly data: Data;
  readonly reason: unknown;
  readonly actions: readonly MachineAction[];
  /** Whether the step replaces the machine's data. */
  readonly hasData: boolean;

  /** @internal Use `Transition`. */
  constructor(kind: Kind, state: State, data: Data, reason: unknown, actions: Actions = [], hasData = true) {
    this.kind = kind;
    this.state = state;
    this.data = data;
    this.reason = reason;
    this.actions = Array.isArray(actions) ? actions : [actions as MachineAction];
    this.hasData = hasData;
  }
}

/** The result of `init`: `Transition.start`, `Transition.ignore` or `Transition.fail`. */
export type MachineInit<State, Data> = Step<'start', State, Data> | Step<'ignore' | 'fail', undefined, undefined>;

/** The result of handling an event. */
export type StepResult<State, Data> =
  | Step<'next', State, Data>
  | Step<'keep' | 'repeat', undefined, Data>
  | Step<'keepAll' | 'repeatAll', undefined, undefined>
  | Step<'stop', undefined, Data | undefined>;

/** The result of `handleEnter`, which cannot change the state. */
export type EnterResult<Data> = Exclude<StepResult<never, Data>, { readonly kind: 'next' }>;

/**
 * Creates the results of state machine callbacks, as in `return Transition.next(state, data)`.
 *
 * Source: OTP 25, the return values of the `gen_statem` callbacks.
 */
export const Transition: {
  /** For `init`: starts the machine with this state and data. */
  start<State, Data>(state: State, data: Data, actions?: Actions): Step<'start', State, Data>;
  /** For `init`: exits normally. `startLink` rejects with `ignore`, and a supervisor continues without the child. */
  ignore(): Step<'ignore', undefined, undefined>;
  /** For `init`: fails the start with this reason. */
  fail(reason: unknown): Step<'fail', undefined, undefined>;
  /** Moves to `state`. If it equals the current state, this is not a state change, and `handleEnter` is not called. */
  next<State, Data>(state: State, data: Data, actions?: Actions): Step<'next', State, Data>;
  /** Keeps the state and replaces the data. */
  keep<Data>(data: Data, actions?: Actions): Step<'keep', undefined, Data>;
  /** Keeps the state and the data. */
  keepAll(actions?: Actions): Step<'keepAll', undefined, undefined>;
  /** Like `keep`, but calls `handleEnter` again. */
  repeat<Data>(data: Data, actions?: Actions): Step<'repeat', undefined, Data>;
  /** Like `keepAll`, but calls `handleEnter` again. */
  repeatAll(actions?: Actions): Step<'repeatAll', undefined, undefined>;
  /** Runs `terminate` and then exits with this reason. */
  stop(reason: unknown): Step<'stop', undefined, undefined>;
  /** Like `stop`, but passes new data to `terminate`. */
  stopWith<Data>(reason: unknown, data: Data): Step<'stop', undefined, Data>;
  /**
   * Like `stop`, but sends the replies first. Any other action makes the machine exit with
   * `{bad_reply_action_from_state_function, Kind}`.
   */
  stopAndReply(reason: unknown, replies: Actions): Step<'stop', undefined, undefined>;
} = {
  start: (state, data, actions) => new Step('start', state, data, undefined, actions),
  ignore: () => new Step('ignore', undefined, undefined, undefined),
  fail: (reason) => new Step('fail', undefined, undefined, reason),
  next: (state, data, actions) => new Step('next', state, data, undefined, actions),
  keep: (data, actions) => new Step('keep', undefined, data, undefined, actions),
  keepAll: (actions) => new Step('keepAll', undefined, undefined, undefined, actions, false),
  repeat: (data, actions) => new Step('repeat', undefined, data, undefined, actions),
  repeatAll: (actions) => new Step('repeatAll', undefined, undefined, undefined, actions, false),
  stop: (reason) => new Step('stop', undefined, undefined, reason, [], false),
  stopWith: (reason, data) => new Step('stop', undefined, data, reason, []),
  stopAndReply: (reason, replies) => new Step('stop', undefined, undefined, reason, replies, false),
};
