/**
 * Runs code as typed into a REPL: top-level await, and declarations that last from one piece of code to the next. It is
 * the engine of Node's own REPL, whose terminal is replaced by a stream nobody types on.
 *
 * Code is run one piece after the other. An error of a piece that has returned, as from its timer, goes to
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
  /** The code is a beginning that more lines may complete. */
  | { readonly kind: 'incomplete' };

export interface EvaluatorOptions {
  readonly bindings: Readonly<Record<string, unknown>>;
  /** Calls the function where the code is to find itself, for example inside of a process. */
  readonly runInside: (fn: () => void) => void;
  readonly onStrayError: (error: unknown) => void;
}

export class Evaluator {
  readonly #server: REPLServer;
  readonly #options: EvaluatorOptions;
  /** The `#finish` of the piece that has begun what runs now. */
  readonly #origin: AsyncLocalStorage<unknown> = new AsyncLocalStorage();
  #finish: ((evaluation: Evaluation) => void) | null = null;

  constructor(options: EvaluatorOptions) {
    this.#options = options;
    const output = new PassThrough();
    // In the global context: an object from another one would not count as a plain object, and could not be sent.
    this.#server = start({ input: new PassThrough(), output, terminal: false, prompt: '', useGlobal: true });
    bindGlobals(this.#server, options.bindings);
    runTyped(this.#server, (fn) => options.runInside(() => this.#origin.run(this.#finish, fn)));
    // The engine hands some errors to its terminal instead of its caller; the last one is then in `lastError`.
    output.on('data', (chunk: Buffer) => {
      if (String(chunk).startsWith('Uncaught')) this.#onError(this.#server.lastError);
    });
  }

  /** Runs a piece of code; resolves when what it awaits has settled. Never rejects. */
  evaluate(code: string): Promise<Evaluation> {
    return new Promise((resolve) => {
      // its own: one that an error of its timer has ended goes on, and must not answer for the next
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
 * Makes the engine begin each piece of code inside of the process, and await what it gives: `put("a", 1)` shows the
 * result and not a promise. Ctrl-C leaves what is awaited; it goes on.
 */
export function runTyped(server: REPLServer, runInside: (fn: () => void) => void): void {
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
      const leave = (): void => end(new Error('interrupted; what was begun goes on'), undefined);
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

/** Makes names known to the code; it may declare them anew, as in any script. */
export function bindGlobals(server: REPLServer, bindings: Readonly<Record<string, unknown>>): void {
  for (const [name, value] of Object.entries(bindings)) {
    Object.defineProperty(server.context, name, { value, writable: true, configurable: true, enumerable: false });
  }
}
