/** The ways from one thread to the actors of one type. They need no class, so they exist for every type. */
import type { Scheduler } from '../../../runtime/internal.ts';
import { registersAt } from '../../coordination/registers.ts';
import { CommittedRows, type AskHost } from '../../shards/committed-rows.ts';
import { Caller } from '../calls/caller.ts';
import { Sender } from '../messages/sender.ts';
import { whenMigrated } from '../migration/gate.ts';
import { routerAt, type Router } from '../routing/router.ts';
import { Feeds } from './watch.ts';

export interface Channel {
  readonly router: Router;
  readonly committed: CommittedRows;
  readonly caller: Caller;
  readonly sender: Sender;
  readonly feeds: Feeds;
}

/** A reader waits this long for an owner, and then reads its log instead. */
const OWNER_MS = 1000;

const channelsAt: WeakMap<Scheduler, Map<string, Channel>> = new WeakMap();

export function channelAt(at: Scheduler, type: string): Channel {
  const known = channelsAt.get(at)?.get(type);
  if (known !== undefined) return known;
  const router = routerAt(at, type);
  const ask: AskHost = async (host, request) => {
    await router.whenKnown();
    if (router.members.isConnected(host)) return router.link.ask(host, 'changes', request, 0, OWNER_MS);
    router.members.refresh();
    return null;
  };
  const committed = new CommittedRows(registersAt(at), type, router.map, ask, () => whenMigrated(at));
  const channel = {
    router,
    committed,
    caller: new Caller(at, router),
    sender: new Sender(at, router, committed),
    feeds: new Feeds(at, router, committed),
  };
  channelsAt.set(at, (channelsAt.get(at) ?? new Map<string, Channel>()).set(type, channel));
  return channel;
}
