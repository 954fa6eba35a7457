/**
 * The registers by which hosts find an actor without reading all actors: its wake-up, and the mark of its parked
 * messages. A new one is created before the head that names it, and the old one is deleted after that head.
 */
import { bytesOf, type RegisterKey } from '../backends/registers.ts';
import { parkedMarkKey, wakeupKey, type Address, type Serial } from './addresses.ts';
import { nextDueMs, type ActorRecord, type Notes } from './record.ts';

export interface MarkChanges {
  readonly created: (readonly [key: RegisterKey, bytes: string])[];
  readonly obsolete: Set<RegisterKey>;
}

/** After a crash, the work that was due continues this much later at the latest. */
const RECOVERY_MS = 10_000;

/** Makes the record name the marks that it needs. Returns null if it has them already. */
export function updateMarks(
  address: Address,
  record: ActorRecord,
  nextSerial: () => Serial,
  nowMs: number,
  isReleasing: boolean,
): MarkChanges | null {
  const { notes, fired } = record;
  const { wakeup, parkedMark } = notes;
  const dueMs = Math.ceil(nextDueMs(record, nowMs, isReleasing ? 0 : nowMs + RECOVERY_MS));
  // A wake-up that is too early is harmless, so a timer that keeps being postponed costs no write.
  const isWakeupKept =
    fired === null &&
    dueMs >= (wakeup?.[0] ?? Infinity) &&
    !(isReleasing && wakeup !== undefined && dueMs === Infinity);
  const isMarkStale = isParkedMarkStale(record);
  if (isWakeupKept && !isMarkStale) return null;
  const changes: MarkChanges = { created: [], obsolete: new Set(fired) };
  record.fired = null;
  if (!isWakeupKept) {
    if (wakeup !== undefined) changes.obsolete.add(wakeupKey(address, wakeup));
    if (dueMs === Infinity) delete notes.wakeup;
    else changes.created.push([wakeupKey(address, (notes.wakeup = [dueMs, ...nextSerial()])), bytesOf(0)]);
  }
  if (isMarkStale) {
    const isBlocked = parkedMarkOf(notes);
    if (parkedMark !== undefined) changes.obsolete.add(parkedMarkKey(address, parkedMark[0]));
    if (isBlocked === undefined) delete notes.parkedMark;
    else
      changes.created.push([
        parkedMarkKey(address, (notes.parkedMark = [nextSerial(), isBlocked])[0]),
        bytesOf(isBlocked),
      ]);
  }
  return changes;
}

/** Whether the next write changes the mark of parked messages. */
export function isParkedMarkStale({ notes }: ActorRecord): boolean {
  return parkedMarkOf(notes) !== notes.parkedMark?.[1];
}

/** Whether later messages wait, or undefined if the actor needs no mark. */
function parkedMarkOf({ parked, isBlocked, isOverdue }: Notes): boolean | undefined {
  return isOverdue ?? (parked === undefined ? undefined : isBlocked === true);
}
