/** Tracks the shutdown of a node, and rejects the calls that are waiting for the node when the shutdown begins. */
import { onAbort, refuseNextTurn } from '../../runtime/internal.ts';
import type { LocalNode, QuorateError } from '../../runtime/index.ts';
import { nodeError } from './error-messages.ts';
import type { Log } from './log-messages.ts';

export class Stopping {
  readonly #controller: AbortController = new AbortController();
  readonly #node: LocalNode;
  #endsProgram = false;
  #isHandedOff = false;

  constructor(node: LocalNode) {
    this.#node = node;
  }

  /**
   * Marks the node as stopping. `endsProgram` means that the OS process exits after the shutdown, because of a signal
   * or an `Application`.
   */
  begin(endsProgram: boolean): void {
    this.#endsProgram ||= endsProgram;
    this.#controller.abort();
  }

  /** The node only keeps locks that are in use, so an exit interrupts nothing. */
  onHandedOff(): void {
    this.#isHandedOff = true;
  }

  /**
   * Logs that the OS process is exiting while the node runs. A script that simply calls `process.exit` is not reported.
   */
  reportExit(log: Log, isAfterSignal: boolean): void {
    if (this.#node.isStopping || this.#isHandedOff) return;
    if (this.#controller.signal.aborted && this.#node.nodes().length > 0) log({ code: 'handoff_interrupted' });
    else if (isAfterSignal) log({ code: 'shutdown_skipped' });
  }

  /** Resolves to the result of `run`, or rejects with `stopped` if the shutdown begins first. */
  async unlessStopped<T>(operationName: string, run: () => Promise<T>): Promise<T> {
    const { signal } = this.#controller;
    const stopped = (): QuorateError => nodeError('node_stopped', { operation: operationName, node: this.#node.name });
    if (signal.aborted) return refuseNextTurn(this.#node.scheduler.env, stopped());
    let unlisten = (): void => undefined;
    const isStopped = new Promise<never>((_, reject) => (unlisten = onAbort(signal, () => reject(stopped()))));
    try {
      return await Promise.race([run(), isStopped]);
    } catch (error) {
      // The OS process is about to exit. A rejection could crash it before the shutdown has finished.
      if (this.#endsProgram) await new Promise(() => undefined);
      throw this.#node.isStopping ? stopped() : error;
    } finally {
      unlisten();
    }
  }
}
