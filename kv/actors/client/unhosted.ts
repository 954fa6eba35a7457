/** Finds the types whose work is due while no instance hosts them, as after a type was renamed or removed. */
import type { Scheduler } from '../../../runtime/internal.ts';
import { liveEntries } from '../../coordination/lock-server/client.ts';
import { lockKey } from '../../coordination/lock-server/queue.ts';
import { log } from '../../coordination/log-messages.ts';
import { registersAt } from '../../coordination/registers.ts';
import { ignoreStoreError } from '../../coordination/retry.ts';
import { rangeOfPrefix } from '../../order.ts';
import { numberAt, sortable } from '../../shards/bytes.ts';
import { Mailboxes } from '../../shards/mailboxes.ts';
import { listRows, scanRows } from '../../shards/pages.ts';
import { messageIn, parcelsIn } from '../message.ts';
import { schedulePrefix, SHARDS } from '../storage/row-keys.ts';
import { SCHEDULES, type StoredShard } from '../storage/shard-record.ts';
import { channelAt } from './channel.ts';
import { storedTypes } from './logs.ts';

/** A type is reported when two checks in a row have found it, so a deploy may take this long. */
const CHECK_MS = 30_000;

const reportedAt: WeakMap<Scheduler, readonly string[]> = new WeakMap();

export function unhostedTypesAt(at: Scheduler): readonly string[] {
  return reportedAt.get(at) ?? [];
}

/** Checks for as long as the signal has not aborted. It keeps the OS process from exiting only during a check. */
export function watchUnhosted(at: Scheduler, signal: AbortSignal, before: readonly string[] = []): void {
  const check = async (): Promise<void> => {
    if (signal.aborted) return;
    const found = (await findUnhosted(at).catch(ignoreStoreError)) ?? before;
    const reported = found.filter((type) => before.includes(type));
    for (const type of reported) if (!unhostedTypesAt(at).includes(type)) log(at, { code: 'actors_unhosted', type });
    reportedAt.set(at, reported);
    watchUnhosted(at, signal, found);
  };
  at.env.setTimer(CHECK_MS, () => void check(), true);
}

async function findUnhosted(at: Scheduler): Promise<string[]> {
  const found: string[] = [];
  for (const type of await storedTypes(at)) {
    const hosts = await liveEntries(at, lockKey('actors', 'actors', type));
    if (hosts.every(({ data }) => data === 0) && (await hasDueWork(at, type))) found.push(type);
  }
  return found;
}

async function hasDueWork(at: Scheduler, type: string): Promise<boolean> {
  const [{ committed }, nowMs] = [channelAt(at, type), Math.ceil(at.env.systemTime())];
  for await (const [key, row] of scanRows((query) => committed.page(null, query), rangeOfPrefix(SHARDS))) {
    const [shard, [, [messages, tasks], schedules]] = [numberAt(key, SHARDS.length), JSON.parse(row) as StoredShard];
    const [[timers = 0, firstMs = 0] = [], prefix] = [
      schedules[SCHEDULES.timers],
      schedulePrefix(SCHEDULES.timers, shard),
    ];
    if (messages + tasks > 0) return true;
    if (timers === 0 || firstMs > nowMs) continue;
    const due = { range: { from: prefix, to: prefix + sortable(nowMs) }, limit: 1 };
    if ((await listRows((query) => committed.page(shard, query), due)).length > 0) return true;
  }
  const mailboxes = new Mailboxes(registersAt(at), type);
  for (const shard of await mailboxes.shardsWithEntries())
    for await (const [, { bytes }] of mailboxes.entriesOf(shard))
      if (parcelsIn(bytes)[1].some(([, , isDelayed, row]) => !isDelayed || messageIn(row).sentMs < nowMs)) return true;
  return false;
}
