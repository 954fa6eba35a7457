/** Requests a lock from the node's lock server, and waits for it until a timeout or an abort. */
import type { Env, Self } from '../../../runtime/index.ts';
import { describeValue, traceHooks, onAbort, refuseNextTurn, type Scheduler } from '../../../runtime/internal.ts';
import { closedGate } from '../../calls/output-gate.ts';
import { noQuorum, type OutcomeOfFailure, type StoreError } from '../../errors.ts';
import { coordinationError } from '../error-messages.ts';
import { clientAt, type ClientEvent } from '../lock-server/client.ts';
import { fromSentError, LOCK_BUCKET, LOCK_SERVER, type LockRequest } from '../lock-server/messages.ts';
import { lockKey, type AcquireMode, type LockKind } from '../lock-server/queue.ts';
import { hasFunctionHolds } from './function-holds.ts';
import { LockHold, type Grant } from './hold.ts';

export interface Acquisition extends Partial<Pick<LockRequest, 'permits' | 'mode' | 'isFenced' | 'isNested' | 'data'>> {
  /** The public function, for error messages. */
  readonly operation: string;
  readonly kind: LockKind;
  readonly name: unknown;
  /** The process that holds the lock and releases it by exiting. Without it, a function holds the lock. */
  readonly owner?: Self;
  readonly onLost: Grant['onLost'];
  /**
   * Called when the node starts to shut down. It is much cheaper than the hold's signal, which needs an error object.
   */
  readonly onStopping?: () => void;
}

export interface WaitLimits {
  readonly signal?: AbortSignal | undefined;
  readonly timeoutMs?: number | undefined;
}

const exiting: WeakSet<Scheduler> = new WeakSet();

/**
 * Keeps waiting requests pending during the shutdown. The application exits when this node has stopped, and a rejection
 * would crash it before that.
 */
export function leaveWaiting(at: Scheduler): void {
  exiting.add(at);
}

/** Resolves to null if the mode is `ifAvailable` and the lock is not free. */
export function acquire(at: Scheduler, acquisition: Acquisition, limits: WaitLimits = {}): Promise<LockHold | null> {
  const send = (): Promise<LockHold | null> => requestLock(at, acquisition, limits);
  const request = (): Promise<LockHold | null> => closedGate()?.then(send) ?? send();
  const step = { kind: 'store', of: LOCK_BUCKET, what: 'lock', key: () => acquisition.name } as const;
  // A rejection waits for the next event loop turn, so that a retry loop does not block the event loop.
  return (traceHooks === null ? request() : traceHooks.trace(step, request)).catch((error: unknown) =>
    refuseNextTurn(at.env, error),
  );
}

function requestLock(at: Scheduler, acquisition: Acquisition, limits: WaitLimits): Promise<LockHold | null> {
  const { operation, kind: lockKind, name, owner, onLost } = acquisition;
  const { permits = 1, mode = 'wait', isFenced = false, isNested = false, data = null } = acquisition;
  const { timeoutMs = Infinity } = limits;
  return new Promise((resolve, reject) => {
    const key = lockKey(operation, lockKind, name);
    if (limits.signal?.aborted === true)
      throw waitError('lock_wait_aborted', acquisition, 'not-applied', limits.signal);
    const client = clientAt(at);
    if (mode !== 'wait' && at.whereis(LOCK_SERVER) === undefined) throw noQuorum(LOCK_BUCKET);
    let hold: LockHold | null = null;
    const withdraw = (error: StoreError | null): void => {
      stopWaiting();
      unlistenOwner();
      channel.forget();
      channel.send({ kind: 'close' });
      if (error === null) resolve(null);
      else if (error.code !== 'stopped' || !isLeftWaiting(at, acquisition)) reject(error);
    };
    const onEvent = (event: ClientEvent): void => {
      if (event.kind === 'stopping') acquisition.onStopping?.();
      if (hold !== null) return hold.onEvent(event);
      if (event.kind === 'granted') {
        stopWaiting();
        const forget = (): void => (unlistenOwner(), channel.forget());
        const grant = { name, token: event.token, isExclusive: permits === 1, onLost };
        resolve((hold = new LockHold(grant, { send: channel.send, forget }, client.lease, at.env)));
      } else if (event.kind === 'unavailable') withdraw(null);
      else if (event.kind === 'failed') withdraw(fromSentError(event.error));
      else if (event.kind !== 'disconnected' || mode !== 'wait')
        withdraw(coordinationError('lock_service_ended', outcomeOf(mode), {}));
    };
    const channel = client.open(
      { kind: 'acquire', key, lockKind, owner: owner?.pid ?? null, permits, mode, isFenced, isNested, data, timeoutMs },
      onEvent,
    );
    const stopWaiting = limitWait(at.env, acquisition, limits, withdraw);
    const onOwnerExit = (): void =>
      hold === null ? withdraw(waitError('lock_wait_aborted', acquisition, outcomeOf(mode))) : hold.abandon();
    const unlistenOwner = onAbort(owner?.signal, onOwnerExit);
    if (owner?.signal.aborted === true) onOwnerExit();
  });
}

/** Calls `onExpired` at the timeout or abort, unless the returned function was called before. */
export function limitWait(
  env: Env,
  acquisition: Acquisition,
  limits: WaitLimits,
  onExpired: (error: StoreError) => void,
): () => void {
  const { signal, timeoutMs = Infinity } = limits;
  const outcome = outcomeOf(acquisition.mode);
  let isWaiting = true;
  // A grant that arrived while this thread was blocked is read first.
  const onTimeout = (): void =>
    env.yieldTurn(() => isWaiting && onExpired(waitError('lock_wait_timeout', acquisition, outcome)));
  const timer = timeoutMs === Infinity ? null : env.setTimer(timeoutMs, onTimeout);
  const unlisten = onAbort(signal, () => onExpired(waitError('lock_wait_aborted', acquisition, outcome, signal)));
  return () => {
    isWaiting = false;
    timer?.cancel();
    unlisten();
  };
}

/** A steal that was abandoned may have removed the holder already. */
function outcomeOf(mode: AcquireMode | undefined): OutcomeOfFailure {
  return mode === 'steal' ? 'unknown' : 'not-applied';
}

function waitError(
  condition: 'lock_wait_timeout' | 'lock_wait_aborted',
  { operation, name }: Acquisition,
  outcome: OutcomeOfFailure,
  signal?: AbortSignal,
): StoreError {
  return coordinationError(condition, outcome, { operation, name: describeValue(name) }, signal?.reason);
}

/**
 * Whether a request stays pending, instead of being rejected, while the OS process exits. A request that may be nested
 * in another lock is rejected, because that lock must be released.
 */
function isLeftWaiting(at: Scheduler, { kind, owner }: Acquisition): boolean {
  if (!exiting.has(at)) return false;
  return kind === 'leader' || ((kind === 'lock' || kind === 'once') && owner === undefined && !hasFunctionHolds(at));
}
