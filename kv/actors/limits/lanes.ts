/**
 * Sorts stored work into lanes, which take turns. Each group has one lane for the work that needs a permit, and one for
 * the rest. An actor waits in the lane of its next message, and in that of its next task.
 */
import { describeValue, messageOf, type Scheduler } from '../../../runtime/internal.ts';
import { log } from '../../coordination/log-messages.ts';
import { labelOf } from '../address.ts';
import type { Definition } from '../definition.ts';
import { messageIn } from '../message.ts';
import type { Lanes } from '../storage/head.ts';
import type { ActorRecord } from '../storage/record.ts';
import type { Queued } from '../storage/row-queue.ts';

/** The name of a lane is one of these, followed by its group. They are stored. */
const [LIMITED, UNLIMITED] = ['!', '-'];

export function isLimitedLane(lane: string): boolean {
  return lane.startsWith(LIMITED);
}

export function groupOfLane(lane: string): string {
  return lane.slice(1);
}

export function limitedLaneOf(group: string): string {
  return LIMITED + group;
}

/** A message to a read-only method needs its permit as a task, and none to leave the inbox. */
export function needsPermit({ limited, readOnly }: Definition, method: string, isTask: boolean): boolean {
  return limited.has(method) && (isTask || !readOnly.has(method));
}

/** If the next row of a queue is not in memory, its lane stays. A run in the wrong lane corrects that. */
export function lanesOf(at: Scheduler, definition: Definition, record: ActorRecord): Lanes | undefined {
  if ((definition.group === undefined && definition.limits === null) || !record.hasMail) return undefined;
  const { inbox, tasks } = record.mail;
  if (inbox.count + tasks.count === 0) return undefined;
  const group = groupOf(at, definition, record.key);
  const laneOf = (next: Queued | undefined, isTask: boolean): string => {
    const isLimited =
      definition.limits !== null &&
      (next === undefined
        ? isLimitedLane(record.notes.lanes?.[Number(isTask)] ?? '')
        : needsPermit(definition, messageIn(next.value).method, isTask));
    return (isLimited ? LIMITED : UNLIMITED) + group;
  };
  return [laneOf(inbox.loaded[0], false), laneOf(record.nextTask, true)];
}

/** The actors for which the application's function fails share one group, so the limits still hold for them. */
export function groupOf(at: Scheduler, { group, type }: Definition, key: string): string {
  let detail: string;
  try {
    const name: unknown = group === undefined ? '' : group(key);
    if (typeof name === 'string') return name;
    if (name instanceof Promise) name.catch(() => undefined);
    detail = `It must return a string, not ${describeValue(name)}.`;
  } catch (error) {
    detail = messageOf(error);
  }
  log(at, { code: 'actor_option_failed', option: 'group', actor: labelOf(type, key), detail });
  return '';
}
