/**
 * The register operations of one activation. Every write expects the version of the previous one, and a claim always
 * writes. So after another activation has claimed the actor, no write of this one can take effect.
 *
 * An actor with timers also has a wake-up register, which hosts can list without reading all actors. Its time is never
 * later than the earliest durable timer: it is lowered before the actor's write, and raised after it.
 */
import type { Pid } from '../../runtime/index.ts';
import type { Scheduler } from '../../runtime/internal.ts';
import type { RegisterKey, Versioned } from '../backends/registers.ts';
import { coordinationError } from '../coordination/error-messages.ts';
import { callService, OPERATION_MS } from '../coordination/lock-server/client.ts';
import type { SwapResult } from '../coordination/lock-server/messages.ts';
import { registersAt } from '../coordination/remote-registers.ts';
import type { Members } from '../coordination/placement/members.ts';
import { labelOf } from './messages.ts';
import { actorKey, ActorRecord, nextDueMs, type StoredActor } from './record.ts';
import { wakeupKey, type Wakeups } from './wakeups.ts';

export interface Owner {
  readonly at: Scheduler;
  readonly type: string;
  readonly pid: Pid;
  readonly members: Members;
  readonly wakeups: Wakeups;
}

/** All methods reject with a `StoreError`. After that, the object must not be used again. */
export class Ownership {
  readonly #host: Owner;
  readonly #key: string;
  readonly #register: RegisterKey;
  #version = 0;
  /** The wake-up register holds this time or an earlier one. */
  #wakeupMs = Infinity;

  constructor(host: Owner, key: string) {
    this.#host = host;
    this.#key = key;
    this.#register = actorKey(host.type, key);
  }

  /** Resolves to the record, or to the live host that owns the actor. A new actor takes a single operation. */
  async claim(): Promise<ActorRecord | Pid> {
    const { at, pid, members } = this.#host;
    for (let found: Versioned | null = null; ;) {
      const previous = (found?.value ?? null) as StoredActor | null;
      const owner = previous?.owner ?? pid;
      if (!owner.equals(pid) && (await members.isAlive(owner))) return owner;
      const record = new ActorRecord(previous);
      const stored = record.toStored(pid, at.env.systemTime());
      const result = await this.#swap(this.#register, found?.version ?? 0, stored);
      if (result.isWritten) {
        this.#version = result.version;
        this.#wakeupMs = nextDueMs(stored);
        return record;
      }
      found = result.current;
    }
  }

  async write(record: ActorRecord): Promise<void> {
    const { at, pid, type, wakeups } = this.#host;
    const stored = record.toStored(pid, at.env.systemTime());
    const dueMs = nextDueMs(stored);
    record.isChanged = false;
    if (dueMs < this.#wakeupMs) {
      wakeups.add(this.#key, (this.#wakeupMs = dueMs));
      const lower = (found: Versioned | null): number => Math.min((found?.value ?? dueMs) as number, dueMs);
      await registersAt(at).change(wakeupKey(type, this.#key), lower);
    }
    await this.#replace(stored);
  }

  /**
   * Writes the record after a wake-up, and moves the wake-up register to the next timer. The order matters:
   *
   * 1. This activation reads the version of the wake-up register.
   * 2. Its write of the record shows that no other activation had claimed the actor before step 1.
   * 3. A later owner that sets an earlier timer writes the wake-up register, so the swap here cannot undo that.
   */
  async writeAfterWakeup(record: ActorRecord): Promise<void> {
    const { at, pid, type, wakeups } = this.#host;
    const key = wakeupKey(type, this.#key);
    const found = await registersAt(at).read(key);
    const dueMs = nextDueMs(record.toStored(pid, at.env.systemTime()));
    wakeups.add(this.#key, dueMs);
    await this.write(record);
    this.#wakeupMs = dueMs;
    await this.#swap(key, found?.version ?? 0, dueMs === Infinity ? null : dueMs);
  }

  /** Lets any host claim the actor. The record must be durable. */
  release(record: ActorRecord): Promise<void> {
    return this.#replace(record.isEmpty ? null : record.toStored(null, this.#host.at.env.systemTime()));
  }

  async #replace(stored: StoredActor | null): Promise<void> {
    const result = await this.#swap(this.#register, this.#version, stored);
    if (!result.isWritten)
      throw coordinationError('actor_claimed', 'not-applied', { actor: labelOf(this.#host.type, this.#key) });
    this.#version = result.version;
  }

  #swap(key: RegisterKey, expected: number, value: unknown): Promise<SwapResult> {
    return callService(this.#host.at, { kind: 'swap', key, options: {}, expected, value }, OPERATION_MS);
  }
}
