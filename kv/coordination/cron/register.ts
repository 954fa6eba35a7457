/**
 * Where the record of a schedule lies, and how it is changed. The cluster's register decides; a copy in a bucket that
 * outlives the cluster (`keptIn`) only follows it, and is looked at by instances that begin, and before each job.
 */
import { hasCode, isTagged, type Atom, type Self } from '../../../runtime/index.ts';
import { innerOf, nameAtom, tuple2, tuple3 } from '../../../runtime/internal.ts';
import { StoreError, unlessUnreadable } from '../../errors.ts';
import { LOCK_BUCKET } from '../../locks/messages.ts';
import { untilKnown } from '../../server/until-known.ts';
import { kv } from '../../keys/kv.ts';
import { castTo, CLUSTER } from '../../server/cast.ts';
import { DUE_MAX, firstDropped, newerOf, type Past, type Plan, type ScheduleRecord, type Tick } from './record.ts';
import { readRecord } from './read-record.ts';

export const SCHEDULE: Atom = nameAtom('$schedule');
/** So long a run waits for the copy, before another instance may try. */
export const COPY_MS = 3000;
const RUN: Atom = nameAtom('$run');

export function recordKeyOf(name: string): unknown {
  return tuple2(SCHEDULE, name);
}

export function lockKeyOf(name: string, lock: string): unknown {
  return tuple3(RUN, name, lock);
}

/** Is it the lock of a run, not one of a program? */
export function isLockOfRun(lockKey: unknown): boolean {
  return isTagged(lockKey, RUN, 3);
}

/**
 * Gets null where there is no record, or no longer, and the time of this attempt: it may have waited for a quorum. Must
 * give the same when it was done before.
 */
export type Step = (record: ScheduleRecord | null, nowMs: number) => ScheduleRecord | null;

/**
 * Changes the record, waits for a quorum if it has to, and tells the log what became of ticks that did not run well.
 */
export async function changeRecord(self: Self, name: string, step: Step): Promise<ScheduleRecord | null> {
  let news: readonly Line[] = [];
  const { env } = innerOf(self).scheduler;
  let wasDamaged = false;
  const change = (found: unknown): ScheduleRecord | null => {
    const before = readRecord(found);
    wasDamaged ||= before !== found;
    const nowMs = env.systemTime();
    const after = step(before, nowMs);
    // what comes back from a copy was told in its time
    const known = new Set((before ?? after)?.past);
    news = linesOf(after?.past.filter((one) => !known.has(one)) ?? [], firstDropped(before, after));
    return after === null || after === before ? after : { ...after, version: Math.max(after.version + 1, nowMs) };
  };
  const options = { bucket: LOCK_BUCKET, noQuorum: 'retry', signal: self.signal } as const;
  const record = await untilKnown(() => kv.update<ScheduleRecord>(recordKeyOf(name), change, options));
  const lines = [...(wasDamaged ? [damagedLine(name)] : []), ...news];
  for (const { level, text } of lines) castTo(self, CLUSTER, { kind: 'said', code: `schedule_${level}`, text });
  return record;
}

/** Makes the copy as new as that, if there is to be one. Resolves to it, or to why it could not. */
export async function keepCopy(
  { signal }: Self,
  record: ScheduleRecord | null,
  timeoutMs: number = COPY_MS,
): Promise<ScheduleRecord | StoreError | null> {
  const bucket = record?.plan.keptIn;
  if (record === null || bucket === undefined) return null;
  const options = { bucket, noQuorum: 'retry', signal, timeoutMs } as const;
  const write = (): Promise<ScheduleRecord | null> =>
    kv.update<ScheduleRecord>(recordKeyOf(record.name), (copy) => newerOf(readRecord(copy), record), options);
  try {
    return await (timeoutMs === Infinity ? untilKnown(write) : write());
  } catch (error) {
    if (error instanceof StoreError) return error;
    throw error;
  }
}

export async function findCopy(
  { signal }: Self,
  name: string,
  { keptIn: bucket }: Plan,
): Promise<ScheduleRecord | null> {
  if (bucket === undefined) return null;
  return readRecord(await kv.get(recordKeyOf(name), { bucket, noQuorum: 'retry', signal }));
}

export function getRecord(key: unknown): Promise<ScheduleRecord | null> {
  return kv.get(key, { bucket: LOCK_BUCKET }).then(readRecord, unlessUnreadable);
}

/** With its copy. Resolves to whether there was one. */
export async function removeRecord(name: string, keptIn: string | undefined): Promise<boolean> {
  const key = recordKeyOf(name);
  const bucket = keptIn ?? (await getRecord(key))?.plan.keptIn;
  const wasKept = bucket !== undefined && (await kv.delete(key, { bucket }));
  return (await kv.delete(key, { bucket: LOCK_BUCKET })) || wasKept;
}

/** One that nobody keeps up any more must not be believed later. */
export async function dropCopy({ signal }: Self, name: string, bucket: string): Promise<void> {
  await kv.delete(recordKeyOf(name), { bucket, noQuorum: 'retry', signal }).catch(unlessOfStore);
}

/** For work that others do when the store of this node has ended, or that waits for a record that can be read. */
export function unlessOfStore(error: unknown): void {
  if (!(error instanceof StoreError) && !hasCode(error, 'bad_frame')) throw error;
}

interface Line {
  readonly level: 'info' | 'error';
  readonly text: string;
}

function damagedLine(name: string): Line {
  return { level: 'error', text: `schedule ${name} has lost its past: somebody wrote something else in its place` };
}

function linesOf(news: readonly Past[], dropped: Tick | null): Line[] {
  const missed = news.filter(({ outcome }) => outcome === 'missed');
  const lines = news.flatMap(({ id, outcome, node, error }): Line[] => {
    if (outcome === 'skipped') return [{ level: 'info', text: `${id}: skipped, since the run before still goes on` }];
    if (outcome === 'died')
      return [
        {
          level: 'error',
          text: `${id} had not ended on ${node ?? ''}: ${error ?? 'that node ended, or no quorum heard it for too long'}`,
        },
      ];
    return [];
  });
  const first = dropped ?? missed[0];
  if (first === undefined) return lines;
  const last = missed.at(-1);
  const count = dropped === null ? `${missed.length - 1} more` : 'all after it';
  const more = first === last ? '' : `, and ${count} ${last ? `up to ${last.id}` : `but the last ${DUE_MAX} at most`}`;
  return [...lines, { level: 'error', text: `${first.id}: missed${more}, since nobody was there to run it in time` }];
}
