/** Whether a node is being stopped, for those who wait for something of it. */
import { QuorateError } from '../../runtime/errors.ts';
import type { LocalNode } from '../../runtime/index.ts';
import { onAbort } from '../../runtime/on-abort.ts';

export class Stopping {
  readonly #controller: AbortController = new AbortController();
  readonly #node: LocalNode;
  #endsProgram = false;

  constructor(node: LocalNode) {
    this.#node = node;
  }

  /** `endsProgram`: a signal told it to end. */
  begin(endsProgram: boolean): void {
    this.#endsProgram ||= endsProgram;
    this.#controller.abort();
  }

  /** What is asked for, or `stopped` when the node is stopped before it is there. */
  async unless<T>(what: string, ask: () => Promise<T>): Promise<T> {
    const { signal } = this.#controller;
    const stopped = (): QuorateError => new QuorateError('stopped', `${what}: ${this.#node.name} was stopped`);
    if (signal.aborted) throw stopped();
    let unlisten = (): void => undefined;
    const isStopped = new Promise<never>((_, reject) => (unlisten = onAbort(signal, () => reject(stopped()))));
    try {
      return await Promise.race([ask(), isStopped]);
    } catch (error) {
      // a program that was told to end is not to end with this error instead
      if (this.#endsProgram) await new Promise(() => undefined);
      throw this.#node.isStopping ? stopped() : error;
    } finally {
      unlisten();
    }
  }
}
