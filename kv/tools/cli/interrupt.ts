/**
 * Ctrl-C for typed code that awaits. JavaScript cannot end it from outside: so what it has asked of the package is not
 * answered any more, and a loop stays where it is.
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

/** Functions, also those in objects such as `kv`. Classes stay as they are. */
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
