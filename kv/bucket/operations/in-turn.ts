/** Some answers need no I/O. Who asks for these in a loop must not keep the thread for ever. */
import type { Scheduler } from '../../../runtime/internal.ts';
import type { Settle, Settled } from '../requests.ts';

/** Answers that wait for the next turn; none overtakes them. */
const waiting: WeakMap<Scheduler, (readonly [Settle, Settled])[]> = new WeakMap();

/** An answer counts as a hand-over of the scheduler. `no_quorum` always waits a turn: only I/O brings one back. */
export function inTurn(at: Scheduler, settled: Settled, settle: Settle): void {
  const before = waiting.get(at);
  if (before !== undefined) return void before.push([settle, settled]);
  if (settled.kind !== 'no_quorum' && at.spendTurn()) return settle(settled);
  const all = [[settle, settled] as const];
  waiting.set(at, all);
  at.env.yieldTurn(() => {
    for (const [give, answer] of all) give(answer);
    waiting.delete(at);
  });
}
