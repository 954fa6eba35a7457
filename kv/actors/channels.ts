/** The ways from one thread to the actors of one type. They need no class, so they exist for every type. */
import type { Scheduler } from '../../runtime/internal.ts';
import { Caller } from './caller.ts';
import { Courier } from './mail/courier.ts';

export interface Channel {
  readonly caller: Caller;
  readonly courier: Courier;
}

const channelsAt: WeakMap<Scheduler, Map<string, Channel>> = new WeakMap();

export function channelAt(at: Scheduler, type: string): Channel {
  const known = channelsAt.get(at)?.get(type);
  if (known !== undefined) return known;
  const caller = new Caller(at, type);
  const channel = { caller, courier: new Courier(at, type, caller) };
  channelsAt.set(at, (channelsAt.get(at) ?? new Map<string, Channel>()).set(type, channel));
  return channel;
}
