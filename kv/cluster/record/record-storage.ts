/**
 * Where a boot record lives. The cluster's process depends on this interface only; files are in `record-file.ts`, and
 * tests, simulations and nodes that were told `dataDir: null` use memory.
 */
import { StateError } from '../../errors.ts';
import type { BootRecord } from './record.ts';

export interface RecordStorage {
  /** For messages: where it is. */
  readonly place: string;
  /** Where the values of buckets can be kept beside it; null: nowhere. */
  readonly folder: string | null;
  /** Of the lock in that folder: where it is missing, the folder is not the one with the values. */
  readonly lockName?: string | undefined;
  /** The record as last saved; null when there is none. */
  load(): Promise<BootRecord | null>;
  /**
   * Resolves when the record would survive a loss of power. Calls must not overlap. When it fails, or the signal says
   * that it took too long, the node has refused what it was for: then the former record should stay.
   */
  save(record: BootRecord, signal?: AbortSignal): Promise<void>;
  /** Lets another process have it. */
  release(): Promise<void>;
}

/**
 * Keeps the record as long as this object lives.
 *
 * ```ts
 * await startQuorate({ name, cookie, threads: 0, recordStorage: createMemoryStorage() });
 * ```
 */
export function createMemoryStorage(): RecordStorage {
  let kept: BootRecord | null = null;
  return {
    place: 'memory',
    folder: null,
    load: () => Promise.resolve(kept),
    save(record) {
      kept = record;
      return Promise.resolve();
    },
    release: () => Promise.resolve(),
  };
}

/** Throws `state_foreign`: two nodes with one record would vote twice. */
export function assertOwner({ place }: RecordStorage, record: BootRecord, name: string): void {
  if (record.name === name) return;
  const remedy =
    `if that is this node, start it as ${record.name} again: its seat and its values on disk go by that name; ` +
    'else give every node a data directory of its own';
  throw new StateError('state_foreign', `the state in ${place} is of node ${record.name}, this is ${name}: ${remedy}`);
}

/**
 * One piece of work after the other. A process that is killed while it saves leaves the writing under way: its
 * successor must not read what is about to be replaced, nor write into the same file.
 */
export function createTurns(): <T>(work: () => Promise<T>) => Promise<T> {
  let last: Promise<unknown> = Promise.resolve();
  return (work) => {
    const done = last.then(work);
    last = done.catch(() => undefined);
    return done;
  };
}

/** The same storage, whose calls do not overlap. */
export function inTurns(storage: RecordStorage, inTurn: ReturnType<typeof createTurns> = createTurns()): RecordStorage {
  const { place, folder, lockName } = storage;
  return {
    place,
    folder,
    lockName,
    load: () => inTurn(() => storage.load()),
    save: (record, signal) => inTurn(() => storage.save(record, signal)),
    release: () => inTurn(() => storage.release()),
  };
}
