/**
 * Hooks for tracing a request across processes, used by quorate/otel. `TraceHooks` observes operations, supplies the
 * trace context of a message, and wraps the server's handling of it. Without hooks, tracing costs one comparison per
 * message.
 *
 * The context travels beside the message. Receivers do not see it, and it is sent only to quorate nodes.
 */
import type { Pid } from '../term/pid.ts';
import { keepContext } from './context.ts';
import type { Destination, Self } from './self.ts';

export interface TraceStep {
  /**
   * `call` and `send` are requests to `of`. `handle` is the work of `of` on a message, and `serve` is a call of the
   * method `of`. `store` is a store operation.
   */
  readonly kind: 'call' | 'send' | 'handle' | 'serve' | 'store';
  readonly of: unknown;
  /** The message, or the name of the operation. */
  readonly what: unknown;
  /** For `handle` and `serve`: the trace context that arrived with the message. */
  readonly context?: unknown;
  /** For `store`: returns the key. */
  readonly key?: () => unknown;
}

export interface TraceHooks {
  /** Calls `fn` synchronously and returns its result. If the result is a promise, the step lasts until it settles. */
  trace<T>(step: TraceStep, fn: () => T): T;
  /** Returns the trace context for a message that is sent now, or undefined. It can be any term except a tuple. */
  currentContext(): unknown;
}

/** The hooks of this thread, or null if tracing is off. */
export let traceHooks: TraceHooks | null = null;

export function setTraceHooks(next: TraceHooks | null): void {
  traceHooks = next;
}

/**
 * Wraps the function of a process that performs one operation for its caller, so that it continues the caller's trace.
 * Other processes do not inherit a trace context.
 */
export function keepTraceContext<T>(fn: (self: Self) => T): (self: Self) => T {
  return traceHooks === null ? fn : keepContext(fn);
}

interface Sender {
  send(from: Pid, to: Destination, message: unknown, context?: unknown): void;
}

/** Like `Scheduler.send`, but traced. It is used for the application's own messages. */
export function sendTraced(scheduler: Sender, from: Pid, to: Destination, message: unknown): void {
  if (traceHooks === null) scheduler.send(from, to, message);
  else sendWithHooks(traceHooks, scheduler, from, to, message);
}

/**
 * Sends a message with tracing. This is a separate function because captured variables slow a function down even if it
 * creates no closure.
 */
function sendWithHooks(hooks: TraceHooks, scheduler: Sender, from: Pid, to: Destination, message: unknown): void {
  hooks.trace({ kind: 'send', of: to, what: message }, () => scheduler.send(from, to, message, hooks.currentContext()));
}
