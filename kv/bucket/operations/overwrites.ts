/**
 * Combines the unconditional writes of one thread that wait for a write of the same key. Only the last value is
 * written, and all of them get its outcome. They take effect in the order of their calls, at one instant.
 */
import type { Env } from '../../../runtime/index.ts';
import { KeyMap } from '../../key-map.ts';
import type { Key } from '../../paxos/messages.ts';
import { ABSENT, ENDED, type LocalRequest, type OperationRequest, type Settle } from '../requests.ts';

type Write = OperationRequest & { readonly kind: 'write' };

interface Waiter {
  readonly request: Write;
  readonly deadlineMs: number;
  readonly settle: Settle;
}

/** The newest write of a key that has been sent, and the writes that wait for its outcome. */
interface InFlight {
  readonly deadlineMs: number;
  waiters: Waiter[] | null;
}

/** A combined write has the deadline of its last part. That extends the timeout of the first by at most this share. */
const LATE_SHARE = 0.01;

function isOverwrite(request: LocalRequest): request is Write {
  if (request.kind !== 'write' || request.expected !== 'any' || request.guard !== null) return false;
  const { value, lifetime } = request;
  return value !== null && (lifetime === 'kept' || (lifetime?.pid ?? lifetime?.node ?? lifetime?.key ?? null) === null);
}

/** The requests of one thread to one bucket. */
export class Overwrites {
  readonly #env: Env;
  readonly #send: (request: OperationRequest, settle: Settle) => void;
  readonly #inFlight = new KeyMap<InFlight>();

  constructor(env: Env, send: (request: OperationRequest, settle: Settle) => void) {
    this.#env = env;
    this.#send = send;
  }

  get isIdle(): boolean {
    return this.#inFlight.size === 0;
  }

  run(request: OperationRequest, nowMs: number, settle: Settle): void {
    if (!isOverwrite(request)) {
      this.sendBefore(request);
      return this.#send(request, settle);
    }
    const waiter: Waiter = { request, deadlineMs: nowMs + request.timeoutMs, settle };
    const before = this.#inFlight.get(request.key);
    // A write must not wait for one that may take longer than its own timeout.
    if (before !== undefined && waiter.deadlineMs >= (before.waiters?.at(-1) ?? before).deadlineMs)
      return void (before.waiters ??= []).push(waiter);
    this.#sendWaiters(before);
    this.#sendWrite(waiter);
  }

  /** Sends the writes that wait for the key of another write, so that it does not overtake them. */
  sendBefore({ kind, key }: LocalRequest): void {
    if (kind !== 'get') this.#sendWaiters(this.#inFlight.get(key));
  }

  #sendWaiters(before: InFlight | undefined): void {
    if (before?.waiters == null) return;
    const { waiters } = before;
    before.waiters = null;
    for (let from = 0, to = 1; from < waiters.length; from = to++) {
      const first = waiters[from] as Waiter;
      const latestMs = first.deadlineMs + LATE_SHARE * first.request.timeoutMs;
      while (to < waiters.length && (waiters[to] as Waiter).deadlineMs <= latestMs) to += 1;
      this.#sendWrite(combined(waiters.slice(from, to), this.#env.now()));
    }
  }

  #sendWrite({ request, deadlineMs, settle }: Waiter): void {
    const own: InFlight = { deadlineMs, waiters: null };
    this.#inFlight.set(request.key, own);
    this.#send(request, (settled) => {
      settle(settled);
      // The callers that have just got their outcome can join the next write.
      if (own.waiters === null) this.#onSettled(request.key, own);
      else this.#env.endOfTurn(() => this.#onSettled(request.key, own));
    });
  }

  #onSettled(key: Key, own: InFlight): void {
    if (this.#inFlight.get(key) === own) this.#inFlight.delete(key);
    this.#sendWaiters(own);
  }
}

function combined(waiters: readonly Waiter[], nowMs: number): Waiter {
  const { request: last, deadlineMs } = waiters.at(-1) as Waiter;
  const { lifetime } = waiters.findLast(({ request }) => request.lifetime !== 'kept')?.request ?? last;
  const request = { ...last, lifetime, timeoutMs: deadlineMs - nowMs, isCombined: waiters.length > 1 };
  // The bucket was running when these writes were called, also if it has stopped before they are sent.
  const settleAll: Settle = (settled) => waiters.forEach(({ settle }) => settle(settled === ABSENT ? ENDED : settled));
  return { request, deadlineMs, settle: settleAll };
}
