/** Seeing who leads. */
import { copyTerm, currentSelf, runningScheduler, signalOption, withAnyOf } from '../../runtime/internal.ts';
import { hasCode } from '../../runtime/index.ts';
import { accepted, encodeKey } from '../key.ts';
import { type WatchOptions } from '../operations/kv-options.ts';
import { refuseNoNode } from '../server/scheduler.ts';
import { LOCK_BUCKET } from '../locks/messages.ts';
import { STOPPING } from '../server/cast.ts';
import { queueOf } from '../locks/queue.ts';
import { tokenOf } from '../paxos/ballot.ts';
import { PaxosKV } from '../keys/paxos-kv.ts';
import { kv } from '../keys/kv.ts';
import type { WatchEvent } from '../watch/watcher.ts';
import { lockKeyOf, proclaimedKeyOf, readProclaimed, type Proclaimed } from './proclaimed.ts';

type Place = Pick<Proclaimed, 'token' | 'number'>;
type Events = AsyncIterableIterator<WatchEvent<unknown>, undefined>;

/**
 * What leaders of that name say: at first the present one, if there is one, then everything that each leader says, in
 * order.
 *
 * ```ts
 * for await (const { value, node } of leader.observe<{ url: string }>('scheduler', { signal }))
 *   console.log(`${node} leads, at ${value.url}`);
 * ```
 *
 * That a leader is gone is not told, only who comes next. What is said comes some milliseconds later, or seconds when a
 * message was lost. A reader who is more than 32 behind misses the oldest: then `number` jumps. Without a quorum it
 * waits. It ends as `PaxosKV.watch` does: with a `break` out of the loop, `signal`, or the end of the calling process.
 */
export function observe<T = unknown>(
  name: unknown,
  { signal }: Pick<WatchOptions, 'signal'> = {},
): AsyncIterableIterator<Proclaimed<T>, undefined> {
  const events: Events = PaxosKV.watch(
    { key: proclaimedKeyOf(name) },
    { bucket: LOCK_BUCKET, ...signalOption(signal) },
  );
  const over = new AbortController();
  const election = encodeKey(name).ok ? copyTerm(name) : name;
  const all = read<T>(election, events, [over.signal, signal, currentSelf()?.signal]);
  return {
    [Symbol.asyncIterator]() {
      return this;
    },
    next: () => all.next(),
    async return() {
      // what is waited for is over
      over.abort();
      await events.return?.();
      return all.return(undefined);
    },
  };
}

async function* read<T>(
  name: unknown,
  events: Events,
  signals: readonly (AbortSignal | undefined)[],
): AsyncGenerator<Proclaimed<T>, undefined> {
  const at = runningScheduler() ?? (await refuseNoNode());
  let last: Place;
  try {
    last = await withAnyOf(signals, (signal) => placeBefore(name, { signal }));
  } catch (error) {
    if (hasCode(error, 'aborted') || (hasCode(error, 'stopped') && at.whereis(STOPPING) !== undefined))
      return undefined;
    throw error;
  }
  for await (const event of events) {
    if (event.kind !== 'value') continue;
    for (const said of readProclaimed(event.value)) {
      // numbers begin again when all members have lost their memory, tokens do not
      if (said.token < last.token || (said.token === last.token && said.number <= last.number)) continue;
      last = said;
      yield said as Proclaimed<T>;
    }
  }
  return undefined;
}

/** What was said up to there is of leaders that are gone, or was replaced by the present one. */
async function placeBefore(name: unknown, options: Pick<WatchOptions, 'signal'>): Promise<Place> {
  const key = proclaimedKeyOf(name);
  const all = await kv.get(key, { bucket: LOCK_BUCKET, noQuorum: 'retry', ...options });
  const last = readProclaimed(all).at(-1);
  if (last === undefined) return { token: '', number: 0 };
  const queue = await queueOf(accepted('leader.observe', encodeKey(lockKeyOf(name))), Infinity, options);
  const isPresent = queue.some(({ token }) => token !== null && tokenOf(token) === last.token);
  return isPresent ? { ...last, number: last.number - 1 } : last;
}
