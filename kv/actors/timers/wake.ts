/** Does what is due for an actor in the schedule `timers`, and leaves nothing due that it could have done. */
import { log } from '../../coordination/log-messages.ts';
import { labelOf } from '../address.ts';
import type { Receiver } from '../messages/deliverer.ts';
import type { Storage } from '../rows/storage.ts';
import { ResultLog } from '../storage/results.ts';
import { removeDestroyedRows, removeExpired } from './cleanup.ts';
import { runTimers } from './timers.ts';

export interface WokenActor extends Receiver {
  readonly storage: Storage;
  /** Runs work in the background, unless work of that name is running. */
  runOnce(name: string, work: () => Promise<void>): void;
}

/** A cleanup that has not finished by then, for example because its host has crashed, starts again. */
const CLEANUP_MS = 10_000;

export async function wake(actor: WokenActor): Promise<void> {
  const { at, record, definition } = actor;
  const { notes } = record;
  const nowMs = at.env.systemTime();
  const isDue = (ms: number | null | undefined): boolean => (ms ?? Infinity) <= nowMs;
  const hasChanges =
    notes.repairs !== undefined || [notes.retryMs, notes.expiresMs, notes.sweepMs, record.purgeMs].some(isDue);
  for (const [action, by] of notes.repairs ?? [])
    log(at, { code: 'actor_repaired', actor: labelOf(definition.type, record.key), action, by });
  if (isDue(notes.retryMs)) delete notes.retryMs;
  if (isDue(notes.expiresMs)) {
    notes.expiresMs = Math.ceil(nowMs + CLEANUP_MS);
    actor.runOnce('expiry', () => removeExpired(actor));
  }
  if (isDue(notes.sweepMs)) {
    notes.sweepMs = Math.ceil(nowMs + CLEANUP_MS);
    if (!actor.storage.hasOldSnapshots) actor.runOnce('sweep', () => removeDestroyedRows(actor));
  }
  if (isDue(record.purgeMs)) record.results = new ResultLog();
  delete notes.repairs;
  // A timer starts only when the record is durable, so a needless change would cost it a commit.
  if (hasChanges) record.touch();
  if (record.hasMail && isDue(record.mail.delayed.dueMs)) await actor.turns.perform(() => moveDelayed(actor));
  if (record.timers.length > 0) await runTimers(actor);
}

async function moveDelayed({ at, record }: Receiver): Promise<void> {
  const { delayed } = record.mail;
  if (delayed.loaded.length === 0 && delayed.count > 0) await delayed.load();
  const nowMs = at.env.systemTime();
  for (const { key, atMs, value } of delayed.loaded.filter((row) => row.atMs <= nowMs)) {
    delayed.remove(key);
    record.addToInbox(value, atMs);
  }
  record.touch();
}
