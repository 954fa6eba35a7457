/** The background work of actor types for the dashboard, on the queries that the CLI uses too. */
import { messageOf, type Scheduler } from '../../../runtime/internal.ts';
import { channelAt } from '../../actors/client/channel.ts';
import { listFailing } from '../../actors/messages/failing.ts';
import { listParked } from '../../actors/messages/parked.ts';
import { listActorTypes, listGroups, listRunningTasks, typeStatus } from '../admin/actor-types.ts';
import type {
  ActorName,
  Listed,
  ObservedActorType,
  ObservedFailing,
  ObservedGroup,
  ObservedParked,
  Paged,
  TasksResponse,
} from './api-types.ts';
import { causesOf } from './event-log.ts';
import { describeName, keyId } from './key-ids.ts';
import { firstPage, PAGE_SIZE } from './search.ts';
import { callOf } from './values.ts';

const nameOf = (key: string): ActorName => ({ id: keyId(key), key: describeName(key) });

export async function observeTypes(at: Scheduler): Promise<ObservedActorType[]> {
  return Promise.all((await listActorTypes(at)).map((type) => typeStatus(at, type)));
}

export async function observeGroups(at: Scheduler, type: string): Promise<Listed<ObservedGroup>> {
  const groups = await listGroups(at, type);
  return { total: groups.length, shown: groups.slice(0, PAGE_SIZE) };
}

export async function observeTasks(at: Scheduler, type: string): Promise<TasksResponse> {
  const { tasks, total, silentHosts } = await listRunningTasks(at, type);
  const shown = tasks.slice(0, PAGE_SIZE).map(({ key, id, method, args, startedMs, node, attempt, progress }) => {
    const call = `${method}(${args.join(', ')})`;
    return { ...nameOf(key), message: id, call, startedAtMs: startedMs, node, attempt, progress };
  });
  return { total, shown, unresponsive: silentHosts };
}

export function observeFailing(at: Scheduler, type: string, cursor: string): Promise<Paged<ObservedFailing>> {
  return pageAt(cursor, listFailing(channelAt(at, type).committed), (work) => {
    const { key, id, timer, method, error, attempts, retryMs } = work;
    const call = timer === null ? `${method}()` : `${method}() of the timer ${timer}`;
    return { ...nameOf(key), message: id, call, error, attempts, retryAtMs: retryMs };
  });
}

export function observeParked(at: Scheduler, type: string, cursor: string): Promise<Paged<ObservedParked>> {
  return pageAt(cursor, listParked(channelAt(at, type).committed), (parked) => {
    const { key, id, method, args, error, attempts, parkedAt, isBlocking } = parked;
    return {
      ...nameOf(key),
      message: id,
      call: callOf(method, args),
      error: [messageOf(error), ...causesOf(error)].join('. Caused by: '),
      attempts,
      parkedAtMs: parkedAt.getTime(),
      isBlocking,
    };
  });
}

/** The cursor is the number of items to skip. */
async function pageAt<T, U>(cursor: string, items: AsyncIterable<T>, observe: (item: T) => U): Promise<Paged<U>> {
  const from = Number(cursor) || 0;
  async function* rest(): AsyncGenerator<U> {
    let position = 0;
    for await (const item of items) if (position++ >= from) yield observe(item);
  }
  return firstPage(rest(), () => String(from + PAGE_SIZE));
}
