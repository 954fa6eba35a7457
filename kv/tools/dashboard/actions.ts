/** The dashboard's actions. Each is refused if what the operator saw has changed, and reports what has happened. */
import { hostname } from 'node:os';
import { Exit, isDown, tuple, type Self } from '../../../runtime/index.ts';
import { innerOf, nameAtom, type Scheduler } from '../../../runtime/internal.ts';
import { labelOf, type Address } from '../../actors/address.ts';
import { setPaused } from '../../actors/client/logs.ts';
import type { Repair } from '../../actors/hosting/repair.ts';
import { cron } from '../../coordination/cron/cron.ts';
import { currentHolder, liveEntries } from '../../coordination/lock-server/client.ts';
import { lockKey } from '../../coordination/lock-server/queue.ts';
import { forceRelease } from '../../coordination/locks/query.ts';
import { askOrNull, MOVE } from '../../coordination/singletons/messages.ts';
import { isCount, isString, listOf, union, type Shape } from '../../servers/shape.ts';
import { within } from '../../waiting.ts';
import { listActorTypes } from '../admin/actor-types.ts';
import { parseJson } from '../admin/json.ts';
import { repairActor, replacement } from '../admin/repairs.ts';
import { addressOf } from './actors.ts';
import type { Action, ActionResponse, ActorAction, ObservedNode, ProcessResponse } from './api-types.ts';
import { keyOfId } from './key-ids.ts';
import { pidOf } from './processes.ts';

export interface ActionContext {
  readonly self: Self;
  nodes(): Promise<readonly ObservedNode[]>;
  /** Resolves to null if the process has exited. */
  process(node: string, id: string): Promise<ProcessResponse | null>;
}

const MOVE_MS = 20_000;
/** How long an action waits for a process to exit, or for a job to end. */
const OUTCOME_MS = 5000;

const ACTOR = { type: isString, id: isString };

export const isAction: Shape = union({
  stop: { node: isString, id: isString },
  release: { id: isString, tokens: listOf(isCount) },
  move: { id: isString, token: isCount },
  run: { id: isString },
  replace: { ...ACTOR, etag: isString, json: isString },
  destroy: { ...ACTOR, etag: isString },
  erase: ACTOR,
  pause: { type: isString },
  resume: { type: isString },
  retry: { ...ACTOR, message: isString },
  discard: { ...ACTOR, message: isString },
});

const done = (text: string): ActionResponse => ({ ok: true, text });
const refused = (text: string): ActionResponse => ({ ok: false, text });

export function runAction(context: ActionContext, action: Action): Promise<ActionResponse> {
  const at = innerOf(context.self).scheduler;
  switch (action.kind) {
    case 'stop':
      return stop(context, action.node, action.id);
    case 'release':
      return release(at, keyOfId(action.id), action.tokens);
    case 'move':
      return move(context.self, keyOfId(action.id), action.token);
    case 'run':
      return run(context, String(keyOfId(action.id)));
    case 'pause':
    case 'resume':
      return pause(at, action.type, action.kind === 'pause');
    default:
      return repair(at, action);
  }
}

/** Sends the exit signal `shutdown`, as a supervisor does, so a process that traps exits can clean up. */
async function stop(context: ActionContext, node: string, id: string): Promise<ActionResponse> {
  const [{ self }, found, pid] = [context, await context.process(node, id), pidOf(nameAtom(node), id)];
  if (found === null || pid === undefined) return refused('The process has already exited.');
  if (found.isInternal) return refused(`${found.pid} is a system process and cannot be stopped.`);
  const isGone = isDown(self.monitor(pid));
  self.exit(pid, Exit.shutdown);
  return (await self.receive(isGone, { timeoutMs: OUTCOME_MS, otherwise: null })) === null
    ? refused(`${found.pid} has received the shutdown signal, but is still running.`)
    : done(`Stopped ${found.pid}.`);
}

async function release(at: Scheduler, name: unknown, tokens: readonly number[]): Promise<ActionResponse> {
  const holders = (await liveEntries(at, lockKey('dashboard', 'lock', name))).filter(({ token }) => token !== null);
  if (holders.length === 0) return refused('Nothing was revoked, because the lock is no longer held.');
  const keepMs = Math.max(...holders.map(({ leaseMs }) => leaseMs));
  const isTaken = await new Promise<boolean>((resolve, reject) => {
    forceRelease('lock', name, keepMs, () => resolve(true), tokens).then(resolve, reject);
  });
  if (!isTaken) return refused('Nothing was revoked, because the lock has changed hands.');
  return done(
    `Revoked the lock. It stays closed for ${keepMs / 1000} s while the holder stops. Keep the dashboard running.`,
  );
}

/** A runner holds its singleton only once, so the request cannot reach a later holder. */
async function move(self: Self, name: unknown, token: number): Promise<ActionResponse> {
  const [at, key] = [innerOf(self).scheduler, lockKey('dashboard', 'singleton', name)];
  const holder = await currentHolder(at, key);
  if (holder?.token !== token)
    return refused('Nothing was moved, because the singleton has stopped or moved meanwhile.');
  await askOrNull(self, holder.pid, tuple(MOVE, null), MOVE_MS);
  const [from, to] = [holder.pid.node, (await currentHolder(at, key))?.pid.node];
  if (to === from) return refused(`The singleton still runs on ${from}, because no other node has taken it.`);
  return done(to === undefined ? `Stopped on ${from}. The next call starts it again.` : `Moved from ${from} to ${to}.`);
}

async function run(context: ActionContext, name: string): Promise<ActionResponse> {
  const mayRun = ({ report, failure }: ObservedNode): boolean =>
    failure === 'timeout' || (failure === null && report?.schedules.includes(name) === true);
  if (!(await context.nodes()).some(mayRun)) return refused(`Nothing was started, because no instance runs ${name}.`);
  const waiting = new AbortController();
  const ran = cron.run(name, { signal: waiting.signal });
  ran.catch(() => undefined);
  const tick = await within(ran, innerOf(context.self).scheduler.env, OUTCOME_MS).finally(() => waiting.abort());
  if (tick === null) return done(`The run of ${name} has not ended yet. Its outcome will appear in the list.`);
  if (tick.outcome === 'done') return done(`${name} has succeeded on ${tick.node}.`);
  return refused(`The run of ${name} has ended as ${tick.outcome}${tick.error === null ? '.' : `: ${tick.error}`}`);
}

async function pause(at: Scheduler, type: string, isPaused: boolean): Promise<ActionResponse> {
  if (!(await listActorTypes(at)).includes(type)) return refused(`There is no actor type ${type}.`);
  await setPaused(at, type, isPaused);
  return done(`${isPaused ? 'Paused' : 'Resumed'} the messages, tasks and timers of ${type}.`);
}

const REPAIRS: Readonly<Record<ActorAction['kind'], readonly [done: string, refused: string]>> = {
  replace: ['Replaced the state of', 'has changed since the editor was opened. Copy your text, and open it again'],
  destroy: ['Destroyed', 'has changed or no longer exists'],
  erase: ['Erased', 'could not be erased'],
  retry: ['Queued the message again for', 'no longer has this parked message'],
  discard: ['Discarded the message of', 'no longer has this message'],
};

function repairOf(address: Address, action: ActorAction): Repair {
  switch (action.kind) {
    case 'replace':
      return replacement(address, parseJson(action.json), action.etag);
    case 'destroy':
      return { kind: 'destroy', etag: action.etag };
    case 'erase':
      return { kind: 'erase' };
    default:
      return { kind: action.kind, id: action.message };
  }
}

async function repair(at: Scheduler, action: ActorAction): Promise<ActionResponse> {
  const address = addressOf(action.type, action.id);
  const [label, [success, refusal]] = [labelOf(address.type, address.key), REPAIRS[action.kind]];
  const isApplied = await repairActor(at, address, {
    ...repairOf(address, action),
    by: `the dashboard on ${hostname()}`,
  });
  return isApplied ? done(`${success} ${label}.`) : refused(`Nothing was changed, because ${label} ${refusal}.`);
}
