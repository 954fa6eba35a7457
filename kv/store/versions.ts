/**
 * Versions of a key, each a write-once instance of its own: a version that was set never changes, and nothing removes
 * it.
 *
 * Version `ver` of `key` is the key `tuple(atom('$version'), key, ver)` of the bucket, for those who look with
 * `PaxosKV.keys` or `get`. Which version is the latest is known from a register beside them, `tuple(atom('$versions'),
 * key)`: a version is announced there before it is written, so that no written one is unknown, and later announcements
 * say which are known to be written. A writer that ended in between leaves a hole, which `latest` skips.
 */
import { copyTerm, describeValue, nameAtom, presentEnv, runningScheduler } from '../../runtime/internal.ts';
import { isTagged, tuple, type Atom } from '../../runtime/index.ts';
import { CASPaxos, missedTurn } from './cas-paxos.ts';
import { StoreError } from '../errors.ts';
import { accepted, decodeValue, encodeKey, encodeValue } from '../key.ts';
import { registerOptions, TIMEOUT_MS_DEFAULT, type RegisterOptions } from '../bucket/operations/kv-options.ts';
import { liveCell } from '../bucket/operations/lifetime.ts';
import type { Key } from '../paxos/messages.ts';
import { plain } from '../bucket/operations/results.ts';
import { runRequest } from '../bucket/operations/run-request.ts';
import { presentScheduler, refuseNoNode } from '../common/scheduler.ts';
import { isCount, listOf, object, optional, type Shape } from '../common/shape.ts';
import { ThreadCache } from './thread-cache.ts';
import { KeyTurn } from '../common/key-queue.ts';

export interface Version<T = unknown> {
  readonly ver: number;
  readonly value: T;
}

/**
 * What is known of a key's versions: the highest that a writer said to be written, and those announced above it, in
 * order.
 */
interface Head {
  readonly done: number;
  readonly open: readonly number[];
  /** Drawn with the first version: a bucket that has lost everything begins with another. */
  readonly life?: number;
}

interface Written {
  readonly ver: number;
  readonly life: Head['life'];
}

const VERSION: Atom = nameAtom('$version');
export const VERSIONS: Atom = nameAtom('$versions');
/** Below every version. */
const NONE = -1;
/** With more announced versions than that a writer says at once that its own is written. */
const OPEN_MAX = 8;
const NOTHING: Head = { done: NONE, open: [] };
const isHead: Shape = object({
  done: (done) => done === NONE || isCount(done),
  open: listOf(isCount),
  life: optional(isCount),
});
const NO_NEXT = 'cannot append: the highest version that there can be is announced, there is none after it';

/** The highest version of a key that this thread knows to be written. */
const known: ThreadCache<Written> = new ThreadCache(1000);

/**
 * Sets version `ver` of a key, a whole number from 0, unless it is set. Resolves to the value that was chosen for it,
 * the first one.
 *
 * ```ts
 * await Versions.set('config', 3, { colour: 'red' });
 * ```
 *
 * Rejects with `no_quorum` and `timeout` when nothing was done, with `unknown` when time is up, or nodes were lost, and
 * it may be set still.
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
function encodedOf(of: string, value: unknown): string {
  if (value !== null && value !== undefined) return accepted(of, encodeValue(value));
  const text = `${of}: ${String(value)} stands for a version that is not set`;
  throw new StoreError('invalid_value', 'not-applied', text, { details: { path: 'value' } });
}

/**
 * The value of a version; null when it is not set. Rejects as `kv.get` does.
 *
 * ```ts
 * const first = await Versions.get('log', 1);
 * ```
 */
async function get<T = unknown>(key: unknown, ver: number, options: RegisterOptions = {}): Promise<T | null> {
  return (await versionsOf('Versions.get', key, ver, options).read<T>(ver))?.value ?? null;
}

/**
 * Sets the next version, the one after the latest, 1 for a new key. Each call gets a version of its own, also when
 * others append the same value at once.
 *
 * ```ts
 * const { ver } = await Versions.append('log', 'started'); // 1
 * ```
 *
 * Rejects as `set` does; after `unknown` the version may be there. One that fails may have used its number up: `get`
 * gives null for that, and later ones have higher numbers.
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
 * The highest version that is set, with its value; null when there is none. It is no lower than any that was set, or
 * given by `latest`, before the call; of those that are set during the call it may be any. Rejects as `kv.get`
 * does.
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

/** Is it a key under which versions are kept? */
export function isOfVersions(key: unknown): boolean {
  return isTagged(key, VERSION, 3) || isTagged(key, VERSIONS, 2);
}

export const Versions: {
  readonly set: typeof set;
  readonly get: typeof get;
  readonly append: typeof append;
  readonly latest: typeof latest;
} = { set, get, append, latest };

/** A version as it was chosen; `isOwn`: by this very call. */
interface Put {
  readonly value: unknown;
  readonly isOwn: boolean;
}

const asPut = plain((outcome): Put => ({
  value: outcome.kind === 'ok' ? decodeValue(outcome.cell?.value) : null,
  isOwn: outcome.result === true,
}));

/** The versions of one key, for one operation. */
class VersionsOf {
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
    this.#deadline = presentEnv().now() + timeoutMs;
  }

  get #leftMs(): number {
    return Math.max(0, this.#deadline - presentEnv().now());
  }

  get known(): Written | undefined {
    return known.get(presentScheduler(), this.#bucket, this.#encoded);
  }

  /**
   * Says that a version is about to be written, null: the next one, which is then the highest of all; and which one is
   * known to be. A bucket on this thread may answer at once: a burst would all be announced before any is written, and
   * each would copy the list of the others. So the next one begins after this one, or in the thread's next turn.
   */
  async announce(ver: number | null): Promise<Head> {
    const at = runningScheduler() ?? (await refuseNoNode());
    const turn = new KeyTurn(at, this.#bucket, this.#keyOf(NONE));
    if (!turn.take() && !(await turn.wait(this.#leftMs, this.#options.signal)))
      throw missedTurn(this.#bucket, this.#options);
    at.env.yieldTurn(() => turn.pass());
    const first = { ...NOTHING, life: Math.floor(at.env.random() * 2 ** 48) };
    return this.#changeHead((head) => announced(withDone(head ?? first, this.known), ver)).finally(() => turn.pass());
  }

  /**
   * Remembers that a version is written, and says so when too many announced ones are left. Never rejects: the version
   * is written, and whoever heard of an error here with `not-applied` would write another one.
   */
  async written(ver: number, head: Head): Promise<void> {
    if (runningScheduler() === null) return;
    const last = this.known;
    if (last === undefined || last.life !== head.life || ver > last.ver || last.ver > topOf(head))
      known.set(presentScheduler(), this.#bucket, this.#encoded, { ver, life: head.life });
    if (head.open.length <= OPEN_MAX) return;
    await this.#changeHead((present) => withDone(present ?? NOTHING, this.known), {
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

  /** Whoever uses the bucket can write there. */
  #asHead(found: unknown): Head | null {
    if (found === null || isHead(found)) return found as Head | null;
    const text = `Versions: something else was written to ${describeValue(tuple(VERSIONS, this.#key))}, where it is kept which versions there are`;
    throw new StoreError('invalid_value', 'not-applied', text);
  }

  /** The highest of the announced versions that is written. */
  async highest<T>(head: Head): Promise<Version<T> | null> {
    for (const ver of [head.done, ...head.open].reverse()) {
      const found = ver === NONE ? null : await this.read<T>(ver);
      if (found !== null) return found;
    }
    return null;
  }

  get #headKey(): Key {
    return accepted('Versions', encodeKey(tuple(VERSIONS, this.#key)));
  }

  #keyOf(ver: number): Key {
    return accepted('Versions', encodeKey(tuple(VERSION, this.#key, ver)));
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
      (head) => head ?? NOTHING,
      options,
    );
  }
}

function versionsOf(of: string, key: unknown, ver: number, options: RegisterOptions): VersionsOf {
  const { bucket, timeoutMs } = registerOptions(of, options);
  const encoded = accepted(of, encodeKey(key));
  if (!Number.isSafeInteger(ver) || ver < 0)
    throw new StoreError('invalid_value', 'not-applied', `${of}: ver must be a whole number from 0`);
  return new VersionsOf(copyTerm(key), encoded, bucket, timeoutMs, options);
}

function topOf({ done, open }: Head): number {
  return open.at(-1) ?? done;
}

/** One that is not announced is done already, or was lost with most of the members. */
function withDone(head: Head, written: Written | undefined): Head {
  if (written === undefined || written.life !== head.life || !head.open.includes(written.ver)) return head;
  return { ...head, done: written.ver, open: head.open.filter((ver) => ver > written.ver) };
}

function announced(head: Head, given: number | null): Head {
  const ver = given ?? Math.max(topOf(head), 0) + 1;
  if (!Number.isSafeInteger(ver)) throw new StoreError('invalid_value', 'not-applied', NO_NEXT);
  if (ver <= head.done || head.open.includes(ver)) return head;
  return { ...head, open: [...head.open, ver].sort((a, b) => a - b) };
}
