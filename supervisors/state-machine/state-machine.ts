/**
 * The `GenStateMachine` class. A machine runs on the loop of `GenServer`, so it has the same invariants and handles the
 * same system messages. state-machine-process.ts defines the order of events.
 */
import type { Atom, Self } from '../../runtime/index.ts';
import { nameAtom, ProcessError } from '../../runtime/internal.ts';
import { GEN_CALL } from '../atoms.ts';
import {
  Behavior,
  type AnyBehavior,
  type BehaviorClass,
  type CallOptions,
  type InstanceOf,
} from '../server/behavior.ts';
import { createCallError, requestReply, serverTerm, timeoutTerm } from '../server/call.ts';
import { CALL_OPTIONS, inProcess } from '../start/caller.ts';
import type {
  AnyCall,
  Call,
  CallsOf,
  MaybePromise,
  GivenRequest,
  ReplyTo,
  ServerOf,
  ServerRef,
} from '../server/gen-server-types.ts';
import type { ServerName } from '../start/names.ts';
import { runServer } from '../server/server-process.ts';
import type { Starter } from '../start/start.ts';
import { StateMachineProcess, type MachineCallbacks } from './state-machine-process.ts';
import type { AnyEvent, EnterResult, MachineEvent, MachineInit, StepResult } from './state-machine-types.ts';

/** One event handler per state. Each handler is called with the machine as `this`. */
export type StateFunctions<State, Data, Event> = {
  readonly [Name in State & string]: (event: Event, data: Data) => MaybePromise<StepResult<State, Data>>;
};

/** A state machine class. Each process constructs one instance, without arguments. */
export type MachineClass<Machine extends AnyBehavior = AnyBehavior> = BehaviorClass<Machine>;

const MODULE: Atom = nameAtom('gen_statem');
const CALL: Atom = nameAtom('call');

/**
 * A process that handles events according to its current state, with timeouts and postponed events.
 *
 * ```ts
 * type DoorCall = Call<'open' | 'close', 'ok'>;
 *
 * class Door extends GenStateMachine<'opened' | 'closed', { openings: number }, DoorCall> {
 *   override init() {
 *     return Transition.start('closed' as const, { openings: 0 });
 *   }
 *   override handleEvent(event: MachineEvent<DoorCall>, state: 'opened' | 'closed', data: { openings: number }) {
 *     if (event.kind === 'stateTimeout') return Transition.next('closed' as const, data);
 *     if (event.kind !== 'call' || event.request === 'close') return Transition.keepAll([Action.postpone()]);
 *     const actions = [Action.reply(event.from, 'ok' as const), Action.stateTimeout(30_000)];
 *     return Transition.next('opened' as const, { openings: data.openings + 1 }, actions);
 *   }
 * }
 * ```
 *
 * Override `handleEvent` to handle all events, or define `states` with one function per state. A callback may be async,
 * and the machine handles nothing else until it finishes. Calls and casts interoperate with Erlang's `gen_statem` in
 * both directions.
 *
 * Source: OTP 25, `gen_statem`.
 */
export class GenStateMachine<
  State = unknown,
  Data = unknown,
  Requests extends AnyCall = Call<unknown, unknown>,
  Cast = unknown,
  Info = unknown,
  InitArgs = void,
> extends Behavior<Requests, Cast, InitArgs> {
  /**
   * One event handler per state, as an alternative to `handleEvent`. The states must be strings.
   *
   * Source: OTP 25, the `state_functions` callback mode of `gen_statem`.
   */
  readonly states?: StateFunctions<State, Data, MachineEvent<Requests, Cast, Info>>;

  /**
   * Runs first in the new process and returns the initial state and data. The start waits for it. Every machine must
   * override it.
   *
   * Source: OTP 25, the `init/1` callback of `gen_statem`.
   */
  init(_args: InitArgs): MaybePromise<MachineInit<State, Data>> {
    throw notImplemented(this, 'init');
  }

  /**
   * Handles an event and returns a transition. By default, it calls the function for the current state in `states`.
   *
   * Source: OTP 25, the `handle_event/4` callback of `gen_statem`.
   */
  handleEvent(
    event: MachineEvent<Requests, Cast, Info>,
    state: State,
    data: Data,
  ): MaybePromise<StepResult<State, Data>> {
    const states = this.states as Record<string, (event: unknown, data: Data) => unknown> | undefined;
    const found = states !== undefined && typeof state === 'string' && Object.hasOwn(states, state);
    if (!found) throw notImplemented(this, states === undefined ? 'handleEvent' : `states.${String(state)}`);
    return states[state]?.call(this, event, data) as MaybePromise<StepResult<State, Data>>;
  }

  /**
   * Runs whenever a state is entered. For the initial state, `oldState` equals `state`. It may set timeouts and reply,
   * but it cannot change the state, postpone or insert events.
   *
   * Source: OTP 25, the state enter calls of `gen_statem`.
   */
  handleEnter?(oldState: State, state: State, data: Data): MaybePromise<EnterResult<Data>>;

  /**
   * Runs before the machine exits. It does not run if the machine is killed, or if an exit signal ends a machine that
   * does not trap exits.
   *
   * Source: OTP 25, the `terminate/3` callback of `gen_statem`.
   */
  terminate(_reason: unknown, _state: State, _data: Data): unknown {
    return undefined;
  }

  /** @internal Runs an instance in the new process `self`. */
  static runIn(self: Self, args: unknown, starter: Starter, name: ServerName | undefined): Promise<void> {
    const machine = new this<unknown, unknown, AnyCall, unknown, unknown, unknown>();
    Behavior.enter(machine, self);
    const { handleEnter } = machine;
    const callbacks: MachineCallbacks = {
      name: this.name,
      init: (given) => machine.init(given),
      onEvent: (event: AnyEvent, state, data) => machine.handleEvent(event as never, state, data),
      onEnter: handleEnter === undefined ? null : handleEnter.bind(machine),
      terminate: (reason, state, data) => machine.terminate(reason, state, data),
    };
    return runServer(self, new StateMachineProcess(self, callbacks), args, starter, name);
  }

  /**
   * Sends a request and resolves to the reply. Unlike `GenServer.call`, it has no timeout by default. After `timeout`,
   * `noconnection` and `exit`, the machine may have handled the request.
   *
   * ```ts
   * await Door.call(door, 'open', { timeoutMs: 1000 });
   * ```
   *
   * Source: OTP 25, `gen_statem:call/3`.
   *
   * @throws CallError (rejects) `noproc`, `timeout`, `noconnection`, `calling_self`, `exit`
   */
  static override call<
    T,
    Ref extends ServerRef,
    const Request extends GivenRequest<CallsOf<ServerOf<Ref, InstanceOf<T>>>>,
  >(
    this: T,
    machine: Ref,
    request: Request,
    options?: CallOptions,
  ): Promise<ReplyTo<CallsOf<ServerOf<Ref, InstanceOf<T>>>, Request>> {
    type Reply = ReplyTo<CallsOf<ServerOf<Ref, InstanceOf<T>>>, Request>;
    const timeoutMs = options?.timeoutMs ?? Infinity;
    const ask = (self: Self, _: boolean, sent: unknown): Promise<unknown> =>
      requestReply(self, machine, GEN_CALL, sent, timeoutMs, (failed) => {
        const args = [serverTerm(machine), sent, timeoutTerm(timeoutMs)];
        return createCallError(failed, machine, { module: MODULE, fn: CALL, args }, timeoutMs);
      });
    return inProcess(options, 'GenStateMachine.call', CALL_OPTIONS, ask, request) as Promise<Reply>;
  }
}

function notImplemented(machine: object, callback: string): Error {
  return new ProcessError(`${machine.constructor.name} has no ${callback}`);
}
