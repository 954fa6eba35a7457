/**
 * `Versions`: a numbered sequence of immutable values per key.
 *
 * Each version is the write-once key `tuple(atom('$version'), key, ver)`. The register `tuple(atom('$versions'), key)`,
 * called the head, tracks the latest version. Key listings hide both.
 *
 * Invariant: a version is announced in the head before it is written, so no written version is higher than the highest
 * announced one. A writer that fails in between leaves a hole, which `latest` skips.
 */
import { copyTerm, describeValue, nameAtom, currentEnv, runningScheduler } from '../../runtime/internal.ts';
import { isTagged, tuple, type Atom } from '../../runtime/index.ts';
import { CASPaxos, missedTurnError } from './cas-paxos.ts';
import { StoreError } from '../errors.ts';
import { unwrapChecked, decodeValue, encodeKey, encodeValue } from '../key.ts';
import { registerOptions, TIMEOUT_MS_DEFAULT, type RegisterOptions } from '../bucket/operations/kv-options.ts';
import { liveCell } from '../bucket/operations/lifetime.ts';
import type { Key } from '../paxos/messages.ts';
import { plainStyle } from '../bucket/operations/results.ts';
import { runRequest } from '../bucket/operations/run-request.ts';
import { currentScheduler, refuseNoNode } from '../calls/scheduler.ts';
import { isCount, listOf, object, optional, type Shape } from '../servers/shape.ts';
import { ThreadCache } from './thread-cache.ts';
import { KeyTurn } from '../calls/key-queue.ts';

/** A version of a key. */
export interface Version<T = unknown> {
  /** The version number. */
  readonly ver: number;
  readonly value: T;
}

/**
 * The head of a key. `done` is the highest version known to be written. `open` lists the announced versions above it in
 * ascending order.
 */
interface Head {
  readonly done: number;
  readonly open: readonly number[];
  /** A random id, chosen with the first version. It invalidates cached versions after a bucket has lost its data. */
  readonly life?: number;
}

interface Written {
  readonly ver: number;
  readonly life: Head['life'];
}

const VERSION: Atom = nameAtom('$version');
export const VERSIONS: Atom = nameAtom('$versions');
/** A number below every version. */
const NONE = -1;
/**
 * If more versions than this are open, a writer records its own version as written at once. Otherwise that is left to
 * its thread's next announcement.
 */
const OPEN_MAX = 8;
const EMPTY_HEAD: Head = { done: NONE, open: [] };
const isHead: Shape = object({
  done: (done) => done === NONE || isCount(done),
  open: listOf(isCount),
  life: optional(isCount),
});
const VERSIONS_EXHAUSTED = 'Versions.append: the key has reached the highest possible version number';

/** The highest version of a key that this thread knows to be written. */
const known: ThreadCache<Written> = new ThreadCache(1000);

/**
 * Sets version `ver` of a key, unless that version is already set. Resolves to the value that was chosen for the
 * version, which is another caller's value if that caller was first.
 *
 * ```ts
 * await Versions.set('config', 3, { color: 'red' });
 * ```
 *
 * `ver` must be a non-negative integer, and `value` must not be null or undefined (`invalid_value`). After a rejection
 * with `no_quorum` or `timeout`, the version was not set. After `unknown`, it may still be set.
 */
async function set<T>(key: unknown, ver: number, value: T, options: RegisterOptions = {}): Promise<T> {
  const versions = versionsOf('Versions.set', key, ver, options);
  const encoded = encodedOf('Versions.set', value);
  const head = await versions.announce(ver);
  const chosen = (await versions.put(ver, encoded)).value as T;
  await versions.written(ver, head);
  return chosen;
}

/** @throws `invalid_value` */
function encodedOf(operation: string, value: unknown): string {
  if (value !== null && value !== undefined) return unwrapChecked(operation, encodeValue(value));
  const text = `${operation}: the value must not be ${String(value)}, which stands for a version that is not set`;
  throw new StoreError('invalid_value', 'not-applied', text, { details: { path: 'value' } });
}

/**
 * Returns the value of version `ver` of a key, or null if that version is not set. Failures are the same as for
 * `kv.get`.
 *
 * ```ts
 * const first = await Versions.get('log', 1);
 * ```
 */
async function get<T = unknown>(key: unknown, ver: number, options: RegisterOptions = {}): Promise<T | null> {
  return (await versionsOf('Versions.get', key, ver, options).read<T>(ver))?.value ?? null;
}

/**
 * Stores a value as the next version of a key, starting at 1, and resolves to `{ ver, value }`. Concurrent calls get
 * different versions, even if their values are equal.
 *
 * ```ts
 * const { ver } = await Versions.append('log', 'started'); // 1
 * ```
 *
 * Failures are the same as for `set`. A failed call may leave a hole in the numbering, for which `get` returns null.
 */
async function append<T>(key: unknown, value: T, options: RegisterOptions = {}): Promise<Version<T>> {
  const versions = versionsOf('Versions.append', key, 0, options);
  const encoded = encodedOf('Versions.append', value);
  for (;;) {
    const head = await versions.announce(null);
    const ver = topOf(head);
    const { isOwn } = await versions.put(ver, encoded);
    await versions.written(ver, head);
    if (isOwn) return { ver, value };
  }
}

/**
 * Returns the highest version that is set as `{ ver, value }`, or null if the key has no version. The result is at
 * least as high as every version that was set, or returned by `latest`, before the call. Failures are the same as for
 * `kv.get`.
 *
 * ```ts
 * const newest = await Versions.latest('log'); // { ver: 7, value: ... }
 * ```
 */
async function latest<T = unknown>(key: unknown, options: RegisterOptions = {}): Promise<Version<T> | null> {
  const versions = versionsOf('Versions.latest', key, 0, options);
  const head = await versions.head();
  return head === null ? null : versions.highest<T>(head);
}

/** Whether the key is one of the internal keys of `Versions`. */
export function isVersionsKey(key: unknown): boolean {
  return isTagged(key, VERSION, 3) || isTagged(key, VERSIONS, 2);
}

/**
 * Stores a numbered sequence of values per key. Each version is its own Paxos instance, so a version that is set never
 * changes. Versions cannot be deleted. The model follows openacid/paxoskv.
 */
export const Versions: {
  readonly set: typeof set;
  readonly get: typeof get;
  readonly append: typeof append;
  readonly latest: typeof latest;
} = { set, get, append, latest };

/** The value that was chosen for a version. `isOwn` is true if this call's put created it. */
interface Put {
  readonly value: unknown;
  readonly isOwn: boolean;
}

const asPut = plainStyle((outcome): Put => ({
  value: outcome.kind === 'ok' ? decodeValue(outcome.cell?.value) : null,
  isOwn: outcome.result === true,
}));

/** Accesses the versions of one key, within the deadline of one operation. */
class KeyVersions {
  readonly #key: unknown;
  readonly #encoded: string;
  readonly #bucket: string;
  readonly #options: RegisterOptions;
  readonly #deadline: number;

  constructor(key: unknown, encoded: string, bucket: string, timeoutMs: number, options: RegisterOptions) {
    this.#key = key;
    this.#encoded = encoded;
    this.#bucket = bucket;
    this.#options = options;
    this.#deadline = currentEnv().now() + timeoutMs;
  }

  get #leftMs(): number {
    return Math.max(0, this.#deadline - currentEnv().now());
  }

  get known(): Written | undefined {
    return known.get(currentScheduler(), this.#bucket, this.#encoded);
  }

  /**
   * Announces in the head that version `ver` is about to be written, or the next version if `ver` is null. The same
   * change records the highest version that this thread knows to be written.
   *
   * A thread's announcements take turns. A bucket on the same thread may answer synchronously, so a whole burst would
   * otherwise be announced before any version is written, and each announcement would copy a growing list. The turn
   * passes on when this announcement finishes, or in the next turn of the event loop.
   */
  async announce(ver: number | null): Promise<Head> {
    const at = runningScheduler() ?? (await refuseNoNode());
    const turn = new KeyTurn(at, this.#bucket, this.#keyOf(NONE));
    if (!turn.take() && !(await turn.wait(this.#leftMs, this.#options.signal)))
      throw missedTurnError(this.#bucket, this.#options);
    at.env.yieldTurn(() => turn.pass());
    const first = { ...EMPTY_HEAD, life: Math.floor(at.env.random() * 2 ** 48) };
    return this.#changeHead((head) => announced(withDone(head ?? first, this.known), ver)).finally(() => turn.pass());
  }

  /**
   * Caches that a version is written, and updates the head if too many versions are open. It never rejects, because a
   * caller that saw a `not-applied` error would write the value a second time.
   */
  async written(ver: number, head: Head): Promise<void> {
    if (runningScheduler() === null) return;
    const last = this.known;
    if (last === undefined || last.life !== head.life || ver > last.ver || last.ver > topOf(head))
      known.set(currentScheduler(), this.#bucket, this.#encoded, { ver, life: head.life });
    if (head.open.length <= OPEN_MAX) return;
    await this.#changeHead((present) => withDone(present ?? EMPTY_HEAD, this.known), {
      ...this.#options,
      noQuorum: 'fail',
      timeoutMs: Math.min(TIMEOUT_MS_DEFAULT, this.#leftMs),
    }).catch(() => null);
  }

  put(ver: number, value: string): Promise<Put> {
    const request = { kind: 'claim', key: this.#keyOf(ver), value, lifetime: null, timeoutMs: this.#leftMs } as const;
    return runRequest(this.#bucket, request, this.#options, asPut);
  }

  async read<T>(ver: number): Promise<Version<T> | null> {
    const value = await this.#read<T>(this.#keyOf(ver));
    return value === null ? null : { ver, value: value.value };
  }

  async head(): Promise<Head | null> {
    return this.#asHead((await this.#read(this.#headKey))?.value ?? null);
  }

  /** Validates the head, because any user of the bucket can write to its key. */
  #asHead(found: unknown): Head | null {
    if (found === null || isHead(found)) return found as Head | null;
    const text = `Versions: the internal key ${describeValue(tuple(VERSIONS, this.#key))}, which tracks the latest version, was overwritten with another value`;
    throw new StoreError('invalid_value', 'not-applied', text);
  }

  /** Returns the highest announced version that is written. */
  async highest<T>(head: Head): Promise<Version<T> | null> {
    for (const ver of [head.done, ...head.open].reverse()) {
      const found = ver === NONE ? null : await this.read<T>(ver);
      if (found !== null) return found;
    }
    return null;
  }

  get #headKey(): Key {
    return unwrapChecked('Versions', encodeKey(tuple(VERSIONS, this.#key)));
  }

  #keyOf(ver: number): Key {
    return unwrapChecked('Versions', encodeKey(tuple(VERSION, this.#key, ver)));
  }

  async #read<T>(key: Key): Promise<{ readonly value: T } | null> {
    const request = { kind: 'get', key, timeoutMs: this.#leftMs } as const;
    const cell = await runRequest(this.#bucket, request, this.#options, liveCell);
    return cell === null ? null : { value: decodeValue(cell.value) as T };
  }

  #changeHead(
    change: (head: Head | null) => Head,
    options: RegisterOptions = { ...this.#options, timeoutMs: this.#leftMs },
  ): Promise<Head> {
    const key = tuple(VERSIONS, this.#key);
    return CASPaxos.changeQuery<Head, Head>(
      key,
      (head) => change(this.#asHead(head)),
      (head) => head ?? EMPTY_HEAD,
      options,
    );
  }
}

function versionsOf(operation: string, key: unknown, ver: number, options: RegisterOptions): KeyVersions {
  const { bucket, timeoutMs } = registerOptions(operation, options);
  const encoded = unwrapChecked(operation, encodeKey(key));
  if (!Number.isSafeInteger(ver) || ver < 0)
    throw new StoreError('invalid_value', 'not-applied', `${operation}: ver must be a non-negative integer`);
  return new KeyVersions(copyTerm(key), encoded, bucket, timeoutMs, options);
}

function topOf({ done, open }: Head): number {
  return open.at(-1) ?? done;
}

/**
 * Marks a version as written. A version that is not open is ignored: it is already done, or the head was lost together
 * with a majority of the members.
 */
function withDone(head: Head, written: Written | undefined): Head {
  if (written === undefined || written.life !== head.life || !head.open.includes(written.ver)) return head;
  return { ...head, done: written.ver, open: head.open.filter((ver) => ver > written.ver) };
}

function announced(head: Head, given: number | null): Head {
  const ver = given ?? Math.max(topOf(head), 0) + 1;
  if (!Number.isSafeInteger(ver)) throw new StoreError('invalid_value', 'not-applied', VERSIONS_EXHAUSTED);
  if (ver <= head.done || head.open.includes(ver)) return head;
  return { ...head, open: [...head.open, ver].sort((a, b) => a - b) };
}
