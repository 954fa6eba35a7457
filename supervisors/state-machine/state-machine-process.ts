/**
 * Runs a state machine as the callbacks of a server. Each message becomes an event. The machine handles that event and
 * all events that it causes before it takes the next message.
 *
 * As in OTP, the events after a transition are handled in this order:
 * 1. The events that the transition inserted.
 * 2. If the state changed, the postponed events, oldest first.
 * 3. The events that were already queued.
 * 4. Timeouts of 0 ms. An event timeout of 0 ms fires only if no other event is queued.
 *
 * A state change cancels the state timeout, and any event cancels the event timeout.
 */
import { isTagged, isTuple, type Atom, type Ref, type Self, type ServerDetails } from '../../runtime/index.ts';
import {
  assertAlive,
  equalTerms,
  Fifo,
  withTurnBudget,
  isThenable,
  nameAtom,
  ProcessError,
  SteadyMap,
  tuple2,
  tuple3,
} from '../../runtime/internal.ts';
import { canonicalId } from '../start/canonical-id.ts';
import { replyTo } from '../server/call.ts';
import { Next, type CallResult, type CastResult, type From, type InitResult } from '../server/gen-server-types.ts';
import type { Face, ServerCallbacks } from '../server/server-process.ts';
import { Step, type AnyEvent, type MachineAction, type TimeoutKind } from './state-machine-types.ts';

/** The callbacks of the application's state machine. */
export interface MachineCallbacks {
  init(args: unknown): unknown;
  onEvent(event: AnyEvent, state: unknown, data: unknown): unknown;
  /** Null if the machine has no `handleEnter`. */
  readonly onEnter: ((oldState: unknown, state: unknown, data: unknown) => unknown) | null;
  terminate(reason: unknown, state: unknown, data: unknown): unknown;
  /** The name of the machine in reports. */
  readonly name: string;
}

/** A running timeout. A timeout of 0 ms has no timer and waits in a queue instead. */
class Timeout {
  readonly key: string;
  readonly of: TimeoutKind;
  readonly name: unknown;
  content: unknown;
  timer: Ref | null = null;
  /** Sent with the timer's message, to distinguish it from the message of a replaced timer. */
  token: Ref | null = null;

  constructor(of: TimeoutKind, name: unknown, content: unknown) {
    this.key = timeoutKey(of, name);
    this.of = of;
    this.name = name;
    this.content = content;
  }
}

type TimeoutAction = Extract<MachineAction, { kind: 'setTimeout' | 'updateTimeout' }>;

/** The result for the server loop: continue or stop. */
type Outcome = CastResult<unknown>;
type MaybeLater<T> = T | Promise<T>;

const TIMER: Atom = nameAtom('$state_machine_timer');
const BEGIN: unique symbol = Symbol('begin');
const REPEAT: unique symbol = Symbol('repeat');
const BAD_RETURN: Atom = nameAtom('bad_return_from_state_function');
const BAD_ENTER_RETURN: Atom = nameAtom('bad_state_enter_return_from_state_function');
const BAD_ACTION: Atom = nameAtom('bad_action_from_state_function');
const BAD_REPLY_ACTION: Atom = nameAtom('bad_reply_action_from_state_function');
const BAD_ENTER_ACTION: Atom = nameAtom('bad_state_enter_action_from_state_function');
const BAD_INIT: Atom = nameAtom('bad_return_from_init');

export class StateMachineProcess implements ServerCallbacks {
  readonly #self: Self;
  readonly #machine: MachineCallbacks;
  #state: unknown;
  #data: unknown;
  /** The `{State, Data}` that the server loop was last given. A different object comes from `replaceState`. */
  #pair: unknown = null;
  /** The event that is being handled. */
  #event: AnyEvent | null = null;
  /** A stack of queued events. The last element is handled next. */
  readonly #events: AnyEvent[] = [];
  /** The timeouts of 0 ms, which are handled after `#events`. The queue may contain canceled timeouts. */
  readonly #zeroTimeouts: Fifo<Timeout> = new Fifo();
  #postponed: AnyEvent[] = [];
  #firstActions: readonly MachineAction[] = [];
  readonly #timeouts = new SteadyMap<string, Timeout>();
  /** The timeout actions of the current transition, which are applied when it ends. */
  readonly #timeoutActions = new Map<string, TimeoutAction>();

  constructor(self: Self, machine: MachineCallbacks) {
    this.#self = self;
    this.#machine = machine;
  }

  get face(): Face {
    return { name: this.#machine.name, kind: 'server', lastStep: () => this.#lastStep() };
  }

  async init(args: unknown): Promise<InitResult<unknown>> {
    const step = await settle(() => this.#machine.init(args));
    if (!(step instanceof Step)) throw new ProcessError(tuple2(BAD_INIT, step));
    if (step.kind === 'ignore') return Next.ignore();
    if (step.kind === 'fail') return Next.fail(step.reason);
    if (step.kind !== 'start') throw new ProcessError(tuple2(BAD_INIT, step.kind));
    this.#state = step.state;
    this.#data = step.data;
    this.#firstActions = step.actions;
    return Next.ok(this.#makePair(), { continue: BEGIN });
  }

  /** Enters the initial state, after the start has been acknowledged. */
  handleContinue(): MaybeLater<Outcome> {
    const actions = this.#firstActions;
    this.#firstActions = [];
    const added = this.#runActions(actions);
    return this.#then(this.#enter(this.#state), (end) => {
      if (end !== null) return end;
      this.#enqueue(added);
      return this.#drain();
    });
  }

  handleCall(request: unknown, from: From, pair: unknown): MaybeLater<CallResult<unknown, unknown>> {
    return this.#handle({ kind: 'call', request, from }, pair);
  }

  handleCast(message: unknown, pair: unknown): MaybeLater<Outcome> {
    return this.#handle({ kind: 'cast', message }, pair);
  }

  handleInfo(message: unknown, pair: unknown): MaybeLater<Outcome> {
    if (!isTagged(message, TIMER, 3)) return this.#handle({ kind: 'info', message }, pair);
    const timeout = this.#timeouts.get(message[1] as string);
    if (timeout?.token?.equals(message[2]) !== true) return Next.noreply(pair);
    return this.#handle(this.#expire(timeout), pair);
  }

  terminate(reason: unknown, pair: unknown): unknown {
    this.#adopt(pair);
    return this.#machine.terminate(reason, this.#state, this.#data);
  }

  #lastStep(): ServerDetails | null {
    return this.#event === null ? null : { lastMessage: this.#event, state: this.#makePair() };
  }

  #makePair(): unknown {
    this.#pair = tuple2(this.#state, this.#data);
    return this.#pair;
  }

  #adopt(pair: unknown): void {
    if (pair === this.#pair || !isTuple(pair)) return;
    [this.#state, this.#data] = this.#pair = pair;
  }

  #handle(event: AnyEvent, pair: unknown): MaybeLater<Outcome> {
    this.#adopt(pair);
    this.#events.push(event);
    return this.#drain();
  }

  /** Handles events until the queue is empty. */
  #drain(): MaybeLater<Outcome> {
    return this.#repeat(null, () => {
      const event = this.#events.pop() ?? this.#nextZeroTimeout();
      this.#event = event ?? null;
      if (event === undefined) return Next.noreply(this.#makePair());
      return withTurnBudget(this.#self, () => this.#take(event));
    });
  }

  #take(event: AnyEvent): MaybeLater<Outcome | null> {
    assertAlive(this.#self);
    this.#cancel('eventTimeout');
    const step = settle(() => this.#machine.onEvent(event, this.#state, this.#data));
    return this.#then(step, (found) => this.#apply(event, found));
  }

  /** Calls `once` for as long as it returns `again`. This stays synchronous unless a callback returns a promise. */
  #repeat<Again, End>(again: Again, once: () => MaybeLater<NoInfer<Again> | End>): MaybeLater<Exclude<End, Again>> {
    let end = once();
    while (end === again) end = once();
    return (end instanceof Promise ? this.#repeatLater(again, once, end) : end) as MaybeLater<Exclude<End, Again>>;
  }

  /**
   * Awaits `first`, and calls `once` for as long as the result is `again`. This is a loop because a promise chain would
   * grow for as long as the machine keeps generating events.
   */
  async #repeatLater(again: unknown, once: () => unknown, first: Promise<unknown>): Promise<unknown> {
    let end = await first;
    while (end === again) end = await once();
    return end;
  }

  #nextZeroTimeout(): AnyEvent | undefined {
    for (let late = this.#zeroTimeouts.shift(); late !== undefined; late = this.#zeroTimeouts.shift())
      if (this.#timeouts.get(late.key) === late) return this.#expire(late);
    return undefined;
  }

  #then<A, B>(value: MaybeLater<A>, next: (value: A) => MaybeLater<B>): MaybeLater<B> {
    return value instanceof Promise ? value.then(next) : next(value);
  }

  /** Applies a transition. Returns null if the machine keeps running. */
  #apply(event: AnyEvent, step: unknown): MaybeLater<Outcome | null> {
    if (!(step instanceof Step)) throw new ProcessError(tuple2(BAD_RETURN, step));
    const before = this.#state;
    switch ((step as Step).kind) {
      case 'next':
        this.#state = step.state;
        this.#data = step.data;
        break;
      case 'keep':
      case 'repeat':
        this.#data = step.data;
        break;
      case 'keepAll':
      case 'repeatAll':
        break;
      case 'stop':
        return this.#stop(step);
      case 'start':
      case 'ignore':
      case 'fail':
        throw new ProcessError(tuple2(BAD_RETURN, step.kind));
    }
    const changed = step.kind === 'next' && !equalTerms(before, this.#state);
    const postponed = step.actions.some((action) => action.kind === 'postpone');
    if (postponed) this.#postponed.push(event);
    if (changed) {
      this.#putFirst(this.#postponed);
      this.#postponed = [];
      this.#cancel('stateTimeout');
    }
    const added = this.#runActions(step.actions);
    if (!changed && step.kind !== 'repeat' && step.kind !== 'repeatAll') {
      this.#enqueue(added);
      return null;
    }
    return this.#then(this.#enter(before), (end) => {
      if (end === null) this.#enqueue(added);
      return end;
    });
  }

  #stop(step: Step): Outcome {
    for (const action of step.actions) {
      if (action.kind !== 'reply') throw new ProcessError(tuple2(BAD_REPLY_ACTION, action.kind));
      replyTo(this.#self, action.from, action.reply);
    }
    if (step.hasData) this.#data = step.data;
    return Next.stop(step.reason, this.#makePair());
  }

  #enter(oldState: unknown): MaybeLater<Outcome | null> {
    const { onEnter } = this.#machine;
    if (onEnter === null) return null;
    const enter = (): MaybeLater<Outcome | null | typeof REPEAT> => {
      assertAlive(this.#self);
      const step = settle(() => onEnter(oldState, this.#state, this.#data));
      return this.#then(step, (found) => this.#applyEnter(found));
    };
    return this.#repeat(REPEAT, () => withTurnBudget(this.#self, enter));
  }

  #applyEnter(step: unknown): Outcome | null | typeof REPEAT {
    if (!(step instanceof Step)) throw new ProcessError(tuple2(BAD_ENTER_RETURN, step));
    if (step.kind === 'stop') return this.#stop(step);
    const repeats = step.kind === 'repeat' || step.kind === 'repeatAll';
    const keeps = step.kind === 'keep' || step.kind === 'keepAll';
    if (!repeats && !keeps && !(step.kind === 'next' && equalTerms(step.state, this.#state)))
      throw new ProcessError(tuple2(BAD_ENTER_RETURN, step.kind));
    if (step.hasData) this.#data = step.data;
    for (const { kind } of step.actions) {
      if (kind === 'postpone' || kind === 'nextEvent') throw new ProcessError(tuple2(BAD_ENTER_ACTION, kind));
    }
    this.#runActions(step.actions);
    return repeats ? REPEAT : null;
  }

  /** Sends the replies, records the timeout actions, and returns the inserted events. */
  #runActions(actions: readonly MachineAction[]): AnyEvent[] {
    const first: AnyEvent[] = [];
    for (const action of actions) {
      switch (action.kind) {
        case 'postpone':
        case 'hibernate':
          break;
        case 'reply':
          replyTo(this.#self, action.from, action.reply);
          break;
        case 'nextEvent':
          first.push(action.event);
          break;
        case 'setTimeout':
        case 'updateTimeout':
          this.#recordTimeoutAction(action);
          break;
        default:
          throw new ProcessError(tuple2(BAD_ACTION, action));
      }
    }
    return first;
  }

  /** Finishes a transition: applies its timeout actions and queues its inserted events. */
  #enqueue(first: readonly AnyEvent[]): void {
    for (const action of this.#timeoutActions.values()) {
      if (action.kind === 'setTimeout') this.#setTimeout(action);
      else this.#updateTimeout(action);
    }
    this.#timeoutActions.clear();
    this.#putFirst(first);
  }

  #putFirst(events: readonly AnyEvent[]): void {
    for (let i = events.length - 1; i >= 0; i--) this.#events.push(events[i] as AnyEvent);
  }

  /**
   * Records a timeout action. For each timeout, only the last action of a transition and its `handleEnter` counts. An
   * update therefore applies to the timeout that was running before the transition.
   */
  #recordTimeoutAction(action: TimeoutAction): void {
    const { of, name } = action;
    if (action.kind === 'setTimeout' && !(typeof action.timeoutMs === 'number' && action.timeoutMs >= 0)) {
      throw new ProcessError(tuple2(BAD_ACTION, action.timeoutMs));
    }
    const key = timeoutKey(of, name);
    this.#timeoutActions.delete(key);
    this.#timeoutActions.set(key, action);
  }

  #setTimeout(action: Extract<MachineAction, { kind: 'setTimeout' }>): void {
    const { of, name, timeoutMs, content } = action;
    const key = this.#cancel(of, name);
    if (timeoutMs === Infinity) return;
    const timeout = new Timeout(of, name, content);
    this.#timeouts.set(key, timeout);
    if (timeoutMs === 0) {
      this.#zeroTimeouts.push(timeout);
      return;
    }
    timeout.token = this.#self.makeRef();
    timeout.timer = this.#self.sendAfter(timeoutMs, this.#self.pid, tuple3(TIMER, key, timeout.token));
  }

  #updateTimeout({ of, name, content }: Extract<MachineAction, { kind: 'updateTimeout' }>): void {
    const timeout = this.#timeouts.get(timeoutKey(of, name));
    if (timeout === undefined) this.#setTimeout({ kind: 'setTimeout', of, name, timeoutMs: 0, content });
    else timeout.content = content;
  }

  #cancel(of: TimeoutKind, name?: unknown): string {
    const key = timeoutKey(of, name);
    const timeout = this.#timeouts.get(key);
    if (timeout === undefined) return key;
    this.#timeouts.delete(key);
    if (timeout.timer !== null) this.#self.cancelTimer(timeout.timer);
    return key;
  }

  #expire({ key, of, name, content }: Timeout): AnyEvent {
    this.#timeouts.delete(key);
    return of === 'timeout' ? { kind: 'timeout', name, content } : { kind: of, content };
  }
}

/** Runs a callback. As with OTP's `throw`, a thrown value that is not an Error counts as returned. */
function settle(callback: () => unknown): MaybeLater<unknown> {
  const caught = (thrown: unknown): unknown => {
    if (thrown instanceof Error) throw thrown;
    return thrown;
  };
  try {
    const result = callback();
    return isThenable(result) ? Promise.resolve(result).catch(caught) : result;
  } catch (thrown) {
    return caught(thrown);
  }
}

function timeoutKey(of: TimeoutKind, name: unknown): string {
  return of === 'timeout' ? `timeout ${canonicalId(name)}` : of;
}
