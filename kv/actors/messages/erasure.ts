/** Deletes everything that an actor has stored (PROTOCOL.md, 11.25). It needs no class. */
import { rangeAfter, rangeOfPrefix, type KeyRange } from '../../order.ts';
import type { RowPage } from '../../shards/pages.ts';
import { labelOf } from '../address.ts';
import { actorError } from '../error-messages.ts';
import { failed } from '../outcome.ts';
import type { ActorRecord } from '../storage/record.ts';
import { EVENTS, FAILING, IDEMPOTENCY_KEYS, STORAGE } from '../storage/row-keys.ts';

/** An erasure that has not ended by then, for example because its host has crashed, has its actor loaded again. */
export const ERASE_MS = 10_000;
const ROWS_PER_PAGE = 500;

/** From now on, the actor starts no stored work and drops the messages that arrive, also on its next host. */
export function beginErasure(record: ActorRecord, nowMs: number): void {
  record.erasures += 1;
  record.notes.eraseMs = Math.ceil(nowMs + ERASE_MS);
  record.touch();
  if (record.hasMail) for (const task of record.mail.running?.values() ?? []) task.abort();
}

/** It needs the actor's turn, and takes one commit for each page of rows. */
export async function finishErasure(record: ActorRecord, type: string): Promise<void> {
  const { rows, tag, notes, mail, keys } = record;
  const remove = async (prefix: string, removeRow = (key: string): void => rows.set(key, null)): Promise<void> => {
    for (let range: KeyRange | null = rangeOfPrefix(prefix); range !== null;) {
      const page: RowPage = await rows.page({ range, limit: ROWS_PER_PAGE, valueBytes: 0 });
      for (const [key] of page.rows) removeRow(key);
      if (page.rows.length > 0) record.touch();
      range = page.last === null ? null : rangeAfter(range, page.last);
      if (range !== null) await record.whenDurable();
    }
  };
  record.destroy();
  record.results.redact(failed(actorError('actor_call_forgotten', 'unknown', { call: labelOf(type, record.key) })));
  delete notes.events;
  record.touch();
  const parked = record.parkedKey('');
  await Promise.all([
    ...[mail.inbox, mail.delayed, mail.tasks].map((queue) => remove(queue.prefix, (key) => queue.remove(key))),
    remove(parked, (key) => record.unpark(key.slice(parked.length))),
    remove(IDEMPOTENCY_KEYS + tag, (key) => keys.remove(key)),
    remove(FAILING + tag),
    remove(EVENTS + tag),
    remove(STORAGE + tag),
  ]);
  for (const name of Object.keys(notes))
    if (name !== 'lanes' && name !== 'generation') Reflect.deleteProperty(notes, name);
  record.touch();
}
