/** Keeps the hosts and readers of a thread from seeing a store whose actors are not migrated. */
import { messageOf, sleep, type Scheduler } from '../../../runtime/internal.ts';
import { log } from '../../coordination/log-messages.ts';
import { isTransient } from '../../coordination/retry.ts';
import { isRestoring } from '../recovery/restoring.ts';
import { migrate, needsMigration } from './migrate.ts';

const RESTORE_POLL_MS = 1000;
/** A migration that has failed for another reason than an outage is not tried again sooner. */
const FAILED_MS = 10_000;

/** Null once the gate is open. */
const gates: WeakMap<Scheduler, Promise<void> | null> = new WeakMap();

/** Migrates the store if it needs that. Returns null if it is known not to. The promise rejects with a `StoreError`. */
export function whenMigrated(at: Scheduler): Promise<void> | null {
  const known = gates.get(at);
  if (known !== undefined) return known;
  const opened = open(at).then(
    () => void gates.set(at, null),
    (error: unknown) => {
      if (isTransient(error)) gates.delete(at);
      else {
        log(at, { code: 'actors_migration_failed', detail: messageOf(error) });
        at.env.setTimer(FAILED_MS, () => gates.delete(at), true);
      }
      throw error;
    },
  );
  gates.set(at, opened);
  return opened;
}

/** A restore migrates what it has written, when it has written everything. */
async function open(at: Scheduler): Promise<void> {
  if (!(await needsMigration(at))) return;
  while (await isRestoring(at)) await sleep(at.env, RESTORE_POLL_MS);
  await migrate(at);
}
