/**
 * Moves singletons from this node to nodes that have joined. A move loses the singleton's state, so a singleton moves
 * only to a node that has become able to host it since it started. In a stable cluster, nothing moves back and forth.
 */
import type { Self } from '../../../runtime/index.ts';
import { innerOf, runProcess, tuple2, type Scheduler } from '../../../runtime/internal.ts';
import { log } from '../log-messages.ts';
import { askOrNull, classKey, MOVE, type SentStart } from './messages.ts';
import { offersOf } from './placement.ts';
import { runningOn, type RunningSingleton } from './running.ts';

const ROUND_MS = 5000;
const MOVES_PER_ROUND = 25;
/** A node that keeps crashing must not attract singletons after each start. */
const SETTLE_MS = 30_000;
/** This node may run this many times as many singletons as another, plus one. */
const TOLERANCE = 1.1;
/** A class with this many singletons was probably meant to run on all nodes. */
const WARNING_COUNT = 10;

export class Rebalancer {
  readonly #owner: Self;
  readonly #at: Scheduler;
  readonly #warned = new Set<string>();
  #movesLeft = 0;

  /** The rebalancer moves the singletons on the thread of `owner`, until that process exits. */
  constructor(owner: Self) {
    this.#owner = owner;
    this.#at = innerOf(owner).scheduler;
  }

  scheduleRound(): void {
    const run = (): void => {
      if (this.#owner.signal.aborted) return;
      // A round fails if the node stops during it.
      const next = (): void => this.scheduleRound();
      this.#round().then(next, next);
    };
    this.#at.env.setTimer(ROUND_MS, run, true);
  }

  async #round(): Promise<void> {
    const byClass = new Map<string, RunningSingleton[]>();
    for (const singleton of runningOn(this.#at).values()) {
      const { sent, isPinned } = singleton.job;
      if (sent === null || isPinned) continue;
      const group = byClass.get(classKey(sent)) ?? [];
      group.push(singleton);
      byClass.set(classKey(sent), group);
    }
    this.#movesLeft = MOVES_PER_ROUND;
    for (const group of byClass.values())
      if (group.length > 1) await runProcess(this.#at, (self) => this.#rebalance(self, group));
  }

  /**
   * Moves singletons of one class to other nodes. They are listed oldest first. The oldest stays, so a lone singleton
   * never moves.
   */
  async #rebalance(self: Self, [oldest, ...others]: RunningSingleton[]): Promise<void> {
    const sent = oldest?.job.sent as SentStart;
    for (; this.#movesLeft > 0 && self.nodes().length > 0; this.#movesLeft--) {
      const nowMs = this.#at.env.now();
      // Other nodes move their singletons at the same time, so each move needs fresh counts.
      const offers = await offersOf(self, [self.node, ...self.nodes()], sent);
      const own = offers.find(({ node }) => node === self.node);
      if (own === undefined) return;
      if (offers.length === 1 && others.length + 1 >= WARNING_COUNT && own.ageMs >= SETTLE_MS) this.#warn(sent);
      const [move] = offers
        .filter(({ running, ageMs }) => ageMs >= SETTLE_MS && own.running > TOLERANCE * running + 1)
        .sort((a, b) => a.running - b.running)
        .flatMap(({ node, ageMs }) => {
          const index = others.findLastIndex((one) => one.startedMs < nowMs - ageMs && this.#isIdle(one));
          return index === -1 ? [] : [{ node, index }];
        });
      if (move === undefined) return;
      const [{ runner }] = others.splice(move.index, 1) as [RunningSingleton];
      await askOrNull(self, runner, tuple2(MOVE, move.node), ROUND_MS);
    }
  }

  /**
   * Whether the singleton has no callback in progress. Only idle singletons move, because a move kills a singleton
   * whose running call outlasts its shutdown time.
   */
  #isIdle({ pid }: RunningSingleton): boolean {
    const process = pid === null ? undefined : this.#at.find(pid);
    return process !== undefined && (process.server?.pendingCallback ?? null) === null;
  }

  #warn({ exported }: SentStart): void {
    if (!this.#warned.has(exported)) log(this.#at, { code: 'singleton_class_unregistered', classId: exported });
    this.#warned.add(exported);
  }
}
