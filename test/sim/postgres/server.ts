/**
 * A Postgres server under virtual time. It interleaves the steps of its sessions, and checks two invariants: no
 * transactions deadlock, and the versions of each register increase in the order of their commits.
 */
import type { Exchange, Reply } from '../../../kv/backends/postgres/exchange.ts';
import type { Random } from '../../../kv/tools/testing/random.ts';
import type { VirtualClock } from '../../../kv/tools/testing/virtual-clock.ts';
import type { System } from '../cluster/system.ts';
import { Violation } from '../invariants.ts';
import type { StoredRow, Tables } from './tables.ts';
import { Transaction, type Steps } from './transaction.ts';

/** What the server needs of a simulation. */
export interface Surroundings {
  readonly system: System;
  readonly clockwork: VirtualClock;
  readonly random: Random;
  fail(error: Error): void;
}

export interface ServerHost {
  /** Draws the time until the next step of a session. */
  stepMs(isBeforeLock: boolean): number;
  onHinted(follower: string): void;
}

const LOCK_TIMEOUT_MS = 2000;

export class Server {
  readonly counts = { lockWaits: 0, lockTimeouts: 0, rollbacks: 0, serverRestarts: 0 };
  readonly tables: Tables;
  onCommit: ((row: StoredRow) => void) | null = null;
  /** The part of each exchange that fails, as it does on a full disk. */
  refuses: 'batch' | 'background' | null = null;
  readonly #world: Surroundings;
  readonly #host: ServerHost;
  /** The function that aborts each running exchange. */
  readonly #running = new Set<(error: Error) => void>();
  /** The last version of each register, even if its row has been purged or lost. */
  readonly #versions = new Map<string, number>();

  constructor(world: Surroundings, host: ServerHost) {
    this.#world = world;
    this.#host = host;
    const clock = (): number => Math.floor((world.clockwork.epochMs + world.clockwork.nowMs) * 1000);
    const onWritten = (row: StoredRow): void => {
      this.#checkVersion(row);
      this.onCommit?.(row);
    };
    this.tables = new world.system.Tables({ clock, onWritten, onHinted: (id) => host.onHinted(id) }, clock());
  }

  /** Runs an exchange to its end, also if its client has gone. */
  execute(exchange: Exchange, onEnd: (result: Reply | Error) => void): void {
    const tx = new Transaction();
    const steps = this.#steps(tx, exchange);
    const end = (result: Reply | Error): void => {
      if (!this.#running.delete(end)) return;
      tx.waitsFor = null;
      tx.rollBack();
      onEnd(result);
    };
    const resume = (isBeforeLock = false): void => this.#world.clockwork.after(this.#host.stepMs(isBeforeLock), step);
    const step = (): void => {
      if (!this.#running.has(end)) return;
      try {
        const next = steps.next();
        if (next.done === true) end(next.value);
        else if (next.value instanceof Transaction) this.#wait(tx, next.value, resume, end);
        else resume(next.value === 'before-lock');
      } catch (error) {
        if (!(error instanceof this.#world.system.RolledBack)) throw error;
        this.counts.rollbacks += 1;
        end(error);
      }
    };
    this.#running.add(end);
    step();
  }

  /** A failover passes the function of `Tables.backUp`. */
  restart(isClean: boolean, restore?: () => void): void {
    for (const abort of this.#running) abort(new Error('the server has stopped'));
    this.counts.serverRestarts += 1;
    restore?.();
    this.tables.restart(isClean);
  }

  *#steps(tx: Transaction, exchange: Exchange): Steps<Reply | Error> {
    const { tables } = this;
    const { batch, follows, hintsAfter } = exchange;
    yield* tables.write(tx, exchange);
    if (this.refuses === 'batch' && batch !== null) return tables.refusal('batch');
    yield* tx.commit();
    if (this.refuses === 'background' && (batch?.notifies === true || follows !== null || hintsAfter !== null))
      return tables.refusal('background');
    return yield* tables.read(tx, exchange);
  }

  #wait(tx: Transaction, owner: Transaction, resume: () => void, abort: (error: Error) => void): void {
    for (let other: Transaction | null = owner; other !== null; other = other.waitsFor)
      if (other === tx) return this.#world.fail(new Violation('transactions have deadlocked'));
    this.counts.lockWaits += 1;
    tx.waitsFor = owner;
    let isWaiting = true;
    owner.atEnd(() => {
      [isWaiting, tx.waitsFor] = [false, null];
      resume();
    });
    this.#world.clockwork.after(LOCK_TIMEOUT_MS, () => {
      if (!isWaiting) return;
      this.counts.lockTimeouts += 1;
      abort(new Error('lock timeout'));
    });
  }

  #checkVersion({ key, version }: StoredRow): void {
    const before = this.#versions.get(key) ?? 0;
    if (version <= before)
      this.#world.fail(new Violation(`the version of ${JSON.stringify(key)} went from ${before} to ${version}`));
    this.#versions.set(key, version);
  }
}
