/**
 * How far the logs are known to be synced, said beside them: by itself a log that has lost its end looks like one whose
 * last write was torn. The mark is the name of an empty file, `synced-7-1234` for 1234 batches of log-7, so that it
 * changes in one step and takes no room. Nobody waits for it: it may be behind, and is never ahead.
 */
import { hasCode, type Env, type Folder, type TimerHandle } from '../../../runtime/index.ts';

/** A log, and how many of its batches count. */
export interface LogEnd {
  readonly log: number;
  readonly batches: number;
}

export const NO_LOG: LogEnd = { log: 0, batches: 0 };

const BEHIND_MS = 100;
const NAME = /^synced-(\d+)-(\d+)$/;

/** What the files of a folder say. A loss of power may have left two of them, or none. */
export function marksOf(names: readonly string[]): LogEnd[] {
  return names.flatMap((name) => {
    const found = NAME.exec(name);
    return found === null ? [] : [{ log: Number(found[1]), batches: Number(found[2]) }];
  });
}

function nameOf({ log, batches }: LogEnd): string {
  return `synced-${log}-${batches}`;
}

function noneIfAway(error: unknown): readonly string[] {
  if (hasCode(error, 'state_unusable')) return [];
  throw error;
}

export class Mark {
  readonly #folder: Folder;
  readonly #env: Env;
  readonly #write: () => Promise<void>;
  readonly #onSeen: (names: readonly string[]) => void;
  #end: LogEnd = NO_LOG;
  /** What it was last moved to. */
  #name = '';
  #timer: TimerHandle | null = null;
  #moving: Promise<void> = Promise.resolve();

  /**
   * `write` puts into the log what only that of the node has so far: a copy of the folder is whole by itself. `onSeen`
   * hears what is in the folder, which is looked into for each move.
   */
  constructor(folder: Folder, env: Env, write: () => Promise<void>, onSeen: (names: readonly string[]) => void) {
    this.#onSeen = onSeen;
    this.#write = write;
    this.#folder = folder;
    this.#env = env;
  }

  /** Sees that there is one. Later it is only renamed, which brings back no folder that was removed. */
  async place(): Promise<void> {
    if (this.#end !== NO_LOG) return;
    if (marksOf(await this.#folder.list()).length === 0) await (await this.#folder.create(nameOf(NO_LOG))).close();
  }

  /** So much is synced. */
  advance(end: LogEnd): void {
    this.#end = end;
    this.#timer ??= this.#env.setTimer(BEHIND_MS, () => void this.flush(), true);
  }

  /** Never rejects: a mark that stays behind is still true. */
  flush(): Promise<void> {
    if (this.#timer === null) return this.#moving;
    this.#timer.cancel();
    this.#timer = null;
    return (this.#moving = this.#moving.then(() => this.#move()).catch(() => undefined));
  }

  async #move(): Promise<void> {
    const name = nameOf(this.#end);
    if (name === this.#name) return;
    await this.#write();
    const names = await this.#folder.list().catch(noneIfAway);
    this.#onSeen(names);
    for (const former of marksOf(names).map(nameOf)) if (former !== name) await this.#folder.rename(former, name);
    this.#name = name;
  }
}
