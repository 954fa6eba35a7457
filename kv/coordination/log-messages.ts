/** The level and text of every log line of locks, leaders, singletons and cron, by code. */
import {
  error,
  logChannel,
  LogLimit,
  logLine,
  nobodyOf,
  warn,
  type EventOf,
  type LogTable,
  type Scheduler,
} from '../../runtime/internal.ts';

/** `name` describes a key, and `since` is a time in ISO format. */
export interface CoordinationLogFields {
  lease_lost: { locks: number; silentMs: number };
  lease_expired: { peer: string };
  lock_wait_stuck: { name: string; since: string; callSite: string };
  lock_function_failed: { name: string; detail: string };
  lock_holder_killed: { process: string };
  singleton_stuck: { name: string; process: string; since: string; message: string | null };
  singleton_killed: { name: string };
  singleton_cast_lost: { name: string; detail: string };
}

export const COORDINATION_LOG: LogTable<CoordinationLogFields> = {
  lease_lost: error(
    (f) =>
      `This node could not renew its lease for ${f.silentMs} ms and has lost its locks and singletons (${f.locks}). Check the quorum, the disks and the system clock, or raise leaseMs.`,
  ),
  lease_expired: warn((f) => `The lease of ${f.peer} has expired. Other nodes take over its locks and singletons.`),
  lock_wait_stuck: warn(
    (f) =>
      `The request for the lock on ${f.name} at ${f.callSite} has been waiting since ${f.since} for a holder on the same thread. Locks are not reentrant: if the request is nested in that holder, pass the hold down instead.`,
  ),
  lock_function_failed: warn((f) => `A function failed long after it had lost the lock on ${f.name}: ${f.detail}`),
  lock_holder_killed: error(
    (f) => `The isolated thread of ${f.process} was terminated, because it lost a lock while it was blocked.`,
  ),
  singleton_stuck: warn(
    (f) =>
      `The singleton ${f.name} (${f.process}) has been ${f.message === null ? 'starting' : `handling ${f.message}`} since at least ${f.since}, and all calls wait for it. Add a timeout to what it awaits, or kill the process to restart it.`,
  ),
  singleton_killed: error((f) => `The singleton ${f.name} did not stop within its shutdown time and was killed.`),
  singleton_cast_lost: error((f) => `Casts to the singleton ${f.name} were dropped: ${f.detail}`),
};

const limits: WeakMap<Scheduler, Map<string, LogLimit>> = new WeakMap();

/** Writes a line from any thread. Each code has its own rate limit, because thousands of keys may share one fault. */
export function log(at: Scheduler, event: EventOf<CoordinationLogFields>): void {
  const ofThread = limits.get(at) ?? new Map<string, LogLimit>();
  const limit = ofThread.get(event.code) ?? new LogLimit(() => at.env.now());
  limits.set(at, ofThread.set(event.code, limit));
  const line = logLine(COORDINATION_LOG, at.nodeName.name, event);
  if (limit.admits(line[1])) logChannel.publish({ creation: nobodyOf(at).creation, line });
}
