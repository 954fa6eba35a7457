/** Continues a trace from the caller or sender into the method. */
import { traceHooks } from '../../runtime/internal.ts';

/** Runs `start` in a span if a trace is active. Its argument is the context that the request must carry. */
export function traceRequest<T>(kind: 'call' | 'send', type: string, method: string, start: (trace: unknown) => T): T {
  const hooks = traceHooks;
  if (hooks === null) return start(undefined);
  return hooks.trace({ kind, of: `${type}.${method}`, what: undefined }, () => start(hooks.currentContext()));
}

export function traceMethod<T>(type: string, method: string, isMessage: boolean, trace: unknown, run: () => T): T {
  if (traceHooks === null || trace === undefined) return run();
  return traceHooks.trace(
    { kind: isMessage ? 'handle' : 'serve', of: `${type}.${method}`, what: undefined, context: trace },
    run,
  );
}
