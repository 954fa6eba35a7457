/**
 * The base class of the store's servers. A malformed message must not crash a server, so calls and casts are checked
 * against `callShape` and `castShape` before they are handled. Each server decodes its other messages strictly in
 * `handleInfo`.
 */
import { Exit } from '../../runtime/index.ts';
import { innerOf, nameAtom, tuple2 } from '../../runtime/internal.ts';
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
import { logStoreError } from './casts.ts';
import { markInternal } from './processes.ts';
import type { Shape } from './shape.ts';

/** The reply to a malformed call. */
export const REFUSED: unknown = tuple2(nameAtom('error'), nameAtom('badarg'));

export abstract class StoreServer<State, Requests extends AnyCall, Cast, InitArgs> extends GenServer<
  State,
  Requests,
  Cast,
  unknown,
  InitArgs
> {
  protected abstract readonly callShape: Shape;
  protected abstract readonly castShape: Shape;
  #refusedCount = 0;

  /** Subclasses implement these three methods instead of `init`, `handleCall` and `handleCast`. */
  protected abstract begin(args: InitArgs): MaybePromise<InitResult<State>>;
  protected abstract onCall(
    request: RequestOf<Requests>,
    from: From<Requests['reply']>,
    state: State,
  ): MaybePromise<CallResult<State, Requests['reply']>>;
  protected abstract onCast(message: Cast, state: State): MaybePromise<CastResult<State>>;

  override init(args: InitArgs): MaybePromise<InitResult<State>> {
    markInternal(this.self);
    const begun = this.begin(args);
    return begun instanceof Promise ? begun.catch(refuseStart) : begun;
  }

  override handleCall(
    request: RequestOf<Requests>,
    from: From<Requests['reply']>,
    state: State,
  ): MaybePromise<CallResult<State, Requests['reply']>> {
    if (this.callShape(request)) return this.onCall(request, from, state);
    this.#reportRefusal();
    return Next.reply(REFUSED as Requests['reply'], state);
  }

  override handleCast(message: Cast, state: State): MaybePromise<CastResult<State>> {
    if (this.castShape(message)) return this.onCast(message, state);
    this.#reportRefusal();
    return Next.noreply(state);
  }

  /** Logs the 1st, 10th, 100th and so on, so that a faulty sender cannot flood the log. */
  #reportRefusal(): void {
    const count = ++this.#refusedCount;
    if (!Number.isInteger(Math.log10(count))) return;
    const name = innerOf(this.self).registeredName?.name ?? this.constructor.name;
    logStoreError(
      innerOf(this.self).scheduler,
      'cluster_error',
      `${name} refused a malformed message (${count} so far)`,
    );
  }
}

/**
 * Converts a `StateError` into a failed start. A problem with the data directory is for the operator to fix, so the
 * start fails without a crash report.
 */
function refuseStart(error: unknown): InitResult<never> {
  if (!(error instanceof StateError)) throw error;
  return Next.fail(tuple2(Exit.shutdown, error));
}
