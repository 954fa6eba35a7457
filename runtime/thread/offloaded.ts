/** Work that other threads have offloaded through the one that started the node. */
import { createNoThreadsError, type OffloadWork } from '../process/outside.ts';
import { refThread, type Ref } from '../term/ref.ts';
import type { ThreadHost } from './host.ts';
import { failedAnswer, type OffloadAnswer } from './offload-answer.ts';

export class Offloaded {
  readonly #running = new Map<string, { readonly thread: number; readonly controller: AbortController }>();

  async run(host: ThreadHost | undefined, id: Ref, work: OffloadWork): Promise<OffloadAnswer> {
    if (host === undefined) return failedAnswer(createNoThreadsError('offload'));
    const controller = new AbortController();
    this.#running.set(id.key, { thread: refThread(id), controller });
    const answer = await host.offload(work, controller.signal).catch(failedAnswer);
    this.#running.delete(id.key);
    return answer;
  }

  abort(id: Ref): void {
    this.#running.get(id.key)?.controller.abort();
  }

  onThreadLost(lost: number): void {
    for (const { thread, controller } of this.#running.values()) if (thread === lost) controller.abort();
  }
}
