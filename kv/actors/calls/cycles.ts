/**
 * Detects actors that wait for each other, by edge chasing (Chandy, Misra and Haas, "Distributed Deadlock Detection").
 * A method that has been waiting for another actor sends it a probe, which each actor passes on to those that its own
 * method waits for. If the probe returns to the method, its call is taken out of the queue and fails.
 *
 * Every method in a cycle sends probes, but only those of the youngest get through, so exactly one call fails.
 */
import { hasCode } from '../../../runtime/index.ts';
import type { Scheduler, Timer } from '../../../runtime/internal.ts';
import type { StoreError } from '../../errors.ts';
import type { ActorCall, PathStep } from '../call.ts';
import { actorError } from '../error-messages.ts';
import type { Probe, Transaction } from '../state/transaction.ts';

const FIRST_PROBE_MS = 200;
export const PROBE_MS = 1000;

export function cycleError(steps: readonly Pick<PathStep, 'label'>[]): StoreError {
  return actorError('actor_cycle', 'not-applied', { cycle: steps.map(({ label }) => label).join(' -> ') });
}

/** A promise that reports when its value is asked for. A call that is not awaited cannot be part of a deadlock. */
class ObservedPromise<T> extends Promise<T> {
  onAwaited: (() => void) | undefined;

  // oxlint-disable-next-line unicorn/no-thenable -- It is a promise.
  override then<A = T, B = never>(
    onValue?: ((value: T) => A | PromiseLike<A>) | null,
    onError?: ((error: unknown) => B | PromiseLike<B>) | null,
  ): Promise<A | B> {
    if (onValue) this.onAwaited?.();
    return Object.assign(super.then(onValue, onError), { onAwaited: this.onAwaited });
  }
}

/** Returns the reply to a call that the transaction has made, and probes `actor` for as long as it is awaited. */
export function probeWhileAwaited(
  at: Scheduler,
  transaction: Transaction,
  actor: string,
  probe: Probe,
  reply: Promise<unknown>,
): Promise<unknown> {
  let timer: Timer | null = null;
  let isSettled = false;
  const probeAfter = (delayMs: number): void => {
    if (isSettled || !transaction.isRunning) return;
    const again = (): void => probeAfter(Math.min(2 * delayMs, PROBE_MS));
    timer = at.timers.add(delayMs, () => void probe(transaction.extend(at.env.systemTime(), [])).then(again, again));
  };
  const settled = reply.finally(() => {
    isSettled = true;
    transaction.awaited?.delete(probe);
    if (timer !== null) at.timers.drop(timer);
  });
  const observed = new ObservedPromise((resolve, reject) => void settled.then(resolve, reject));
  observed.onAwaited = () => {
    if (isSettled || transaction.awaited?.has(probe) === true) return;
    (transaction.awaited ??= new Map()).set(probe, actor);
    probeAfter(FIRST_PROBE_MS);
  };
  return observed;
}

export interface ProbedActor {
  readonly running: Transaction | null;
  /** Finds a call that has not started. */
  findQueued(matches: (call: ActorCall) => boolean): ActorCall | undefined;
  /** Fails the call, unless it has started meanwhile. */
  refuseQueued(call: ActorCall, error: StoreError): void;
}

/** Follows a probe. Resolves to an error for its sender if the probe has returned to the first step of its path. */
export async function followProbe(
  actor: ProbedActor,
  path: readonly PathStep[],
  nowMs: number,
): Promise<StoreError | null> {
  const { running } = actor;
  const [origin, sender] = [path[0], path.at(-1)] as [PathStep, PathStep];
  if (running === null || !running.awaited?.size) return null;
  const isFromSender = (call: { readonly path?: readonly PathStep[] | undefined }): boolean =>
    call.path?.at(-1)?.callId === sender.callId;
  // The sender either waits for the running call, or is queued behind it.
  const queued = isFromSender(running) ? null : actor.findQueued(isFromSender);
  if (queued === undefined || (queued === null ? sender === origin : isYounger(sender, origin))) return null;
  if (running.callId === origin.callId) return cycleError([...path, origin]);
  if (path.some(({ callId }) => callId === running.callId)) return null;
  const probes = new Map(Array.from(running.awaited, ([probe, label]) => [label, probe]));
  const cycle = await findCycle([...probes.values()], running.extend(nowMs, path));
  if (cycle === null || sender !== origin) return cycle;
  actor.refuseQueued(queued as ActorCall, cycle);
  return null;
}

function findCycle(probes: readonly Probe[], path: readonly PathStep[]): Promise<StoreError | null> {
  const passCycle = (error: unknown): null | Promise<never> =>
    hasCode(error, 'call_cycle') ? Promise.reject(error as Error) : null;
  return Promise.all(probes.map((probe) => probe(path).catch(passCycle))).then(
    () => null,
    (error: unknown) => error as StoreError,
  );
}

function isYounger(one: PathStep, other: PathStep): boolean {
  return one.sinceMs === other.sinceMs ? one.callId > other.callId : one.sinceMs > other.sinceMs;
}
