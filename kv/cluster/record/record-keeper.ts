/** Saves the boot record of a node that goes on when that fails or hangs: it is tried again, less and less often. */
import type { Env } from '../../../runtime/index.ts';
import { list } from '../list-names.ts';
import { endsInTime, HANGS, TRIED_AGAIN } from './hang.ts';
import { keptBoot, type BootRecord } from './record.ts';
import type { RecordStorage } from './record-storage.ts';

const AGAIN_MS = 500;
const AGAIN_MAX_MS = 8000;
/** A settled cluster saves nothing, and would learn of full disks in the middle of the next deploy. */
const PROBE_MS = 60_000;
/** So many saves in a row that take so long are worth a line. */
const SLOW_SAVES = 3;
const SLOW_MS = 500;

export class RecordKeeper {
  /** What the storage holds. */
  saved: BootRecord;
  /** Also by a save that was given up, and hangs on. */
  isSaving = false;
  /** Buckets on disk that a failed save gave up: until one succeeds, the next start may find them given up. */
  readonly inDoubt: Set<string> = new Set();
  readonly #storage: RecordStorage;
  readonly #env: Env;
  readonly #say: (text: string) => void;
  #slowSaves = 0;
  #failures = 0;
  #dueAt: number;
  #probing: Promise<void> | null = null;
  /** Why a probe has failed, until somebody is told. */
  #found: string | null = null;

  constructor(storage: RecordStorage, saved: BootRecord, env: Env, say: (text: string) => void) {
    this.#say = say;
    this.#storage = storage;
    this.saved = saved;
    this.#env = env;
    this.#dueAt = env.now() + PROBE_MS;
  }

  /** Is it time to try whether it can be saved? */
  isDue(): boolean {
    return !this.isSaving && this.#env.now() >= this.#dueAt;
  }

  /** Saves the same again when that is due, and nobody waits for it. Why the last such save has failed, if it has. */
  probe(): string | null {
    if (this.#probing !== null || this.#found !== null || !this.isDue()) return this.#takeFound();
    this.#probing = this.#save(this.saved).then((why) => {
      this.#found = why;
      this.#probing = null;
    });
    return null;
  }

  /** Null when it is durable; else why not, in words. */
  async save(record: BootRecord): Promise<string | null> {
    // never beside a probe, which would bring the former record back
    if (this.#probing !== null) await this.#probing;
    return this.#takeFound() ?? this.#save(record);
  }

  #takeFound(): string | null {
    const found = this.#found;
    this.#found = null;
    return found;
  }

  async #save(record: BootRecord): Promise<string | null> {
    const isNew = record !== this.saved;
    const beganMs = this.#env.now();
    try {
      await this.#saveInTime(record);
    } catch (error) {
      this.#dueAt = this.#env.now() + Math.min(AGAIN_MAX_MS, AGAIN_MS * 2 ** this.#failures);
      this.#failures += 1;
      for (const [bucket, boot] of Object.entries(this.saved.kept ?? {}))
        if (keptBoot(record, bucket) !== boot) this.inDoubt.add(bucket);
      const cost =
        this.inDoubt.size === 0
          ? 'that costs no value'
          : `if it ends before, what it has of bucket ${list([...this.inDoubt])} may count as given up`;
      return `${(error as Error).message}; ${TRIED_AGAIN}, and until then this node gives no votes on who is a member; ${cost}`;
    }
    this.saved = record;
    this.inDoubt.clear();
    this.#dueAt = this.#env.now() + PROBE_MS;
    this.#noteTime(this.#env.now() - beganMs);
    // an old record may fit where a new one does not: that is no reason to be quick again
    if (isNew) this.#failures = 0;
    return null;
  }

  #noteTime(tookMs: number): void {
    this.#slowSaves = tookMs < SLOW_MS ? 0 : this.#slowSaves + 1;
    if (this.#slowSaves !== SLOW_SAVES) return;
    const took = `saving the boot record in ${this.#storage.place} takes ${Math.round(tookMs)} ms`;
    this.#say(`${took}: starts and changes of members wait for that many times; see to that disk`);
  }

  /** One that is given up may still be written, as may one that fails: the storage holds this record or the former. */
  async #saveInTime(record: BootRecord): Promise<void> {
    const patience = new AbortController();
    const saving = this.#storage.save(record, patience.signal).finally(() => (this.isSaving = false));
    this.isSaving = true;
    if (await endsInTime(saving, this.#env)) return saving;
    patience.abort();
    const why = `cannot save the boot record in ${this.#storage.place} (${HANGS})`;
    throw new Error(`${why}: see to that disk`);
  }
}
