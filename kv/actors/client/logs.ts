/** Requests to the hosts of whole types. The functions reject with a `StoreError`. */
import type { Atom } from '../../../runtime/index.ts';
import { sleep, type Scheduler } from '../../../runtime/internal.ts';
import { listGroups, rangeOf, selectorOf } from '../../backends/registers.ts';
import { closedGate } from '../../calls/output-gate.ts';
import { registersAt } from '../../coordination/registers.ts';
import { ignoreStoreError } from '../../coordination/retry.ts';
import { decodeKey } from '../../key.ts';
import { MAILBOXES } from '../../shards/mailboxes.ts';
import { MAPS } from '../../shards/shard-map.ts';
import type { Address } from '../address.ts';
import { CALL_MS_MAX } from '../call.ts';
import { actorError } from '../error-messages.ts';
import { whenMigrated } from '../migration/gate.ts';
import { withShards } from '../recovery/offline.ts';
import { routerAt } from '../routing/router.ts';
import { channelAt } from './channel.ts';

const ANSWER_MS = 2000;
const RETRY_MS = 100;

/** By whether it clears the logs, the flush that is running, and the one that later callers share. */
const flushesAt: WeakMap<
  Scheduler,
  Map<boolean, { running: Promise<void>; next: Promise<void> | null }>
> = new WeakMap();

/** The types that have been used. */
export async function storedTypes(at: Scheduler): Promise<string[]> {
  const typeOf = (register: string): string => (decodeKey(register) as [Atom, Atom])[1].name;
  const lists = [MAPS, MAILBOXES].map((space) =>
    listGroups(registersAt(at), rangeOf(selectorOf(space)), typeOf, (type) => rangeOf(selectorOf(space, type))),
  );
  return [...new Set((await Promise.all(lists)).flat())];
}

/**
 * Resolves when the change is stored, and the hosts that can be reached know it. The others learn it from the store.
 */
export async function setPaused(at: Scheduler, type: string, isPaused: boolean): Promise<void> {
  const { map, members, link } = routerAt(at, type);
  await whenMigrated(at);
  await map.change((current) => ((current.isPaused ?? false) === isPaused ? null : { isPaused }));
  await members.read();
  const hosts = members.all.filter(({ pid, version }) => version > 0 && members.isConnected(pid));
  await Promise.all(hosts.map(({ pid }) => link.ask(pid, 'map', null, 0, ANSWER_MS)));
}

/** `repair` must erase the actor in its shard. The earlier messages to it arrive before that, and no log keeps it. */
export async function eraseActor(at: Scheduler, { type, key }: Address, repair: () => Promise<unknown>): Promise<void> {
  await closedGate();
  await Promise.all([channelAt(at, type).sender.whenSent(key), flushLogs(at, false)]);
  await repair();
  await flushLogs(at, true);
}

/**
 * Resolves when all messages that actors of any type have committed so far have reached their inboxes or a mailbox.
 * With `mustClear`, the logs then have no entry from before the call.
 */
export function flushLogs(at: Scheduler, mustClear: boolean): Promise<void> {
  const flushes = flushesAt.get(at) ?? new Map<boolean, { running: Promise<void>; next: Promise<void> | null }>();
  const shared = flushes.get(mustClear) ?? { running: Promise.resolve(), next: null };
  flushesAt.set(at, flushes.set(mustClear, shared));
  const flush = async (): Promise<void> => {
    shared.next = null;
    await whenMigrated(at);
    await Promise.all((await storedTypes(at)).map((type) => flushType(at, type, mustClear)));
  };
  return (shared.next ??= shared.running = shared.running.then(flush, flush));
}

async function flushType(at: Scheduler, type: string, mustClear: boolean): Promise<void> {
  const { map, members, link } = routerAt(at, type);
  const untilMs = at.env.now() + CALL_MS_MAX;
  // A host clears its log before it frees it.
  const flushLog = async (log: number): Promise<void> => {
    for (let holder; (holder = map.current.logs[log]) != null; await map.read()) {
      if (at.env.now() > untilMs) throw actorError('actor_host_silent', 'unknown', { type, node: holder.host.node });
      if (members.isConnected(holder.host)) {
        if ((await link.ask(holder.host, 'flush', [log, mustClear], 0, ANSWER_MS)) === true) return;
      } else if (!(await members.isAlive(holder.host))) {
        // The recovery fails with `lock_lost` or `aborted` if this node loses its lease, and is then tried again.
        await withShards(at, type, [], () => Promise.resolve()).catch(ignoreStoreError);
      }
      members.refresh();
      await sleep(at.env, RETRY_MS);
    }
  };
  await Promise.all((await map.read()).logs.map((_, log) => flushLog(log)));
}
