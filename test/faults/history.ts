/**
 * The operations of the clients, as one file of JSON lines per OS process. A call is written synchronously before its
 * operation begins, so the history is complete even if the process is killed. Times are nanoseconds on the machine's
 * monotonic clock, which all processes share.
 */
import { closeSync, openSync, readFileSync, writeSync } from 'node:fs';

/** What an operation does. A written value is the ID of its operation, so all values are unique. */
export type Action =
  /** Writes a write-once key. The first value wins. */
  | { readonly kind: 'put' }
  /** Writes an ephemeral write-once key, which may be removed at any later time. */
  | { readonly kind: 'putBound' }
  | { readonly kind: 'get' }
  /** Reads a compare-and-set register. */
  | { readonly kind: 'casRead' }
  | { readonly kind: 'casWrite'; readonly ver: number }
  /** Appends the operation's ID to a list. */
  | { readonly kind: 'append' }
  | { readonly kind: 'readList' }
  /** Changes a `kv` key. `replace` is a `kv.update`, whose result is the previous value. */
  | { readonly kind: 'set' | 'replace' | 'delete' }
  | { readonly kind: 'compareAndSet'; readonly expected: string | null }
  /** The holder of a lock confirms that it has the lock, at the start or at the end of its function. */
  | { readonly kind: 'enter' | 'leave'; readonly token: number };

export type Result =
  /** The result of `put`, `putBound` and `get`: the stored ID, or null if the key does not exist. */
  | { readonly value: string | null }
  /** The state of a compare-and-set register. `written` is true if this operation wrote it. */
  | { readonly ver: number; readonly value: string | null; readonly written: boolean }
  | { readonly list: readonly string[] }
  /** The result of `delete` and `compareAndSet`. It is always true for `set`, `enter` and `leave`. */
  | { readonly applied: boolean };

export interface Operation {
  readonly id: string;
  readonly key: string;
  readonly action: Action;
  readonly calledAt: number;
  /** Infinity if there was no answer, in which case the operation may or may not have taken effect. */
  readonly answeredAt: number;
  readonly result: Result | null;
}

/** How an operation ended: with a result, or with an error and the outcome that the error reported. */
export type Completion =
  { readonly result: Result } | { readonly failed: 'unknown' | 'not-applied' | 'applied'; readonly code: string };

type Line =
  | { readonly call: string; readonly at: number; readonly key: string; readonly action: Action }
  | { readonly end: string; readonly at: number; readonly ending: Completion };

export function now(): number {
  return Number(process.hrtime.bigint());
}

export class HistoryWriter {
  readonly #file: number;

  constructor(path: string) {
    this.#file = openSync(path, 'a');
  }

  call(id: string, key: string, action: Action): void {
    this.#write({ call: id, at: now(), key, action });
  }

  end(id: string, ending: Completion): void {
    this.#write({ end: id, at: now(), ending });
  }

  close(): void {
    closeSync(this.#file);
  }

  #write(line: Line): void {
    writeSync(this.#file, `${JSON.stringify(line)}\n`);
  }
}

export interface History {
  /** The operations that took effect or may have. The others are omitted, so the checker rejects their values. */
  readonly operations: readonly Operation[];
  readonly counts: { readonly answered: number; readonly unknown: number; readonly refused: number };
  /** The number of failed operations for each error code. */
  readonly failures: Readonly<Record<string, number>>;
}

export function readHistory(paths: readonly string[]): History {
  const counts = { answered: 0, unknown: 0, refused: 0 };
  const failures: Record<string, number> = {};
  const operations: Operation[] = [];
  for (const path of paths) {
    const { calls, ends } = readLines(path);
    for (const [id, { at, key, action }] of calls) {
      const end = ends.get(id);
      const base = { id, key, action, calledAt: at };
      if (end !== undefined && 'failed' in end.ending) failures[end.ending.code] = (failures[end.ending.code] ?? 0) + 1;
      if (end !== undefined && 'result' in end.ending) {
        counts.answered += 1;
        operations.push({ ...base, answeredAt: end.at, result: end.ending.result });
      } else if (end !== undefined && 'failed' in end.ending && end.ending.failed === 'not-applied')
        counts.refused += 1;
      else if (end !== undefined && 'failed' in end.ending && end.ending.failed === 'applied') {
        counts.answered += 1;
        operations.push({ ...base, answeredAt: end.at, result: null });
      } else {
        counts.unknown += 1;
        if (!isRead(action)) operations.push({ ...base, answeredAt: Infinity, result: null });
      }
    }
  }
  return { operations, counts, failures };
}

export function isRead({ kind }: Action): boolean {
  return kind === 'get' || kind === 'casRead' || kind === 'readList';
}

interface Lines {
  readonly calls: ReadonlyMap<string, Extract<Line, { call: string }>>;
  readonly ends: ReadonlyMap<string, Extract<Line, { end: string }>>;
}

function readLines(path: string): Lines {
  const calls = new Map<string, Extract<Line, { call: string }>>();
  const ends = new Map<string, Extract<Line, { end: string }>>();
  for (const text of readFileSync(path, 'utf8').split('\n')) {
    if (text === '') continue;
    const line = JSON.parse(text) as Line;
    if ('call' in line) calls.set(line.call, line);
    else ends.set(line.end, line);
  }
  return { calls, ends };
}
