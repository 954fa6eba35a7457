/** Does what is due for an actor in the schedule `timers`, and leaves nothing due that it could have done. */
import type { Receiver } from '../messages/deliverer.ts';
import { runTimers } from './timers.ts';

export async function wake(actor: Receiver): Promise<void> {
  const { at, record } = actor;
  const nowMs = at.env.systemTime();
  if ((record.notes.retryMs ?? Infinity) <= nowMs) {
    delete record.notes.retryMs;
    record.touch();
  }
  if (record.hasMail && record.mail.delayed.dueMs <= nowMs) await actor.turns.perform(() => moveDelayed(actor));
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
