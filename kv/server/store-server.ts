/**
 * A server of the store. It must not end by what it is sent: from other nodes it takes what `taken` says, and calls and
 * casts of another shape than `asks` and `tells` say are refused wherever they come from, before anything is done with
 * them.
 */
import type { Self } from '../../runtime/process/self.ts';
import {
  GenServer,
  Next,
  type AnyCall,
  type CallResult,
  type CastResult,
  type From,
  type InitResult,
  type MaybePromise,
  type RequestOf,
} from '../../supervisors/index.ts';
import { guard, REFUSED, Refusals, type Taken } from './gate.ts';
import type { Shape } from './shape.ts';

export abstract class StoreServer<State, Requests extends AnyCall, Cast, InitArgs> extends GenServer<
  State,
  Requests,
  Cast,
  unknown,
  InitArgs
> {
  /** The shape of all its calls, and of its casts. */
  protected abstract readonly asks: Shape;
  protected abstract readonly tells: Shape;
  /** What other nodes may say. */
  protected abstract readonly taken: Taken;
  #refusals!: Refusals;

  /** As `init`, `handleCall` and `handleCast` of any server. */
  protected abstract begin(args: InitArgs): MaybePromise<InitResult<State>>;
  protected abstract onCall(
    request: RequestOf<Requests>,
    from: From<Requests['reply']>,
    state: State,
  ): MaybePromise<CallResult<State, Requests['reply']>>;
  protected abstract onCast(message: Cast, state: State): MaybePromise<CastResult<State>>;

  override init(args: InitArgs): MaybePromise<InitResult<State>> {
    const name = nameOf(this.self) ?? this.constructor.name;
    this.#refusals = new Refusals(this.self, name);
    guard(this.self, name, this.taken);
    return this.begin(args);
  }

  override handleCall(
    request: RequestOf<Requests>,
    from: From<Requests['reply']>,
    state: State,
  ): MaybePromise<CallResult<State, Requests['reply']>> {
    if (this.asks(request)) return this.onCall(request, from, state);
    this.#refusals.add(from[0].node);
    return Next.reply(REFUSED as Requests['reply'], state);
  }

  override handleCast(message: Cast, state: State): MaybePromise<CastResult<State>> {
    if (this.tells(message)) return this.onCast(message, state);
    this.#refusals.add('this node');
    return Next.noreply(state);
  }
}

function nameOf(self: Self): string | undefined {
  return self.processInfo().registeredName?.name;
}
