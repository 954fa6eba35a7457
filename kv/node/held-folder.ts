/**
 * The data directory is had by the thread that started the node, until all of the node has ended: buckets on any thread
 * write there, also while the system thread is replaced, and after the store's own tree has stopped.
 */
import { realEnv, type LocalNode } from '../../runtime/index.ts';
import { allClosed } from '../bucket/disk/tenure.ts';
import type { FolderLock } from '../cluster/record/folder-lock.ts';
import { endsInTime } from '../cluster/record/hang.ts';
import { assertOurs, takeDataDirectory } from '../cluster/record/record-file.ts';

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

  /** The name of its lock. Rejects as `takeDataDirectory` does, and later while the folder is gone. */
  async take(): Promise<string> {
    this.#lock ??= await takeDataDirectory(this.#place);
    await assertOurs(this.#place, this.#lock.name, 'read the boot record');
    return this.#lock.name;
  }

  async #release(): Promise<void> {
    await allClosed(this.#node.scheduler);
    await this.#lock?.release();
  }
}
