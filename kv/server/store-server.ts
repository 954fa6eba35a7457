/**
 * A server of the store. It must not end by what it is sent: from other nodes it takes what `taken` says, and calls and
 * casts of another shape than `asks` and `tells` say are refused wherever they come from, before anything is done with
 * them.
 */
import { hasCode } from '../../runtime/errors.ts';
import { innerOf } from '../../runtime/process/inner.ts';
import type { Self } from '../../runtime/process/self.ts';
import { Exit } from '../../runtime/term/exit-reason.ts';
import { tuple2 } from '../../runtime/term/tuple.ts';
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
import { StateError } from '../errors.ts';
import { guard, REFUSED, Refusals, type Taken } from './gate.ts';
import type { Shape } from './shape.ts';

const REFUSALS: readonly string[] = ['kept_on_disk', 'no_state_dir', 'partitions_differ'];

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
    const begun = this.begin(args);
    return begun instanceof Promise ? begun.catch(refuseStart) : begun;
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

/** What is for the operator to mend is no crash: the start fails with its words, and without a report. */
function refuseStart(error: unknown): InitResult<never> {
  if (!(error instanceof StateError) && !REFUSALS.some((code) => hasCode(error, code))) throw error;
  return Next.fail(tuple2(Exit.shutdown, error));
}

function nameOf(self: Self): string | undefined {
  return innerOf(self).registeredName?.name;
}
