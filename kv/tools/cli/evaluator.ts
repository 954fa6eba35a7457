/**
 * Evaluates code without a terminal, with the semantics of a REPL: top-level await works, and declarations persist. It
 * uses the engine of Node's REPL, connected to dummy streams.
 *
 * Snippets run one at a time. An error from a snippet that has already returned, for example from its timer, goes to
 * `onStrayError`.
 */
import { AsyncLocalStorage } from 'node:async_hooks';
import { PassThrough } from 'node:stream';
import { Recoverable, start } from 'node:repl';
import { isThenable } from '../../../runtime/internal.ts';
import type { REPLEval, REPLServer } from 'node:repl';

export type Evaluation =
  | { readonly kind: 'value'; readonly value: unknown }
  | { readonly kind: 'error'; readonly error: unknown }
  /** The code is an unfinished statement, which further lines may complete. */
  | { readonly kind: 'incomplete' };

export interface EvaluatorOptions {
  readonly bindings: Readonly<Record<string, unknown>>;
  /** Calls `fn` in the context in which the code should run, such as the shell process. */
  readonly runInside: (fn: () => void) => void;
  readonly onStrayError: (error: unknown) => void;
}

export class Evaluator {
  readonly #server: REPLServer;
  readonly #options: EvaluatorOptions;
  /** The `#finish` callback of the snippet that started the currently running code. */
  readonly #origin: AsyncLocalStorage<unknown> = new AsyncLocalStorage();
  #finish: ((evaluation: Evaluation) => void) | null = null;

  constructor(options: EvaluatorOptions) {
    this.#options = options;
    const output = new PassThrough();
    // The code runs in the global context, because objects from another context are not plain objects and cannot be
    // sent.
    this.#server = start({ input: new PassThrough(), output, terminal: false, prompt: '', useGlobal: true });
    bindGlobals(this.#server, options.bindings);
    awaitResults(this.#server, (fn) => options.runInside(() => this.#origin.run(this.#finish, fn)));
    // The engine prints some errors instead of passing them to the callback. It then stores the error in `lastError`.
    output.on('data', (chunk: Buffer) => {
      if (String(chunk).startsWith('Uncaught')) this.#onError(this.#server.lastError);
    });
  }

  /** Runs a snippet, and resolves when its result has settled. Never rejects. */
  evaluate(code: string): Promise<Evaluation> {
    return new Promise((resolve) => {
      // Each snippet has its own callback. A snippet that an error in its timer has failed keeps running, and its late
      // result must not be taken for that of the next snippet.
      const finish = (evaluation: Evaluation): void => {
        if (this.#finish === finish) this.#finish = null;
        resolve(evaluation);
      };
      this.#finish = finish;
      this.#server.eval(`${code}\n`, this.#server.context, 'repl', (error, value: unknown) => {
        if (error instanceof Recoverable) finish({ kind: 'incomplete' });
        else finish(error === null ? { kind: 'value', value } : { kind: 'error', error });
      });
    });
  }

  close(): void {
    this.#server.close();
  }

  #onError(error: unknown): void {
    const origin = this.#origin.getStore() ?? this.#finish;
    if (this.#finish !== null && origin === this.#finish) this.#finish({ kind: 'error', error });
    else this.#options.onStrayError(error);
  }
}

/**
 * Makes the REPL run each snippet through `runInside` and await its result, so that `put("a", 1)` prints a result
 * instead of a promise. Ctrl-C stops the wait, but not the operation.
 */
export function awaitResults(server: REPLServer, runInside: (fn: () => void) => void): void {
  const evaluate = server.eval;
  const typed: REPLEval = (code, context, file, show) => {
    const settle = (error: Error | null, value?: unknown): void => {
      if (error !== null || !isThenable(value)) return show(error, value);
      let isShown = false;
      const end = (thrown: Error | null, result: unknown): void => {
        server.off('SIGINT', leave);
        if (!isShown) show(thrown, result);
        isShown = true;
      };
      const leave = (): void =>
        end(new Error('Interrupted. Operations that have started continue in the background.'), undefined);
      server.on('SIGINT', leave);
      value.then(
        (result: unknown) => end(null, result),
        (thrown: Error | null) => end(thrown ?? new Error(`rejected with ${thrown}`), undefined),
      );
    };
    runInside(() => evaluate.call(server, code, context, file, settle));
  };
  Object.defineProperty(server, 'eval', { value: typed });
}

/** Defines global names for the evaluated code, which may redeclare them. */
export function bindGlobals(server: REPLServer, bindings: Readonly<Record<string, unknown>>): void {
  for (const [name, value] of Object.entries(bindings)) {
    Object.defineProperty(server.context, name, { value, writable: true, configurable: true, enumerable: false });
  }
}
