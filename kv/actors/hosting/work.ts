/** The kinds of stored work that a host starts. Each has a schedule and a dispatcher. */
import { sleep, type Scheduler } from '../../../runtime/internal.ts';
import type { Definition } from '../definition.ts';
import type { Amount } from '../permit-request.ts';
import type { Claim } from '../messages/claim.ts';
import { deliverMessages, MESSAGES_PER_STEP } from '../messages/deliverer.ts';
import type { RecordStore } from '../storage/record-store.ts';
import { cleanUp } from '../timers/cleanup.ts';
import { wake } from '../timers/wake.ts';
import type { Activation } from './activation.ts';
import type { Activations } from './activations.ts';
import type { Work } from './dispatcher.ts';

interface WorkingHost {
  readonly at: Scheduler;
  readonly definition: Definition;
  readonly activations: Activations;
}

/** How long stored work waits when there is no room for its actor. */
const NO_ROOM_MS = 1000;

export function kindsOfWork(host: WorkingHost, store: RecordStore): Work[] {
  const { at, activations } = host;
  const concurrency = (): number => host.definition.concurrency;
  const perSecond = (): number => host.definition.wakeupsPerSecond;
  const wakeups = { perSecond, slots: (): number => Math.ceil(perSecond()) };
  const onActor =
    (run: (actor: Activation, claim: Claim) => Promise<void>): Work['run'] =>
    (shard, key, claim) =>
      new Promise((resolve) =>
        activations.use(store, shard, key, false, (actor) => {
          if (actor === null) return resolve(sleep(at.env, NO_ROOM_MS, true));
          const work = run(actor, claim).then(() => store.checkLanes(actor.record));
          actor.track(work);
          resolve(work);
        }),
      );
  // A slot must not be held while a slow call has the turn.
  const deliver = (actor: Activation, claim: Claim): Promise<void> =>
    actor.running === null || claim.permit !== null
      ? deliverMessages(actor, claim)
      : claim.yieldUntil(actor.turns.perform(() => undefined)).then(() => deliverMessages(actor, claim));
  const runTask = (actor: Activation, claim: Claim): Promise<void> =>
    actor.tasks.runNext(claim, () => (store.checkLanes(actor.record), claim.share()));
  const messagesOf = (key: string): Amount => [
    1,
    Math.max(1, Math.min(MESSAGES_PER_STEP, activations.find(key)?.record.mail.inbox.count ?? 1)),
  ];
  const tasksOf = (key: string): Amount => {
    const count = activations.find(key)?.tasks.dueCount ?? 1;
    return [count, count];
  };
  return [
    { schedule: 'inbox', isAlwaysDue: true, slots: concurrency, demandOf: messagesOf, run: onActor(deliver) },
    { schedule: 'timers', ...wakeups, run: onActor(wake) },
    { schedule: 'tasks', slots: concurrency, demandOf: tasksOf, run: onActor(runTask) },
    { schedule: 'cleanups', ...wakeups, run: onActor(async (actor) => cleanUp(actor)) },
  ];
}
