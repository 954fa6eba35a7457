/** Waiting for a lock, and giving up. */
import { describeValue, onAbort, refuseNextTurn, type Scheduler } from '../../runtime/internal.ts';
import { hasCode } from '../../runtime/index.ts';
import { StoreError } from '../errors.ts';
import { asOperation } from '../operations/run-request.ts';
import type { TicketHold } from './hold.ts';
import { askForLock, type Asked, type Wanted } from './lock-client.ts';
import type { WaitForLock } from './lock-options.ts';
import { LOCK_BUCKET } from './messages.ts';

/**
 * The hold, null when the lock was wanted at once and is not free. Whoever gives up at the very moment in which it is
 * granted gives it back.
 */
export function obtain(
  of: string,
  at: Scheduler,
  wait: WaitForLock,
  wanted: Wanted,
  ask = (): Asked => askForLock(of, at, { timeoutMs: wait.timeoutMs, ...wanted }),
): Promise<TicketHold | null> {
  const hold = asOperation(LOCK_BUCKET, 'lock', wanted.key, () => waitFor(of, at, wait, wanted, ask));
  return hold.catch((error: unknown) => {
    if (wanted.manner === 'ifAvailable' || hasCode(error, 'no_bucket')) return refuseNextTurn(at.env, error);
    throw error;
  });
}

/** Waits no longer than that for what was asked for. Rejects with `timeout` and `aborted`. */
function waitFor(
  of: string,
  at: Scheduler,
  { signal, timeoutMs = Infinity }: WaitForLock,
  { key, manner }: Wanted,
  ask: () => Asked,
): Promise<TicketHold | null> {
  if (signal === undefined && timeoutMs === Infinity) return new Promise((resolve) => resolve(ask().hold));
  const gaveUp = (outcome: StoreError['outcome']): StoreError =>
    new StoreError('aborted', outcome, `${of}: waiting for ${describeValue(key)} was aborted`, {
      cause: signal?.reason,
    });
  if (signal?.aborted === true) return Promise.reject(gaveUp('not-applied'));
  // who was robbed does not get it back
  const outcome = manner === 'steal' ? 'unknown' : 'not-applied';
  return new Promise((resolve, reject) => {
    let isOver = false;
    const end = (): boolean => {
      if (isOver) return false;
      isOver = true;
      timer?.cancel();
      unlisten();
      return true;
    };
    const giveUp = (error: StoreError): void => {
      if (!end()) return;
      asked.cancel();
      reject(error);
    };
    const late = (): void =>
      giveUp(
        new StoreError(
          'timeout',
          outcome,
          `${of}: ${describeValue(key)} was not free in time, or there was no quorum to ask`,
        ),
      );
    const asked = ask();
    // a grant that came while this thread was busy is read first
    const timer = timeoutMs === Infinity ? null : at.env.setTimer(timeoutMs, () => at.env.yieldTurn(late));
    const unlisten = onAbort(signal, () => giveUp(gaveUp(outcome)));
    asked.hold.then(
      (hold) => end() && resolve(hold),
      (error: unknown) => end() && reject(error as Error),
    );
  });
}
