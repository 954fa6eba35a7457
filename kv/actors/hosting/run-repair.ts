/** Runs the repairs of one actor. A method that hangs must not keep an operator from the actor's messages. */
import type { Scheduler } from '../../../runtime/internal.ts';
import { log } from '../../coordination/log-messages.ts';
import { decodeValue } from '../../key.ts';
import { REPAIR, RETRY, type ActorAnswer, type ActorCall } from '../call.ts';
import type { Runner } from '../calls/runner.ts';
import { returned } from '../outcome.ts';
import type { Transaction } from '../state/transaction.ts';
import type { ActorRecord } from '../storage/record.ts';
import { planRepair, type Repair } from './repair.ts';

export interface RepairedActor {
  readonly at: Scheduler;
  readonly record: ActorRecord;
  readonly runner: Runner;
  /** The method that has the turn. */
  readonly running: Transaction | null;
  onDiscarded(id: string): void;
}

const repairIn = ({ args }: ActorCall): Repair => (decodeValue(args) as [Repair])[0];

/**
 * Retries or discards a message beside the running method, during which no message leaves its queue. Resolves to
 * `RETRY` if the repair needs a turn. Calls for one actor must not overlap.
 */
export async function repairWithoutTurn(actor: RepairedActor, call: ActorCall): Promise<ActorAnswer> {
  const [repair, { record, runner, running }] = [repairIn(call), actor];
  if (!('id' in repair)) return RETRY;
  if (repair.id === runner.messageId) {
    if (repair.kind === 'discard') runner.cancel();
    return RETRY;
  }
  // The running method has its own copy of the timers.
  if (running === null || record.timers.some(({ parkedId }) => parkedId === repair.id)) return RETRY;
  return runRepair(actor, call, () => actor.running === running);
}

/** It needs the actor's turn, unless `isPlanValid` can tell whether the record is still as it was found. */
export function runRepair(
  actor: RepairedActor,
  call: ActorCall,
  isPlanValid: () => boolean = () => true,
): ActorAnswer | Promise<ActorAnswer> {
  const { at, record, runner } = actor;
  return runner.once(call, async (finish) => {
    const repair = repairIn(call);
    const { kind, by } = repair;
    const apply = await planRepair(record, repair);
    if (!isPlanValid()) return RETRY;
    if (apply === null) return finish(returned(REPAIR, false));
    apply();
    record.touch();
    if (repair.kind === 'discard') actor.onDiscarded(repair.id);
    if (kind === 'replace' || kind === 'destroy') actor.runner.instance.close();
    if (by !== undefined) log(at, { code: 'actor_repaired', actor: runner.instance.label, action: kind, by });
    return finish(returned(REPAIR, true));
  });
}
