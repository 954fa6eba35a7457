/**
 * The metrics of a host. It knows the counts of its own shards, and hears from the other hosts about parked messages.
 */
import type { Pid } from '../../../runtime/index.ts';
import type { Scheduler } from '../../../runtime/internal.ts';
import { ALL_SHARDS, ownerOf } from '../../shards/shard-map.ts';
import type { Exchanges } from '../routing/link.ts';
import type { Router } from '../routing/router.ts';
import type { Engine } from './engine.ts';

/** The metrics of one actor type on this instance. */
export interface ActorMetrics {
  readonly type: string;
  /** The actors in memory. */
  readonly activeActors: number;
  /** The actors that wait to be woken for a timer or a delayed message that is due. */
  readonly overdueActors: number;
  /** The actors of the type, on all instances, that have parked messages. */
  readonly parkedActors: number;
  /** Those among them whose later messages wait. */
  readonly blockedActors: number;
  /** The actors of this instance that have waiting messages. */
  readonly backloggedActors: number;
  /** The number of those messages, without the delayed ones. */
  readonly waitingMessages: number;
  /** The tasks of this instance that have not finished. */
  readonly waitingTasks: number;
  /** How long the oldest waiting message has waited, in milliseconds. */
  readonly oldestMessageMs: number;
}

const TELL_MS = 1000;

export class HostMetrics {
  readonly #at: Scheduler;
  readonly #pid: Pid;
  readonly #router: Router;
  readonly #engine: () => Engine | null;
  /** By the key of another host, the counts that it has reported, and those that it has acknowledged. */
  readonly #heard = new Map<string, Exchanges['parked'][0]>();
  readonly #told = new Map<string, string>();
  #isTellDue = false;

  constructor(at: Scheduler, pid: Pid, router: Router, engine: () => Engine | null) {
    this.#at = at;
    this.#pid = pid;
    this.#router = router;
    this.#engine = engine;
  }

  get current(): ActorMetrics {
    const engine = this.#engine();
    const nowMs = this.#at.env.systemTime();
    const others = [...this.#heard.values()].filter(([host]) => this.#router.members.has(host));
    let [overdueActors, backloggedActors, oldestMs] = [0, 0, Infinity];
    for (const { record } of engine?.shards.values() ?? []) {
      overdueActors += record.schedule('timers').loaded.filter(({ atMs }) => atMs <= nowMs).length;
      for (const { count, dueMs } of [...record.inAllLanes('inbox'), record.schedule('held')]) {
        backloggedActors += count;
        oldestMs = Math.min(oldestMs, dueMs);
      }
    }
    return {
      type: this.#router.type,
      activeActors: engine?.activations.size ?? 0,
      overdueActors,
      parkedActors: others.reduce((sum, [, parked]) => sum + parked, this.#sum(2)),
      blockedActors: others.reduce((sum, [, , blocked]) => sum + blocked, this.#sum(3)),
      backloggedActors,
      waitingMessages: this.#sum(0),
      waitingTasks: this.#sum(1),
      oldestMessageMs: Math.max(0, nowMs - oldestMs),
    };
  }

  /** The system times at which its shards next have stored work. A shard that has some now, or no owner, yields 0. */
  *dueTimes(): Generator<number, void> {
    const { map, members } = this.#router;
    const isOrphaned = (shard: number): boolean => {
      const owner = ownerOf(map.current, shard);
      return owner === null || !members.isConnected(owner);
    };
    yield map.current.epoch > 0 && ALL_SHARDS.some(isOrphaned) ? 0 : Infinity;
    for (const { record, running, isReady } of this.#engine()?.shards.values() ?? []) {
      if (running.size > 0 || !isReady || record.inAllLanes('inbox').some(({ count }) => count > 0)) yield 0;
      for (const { dueMs } of [record.schedule('timers'), ...record.inAllLanes('tasks')]) yield dueMs;
    }
  }

  onParkedCounts(counts: Exchanges['parked'][0]): void {
    this.#heard.set(counts[0].key, counts);
  }

  /** Must be called when the counts or the members may have changed. */
  tellSoon(): void {
    if (!this.#isTellDue) this.#at.env.setTimer(TELL_MS, () => this.#tell(), true);
    this.#isTellDue = true;
  }

  #tell(): void {
    const { members, link } = this.#router;
    const counts = [this.#pid, this.#sum(2), this.#sum(3)] as const;
    const text = String(counts.slice(1));
    this.#isTellDue = false;
    this.#findOldestHeld();
    if (!members.has(this.#pid)) return;
    for (const known of [this.#heard, this.#told])
      for (const key of known.keys()) if (!members.all.some(({ pid }) => pid.key === key)) known.delete(key);
    for (const { pid, version } of members.all) {
      if (pid.equals(this.#pid) || version === 0 || (this.#told.get(pid.key) ?? '0,0') === text) continue;
      this.#told.set(pid.key, '');
      void link
        .ask(pid, 'parked', counts, 0, TELL_MS)
        .then((isTold) => (isTold === null ? this.tellSoon() : this.#told.set(pid.key, text)));
    }
  }

  /** No dispatcher reads this schedule, and its first time is exact only while its first row is in memory. */
  #findOldestHeld(): void {
    for (const shard of this.#engine()?.shards.values() ?? []) {
      const held = shard.record.schedule('held');
      if (shard.status === 'serving' && held.count > 0 && held.loaded.length === 0) shard.track(held.load());
    }
  }

  #sum(count: number): number {
    let sum = 0;
    for (const { record } of this.#engine()?.shards.values() ?? []) sum += record.counts[count] as number;
    return sum;
  }
}
