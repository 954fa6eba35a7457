/**
 * The state folder is had by the thread that started the node, until all of the node has ended: buckets on any thread
 * write there, also while the system thread is replaced, and after the store's own tree has stopped.
 */
import { realEnv } from '../../runtime/env.ts';
import type { LocalNode } from '../../runtime/index.ts';
import { allClosed } from '../bucket/disk/closing.ts';
import type { FolderLock } from '../cluster/record/folder-lock.ts';
import { endsInTime } from '../cluster/record/hang.ts';
import { takeStateFolder } from '../cluster/record/record-file.ts';

export class HeldFolder {
  readonly #node: LocalNode;
  readonly #place: string;
  #lock: FolderLock | null = null;

  constructor(node: LocalNode, place: string) {
    this.#node = node;
    this.#place = place;
    // a disk that hangs keeps the folder, and not the program
    node.afterStop(() => endsInTime(this.#release(), realEnv, 1));
  }

  /** The name of its lock. One that another folder has replaced is taken anew. Rejects as `takeStateFolder` does. */
  async take(): Promise<string> {
    if (this.#lock !== null && (await this.#lock.isThere())) return this.#lock.name;
    await this.#lock?.release();
    const lock = await takeStateFolder(this.#place);
    this.#lock = lock;
    if (this.#node.isStopping) await this.#release();
    return lock.name;
  }

  async #release(): Promise<void> {
    await allClosed(this.#node.scheduler);
    await this.#lock?.release();
  }
}
