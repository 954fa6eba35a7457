/** The level and text of every log line of locks, leaders, singletons, actors and cron, by code. */
import {
  error,
  info,
  logChannel,
  LogLimit,
  logLine,
  placeholderPid,
  warn,
  type EventOf,
  type LogTable,
  type Scheduler,
} from '../../runtime/internal.ts';

/** `key` describes a term, and `since` is a time in ISO format. */
export interface CoordinationLogFields {
  lease_lost: { locks: number; silentMs: number };
  lease_expired: { peer: string; host: string | null; osPid: number | null };
  lock_wait_stuck: { key: string; since: string; callSite: string };
  lock_function_failed: { key: string; detail: string };
  /** `names` describes the first ten locks. */
  locks_in_use: { locks: number; names: readonly string[] };
  lock_holder_killed: { process: string };
  once_stuck: { key: string; since: string };
  singleton_stuck: { key: string; process: string; since: string; message: string | null };
  singleton_killed: { key: string };
  singleton_cast_lost: { key: string; detail: string };
  singleton_class_unregistered: { classId: string };
  actor_host_blocked: { types: readonly string[]; limitMs: number };
  actor_stuck: { call: string; limitMs: number };
  actor_late_change: { actor: string; isKept: boolean };
  actor_option_failed: { option: string; actor: string; detail: string };
  actors_unhosted: { type: string };
  actor_repaired: { actor: string; action: string; by: string };
  actor_timer_failed: Failure & { call: string; timer: string; retryMs: number };
  actor_timer_parked: Failure & { call: string; timer: string; id: string; attempts: number; isSuspended: boolean };
  actor_message_failed: Failure & { call: string; id: string; retryMs: number };
  actor_message_waits: { call: string; id: string; detail: string };
  actor_message_parked: Failure & { call: string; id: string; attempts: number; isBlocking: boolean };
  actors_migrating: { types: readonly string[] };
  actors_migration_progress: Migrated;
  actors_migrated: Migrated;
  actors_migration_failed: { detail: string };
  cron_job_stuck: { schedule: string; tick: string; runner: string; since: string };
  cron_run_died: { schedule: string; tick: string; runner: string };
  /** `last` is null if the ticks that were missed precede those that still run. */
  cron_ticks_missed: { schedule: string; first: string; last: string | null };
  cron_no_instance: { schedule: string };
  cron_job_replaced: { schedule: string };
  cron_plan_overridden: { schedule: string; differences: readonly string[] };
  cron_clock_behind: { schedule: string; until: string };
  cron_record_reset: { schedule: string };
  cron_record_unusable: { schedule: string; detail: string };
}

interface Failure {
  detail: string;
  stack: readonly string[];
}

type Migrated = Record<'actors' | 'rows' | 'messages' | 'deleted', number>;

const migrated = (f: Migrated): string =>
  `${f.actors} actors, ${f.rows} rows and ${f.messages} messages, and has deleted ${f.deleted} old keys`;
export const unhostedText = ({ type }: { type: string }): string =>
  `Messages, tasks or timers of the actor type ${type} are overdue, because no instance hosts it. Register that type. If it was renamed, pass its first name as the option formerType.`;
const withStack = ({ detail, stack }: Failure): string => [detail, ...stack].join('\n    ');

export const COORDINATION_LOG: LogTable<CoordinationLogFields> = {
  lease_lost: error(
    (f) =>
      `This node could not renew its lease for ${f.silentMs} ms and has lost its locks and singletons (${f.locks}). Check the store, the disks and the system clock, or raise leaseMs.`,
  ),
  lease_expired: warn(
    (f) =>
      `The lease of ${f.peer}${f.host === null ? '' : ` (${f.host}, pid ${f.osPid})`} has expired. Other nodes take over its locks and singletons.`,
  ),
  lock_wait_stuck: warn(
    (f) =>
      `The request for the lock on ${f.key} at ${f.callSite} has been waiting since ${f.since} for a holder on the same thread. Locks are not reentrant: if the request is nested in that holder, pass the hold down instead.`,
  ),
  lock_function_failed: warn(
    (f) => `A function that had lost the lock on ${f.key} failed after withLock had rejected: ${f.detail}`,
  ),
  locks_in_use: warn(
    (f) =>
      `This node is shutting down, but locks are still in use (${f.locks}): ${f.names.join(', ')}. It keeps them until their holders end or the OS process exits. End the work when its signal aborts, and call resign() in a leader.`,
  ),
  lock_holder_killed: error(
    (f) => `The isolated thread of ${f.process} was terminated, because it lost a lock while it was blocked.`,
  ),
  once_stuck: warn(
    (f) =>
      `The function of once(${f.key}) has been running on this node since ${f.since}, and all callers wait for it. Add a timeout to what it awaits, and do not nest it in itself.`,
  ),
  singleton_stuck: warn(
    (f) =>
      `The singleton ${f.key} (${f.process}) has been ${f.message === null ? 'starting' : `handling ${f.message}`} since at least ${f.since}, and all calls wait for it. Add a timeout to what it awaits, or kill the process to restart it.`,
  ),
  singleton_killed: error(
    (f) =>
      `The singleton ${f.key} did not stop within its shutdown time and was killed. If one of its callbacks is still running, the replacement starts when that callback has ended.`,
  ),
  singleton_cast_lost: error((f) => `Casts to the singleton ${f.key} were dropped: ${f.detail}`),
  singleton_class_unregistered: warn(
    (f) =>
      `All singletons of the class ${f.classId} run on this node, because no other node has registered the class. To spread them, pass modules: startable(${f.classId}) to startQuorate on every node.`,
  ),
  actor_host_blocked: error(
    (f) =>
      `A thread has been blocked for more than ${f.limitMs} ms, so its actors of ${f.types.join(', ')} move to other instances. Find the code that blocks the event loop, and restart this instance if it does not recover.`,
  ),
  actor_stuck: error(
    (f) =>
      `${f.call} did not finish within ${f.limitMs} ms, so it was rolled back and the actor was restarted. Add a timeout to what it awaits.`,
  ),
  actor_late_change: error(
    (f) =>
      `The state of ${f.actor} was changed by a callback of a method that had returned. The change ${f.isKept ? 'is now part of the running call' : 'was discarded'}. Await the work in the method, or call the actor again.`,
  ),
  actor_option_failed: error(
    (f) => `The option ${f.option} failed for ${f.actor}, so its default was used: ${f.detail}`,
  ),
  actors_unhosted: error(unhostedText),
  actor_repaired: warn((f) => `${f.actor} was repaired by ${f.by}: ${f.action}.`),
  actor_timer_failed: warn(
    (f) => `${f.call} failed for timer ${f.timer} and is retried in ${f.retryMs} ms: ${withStack(f)}`,
  ),
  actor_timer_parked: error(
    (f) =>
      `Timer ${f.timer} for ${f.call} is listed as the parked message ${f.id} after attempt ${f.attempts}, and ${f.isSuspended ? 'waits until you retry or discard it' : 'is still retried'}. Its error: ${withStack(f)}`,
  ),
  actor_message_failed: warn(
    (f) => `${f.call} failed for message ${f.id} and is retried in ${f.retryMs} ms: ${withStack(f)}`,
  ),
  actor_message_waits: warn((f) => `Message ${f.id} for ${f.call} waits for a deploy: ${f.detail}`),
  actor_message_parked: error(
    (f) =>
      `Message ${f.id} for ${f.call} was parked after attempt ${f.attempts}${f.isBlocking ? ', and the later messages of the actor wait for it' : ''}. Retry or discard it. Its error: ${withStack(f)}`,
  ),
  actors_migrating: info(
    (f) => `Migrating the actors of an earlier release: ${f.types.join(', ')}. Calls and reads of actors wait for it.`,
  ),
  actors_migration_progress: info((f) => `The migration is running. So far, this node has converted ${migrated(f)}.`),
  actors_migrated: info((f) => `The migration is complete. This node has converted ${migrated(f)}.`),
  actors_migration_failed: error((f) => `No actor can run, because the migration has failed: ${f.detail}`),
  cron_job_stuck: warn(
    (f) =>
      `The job of tick ${f.tick} has been running on ${f.runner} since ${f.since}, and can delay later ticks. Unless that node was lost, set the option timeoutMs and end the job when its signal aborts.`,
  ),
  cron_run_died: error(
    (f) => `The job of tick ${f.tick} did not finish, because ${f.runner} stopped, crashed or lost its lease.`,
  ),
  cron_ticks_missed: error(
    (f) =>
      `Missed ticks, because no instance ran or the store was unavailable: ${f.first}${f.last === f.first ? '' : f.last === null ? ' and possibly later ones' : ` to ${f.last}`}. See the option missed.`,
  ),
  cron_no_instance: warn(
    (f) =>
      `cron.run is waiting, but no instance seems to run schedule ${f.schedule}. Start one, or delete the schedule with cron.remove.`,
  ),
  cron_job_replaced: warn(
    (f) => `Schedule ${f.schedule} was started twice on this thread. The newer job replaces the older.`,
  ),
  cron_plan_overridden: info(
    (f) =>
      `Another instance has started schedule ${f.schedule} with ${f.differences.join(', ')}. That applies to all instances until one starts with other settings.`,
  ),
  cron_clock_behind: error(
    (f) =>
      `Schedule ${f.schedule} has already decided its ticks until ${f.until}, so a clock is or was wrong. To continue now, correct the clocks, call cron.remove and restart an instance.`,
  ),
  cron_record_reset: error((f) => `The stored state of schedule ${f.schedule} was malformed and has been reset.`),
  cron_record_unusable: error(
    (f) => `Schedule ${f.schedule} cannot run, because its stored state cannot be used: ${f.detail}`,
  ),
};

const limits: WeakMap<Scheduler, Map<string, LogLimit>> = new WeakMap();

/** Writes a line from any thread. Each code has its own rate limit, because thousands of keys may share one fault. */
export function log(at: Scheduler, event: EventOf<CoordinationLogFields>): void {
  const threadLimits = limits.get(at) ?? new Map<string, LogLimit>();
  const limit = threadLimits.get(event.code) ?? new LogLimit(() => at.env.now());
  limits.set(at, threadLimits.set(event.code, limit));
  const line = logLine(COORDINATION_LOG, at.nodeName.name, event);
  // Every action of an operator is recorded.
  if (event.code === 'actor_repaired' || limit.admits(line[1]))
    logChannel.publish({ creation: placeholderPid(at).creation, line });
}
