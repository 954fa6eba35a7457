/**
 * Ctrl-C for asynchronous code in the REPL. JavaScript cannot cancel such code. Instead, the library calls of an
 * interrupted line never settle, so a loop stops at its next `await` of such a call.
 */
import { AsyncLocalStorage } from 'node:async_hooks';
import type { REPLEval, REPLServer } from 'node:repl';
import { isPlain } from '../../../runtime/internal.ts';

type Bindings = Readonly<Record<string, unknown>>;

const lines = new AsyncLocalStorage<{ isInterrupted: boolean }>();

export function noteInterrupts(server: REPLServer): void {
  const evaluate = server.eval;
  let running: { isInterrupted: boolean } | null = null;
  server.prependListener('SIGINT', () => running && (running.isInterrupted = true));
  const noted: REPLEval = (code, context, file, show) =>
    lines.run((running = { isInterrupted: false }), () =>
      evaluate.call(server, code, context, file, (error, value: unknown) => {
        running = null;
        show(error, value);
      }),
    );
  Object.defineProperty(server, 'eval', { value: noted });
}

/** Wraps the functions among the bindings, including those in plain objects such as `kv`. Classes are not wrapped. */
export function interruptible(bindings: Bindings): Bindings {
  const entries = Object.entries(bindings).map(([name, value]): [string, unknown] => {
    if (typeof value === 'function' && /^[a-z]/.test(name)) return [name, new Proxy(value, { apply })];
    return [
      name,
      typeof value === 'object' && value !== null && isPlain(value) ? interruptible(value as Bindings) : value,
    ];
  });
  return Object.fromEntries(entries);
}

function apply(fn: (...args: unknown[]) => unknown, self: unknown, args: unknown[]): unknown {
  const line = lines.getStore();
  const result = fn.apply(self, args);
  if (!(result instanceof Promise)) return result;
  return result.finally(() => line?.isInterrupted === true && new Promise(() => undefined));
}
