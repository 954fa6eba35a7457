/**
 * One commit of an actor. The head is the only commit point: pages, entries and marks are created first, under fresh
 * names, and count only when a head names them. What that head no longer needs is deleted afterwards.
 */
import { bytesOf } from '../backends/registers.ts';
import { registersAt } from '../coordination/registers.ts';
import type { ActorParts } from './actor-parts.ts';
import type { Serial } from './addresses.ts';
import { actorError } from './error-messages.ts';
import { isParkedMarkStale, updateMarks } from './marks.ts';
import { exists, sweepMsOf, type ActorRecord, type StoredActor } from './record.ts';
import { GARBAGE } from './rows/ledger.ts';
import type { Rows, Spill, StoredRows } from './rows/rows.ts';
import { create, inBatches, remove } from './side-registers.ts';

/** If an actor crashes with garbage or an outbox, it is woken after this time at the latest. */
const CHORES_MS = 60_000;
const GARBAGE_IDS_MAX = 1000;

/** Writes the record, as it is at the call. A release lets any host claim the actor. Rejects with a `StoreError`. */
export async function writeRecord(actor: ActorParts, isReleasing: boolean): Promise<void> {
  const { at, record, ownership, host } = actor;
  const { notes, rows, ledger } = record;
  const [registers, nowMs] = [registersAt(at), at.env.systemTime()];
  const nextSerial = (): Serial => ownership.nextSerial();
  const shipment = record.sends.length === 0 ? null : actor.outbox.ship(ownership.version);
  const dropped = record.dropped.splice(0).flatMap(({ root }) => (root === null ? [] : [root]));
  const spilled = rowsToSpill(record, isReleasing);
  if (isReleasing || record.fired !== null) {
    if (!actor.hasChores) delete notes.choresMs;
    else if ((notes.choresMs ?? 0) <= nowMs) notes.choresMs = nowMs + CHORES_MS;
  }
  if (shipment !== null || dropped.length + spilled.length > 0 || isParkedMarkStale(record))
    notes.choresMs ??= nowMs + CHORES_MS;
  const marks = updateMarks(actor, record, nextSerial, nowMs, isReleasing);
  record.isChanged = false;
  let stored = record.toStored(isReleasing ? null : host.pid, nowMs);
  const isDeleted = isReleasing && record.isEmpty && (notes.choresMs ?? sweepMsOf(notes)) === undefined;
  if (marks === null && shipment === null && dropped.length + spilled.length === 0) {
    if (!(await ownership.replace(isDeleted ? null : stored))) throw claimedError(actor);
    return;
  }

  const spilling = spilled.map((one) => one.spill(nextSerial));
  const creating = marks?.created.map(([key, bytes]) => create(registers, key, bytes)) ?? [];
  // The sweep looks for the pages that follow `lastPage`, which this write moves.
  const [spills] = await Promise.all([Promise.all(spilling), spilled.length > 0 && actor.swept, ...creating]);
  const pages = spills.flatMap(({ created }) => created);
  const replaced = spills.flatMap((spill) => spill.replaced);
  // A long list of garbage would not fit into the head, so it is stored as trees whose leaves are the replaced pages.
  while (replaced.length > GARBAGE_IDS_MAX) {
    const id = nextSerial();
    pages.push([id, [[], replaced.splice(-GARBAGE_IDS_MAX)]]);
    dropped.push([id, 1]);
  }
  await Promise.all([inBatches(pages, ([id, page]) => record.pages.create(id, page)), shipment?.prepare()]);

  const serial = nextSerial();
  const garbage =
    replaced.length + dropped.length === 0 ? null : ([GARBAGE.keyOf(serial), bytesOf([replaced, dropped])] as const);
  if (pages.length > 0) stored = { ...stored, notes: { ...stored.notes, lastPage: (notes.lastPage = serial) } };
  stored = withRows(stored, 'rows', spills[spilled.indexOf(rows)], null);
  stored = withRows(stored, 'ledger', spills[spilled.indexOf(ledger)], garbage);
  if (!(await ownership.replace(isDeleted ? null : stored))) {
    // The sweep of the new owner may be over already.
    await inBatches(pages, ([id]) => record.pages.remove(id));
    await inBatches(marks?.created ?? [], ([key]) => remove(registers, key));
    throw claimedError(actor);
  }

  for (const spill of spills) spill.commit();
  shipment?.release();
  if (garbage !== null) {
    ledger.add(...garbage);
    actor.collector.collect();
  }
  if (marks === null) return;
  host.wakeups.replace(marks.obsolete, actor, stored.notes?.wakeup);
  const removal = inBatches([...marks.obsolete], (key) => remove(registers, key));
  if (isReleasing) await removal;
  else actor.track(removal);
}

function rowsToSpill(record: ActorRecord, isReleasing: boolean): Rows[] {
  const isTidying = record.mustSpillDeletions || (isReleasing && !exists(record));
  record.mustSpillDeletions = false;
  return [record.rows, record.ledger].filter((rows) => rows.isDueToSpill || (isTidying && rows.hasDeletions));
}

function withRows(
  stored: StoredActor,
  field: 'rows' | 'ledger',
  spill: Spill | undefined,
  added: readonly [string, string] | null,
): StoredActor {
  const { [field]: before, ...others } = stored;
  const [root, changes]: StoredRows = spill === undefined ? (before ?? [null, []]) : [spill.root, []];
  const after: StoredRows = [root, added === null ? changes : [...changes, added]];
  return (root === null && after[1].length === 0 ? others : { ...others, [field]: after }) as StoredActor;
}

function claimedError({ label }: ActorParts): Error {
  return actorError('actor_claimed', 'not-applied', { actor: label });
}
