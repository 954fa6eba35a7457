/** Lets a long time pass in a simulated cluster without simulating its heartbeats. */
import { actorDueTimesAt } from '../../actors/hosting/host.ts';
import type { Waits } from './waits.ts';
import type { SimulatedWorld } from './world.ts';

/** A host notices within this time that its clock has jumped. */
const NOTICE_MS = 5500;
/** The time in which a message of one actor reaches the next. */
const SETTLE_MS = 500;
/** Work that keeps actors busy is simulated for this long before the next jump. */
const BUSY_MS_MAX = 60_000;

/** Only the system time jumps between the timers of actors, because a pause would cost a failover for each. */
export async function skipTime(world: SimulatedWorld, waits: Waits, ms: number, runsActors: boolean): Promise<void> {
  const { clockwork } = world;
  const systemMs = (): number => clockwork.epochMs + clockwork.aheadMs + world.nowMs;
  const endMs = systemMs() + ms;
  const runUntil = (untilMs: number): Promise<boolean> =>
    waits.until(() => false, Math.max(0, Math.min(untilMs, endMs) - systemMs()));
  const dueTimes = (): number[] =>
    world.sites.flatMap(({ quorate }) => (quorate === null ? [] : actorDueTimesAt(quorate.node.scheduler)));
  const hasActors = runsActors && dueTimes().length > 0;
  while (hasActors && endMs - systemMs() > 1) {
    const lastMs = Math.min(endMs, systemMs() + BUSY_MS_MAX);
    do await runUntil(systemMs() + SETTLE_MS);
    while (lastMs - systemMs() > 1 && dueTimes().some((dueMs) => dueMs <= systemMs()));
    const nextMs = dueTimes().reduce((next, dueMs) => (dueMs > systemMs() ? Math.min(next, dueMs) : next), Infinity);
    if (nextMs >= endMs) break;
    clockwork.aheadMs += Math.max(0, Math.floor(nextMs - NOTICE_MS - systemMs()));
    await runUntil(nextMs);
  }
  const pausedMs = endMs - systemMs() + clockwork.aheadMs;
  const lives = world.sites.flatMap(({ life }) => life ?? []);
  world.note(-1, 'all nodes are paused', `${Math.round(pausedMs)} ms`);
  for (const life of lives) life.freeze();
  clockwork.aheadMs = 0;
  await waits.until(() => false, Math.max(0, pausedMs)).finally(() => lives.forEach((life) => life.thaw()));
}
