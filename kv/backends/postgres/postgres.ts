/** The `Registers` interface on Postgres. A change runs its function here, and writes the result by compare-and-set. */
import type { Env } from '../../../runtime/index.ts';
import { plainText } from '../../../runtime/internal.ts';
import { KeyMap } from '../../key-map.ts';
import { unwrapChecked, decodeValue, encodeValue, LARGE_BYTES } from '../../key.ts';
import { TIMEOUT_MS_DEFAULT } from '../../bucket/operations/kv-options.ts';
import { KeyTurn } from '../../calls/key-queue.ts';
import { listByPages, type Backend, type BackendHost, type ListedRegister, type Page } from '../backend.ts';
import { postgresError, postgresStoreError } from './error-messages.ts';
import {
  KEEP,
  type BackendOptions,
  type ChangeResult,
  type HintListener,
  type RegisterChange,
  type RegisterKey,
  type Versioned,
} from '../registers.ts';
import { PgConnection, type PgModule } from './connection.ts';
import { ROWS_MAX, type Connect, type Snapshot } from './exchange.ts';
import { Session, type Limits, type SessionHost } from './session.ts';

/** The last state of a register that this instance has seen. A write can expect this state, which saves a read. */
interface Remembered {
  readonly snapshot: Snapshot;
  /** How many changes in a row have written without reading first. */
  readonly streak: number;
}

const REMEMBERED_MAX = 2000;
/**
 * An instance that writes a key continuously always knows its newest version, and would win every race. After this many
 * writes it reads first, which lets a write of another instance in.
 */
const STREAK_MAX = 8;

/** Rejects with `module_not_found`. */
export async function openPostgres(url: string, host: BackendHost): Promise<Backend> {
  const pg = await host.load('pg').catch((cause: unknown) => Promise.reject(postgresError('pg_missing', {}, cause)));
  return new PostgresBackend((onNotify) => new PgConnection(pg as PgModule, url, host.namespace, onNotify), host);
}

export class PostgresBackend implements Backend {
  readonly env: Env;
  readonly #session: Session;
  readonly #remembered = new KeyMap<Remembered>();

  constructor(connect: Connect, host: SessionHost) {
    this.env = host.env;
    const onDataLost = (): void => {
      this.#remembered.clear();
      host.onDataLost();
    };
    this.#session = new Session(connect, { env: host.env, onOutageChange: () => host.onOutageChange(), onDataLost });
  }

  get outage(): string | null {
    const { outage } = this.#session;
    // A host name with several addresses fails with an AggregateError, which has only a code.
    return outage && plainText(outage.message || String((outage as NodeJS.ErrnoException).code));
  }

  async read(key: RegisterKey, options?: BackendOptions): Promise<Versioned | null> {
    return registerOf(await this.#read(key, this.#limitsOf(options)));
  }

  async change(key: RegisterKey, change: RegisterChange, options?: BackendOptions): Promise<ChangeResult> {
    const limits = this.#limitsOf(options);
    const turn = new KeyTurn(this, '', key);
    if (!turn.take() && !(await turn.wait(limits.deadlineMs - this.env.now(), undefined)))
      throw postgresStoreError('postgres_unavailable', 'not-applied', {
        why: this.outage ?? 'Many changes of this key are waiting.',
      });
    try {
      return await this.#change(key, change, limits);
    } finally {
      turn.pass();
    }
  }

  list(prefix: RegisterKey): AsyncIterable<ListedRegister> {
    return listByPages(this, prefix);
  }

  async page(prefix: RegisterKey, cursor: string): Promise<Page> {
    const rows = await this.#session.page(prefix, cursor, this.#limitsOf());
    const complete = rows.filter(({ value }) => value !== undefined);
    const registers = complete.map(({ key, value, version }) => ({ key, value: decodeValue(value), version }));
    const isLast = complete.length === rows.length && rows.length < ROWS_MAX;
    return { registers, cursor: isLast ? null : (complete.at(-1)?.cursor ?? null) };
  }

  onChange(prefix: RegisterKey, listener: HintListener): () => void {
    return this.#session.feed.subscribe(prefix, listener);
  }

  close(): void {
    this.#session.close();
  }

  async #change(key: RegisterKey, change: RegisterChange, limits: Limits): Promise<ChangeResult> {
    const remembered = this.#remembered.get(key);
    let guess = remembered !== undefined && remembered.streak < STREAK_MAX ? remembered : null;
    for (let known = guess?.snapshot ?? null; ; guess = null) {
      const expected: Snapshot = known ?? (await this.#read(key, limits));
      const current = registerOf(expected);
      const made = attempt(change, current);
      known = null;
      if (!('encoded' in made)) {
        // Without a write, nothing has verified that the guess is still current.
        if (guess !== null) continue;
        if ('error' in made) throw made.error;
        return { current, isWritten: false };
      }
      const { isWritten, snapshot } = await this.#session.write({ key, value: made.encoded, expected }, limits);
      if (snapshot !== null) this.#remember(key, snapshot, (guess?.streak ?? 0) + 1);
      if (isWritten)
        return {
          current: made.value === null ? null : { value: made.value, version: (snapshot as Snapshot).version },
          isWritten,
        };
      known = snapshot;
    }
  }

  async #read(key: RegisterKey, limits: Limits): Promise<Snapshot> {
    const snapshot = await this.#session.read(key, limits);
    this.#remember(key, snapshot, 0);
    return snapshot;
  }

  #remember(key: RegisterKey, snapshot: Snapshot, streak: number): void {
    if (this.#remembered.size >= REMEMBERED_MAX) this.#remembered.clear();
    if (key.length + (snapshot.value?.length ?? 0) < LARGE_BYTES) this.#remembered.set(key, { snapshot, streak });
    else this.#remembered.delete(key);
  }

  #limitsOf({ timeoutMs = TIMEOUT_MS_DEFAULT, isUrgent = false }: BackendOptions = {}): Limits {
    return { deadlineMs: this.env.now() + timeoutMs, isUrgent };
  }
}

function registerOf({ value, version }: Snapshot): Versioned | null {
  return value === null ? null : { value: decodeValue(value), version };
}

type Attempt =
  { readonly value: unknown; readonly encoded: string | null } | { readonly error: unknown } | { readonly keeps: true };

function attempt(change: RegisterChange, current: Versioned | null): Attempt {
  try {
    const value = change(current);
    if (value === KEEP) return { keeps: true };
    return { value, encoded: value === null ? null : unwrapChecked('change', encodeValue(value)) };
  } catch (error) {
    return { error };
  }
}
