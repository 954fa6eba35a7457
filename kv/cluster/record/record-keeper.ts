/** Saves the boot record of a node that goes on when that fails or hangs: it is tried again, less and less often. */
import type { Env } from '../../../runtime/env.ts';
import { endsInTime, HANGS, TRIED_AGAIN } from './hang.ts';
import type { BootRecord } from './record.ts';
import type { RecordStorage } from './record-storage.ts';

const AGAIN_MS = 500;
const AGAIN_MAX_MS = 8000;

export class RecordKeeper {
  /** What the storage holds. */
  saved: BootRecord;
  readonly #storage: RecordStorage;
  readonly #env: Env;
  #failures = 0;
  #dueAt = 0;
  #isSaving = false;

  constructor(storage: RecordStorage, saved: BootRecord, env: Env) {
    this.#storage = storage;
    this.saved = saved;
    this.#env = env;
  }

  /** After a failure: may it be tried again? */
  isDue(): boolean {
    return !this.#isSaving && this.#env.now() >= this.#dueAt;
  }

  /** Null when it is durable; else why not, in words. */
  async save(record: BootRecord): Promise<string | null> {
    const isNew = record !== this.saved;
    try {
      await this.#saveInTime(record);
    } catch (error) {
      this.#dueAt = this.#env.now() + Math.min(AGAIN_MAX_MS, AGAIN_MS * 2 ** this.#failures);
      this.#failures += 1;
      return `${(error as Error).message}; ${TRIED_AGAIN}, and until then this node keeps its values, but gives no votes on who is a member`;
    }
    this.saved = record;
    // an old record may fit where a new one does not: that is no reason to be quick again
    if (isNew) this.#failures = 0;
    return null;
  }

  /** One that is given up may still be written, as may one that fails: the storage holds this record or the former. */
  async #saveInTime(record: BootRecord): Promise<void> {
    const saving = this.#storage.save(record).finally(() => (this.#isSaving = false));
    this.#isSaving = true;
    if (await endsInTime(saving, this.#env)) return saving;
    const why = `cannot save the boot record in ${this.#storage.place} (${HANGS})`;
    throw new Error(`${why}: see to that disk`);
  }
}
