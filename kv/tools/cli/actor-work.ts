/** The actions of `quorate actors` that show the background work of whole types. */
import type { Scheduler } from '../../../runtime/internal.ts';
import { labelOf } from '../../actors/address.ts';
import { channelAt } from '../../actors/client/channel.ts';
import { listFailing, type FailingWork } from '../../actors/messages/failing.ts';
import {
  listActorTypes,
  listGroups,
  listRunningTasks,
  typeStatus,
  type Count,
  type TypeStatus,
} from '../admin/actor-types.ts';
import type { DataCommand } from './commands.ts';
import { printEach, printJson, printLines, printNotice } from './print.ts';

export const timeOf = (ms: number): string => new Date(ms).toISOString();
const plural = (count: number, noun: string): string => `${count} ${noun}${count === 1 ? '' : 's'}`;
const counted = ({ count, hasMore }: Count, noun: string): string => (hasMore ? 'over ' : '') + plural(count, noun);
const silence = (hosts: readonly string[]): string => `no answer from ${hosts.join(', ')}`;

export async function printTypes(at: Scheduler, { json }: DataCommand): Promise<void> {
  const types = await Promise.all((await listActorTypes(at)).map((type) => typeStatus(at, type)));
  if (json) types.forEach(printJson);
  else if (types.length === 0) printNotice('There are no actors.');
  else printLines(types.flatMap(describeType));
}

function describeType(status: TypeStatus): string[] {
  const { type, hosts, shards, throttledBy, waitingMessages, tasks, failing, parked, silentHosts } = status;
  const owners = hosts.map((node) => `${node} (${plural(shards[node] as number, 'shard')})`);
  const oldest = status.oldestMessageMs > 0 && `, the oldest for ${Math.ceil(status.oldestMessageMs / 1000)} s`;
  const details = [
    status.isPaused && 'paused',
    throttledBy.length > 0 && `throttled by ${throttledBy.join(', ')}`,
    waitingMessages.count > 0 && `${counted(waitingMessages, 'message')} waiting${oldest || ''}`,
    tasks > 0 && `${plural(tasks, 'task')}, ${status.runningTasks} running`,
    failing.count > 0 && `${counted(failing, 'message')} failing: see quorate actors failing`,
    parked.count > 0 && `${counted(parked, 'message')} parked: see quorate parked list`,
    silentHosts.length > 0 && silence(silentHosts),
  ];
  return [
    `${type}: ${hosts.length === 0 ? 'no host' : `hosted by ${owners.join(', ')}`}`,
    ...details.flatMap((line) => (line === false ? [] : `  ${line}`)),
  ];
}

export async function printGroups(at: Scheduler, { json, limit, args: [type = ''] }: DataCommand): Promise<void> {
  const count = await printEach(await listGroups(at, type), limit, (backlog) => {
    const { group, messages, tasks, throttledBy } = backlog;
    if (json) return JSON.stringify(backlog);
    const amounts = `${plural(messages, 'message')}, ${plural(tasks, 'task')}`;
    return `${group || '(no group)'}: ${amounts}${throttledBy === null ? '' : `, throttled by ${throttledBy}`}`;
  });
  if (count === 0 && !json) printNotice(`No group of ${type} has a backlog.`);
}

export async function printTasks(at: Scheduler, { json, args: [type = ''] }: DataCommand): Promise<void> {
  const { tasks, total, silentHosts } = await listRunningTasks(at, type);
  await printEach(tasks, Infinity, (task) => {
    const { id, key, method, args, node, startedMs, attempt, progress } = task;
    if (json) return JSON.stringify(task);
    const run = `attempt ${attempt} on ${node} since ${timeOf(startedMs)}`;
    return `${id} ${labelOf(type, key, method)} [${args.join(', ')}], ${run}${progress === null ? '' : `: ${progress}`}`;
  });
  if (total > tasks.length) printNotice(`${total - tasks.length} more tasks are running.`);
  if (silentHosts.length > 0) printNotice(`The list is incomplete: ${silence(silentHosts)}.`);
  else if (total === 0 && !json) printNotice(`No task of ${type} is running.`);
}

export async function printFailing(at: Scheduler, { json, limit, args: [only, key] }: DataCommand): Promise<void> {
  async function* all(): AsyncGenerator<FailingWork & { readonly type: string }> {
    for (const type of only === undefined ? await listActorTypes(at) : [only])
      for await (const work of listFailing(channelAt(at, type).committed, key)) yield { type, ...work };
  }
  const count = await printEach(all(), limit, (work) => {
    const { id, timer, type, method, attempts, retryMs, error } = work;
    if (json) return JSON.stringify(work);
    const next = `${plural(attempts, 'attempt')}, next at ${timeOf(retryMs)}`;
    return `${id} ${labelOf(type, work.key, method)}${timer === null ? '' : ` (timer ${timer})`}, ${next}: ${error}`;
  });
  if (count === 0 && !json) printNotice('Nothing is failing.');
}
