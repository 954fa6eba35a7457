/**
 * The process in which the user's code runs, so that `self()`, `receive()` and links work in the REPL. If it exits, for
 * example because a linked process crashed, a new process replaces it, as in Erlang's shell.
 */
import { AsyncResource } from 'node:async_hooks';
import type { LocalNode, Self } from '../../../runtime/index.ts';
import { hasCode } from '../../../runtime/index.ts';

export class ShellProcess {
  readonly #node: LocalNode;
  readonly #onEnd: (reason: string) => void;
  #enter: ((fn: () => void) => void) | null = null;
  #stopped = false;

  constructor(node: LocalNode, onEnd: (reason: string) => void) {
    this.#node = node;
    this.#onEnd = onEnd;
  }

  /** Resolves when the process can run code. */
  start(): Promise<void> {
    return new Promise((resolve, reject) => {
      const live = (_self: Self): Promise<never> => {
        this.#enter = AsyncResource.bind((fn: () => void) => fn());
        resolve();
        return new Promise(() => {});
      };
      this.#node.run(live).catch((error: Error) => {
        reject(error);
        if (!this.#stopped && hasCode(error, 'exited')) this.#restart(error.message);
      });
    });
  }

  /** Calls `fn` in the process. */
  runInside(fn: () => void): void {
    if (this.#enter === null) throw new Error('the shell process has not started');
    this.#enter(fn);
  }

  /** Disables restarts. Call this before the node stops. */
  stop(): void {
    this.#stopped = true;
  }

  #restart(reason: string): void {
    this.#onEnd(reason);
    // The start fails only if the node is stopping, and then the shell is no longer needed.
    this.start().catch(() => {});
  }
}
