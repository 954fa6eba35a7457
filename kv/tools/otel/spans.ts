/**
 * Creates spans for messages to processes and for store operations, using the application's OpenTelemetry API. Names
 * and attributes follow the semantic conventions for RPC, messaging and databases where those apply.
 *
 * A span is created only inside another span, so untraced work creates none. The internal messages of a store operation
 * get no spans of their own.
 */
import {
  describeValue,
  traceHooks,
  innerOf,
  isCast,
  isCleanExit,
  setTraceHooks,
  type TraceHooks,
  type TraceStep,
} from '../../../runtime/internal.ts';
import { isAtom, isTagged, isTuple, ProcessExit, type Self } from '../../../runtime/index.ts';
import { GEN_CALL } from '../../../supervisors/atoms.ts';
import { describeServer } from '../../../supervisors/server/call.ts';
import type { ServerRef } from '../../../supervisors/index.ts';

interface Attributes {
  readonly [name: string]: string;
}

interface Context {
  getValue(key: symbol): unknown;
  setValue(key: symbol, value: unknown): Context;
  deleteValue(key: symbol): Context;
}

interface Span {
  setAttribute(name: string, value: string): unknown;
  setStatus(status: { readonly code: number; readonly message?: string }): unknown;
  recordException(error: Error): void;
  end(): void;
}

interface Getter {
  keys(carrier: object): string[];
  get(carrier: object, key: string): string | undefined;
}

/** The part of `@opentelemetry/api` that `traceCalls` uses. Pass the module itself. */
export interface TracingApi {
  /** OpenTelemetry's context API. @internal */
  readonly context: {
    active(): Context;
    with<T>(context: Context, fn: () => T): T;
  };
  /** OpenTelemetry's propagation API. @internal */
  readonly propagation: {
    inject(context: Context, carrier: object): void;
    extract(context: Context, carrier: object, getter: Getter): Context;
  };
  /** OpenTelemetry's trace API. @internal */
  readonly trace: {
    getTracer(name: string): {
      startSpan(
        name: string,
        options: { readonly kind: number; readonly attributes: Attributes },
        context: Context,
      ): Span;
    };
    getSpan(context: Context): Span | undefined;
    setSpan(context: Context, span: Span): Context;
    deleteSpan(context: Context): Context;
  };
}

/** The values of the API's `SpanKind` and `SpanStatusCode`. */
const SERVER = 1;
const CLIENT = 2;
const PRODUCER = 3;
const CONSUMER = 4;
const ERROR = 2;

const SYSTEM = 'quorate';
/** A context key that marks work inside a store operation, which gets no further spans. */
const IN_STORE_OPERATION: unique symbol = Symbol('quorate.within');

/** Reads a trace context defensively, because another node may send any term. */
const GETTER: Getter = {
  keys: (carrier) => Object.keys(carrier),
  get(carrier, key) {
    const value = (carrier as Readonly<Record<string, unknown>>)[key];
    return typeof value === 'string' ? value : undefined;
  },
};

/**
 * Enables tracing. Calls, casts, sends and store operations that are made inside a span get child spans. A server that
 * handles such a message continues the trace, on any thread or node. Returns a function that disables tracing.
 *
 * ```ts
 * import * as api from '@opentelemetry/api';
 * traceCalls(api);
 * ```
 *
 * It applies only to the calling thread. Call it in the file that sets up OpenTelemetry, and load that file with
 * `--import`, so that Node.js runs it in every thread. A trace ends at a thread or node that has not enabled tracing.
 * Erlang nodes do not receive the trace context.
 */
export function traceCalls(api: TracingApi): () => void {
  const own = new Spans(api);
  setTraceHooks(own);
  return () => {
    if (traceHooks === own) setTraceHooks(null);
  };
}

/**
 * Continues a trace in a process that is not a server. It runs `fn` in a span called `name`, whose parent is the span
 * that sent the last message that `self` received. Returns the result of `fn`. If tracing is disabled or that message
 * was not traced, it runs `fn` without a span.
 *
 * ```ts
 * const order = await self.receive();
 * await continueTrace(self, 'ship', () => ship(order));
 * ```
 */
export function continueTrace<T>(self: Self, name: string, fn: () => T): T {
  const { context } = innerOf(self);
  if (traceHooks === null || context === undefined) return fn();
  return traceHooks.trace({ kind: 'handle', of: name, what: undefined, context }, fn);
}

class Spans implements TraceHooks {
  readonly #api: TracingApi;

  constructor(api: TracingApi) {
    this.#api = api;
  }

  trace<T>(step: TraceStep, fn: () => T): T {
    const { context, trace } = this.#api;
    const parent = step.kind === 'handle' || step.kind === 'serve' ? this.#extract(step.context) : context.active();
    if (trace.getSpan(parent) === undefined || parent.getValue(IN_STORE_OPERATION) === true) return fn();
    const { name, ...options } = describe(step);
    const span = trace.getTracer(SYSTEM).startSpan(name, options, parent);
    const own = trace.setSpan(parent, span);
    const inner = step.kind === 'store' ? own.setValue(IN_STORE_OPERATION, true) : own;
    try {
      const result = context.with(inner, fn);
      if (result instanceof Promise) return endWith(span, result, step.kind === 'store') as T;
      span.end();
      return result;
    } catch (error) {
      throw endFailed(span, error);
    }
  }

  currentContext(): unknown {
    const { context, propagation, trace } = this.#api;
    const active = context.active();
    if (trace.getSpan(active) === undefined || active.getValue(IN_STORE_OPERATION) === true) return undefined;
    const carrier = {};
    propagation.inject(active, carrier);
    return Object.keys(carrier).length === 0 ? undefined : carrier;
  }

  #extract(carried: unknown): Context {
    const { context, propagation, trace } = this.#api;
    const untraced = trace.deleteSpan(context.active());
    try {
      return propagation.extract(untraced, Object(carried) as object, GETTER);
    } catch {
      return untraced; // A malformed context from a peer must not crash the server.
    }
  }
}

async function endWith<T>(span: Span, result: Promise<T>, isStoreOperation: boolean): Promise<T> {
  try {
    const value = await result;
    const code = isStoreOperation ? codeOf(value) : null;
    if (code !== null) fail(span, code);
    span.end();
    return value;
  } catch (error) {
    throw endFailed(span, error);
  }
}

/** Returns the error code of a tagged store result, or null. `not_found` does not count as an error. */
function codeOf(value: unknown): string | null {
  const { ok, error } = Object(value) as { readonly ok?: unknown; readonly error?: unknown };
  return ok === false && typeof error === 'string' && error !== 'not_found' ? error : null;
}

function endFailed(span: Span, error: unknown): unknown {
  if (error instanceof Error && !(error instanceof ProcessExit && isCleanExit(error.reason))) {
    span.recordException(error);
    fail(span, 'code' in error ? String(error.code) : error.name, error.message);
  }
  span.end();
  return error;
}

function fail(span: Span, type: string, message: string = type): void {
  span.setAttribute('error.type', type);
  span.setStatus({ code: ERROR, message });
}

interface Described {
  readonly name: string;
  readonly kind: number;
  readonly attributes: Attributes;
}

function describe({ kind, of, what, key }: TraceStep): Described {
  switch (kind) {
    case 'call':
      return {
        name: withName('call', of),
        kind: CLIENT,
        attributes: { 'rpc.system.name': SYSTEM, 'quorate.server': describeReceiver(of) },
      };
    case 'send': {
      const operation = isCast(what) ? 'cast' : 'send';
      const attributes = {
        ...messaging(operation, 'send'),
        'messaging.destination.name': describeReceiver(of),
      };
      return { name: withName(operation, of), kind: PRODUCER, attributes };
    }
    case 'handle':
      return describeHandling(of as string, what);
    case 'serve':
      return describeServing(of as string);
    case 'store': {
      const operation = String(what);
      return {
        name: `${operation} ${String(of)}`,
        kind: CLIENT,
        attributes: {
          'db.system.name': SYSTEM,
          'db.operation.name': operation,
          'db.collection.name': String(of),
          'quorate.key': describeValue(key?.(), 200),
        },
      };
    }
  }
}

function describeServing(name: string): Described {
  return { name, kind: SERVER, attributes: { 'rpc.system.name': SYSTEM, 'rpc.method': name } };
}

function describeHandling(by: string, message: unknown): Described {
  if (isTagged(message, GEN_CALL, 3)) return describeServing(`${by}.handleCall`);
  const callback = isCast(message) ? '.handleCast' : '.handleInfo';
  const name = message === undefined ? by : by + callback;
  return { name, kind: CONSUMER, attributes: messaging(name, 'process') };
}

/** Accepts any value. An invalid destination is reported by the function that sends to it. */
function describeReceiver(of: unknown): string {
  return of === null ? 'null' : describeServer(of as ServerRef);
}

function messaging(operation: string, type: 'send' | 'process'): Attributes {
  return { 'messaging.system': SYSTEM, 'messaging.operation.name': operation, 'messaging.operation.type': type };
}

/** Span names must have low cardinality, so they include a registered name, but not a pid or a registry's key. */
function withName(operation: string, of: unknown): string {
  const name = isTuple(of) ? of[0] : of;
  return typeof name === 'string' || isAtom(name) ? `${operation} ${String(name)}` : operation;
}
