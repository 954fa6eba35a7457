/**
 * The parameter and result types of server callbacks, and the types that derive a call's reply from its request. A
 * server declares its calls as a union of `Call<Request, Reply>`. Only `Outcome` and `Next` exist at run time.
 */
import { normalizeReason } from '../../runtime/internal.ts';
import type { Pid, TupleOf, Self } from '../../runtime/index.ts';
import type { ChildSpec } from '../start/child-spec.ts';
import type { DirectRef, GlobalName, ViaName } from '../start/names.ts';

/**
 * Declares a request type and its reply type, such as `Call<{ kind: 'get'; key: string }, number>`. A server with
 * several calls declares their union.
 */
export interface Call<Request, Reply> {
  readonly request: Request;
  readonly reply: Reply;
}

/** Any call, for use as a type constraint. */
export type AnyCall = Call<unknown, unknown>;

/** The union of the request types in `Calls`. */
export type RequestOf<Calls extends AnyCall> = Calls['request'];

/** A deeply readonly `T`. The depth is limited, because `T` may be recursive. */
type Frozen<T, Levels = [1, 2, 3, 4, 5]> = Levels extends [unknown, ...infer Below]
  ? T extends (...args: never[]) => unknown
    ? T
    : { readonly [K in keyof T]: T[K] | Frozen<T[K], Below> }
  : T;

/**
 * The requests that a caller may pass. Array literals are inferred as readonly, which is safe because the server gets a
 * copy.
 */
export type GivenRequest<Calls extends AnyCall> = Calls['request'] | Frozen<Calls['request']>;

/** The reply type that `Calls` declares for a request of type `Request`. */
export type ReplyTo<Calls extends AnyCall, Request> = Calls extends AnyCall
  ? Request extends GivenRequest<Calls>
    ? Calls['reply']
    : never
  : never;

/** A reply that is valid for every member of the union `Request`: the intersection of their reply types. */
export type ReplyToAll<Calls extends AnyCall, Request> = (
  Request extends unknown ? (reply: ReplyTo<Calls, Request>) => void : never
) extends (reply: infer Reply) => void
  ? Reply
  : never;

declare const replyType: unique symbol;
declare const serverType: unique symbol;

/** Identifies the caller of a call: `{Pid, Tag}`. Keep it to reply later with `GenServer.reply(from, value)`. */
export type From<Reply = unknown> = TupleOf<readonly [Pid, unknown]> & { readonly [replyType]?: Reply };

/** A pid that is typed with its server class, as returned by `start` and `startLink`. */
export type ServerPid<Server> = Pid & { readonly [serverType]: Server };

/** A name that is typed with its server class, as returned by `Paxtor.name`. */
export type NameOfServer<Server> = ViaName & { readonly [serverType]: Server };

/** A child spec that is typed with its server class, as returned by `childSpec`. */
export type SpecOfServer<Server> = ChildSpec & { readonly [serverType]: Server };

/** The address of a server: a pid, a local name, `{Name, Node}`, or a `{ via }` or `{ global }` name. */
export type ServerRef = DirectRef | Self | ViaName | GlobalName;

/** The server class of a typed reference, or `Otherwise` if the reference is untyped. */
export type ServerOf<Ref, Otherwise> = Ref extends { readonly [serverType]: infer Server } ? Server : Otherwise;

/** The type parameters of a behavior class, for inference only. */
export interface ServerTypes<Requests, Cast, InitArgs> {
  readonly calls: Requests;
  readonly cast: Cast;
  readonly args: InitArgs;
}

/** The union of the `Call` types that a server handles. */
export type CallsOf<Server> = Server extends {
  readonly '~types': ServerTypes<infer C extends AnyCall, unknown, unknown>;
}
  ? C
  : never;
/** The type of the messages that a server's `handleCast` accepts. */
export type CastsOf<Server> = Server extends { readonly '~types': ServerTypes<unknown, infer M, unknown> } ? M : never;
/** The type of the argument of a server's `init`. */
export type ArgsOf<Server> = Server extends { readonly '~types': ServerTypes<unknown, unknown, infer A> } ? A : never;

/**
 * Selects what a server does after a callback returns.
 *
 * - `{ timeoutMs }`: call `handleInfo` with the atom `timeout` if no message arrives within this many milliseconds.
 * - `{ continue }`: call `handleContinue` with this value before the next message.
 * - `{ hibernate: true }`: accepted for compatibility with OTP. It has no effect.
 *
 * If both `timeoutMs` and `continue` are given, the timeout starts after `handleContinue`.
 */
export type After = { readonly timeoutMs: number } | { readonly continue: unknown } | { readonly hibernate: true };

export type OutcomeKind = 'ok' | 'reply' | 'noreply' | 'stop' | 'stopReply' | 'stopInit' | 'ignore';

/** The result of a `GenServer` callback. Create one with `Next`. */
export class Outcome<Kind extends OutcomeKind = OutcomeKind, State = unknown, Reply = unknown> {
  readonly kind: Kind;
  readonly state: State;
  readonly reply: Reply;
  readonly reason: unknown;
  readonly after: After | undefined;

  /** @internal Use `Next`. */
  constructor(kind: Kind, state: State, reply: Reply, reason: unknown, after: After | undefined) {
    this.kind = kind;
    this.state = state;
    this.reply = reply;
    this.reason = normalizeReason(reason);
    this.after = after;
  }
}

/** An outcome of any kind, as the server loop sees it. */
export type AnyOutcome = Outcome;

/** A value or a promise of that value. Every callback may be async. */
export type MaybePromise<T> = T | Promise<T>;

/** The result of `init`: `Next.ok`, `Next.ignore` or `Next.fail`. */
export type InitResult<State> = Outcome<'ok', State, undefined> | Outcome<'ignore' | 'stopInit', undefined, undefined>;

/** The result of `handleCall`: `Next.reply`, `Next.noreply`, `Next.stop` or `Next.stopReply`. */
export type CallResult<State, Reply> =
  Outcome<'reply' | 'stopReply', State, Reply> | Outcome<'noreply' | 'stop', State, undefined>;

/** The result of `handleCast`, `handleInfo` and `handleContinue`: `Next.noreply` or `Next.stop`. */
export type CastResult<State> = Outcome<'noreply' | 'stop', State, undefined>;

/**
 * Creates the results of server callbacks, as in `return Next.reply(value, state)`.
 *
 * Source: OTP 25, the return values of the `gen_server` callbacks.
 */
export const Next: {
  /** For `init`: starts the server with this state. */
  ok<State>(state: State, after?: After): Outcome<'ok', State, undefined>;
  /** For `init`: exits normally. `startLink` rejects with `ignore`, and a supervisor continues without the child. */
  ignore(): Outcome<'ignore', undefined, undefined>;
  /** For `init`: fails the start with this reason. `terminate` is not called. */
  fail(reason: unknown): Outcome<'stopInit', undefined, undefined>;
  /**
   * For `handleCall`: replies and continues with the new state. The compiler accepts any reply type of the server. To
   * check the reply against one request, use `this.replyTo`.
   */
  reply<State, Reply>(reply: Reply, state: State, after?: After): Outcome<'reply', State, Reply>;
  /** Continues with the new state. After a call, reply later with `GenServer.reply(from, value)`. */
  noreply<State>(state: State, after?: After): Outcome<'noreply', State, undefined>;
  /** Runs `terminate(reason, state)` and then exits with this reason. */
  stop<State>(reason: unknown, state: State): Outcome<'stop', State, undefined>;
  /** For `handleCall`: like `stop`, but replies to the caller after `terminate`. */
  stopReply<State, Reply>(reason: unknown, reply: Reply, state: State): Outcome<'stopReply', State, Reply>;
} = {
  ok: (state, after) => new Outcome('ok', state, undefined, undefined, after),
  ignore: () => new Outcome('ignore', undefined, undefined, undefined, undefined),
  fail: (reason) => new Outcome('stopInit', undefined, undefined, reason, undefined),
  reply: (reply, state, after) => new Outcome('reply', state, reply, undefined, after),
  noreply: (state, after) => new Outcome('noreply', state, undefined, undefined, after),
  stop: (reason, state) => new Outcome('stop', state, undefined, reason, undefined),
  stopReply: (reason, reply, state) => new Outcome('stopReply', state, reply, reason, undefined),
};
