/**
 * Moves singletons with `placement: 'balanced'` from this node to nodes that have joined. A move loses the singleton's
 * state, so a singleton moves only to a node that has become able to host it since it started. In a stable cluster,
 * nothing moves back and forth.
 */
import type { Self } from '../../../runtime/index.ts';
import { innerOf, runProcess, tuple2, type Scheduler } from '../../../runtime/internal.ts';
import { log } from '../log-messages.ts';
import { Rebalancer, type Pace } from '../placement/rebalancer.ts';
import { askOrNull, classKey, MOVE, type SentStart } from './messages.ts';
import { offersOf } from './placement.ts';
import { runningOn, type RunningSingleton } from './running.ts';

const PACE: Pace = { roundMs: 5000, movesMax: 25 };
/** A node that keeps crashing must not attract singletons after each start. */
const SETTLE_MS = 30_000;
/** This node may run this many times as many singletons as another, plus one. */
const TOLERANCE = 1.1;
/** A class with this many singletons was probably meant to run on all nodes. */
const WARNING_COUNT = 10;

/** Moves the singletons on the thread of `owner`, until that process exits. */
export function keepBalanced(owner: Self): void {
  const at = innerOf(owner).scheduler;
  const warned = new Set<string>();
  const rebalancer = new Rebalancer(owner, PACE, async function* () {
    // No event reports that a node has become able to run a class, so each pass requests the next one.
    rebalancer.request();
    for (const group of groupByClass(at))
      if (group.size >= WARNING_COUNT || [...group].slice(1).some(({ job }) => !job.isPinned))
        // A move fails if the node stops during it.
        while (await runProcess(at, (self) => moveOne(self, group, warned)).catch(() => false)) yield;
  });
  rebalancer.request();
}

/** Each group lists its singletons oldest first. */
function groupByClass(at: Scheduler): Iterable<Set<RunningSingleton>> {
  const groups = new Map<string, Set<RunningSingleton>>();
  for (const singleton of runningOn(at).values()) {
    const { sent } = singleton.job;
    if (sent !== null) groups.set(classKey(sent), (groups.get(classKey(sent)) ?? new Set()).add(singleton));
  }
  return groups.values();
}

/**
 * Moves a singleton to another node and removes it from the group. Resolves to false if none should move. The oldest
 * stays, so a lone singleton never moves.
 */
async function moveOne(self: Self, group: Set<RunningSingleton>, warned: Set<string>): Promise<boolean> {
  const at = innerOf(self).scheduler;
  const [oldest, ...others] = [...group].filter(({ runner }) => at.isAlive(runner));
  if (oldest === undefined || self.nodes().length === 0) return false;
  const sent = oldest.job.sent as SentStart;
  const nowMs = at.env.now();
  // Other nodes move their singletons at the same time, so each move needs fresh counts.
  const offers = await offersOf(self, [self.node, ...self.nodes()], sent);
  const own = offers.find(({ node }) => node === self.node);
  if (own === undefined) return false;
  const isOnlyHost = offers.length === 1 && others.length + 1 >= WARNING_COUNT && own.ageMs >= SETTLE_MS;
  if (isOnlyHost && !warned.has(sent.exported)) {
    warned.add(sent.exported);
    log(at, { code: 'singleton_class_unregistered', classId: sent.exported });
  }
  const targets = offers.filter(({ running, ageMs }) => ageMs >= SETTLE_MS && own.running > TOLERANCE * running + 1);
  for (const { node, ageMs } of targets.sort((a, b) => a.running - b.running)) {
    const moving = others.findLast((one) => !one.job.isPinned && one.startedMs < nowMs - ageMs && isIdle(at, one));
    if (moving === undefined) continue;
    group.delete(moving);
    await askOrNull(self, moving.runner, tuple2(MOVE, node), PACE.roundMs);
    return true;
  }
  return false;
}

/**
 * Whether the singleton has no callback in progress. Only idle singletons move, because a move kills a singleton whose
 * running call outlasts its shutdown time.
 */
function isIdle(at: Scheduler, { pid }: RunningSingleton): boolean {
  const process = pid === null ? undefined : at.find(pid);
  return process !== undefined && (process.server?.pendingCallback ?? null) === null;
}
