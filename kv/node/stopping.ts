/** Whether a node is being stopped, for those who wait for something of it. */
import { onAbort, refuseNextTurn } from '../../runtime/internal.ts';
import type { LocalNode, QuorateError } from '../../runtime/index.ts';
import { nodeError } from './error-messages.ts';
import type { Log } from './log-messages.ts';

export class Stopping {
  readonly #controller: AbortController = new AbortController();
  readonly #node: LocalNode;
  #endsProgram = false;

  constructor(node: LocalNode) {
    this.#node = node;
  }

  /** `endsProgram`: a signal, or an application, told it to end. */
  begin(endsProgram: boolean): void {
    this.#endsProgram ||= endsProgram;
    this.#controller.abort();
  }

  /** The OS process exits while the node runs. A script that calls `process.exit` on its own is not reported. */
  reportExit(log: Log, isAfterSignal: boolean): void {
    if (this.#node.isStopping) return;
    if (this.#controller.signal.aborted && this.#node.nodes().length > 0) log({ code: 'handoff_interrupted' });
    else if (isAfterSignal) log({ code: 'shutdown_skipped' });
  }

  /** What is asked for, or `stopped` when the node is stopped before it is there. */
  async unless<T>(what: string, ask: () => Promise<T>): Promise<T> {
    const { signal } = this.#controller;
    const stopped = (): QuorateError => nodeError('node_stopped', { operation: what, node: this.#node.name });
    if (signal.aborted) return refuseNextTurn(this.#node.scheduler.env, stopped());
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
