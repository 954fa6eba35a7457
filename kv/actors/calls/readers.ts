/** Runs read-only methods beside the actor's turn, each on a snapshot that is durable. */
import { onAbort, type Scheduler } from '../../../runtime/internal.ts';
import { CALL_MS_MAX } from '../call.ts';
import { actorError } from '../error-messages.ts';
import { failed, type Outcome } from '../outcome.ts';
import type { Storage } from '../rows/storage.ts';
import type { Invocation } from '../state/instance.ts';
import type { ActorRecord } from '../storage/record.ts';
import type { Runner } from './runner.ts';
import type { Turns } from './turns.ts';

export interface ReadActor {
  readonly at: Scheduler;
  readonly record: ActorRecord;
  readonly storage: Storage;
  readonly runner: Runner;
  readonly turns: Turns;
}

/** Never rejects. The method is abandoned when `signal` aborts, when its process ends, and when its time is up. */
export async function runReader(actor: ReadActor, invocation: Invocation, signal?: AbortSignal): Promise<Outcome> {
  const start = (): { readonly read: Promise<Outcome> } => ({ read: read(actor, invocation, signal) });
  // A later call could destroy the actor again, so the snapshot is taken in the turn that opens it.
  const open = async (): Promise<{ readonly read: Promise<Outcome> | Outcome }> => {
    const failure = await actor.runner.open(invocation);
    return failure === null ? start() : { read: failure };
  };
  return (actor.runner.instance.isOpen ? start() : await actor.turns.perform(open)).read;
}

function read(
  { at, record, storage, runner }: ReadActor,
  invocation: Invocation,
  signal?: AbortSignal,
): Promise<Outcome> {
  const { instance, self } = runner;
  const [ending, rows] = [new AbortController(), storage.snapshot()];
  const limit = invocation.stored === undefined ? CALL_MS_MAX : instance.profile.definition.taskTimeoutMs;
  const run = instance.prepareRead(invocation, rows, ending.signal);
  return new Promise<Outcome>((resolve) => {
    const finish = (outcome: Outcome): void => {
      at.timers.drop(watchdog);
      for (const unlisten of listeners) unlisten();
      storage.snapshots.delete(rows);
      invocation.stored?.task?.end();
      resolve(outcome);
    };
    const interrupt = (outcome: Outcome): void => (finish(outcome), ending.abort());
    const watchdog = at.timers.add(limit, () => {
      const call = `${instance.label}.${invocation.method}`;
      interrupt(failed(actorError('actor_method_stuck', 'unknown', { call, limit })));
    });
    const abandon = (): void => interrupt(runner.interrupted(signal?.aborted === true || undefined));
    const listeners = [self.signal, signal].map((one) => onAbort(one, abandon));
    const start = (): void => void (signal?.aborted === true || !self.alive ? abandon() : run().then(finish));
    record.rows.after(record.group, start);
  });
}
