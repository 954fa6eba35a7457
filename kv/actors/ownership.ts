/**
 * The head of one actor, for one activation. Every write expects the version of the previous one, and a claim always
 * writes. So after another activation has claimed the actor, no write of this one can take effect.
 */
import type { Pid } from '../../runtime/index.ts';
import type { Scheduler } from '../../runtime/internal.ts';
import { MISSING, type RegisterKey, type Swapped } from '../backends/registers.ts';
import type { Members } from '../coordination/placement/members.ts';
import { registersAt } from '../coordination/registers.ts';
import type { Serial } from './addresses.ts';
import type { ActorAnswer } from './messages.ts';
import { actorIn, actorKey, ActorRecord, encodeActor, stateVersionOf, type StoredActor } from './record.ts';
import { Pages } from './rows/pages.ts';

export interface Owner {
  readonly at: Scheduler;
  readonly type: string;
  readonly pid: Pid;
  readonly members: Members;
}

/** All methods reject with a `StoreError`. After that, the object must not be used again. */
export class Ownership {
  version = 0;
  /** It is above the epochs of all earlier activations. */
  epoch = 0;
  /** The previous owner has not released the actor, so it may have left registers that it never committed. */
  isTakenOver = false;
  readonly #host: Owner;
  readonly #key: string;
  readonly #register: RegisterKey;
  #serials = 0;

  constructor(host: Owner, key: string) {
    this.#host = host;
    this.#key = key;
    this.#register = actorKey(host.type, key);
  }

  /**
   * Resolves to the record, or to the answer that sends callers to another host. `known` is the state version of this
   * host's class. A new actor takes a single operation.
   */
  async claim(known: number): Promise<ActorRecord | ActorAnswer> {
    const { at, type, pid, members } = this.#host;
    for (let found = MISSING; ;) {
      const previous = actorIn(found);
      const owner = previous?.owner ?? pid;
      if (!owner.equals(pid) && (await members.isAlive(owner))) return { kind: 'moved', owner };
      const version = stateVersionOf(previous ?? {});
      if (version > known) return { kind: 'outdated', version, known };
      const record = new ActorRecord(new Pages(at, { type, key: this.#key }), previous);
      const result = await this.#swap(found.version, record.toStored(pid, at.env.systemTime()));
      if (result.isWritten) {
        this.version = result.current.version;
        // A restored actor comes from another store, whose versions may have been ahead.
        const { lastPage, unswept } = record.notes;
        this.epoch = Math.max(this.version, (lastPage?.[0] ?? 0) + 1, (unswept?.at(-1)?.[1] ?? 0) + 1);
        this.isTakenOver = previous?.owner != null;
        return record;
      }
      found = result.current;
    }
  }

  nextSerial(): Serial {
    return [this.epoch, ++this.#serials];
  }

  /** Resolves to false if another activation has claimed the actor. Null deletes the head. */
  async replace(stored: StoredActor | null): Promise<boolean> {
    const { isWritten, current } = await this.#swap(this.version, stored);
    if (isWritten) this.version = current.version;
    return isWritten;
  }

  #swap(version: number, stored: StoredActor | null): Promise<Swapped> {
    return registersAt(this.#host.at).swap(this.#register, version, stored && encodeActor(stored));
  }
}
