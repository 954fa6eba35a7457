/** Only an instance of a schedule records that a run has died, and the schedule may have no instance left. */
import type { Scheduler } from '../../../runtime/internal.ts';
import { termIn } from '../../backends/registers.ts';
import { listLocks } from '../locks/query.ts';
import { registersAt } from '../registers.ts';
import { end, type Run, type ScheduleRecord } from './record.ts';
import { parseRecord, recordKeyOf } from './register.ts';

/** Returns the records as the next instance would leave them. It writes nothing. Rejects with a `StoreError`. */
export async function withoutDeadRuns(at: Scheduler, records: readonly ScheduleRecord[]): Promise<ScheduleRecord[]> {
  const locks = records.some(({ running }) => running.length > 0) ? await listLocks('cron') : [];
  const holders = new Map(locks.map(({ key, holders: [holder] }) => [key, holder?.node]));
  // A run holds its lock from before it begins until after its outcome is stored.
  const hasLostLock = ({ isPending, lock, runner }: Run): boolean => !isPending && holders.get(lock) !== runner.node;
  const settle = async (record: ScheduleRecord): Promise<ScheduleRecord> => {
    const lost = record.running.filter(hasLostLock);
    if (lost.length === 0) return record;
    // The run may have ended normally between the two reads.
    const latest = parseRecord(termIn(await registersAt(at).read(recordKeyOf(record.name)))) ?? record;
    return lost.reduce((next, run) => end(next, run, 'died', null, at.env.systemTime()), latest);
  };
  return Promise.all(records.map(settle));
}
