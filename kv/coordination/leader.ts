/** Leader election. The leader is the holder of a lock, and its entry in the lock's queue carries its value. */
import {
  abortWith,
  interruptible,
  currentSelf,
  onAbort,
  refuseNextTurn,
  runningScheduler,
  withAnyOf,
} from '../../runtime/internal.ts';
import type { RegisterKey } from '../backends/registers.ts';
import { unwrapChecked, decodeValue, encodeValue } from '../key.ts';
import { refuseNoNode } from '../calls/scheduler.ts';
import { admit } from '../calls/capacity.ts';
import { onStreamsClosed, signalOfCaller } from '../calls/streams.ts';
import { within } from '../waiting.ts';
import { assertValidOptions, DURATION, SIGNAL, SIGNAL_ONLY, type OptionRules } from '../calls/options.ts';
import { assertArgument, coordinationError } from './error-messages.ts';
import { acquire } from './locks/acquire.ts';
import type { Hold, LockHold } from './locks/hold.ts';
import { assertLockName, LOCK_RULES, type LockOptions, type WaitForLock } from './locks/options.ts';
import { clientAt, currentHolder, isServiceExpected, noServiceError } from './lock-server/client.ts';
import { lockKey, type QueueEntry } from './lock-server/queue.ts';

const CURRENT_RULES: OptionRules = { signal: SIGNAL, timeoutMs: DURATION };

/** The result of `leader.campaign`. The caller is the leader until it resigns or `hold.signal` aborts. */
export interface Leadership<T = unknown> {
  /**
   * The lock of the leader. Its `signal` aborts when the leadership is lost or the node shuts down. Its `token` is
   * higher than those of all earlier leaders.
   */
  readonly hold: Hold;
  /**
   * Replaces the value that observers see. It waits for a quorum. Rejects with `lock_lost` if the leadership has ended,
   * and with `invalid_value` if the value cannot be stored.
   */
  proclaim(value: T): Promise<void>;
  /**
   * Ends the leadership, and resolves when the next candidate may lead. It never rejects. A node that shuts down waits
   * for this call: without a limit if you have destructured `resign` or written `await using`, and otherwise for 30 s.
   */
  resign(): Promise<void>;
  /** Calls `resign` at the end of an `await using` block. */
  [Symbol.asyncDispose](): Promise<void>;
}

/** A leader, as `leader.current` and `leader.observe` report it. */
export interface LeaderInfo<T = unknown> {
  /** The value that the leader passed to `campaign` or `proclaim`. */
  readonly value: T;
  /** The name of the leader's node. */
  readonly node: string;
  /** The leader's fencing token. */
  readonly token: number;
}

const VALUE_BYTES_LIMIT = 16 * 1024;
/** An observer that falls further behind misses the oldest events. */
const BUFFERED_MAX = 32;
/** How long a shutdown lets a process that waits for a message stay the leader. */
const IDLE_MS = 5000;

/**
 * Waits until this caller is the leader of the election `name`. Observers see `value`, which may have up to 16 KiB.
 *
 * ```ts
 * const leadership = await leader.campaign('scheduler', { url: 'http://10.0.0.7:8080' });
 * await schedule({ signal: leadership.hold.signal });
 * await leadership.resign();
 * ```
 *
 * Candidates lead in FIFO order. The leadership ends with the calling process, or with the lease of this node. Without
 * a quorum the call waits. Rejects with `timeout`, `aborted`, `invalid_value`, and `stopped` when the node shuts down.
 */
async function campaign<T>(name: unknown, value: T, options: LockOptions = {}): Promise<Leadership<T>> {
  const operation = 'leader.campaign';
  const usage = 'const { hold, resign } = await leader.campaign(name, null)';
  assertLockName(operation, 'name', name, usage);
  assertArgument(operation, 'value', typeof value !== 'function', `plain data or null, as in ${usage}`);
  assertValidOptions(operation, options, LOCK_RULES);
  const data = encodeLeaderValue(operation, value);
  const caller = options.self ?? currentSelf();
  const callerSignal = caller?.signal;
  const at = runningScheduler() ?? (await refuseNoNode());
  let unlisten = (): void => undefined;
  const isFenced = options.takeover === 'fenced';
  const process = caller && at.find(caller.pid);
  // A process exits only when its node has stopped, so the node must not wait for one that is idle.
  const endWhenIdle = (): void => {
    const check = (): void =>
      process?.waiting === true && !process.awaitsReply ? hold.lose('lock_stopped') : endWhenIdle();
    if (process !== undefined && hold.state !== 'lost' && hold.state !== 'released')
      at.env.setTimer(IDLE_MS, check, true);
  };
  const onStopping = (): void => void at.env.setTimer(0, endWhenIdle, true);
  const acquisition = {
    operation,
    kind: 'leader',
    name,
    data,
    isFenced,
    onStopping,
    onLost: () => unlisten(),
  } as const;
  const deadlineMs = at.env.now() + (options.timeoutMs ?? Infinity);
  const request = (signal: AbortSignal): Promise<LockHold | null> =>
    acquire(at, acquisition, { signal, timeoutMs: Math.max(0, deadlineMs - at.env.now()) });
  let hold: LockHold;
  do {
    hold = (await withAnyOf([options.signal, callerSignal], request)) as LockHold;
    while (hold.isUnconfirmed) await hold.nextVerdict();
  } while (hold.state === 'lost');
  unlisten = onAbort(callerSignal, () => hold.abandon());
  if (callerSignal?.aborted === true) hold.abandon();
  return leadershipOf(hold, unlisten);
}

function leadershipOf<T>(hold: LockHold, onResign: () => void): Leadership<T> {
  let previous: Promise<unknown> = Promise.resolve();
  const proclaim = async (value: T): Promise<void> => {
    const data = encodeLeaderValue('proclaim', value);
    const written = previous.then(() => hold.setData(data));
    previous = written.catch(() => undefined);
    return written;
  };
  const resign = (): Promise<void> => (onResign(), hold.release());
  return { hold, proclaim, resign, [Symbol.asyncDispose]: resign };
}

/**
 * Resolves to the current leader of an election, or to null if there is none. The read is linearizable. A leader whose
 * node has failed counts until its lease has expired. Rejects with `no_quorum`, `timeout`, `aborted`,
 * `overloaded` and `invalid_value`.
 *
 * ```ts
 * const current = await leader.current<{ url: string }>('scheduler');
 * console.log(current?.value.url ?? 'no leader');
 * ```
 */
function current<T = unknown>(
  name: unknown,
  options: Pick<WaitForLock, 'signal' | 'timeoutMs'> = {},
): Promise<LeaderInfo<T> | null> {
  return admit(() => readLeader<T>(name, options));
}

async function readLeader<T>(name: unknown, options: WaitForLock): Promise<LeaderInfo<T> | null> {
  const operation = 'leader.current';
  assertValidOptions(operation, options, CURRENT_RULES);
  const key = lockKey(operation, 'leader', name);
  const at = runningScheduler() ?? (await refuseNoNode());
  const { signal, timeoutMs = Infinity } = options;
  const read = await within(
    currentHolder(at, key).then((holder) => ({ holder })),
    at.env,
    timeoutMs,
    signal,
  );
  if (read === null) throw coordinationError('lock_service_timeout', 'not-applied', { timeoutMs });
  return infoOf<T>(read.holder);
}

/**
 * Yields the current leader, and then each new leader or value. It yields null while there is no leader.
 *
 * ```ts
 * for await (const current of leader.observe<{ url: string }>('scheduler', { signal }))
 *   console.log(current === null ? 'no leader' : `${current.node} leads at ${current.value.url}`);
 * ```
 *
 * Events come in order, but a state that lasts only briefly may be skipped. Without a quorum it waits. It ends with
 * `break`, `signal`, the calling process or the node.
 */
function observe<T = unknown>(
  name: unknown,
  options: Pick<WaitForLock, 'signal'> = {},
): AsyncIterableIterator<LeaderInfo<T> | null, undefined> {
  assertValidOptions('leader.observe', options, SIGNAL_ONLY);
  const key = lockKey('leader.observe', 'leader', name);
  const ended = new AbortController();
  const events = observeHolders<T>(key, [options.signal, ended.signal, signalOfCaller('leader.observe')]);
  return interruptible(events, () => ended.abort()) as AsyncIterableIterator<LeaderInfo<T> | null, undefined>;
}

async function* observeHolders<T>(
  key: RegisterKey,
  ends: readonly (AbortSignal | undefined)[],
): AsyncGenerator<LeaderInfo<T> | null, undefined> {
  const at = runningScheduler() ?? (await refuseNoNode());
  if (!isServiceExpected(at)) await refuseNextTurn(at.env, noServiceError(at));
  const client = clientAt(at);
  const buffered: (QueueEntry | null)[] = [];
  const over = new AbortController();
  let wake = (): void => undefined;
  const unsubscribe = client.subscribe({ kind: 'watchHolder', key }, (event) => {
    if (event.kind === 'closed') over.abort();
    if (event.kind === 'holder' && buffered.push(event.holder) > BUFFERED_MAX) buffered.shift();
    wake();
  });
  onAbort(over.signal, () => (unsubscribe(), wake()));
  const unlistens = [...ends.map((signal) => abortWith(signal, over)), onStreamsClosed(at, () => over.abort())];
  try {
    while (!over.signal.aborted) {
      const holder = buffered.shift();
      if (holder === undefined) await new Promise<void>((resolve) => (wake = resolve));
      else yield infoOf<T>(holder);
    }
    return undefined;
  } finally {
    over.abort();
    for (const unlisten of unlistens) unlisten();
  }
}

/**
 * Describes the leader that holds an election's lock. A holder without data is an operator who has removed the leader,
 * so it is reported as no leader.
 */
function infoOf<T>(holder: QueueEntry | null): LeaderInfo<T> | null {
  if (holder === null || holder.data === null) return null;
  const value = decodeValue(Buffer.from(holder.data as Uint8Array).toString('latin1')) as T;
  return { value, node: holder.pid.node, token: holder.token as number };
}

/**
 * Encodes a candidate's value. The queue holds the value as bytes, so other candidates copy it without decoding it.
 * @throws `invalid_value`
 */
function encodeLeaderValue(operation: string, value: unknown): Uint8Array {
  const encoded = unwrapChecked(operation, encodeValue(value));
  if (encoded.length <= VALUE_BYTES_LIMIT) return new Uint8Array(Buffer.from(encoded, 'latin1'));
  throw coordinationError('leader_value_too_large', 'not-applied', {
    operation,
    bytes: encoded.length,
    limit: VALUE_BYTES_LIMIT,
    path: 'value',
  });
}

/**
 * Leader election: at most one candidate in the cluster leads an election at a time. If the leader's node is lost, the
 * next candidate takes over when that node's lease has expired.
 *
 * `campaign`, `proclaim`, `resign` and `observe` have the same names as in the election API of etcd.
 */
export const leader: {
  readonly campaign: typeof campaign;
  readonly current: typeof current;
  readonly observe: typeof observe;
} = { campaign, current, observe };
