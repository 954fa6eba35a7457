/** Runs the repairs of one actor. A method that hangs must not keep an operator from the actor's messages. */
import type { Scheduler } from '../../../runtime/internal.ts';
import { log } from '../../coordination/log-messages.ts';
import { decodeValue } from '../../key.ts';
import { REPAIR, RETRY, type ActorAnswer, type ActorCall } from '../call.ts';
import type { Runner } from '../calls/runner.ts';
import type { Turns } from '../calls/turns.ts';
import { beginErasure, finishErasure } from '../messages/erasure.ts';
import { returned } from '../outcome.ts';
import type { Transaction } from '../state/transaction.ts';
import type { ActorRecord } from '../storage/record.ts';
import { listedIdOf } from '../storage/timer-id.ts';
import type { HostedShard } from './hosted-shard.ts';
import { planRepair, type Repair } from './repair.ts';

export interface RepairedActor {
  readonly at: Scheduler;
  readonly record: ActorRecord;
  readonly runner: Runner;
  /** The method that has the turn. */
  readonly running: Transaction | null;
  readonly turns: Turns;
  readonly shard: HostedShard;
  /** Resolves when the messages that this thread has sent so far are stored. */
  whenSent(): Promise<unknown>;
}

/** Unlike `RETRY`, it reaches the caller, which sends the repair again. */
const AGAIN: ActorAnswer = { kind: 'retry', mayHaveRun: false };

export const repairIn = ({ args }: ActorCall): Repair => (decodeValue(args) as [Repair])[0];

/**
 * Retries or discards a message beside the running method, during which no message leaves its queue. Resolves to
 * `RETRY` if the repair needs a turn. Calls for one actor must not overlap.
 */
export async function repairWithoutTurn(actor: RepairedActor, call: ActorCall): Promise<ActorAnswer> {
  const [repair, { record, runner, running }] = [repairIn(call), actor];
  if (repair.kind === 'erase')
    return runner.once(call, async (finish) =>
      (await erase(actor, repair.by)) ? finish(returned(REPAIR, true)) : AGAIN,
    );
  if (repair.kind === 'cancel') {
    // The message may still be in the mailbox.
    if (!(await actor.shard.intake.drain())) return AGAIN;
    const holder = actor.running;
    return holder === null ? RETRY : runRepair(actor, call, () => actor.running === holder);
  }
  if (!('id' in repair)) return RETRY;
  if (repair.id === runner.messageId) {
    if (repair.kind === 'discard') runner.cancel();
    return RETRY;
  }
  // The running method has its own copy of the timers.
  if (running === null || record.timers.some((timer) => listedIdOf(timer) === repair.id)) return RETRY;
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
    const repair = repairIn(call) as Exclude<Repair, { kind: 'erase' }>;
    const { kind, by } = repair;
    const apply = await planRepair(record, repair, runner.messageId);
    if (!isPlanValid()) return RETRY;
    if (apply === null) return finish(returned(REPAIR, false));
    apply();
    record.touch();
    if (kind === 'replace' || kind === 'destroy') actor.runner.instance.close();
    if (by !== undefined) log(at, { code: 'actor_repaired', actor: runner.instance.label, action: kind, by });
    return finish(returned(REPAIR, true));
  });
}

/**
 * Ends the stored work that is running, lets the calls finish that have arrived earlier, and erases the actor. Resolves
 * to false if its shard has begun to move while earlier messages may be in the mailbox.
 */
export async function erase(actor: RepairedActor, by?: string): Promise<boolean> {
  const { at, record, turns, shard } = actor;
  const { label, profile } = actor.runner.instance;
  beginErasure(record, at.env.systemTime());
  if (actor.running?.isStored === true) actor.runner.cancel();
  for (let left = turns.calls.size; left > 0; left--) await turns.perform(() => undefined);
  return turns.perform(async () => {
    // Another erasure may have removed the mark meanwhile.
    beginErasure(record, at.env.systemTime());
    actor.runner.cancel();
    // The actor's own messages to itself are earlier messages too.
    await actor.whenSent();
    const isDrained = await shard.intake.drain();
    await finishErasure(record, profile.definition.type);
    if (by !== undefined) log(at, { code: 'actor_repaired', actor: label, action: 'erase', by });
    return isDrained;
  });
}
