/**
 * Migrates the actors of formats 1 and 2. It converts all types, and only then deletes the old heads, because the head
 * of a sender decides about its entries in other types. It can be killed at any point, and starts again from there.
 */
import type { Self } from '../../../runtime/index.ts';
import { nameAtom, runProcess, type Scheduler } from '../../../runtime/internal.ts';
import { bytesOf, registerKey, type ListedRegister } from '../../backends/registers.ts';
import { LOCK_BUCKET } from '../../coordination/lock-server/messages.ts';
import { acquire } from '../../coordination/locks/acquire.ts';
import { log } from '../../coordination/log-messages.ts';
import { shardOfActor } from '../../coordination/placement/choice.ts';
import { registersAt } from '../../coordination/registers.ts';
import { StoreError, stopped } from '../../errors.ts';
import { field, sortable } from '../../shards/bytes.ts';
import { Mailboxes } from '../../shards/mailboxes.ts';
import { ALL_SHARDS, ownerOf } from '../../shards/shard-map.ts';
import { pause } from '../../waiting.ts';
import { encodeMessage, encodeParcel, LOG_STREAM } from '../message.ts';
import { withShards } from '../recovery/offline.ts';
import { routerAt } from '../routing/router.ts';
import { Conversion, type Migration, type Tally } from './conversion.ts';
import { idOf, OLD_HEADS, OLD_HINTS, OLD_MAIL, OLD_PAGES, oldEntryIn } from './old-format.ts';
import { OldStore, rangeOfSpace, typesIn } from './old-store.ts';
import { messagesIn } from './translate.ts';

/** A type has a register in this space once it is converted. It is never deleted. */
const CONVERTED = '$migrated';
const LOCK = nameAtom('$migration');
const REPORT_MS = 10_000;
const RETRY_MS = 500;

/** Whether the store has actors or messages of an earlier format. It takes two reads. Rejects with a `StoreError`. */
export async function needsMigration(at: Scheduler): Promise<boolean> {
  const types = await Promise.all([OLD_HEADS, OLD_MAIL].map((space) => typesIn(registersAt(at), space)));
  return types.flat().length > 0;
}

/** Resolves when this thread or another one has migrated the store. Rejects with a `StoreError`. */
export async function migrate(at: Scheduler): Promise<void> {
  for (; ; await pause(at.env, RETRY_MS)) {
    try {
      return await migrateUnderLock(at);
    } catch (error) {
      if (!(error instanceof StoreError) || error.code !== 'lock_lost') throw error;
    }
  }
}

/** The lock only saves work. A conversion is fenced by its shards, and every other step can be repeated at any time. */
function migrateUnderLock(at: Scheduler): Promise<void> {
  const run = async (owner: Self, fail: (error: unknown) => void): Promise<void> => {
    const onStopping = (): void => fail(stopped(LOCK_BUCKET, 'not-applied'));
    await acquire(at, { operation: 'actors', kind: 'lock', name: LOCK, owner, onLost: fail, onStopping });
    await new Run(at, owner.signal).run();
  };
  return runProcess(at, (self) => new Promise<void>((resolve, reject) => void run(self, reject).then(resolve, reject)));
}

class Run implements Migration {
  readonly old: OldStore;
  readonly tally: Tally = { actors: 0, rows: 0, messages: 0, deleted: 0 };
  readonly #at: Scheduler;
  readonly #signal: AbortSignal;

  constructor(at: Scheduler, signal: AbortSignal) {
    this.old = new OldStore(at, signal);
    this.#at = at;
    this.#signal = signal;
  }

  async run(): Promise<void> {
    const { old, tally } = this;
    const [withHeads, withMail] = await old.persist((registers) =>
      Promise.all([typesIn(registers, OLD_HEADS), typesIn(registers, OLD_MAIL)]),
    );
    const types = [...new Set([...withHeads, ...withMail])];
    if (types.length === 0) return;
    log(this.#at, { code: 'actors_migrating', types });
    void this.#report();
    for (const type of types) {
      await this.#convert(type, withHeads.includes(type));
      for await (const entries of old.list(rangeOfSpace(OLD_MAIL, type)))
        for (const entry of entries) await this.#forwardLate(type, entry);
    }
    // The heads go last, because they are what makes the next start continue.
    for (const space of [...OLD_HINTS, OLD_PAGES, OLD_HEADS])
      for await (const listed of old.list(rangeOfSpace(space), { valueBytes: 0 })) {
        await old.remove(
          listed.map(({ key }) => key),
          listed.map(({ version }) => version),
        );
        tally.deleted += listed.length;
      }
    log(this.#at, { code: 'actors_migrated', ...tally });
  }

  async #convert(type: string, hasHeads: boolean): Promise<void> {
    const [at, { old }, flag] = [this.#at, this, registerKey(type, CONVERTED, type, 0)];
    if ((await old.persist((registers) => registers.read(flag))).bytes !== null) return;
    const tryToConvert = (): Promise<boolean> =>
      withShards(at, type, ALL_SHARDS, async (store, shards) => {
        if (shards.size === ALL_SHARDS.length) await new Conversion(this, type, store, shards).run();
        return shards.size === ALL_SHARDS.length;
      });
    // A host starts only in a store without old registers, so the entries of a type that has one have all come late.
    while ((hasHeads || !(await old.persist(() => isHosted(at, type)))) && !(await old.persist(tryToConvert)))
      await pause(at.env, RETRY_MS, this.#signal);
    await old.persist((registers) => registers.swap(flag, 0, bytesOf(true)));
  }

  /**
   * A Postgres transaction of an old instance can commit an entry after the conversion, when hosts own the shards. The
   * entry goes into the mailbox as a stream of its own, which the shard never forgets, so this step can be repeated.
   */
  async #forwardLate(type: string, register: ListedRegister): Promise<void> {
    const { old, tally } = this;
    const entry = oldEntryIn(register);
    if (entry !== null) {
      const { key, position } = entry;
      const parcels = messagesIn(entry, null).map(([message, isDelayed], i) =>
        encodeParcel([sortable(i + 1), key, isDelayed, encodeMessage(message)]),
      );
      const name = sortable(0) + sortable(position[0]) + idOf(position);
      const bytes = field(LOG_STREAM + idOf(position)) + parcels.join('');
      await old.persist((registers) => new Mailboxes(registers, type).add(shardOfActor(key), name, bytes));
      tally.messages += parcels.length;
    }
    await old.remove([register.key], [register.version]);
    tally.deleted += 1;
  }

  async #report(): Promise<void> {
    const [at, signal] = [this.#at, this.#signal];
    while ((await pause(at.env, REPORT_MS, signal), !signal.aborted))
      log(at, { code: 'actors_migration_progress', ...this.tally });
  }
}

async function isHosted(at: Scheduler, type: string): Promise<boolean> {
  const router = routerAt(at, type);
  const [map] = await Promise.all([router.map.read(), router.members.read()]);
  const hosts = router.members.all.filter(({ version }) => version > 0);
  return ALL_SHARDS.some((shard) => hosts.some(({ pid }) => pid.equals(ownerOf(map, shard))));
}
