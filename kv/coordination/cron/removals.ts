/**
 * The schedules that were removed most recently. An instance that finds its record missing must create it again if the
 * store has lost its data, but not after `cron.remove`. One bounded list tells the two apart, so that removed schedules
 * do not accumulate.
 */
import type { Scheduler } from '../../../runtime/internal.ts';
import { bytesOf, KEEP, registerKey, termIn, type RegisterKey, type RegisterState } from '../../backends/registers.ts';
import { isString, listOf, object } from '../../servers/shape.ts';
import { retryUntilAvailable } from '../retry.ts';
import { registersAt } from '../registers.ts';
import type { ScheduleRecord } from './record.ts';
import { parseRecord, recordKeyOf } from './register.ts';

/** `sinceMs` distinguishes a removed schedule from a later one with the same name. */
type Removal = Pick<ScheduleRecord, 'name' | 'sinceMs'>;

const REMOVALS_MAX = 256;
const isRemovals = listOf(object({ name: isString, sinceMs: Number.isFinite }));
const removalsKey = (): RegisterKey => registerKey('cron', '$cron', 'removals', 'recent');

/** Resolves to whether the schedule existed. */
export async function removeSchedule(at: Scheduler, name: string): Promise<boolean> {
  const [registers, key] = [registersAt(at), recordKeyOf(name)];
  const record = parseRecord(termIn(await registers.read(key)));
  // The list is written first, because instances consult it as soon as the record is gone.
  if (record !== null)
    await registers.change(removalsKey(), (stored) =>
      bytesOf([...removalsIn(stored), { name, sinceMs: record.sinceMs }].slice(-REMOVALS_MAX)),
    );
  return (await registers.change(key, (stored) => (stored.bytes === null ? KEEP : null))).isWritten;
}

/** Whether the schedule was removed after it had this record. Waits for a quorum until the signal aborts. */
export async function wasRemoved(at: Scheduler, seen: Removal, signal: AbortSignal): Promise<boolean> {
  const stored = await retryUntilAvailable(at, signal, () => registersAt(at).read(removalsKey()));
  return removalsIn(stored).some(({ name, sinceMs }) => name === seen.name && sinceMs >= seen.sinceMs);
}

function removalsIn(stored: RegisterState): readonly Removal[] {
  const removals = termIn(stored);
  return isRemovals(removals) ? (removals as Removal[]) : [];
}
