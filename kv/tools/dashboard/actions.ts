/** The dashboard's actions: stop a process, release a lock, move a singleton and run a schedule. */
import { Exit, hasCode, tuple, type Self } from '../../../runtime/index.ts';
import { innerOf, nameAtom } from '../../../runtime/internal.ts';
import { cron } from '../../coordination/cron/cron.ts';
import { forceRelease } from '../../coordination/locks/query.ts';
import { currentHolder } from '../../coordination/lock-server/client.ts';
import type { LiveEntry } from '../../coordination/lock-server/messages.ts';
import { lockKey, type LockKind } from '../../coordination/lock-server/queue.ts';
import { askOrNull, MOVE } from '../../coordination/singletons/messages.ts';
import { currentScheduler } from '../../calls/scheduler.ts';
import { isString, union, type Shape } from '../../servers/shape.ts';
import { pause } from '../../waiting.ts';
import type { Action, ActionResponse, ProcessResponse } from './api-types.ts';
import { pidOf } from './processes.ts';
import { isTooLong, keyOfId, TOO_LONG_TEXT } from './key-ids.ts';

const MOVE_MS = 20_000;
/** How long the `run` action waits for an early failure, such as an unknown schedule, before it reports success. */
const EARLY_FAILURE_MS = 300;

export const isAction: Shape = union({
  stop: { node: isString, id: isString },
  release: { id: isString },
  move: { id: isString },
  run: { name: isString },
});

const done = (text: string): ActionResponse => ({ ok: true, text });
const refused = (text: string): ActionResponse => ({ ok: false, text });

/** Must be called in a process. `nodes` are the names of the cluster's nodes. */
export async function runAction(self: Self, action: Action, nodes: readonly string[]): Promise<ActionResponse> {
  switch (action.kind) {
    case 'stop':
      return stop(self, action.node, action.id, nodes);
    case 'release':
      return release(action.id);
    case 'move':
      return move(self, action.id);
    case 'run':
      return run(self, action.name);
  }
}

/** The dashboard does not stop processes that the node needs. */
export function stopRefusal(found: ProcessResponse | null): ActionResponse | null {
  if (found === null) return refused('The process has exited, or its node does not respond.');
  return found.isInternal ? refused(`${found.pid} is a system process and cannot be stopped.`) : null;
}

/** Sends the exit signal `shutdown`, as a supervisor does, so a process that traps exits can clean up. */
function stop(self: Self, node: string, id: string, nodes: readonly string[]): ActionResponse {
  const pid = nodes.includes(node) ? pidOf(nameAtom(node), id) : undefined;
  if (pid === undefined) return refused(`Process ${id} does not exist on ${node}.`);
  self.exit(pid, Exit.shutdown);
  return done(`Sent a shutdown signal to ${pid.toString()}.`);
}

async function release(id: string): Promise<ActionResponse> {
  if (isTooLong(id)) return refused(TOO_LONG_TEXT);
  const holder = await holderOf('lock', id);
  if (holder === null) return refused('The lock is no longer held.');
  const { pid, leaseMs } = holder;
  await new Promise<void>((resolve, reject) => void forceRelease('lock', keyOfId(id), leaseMs, resolve).catch(reject));
  return done(
    `Revoked the lock. ${pid.node} has ${leaseMs / 1000} s to stop its work. Keep the dashboard's node running.`,
  );
}

async function move(self: Self, id: string): Promise<ActionResponse> {
  if (isTooLong(id)) return refused(TOO_LONG_TEXT);
  const runner = (await holderOf('singleton', id))?.pid;
  if (runner === undefined) return refused('The singleton is no longer running.');
  await askOrNull(self, runner, tuple(MOVE, null), MOVE_MS);
  const [from, to] = [runner.node, (await holderOf('singleton', id))?.pid.node];
  if (to === from) return refused(`Only ${from} can run this singleton.`);
  return done(to === undefined ? `Stopped on ${from}. The next call starts it again.` : `Moved from ${from} to ${to}.`);
}

function holderOf(kind: LockKind, id: string): Promise<LiveEntry | null> {
  return currentHolder(currentScheduler(), lockKey('dashboard', kind, keyOfId(id)));
}

/** Does not wait for a long run to end, because the schedules view shows the outcome. */
async function run(self: Self, name: string): Promise<ActionResponse> {
  const asked = cron.run(name).then(
    () => done(`Ran ${name}.`),
    (error: unknown) => refused(hasCode(error, 'invalid_value') ? `Schedule ${name} does not exist.` : String(error)),
  );
  const begun = pause(innerOf(self).scheduler.env, EARLY_FAILURE_MS).then(() => done(`Requested a run of ${name}.`));
  return Promise.race([asked, begun]);
}
