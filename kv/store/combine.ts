/**
 * Combines the changes that wait on one thread for one key into one write. The oldest change leads: it runs the
 * functions of the others after its own, each on the result of the one before, and passes each its result.
 */
import { AsyncResource } from 'node:async_hooks';
import type { Scheduler } from '../../runtime/internal.ts';
import type { Applied, Apply } from '../bucket/operations/apply-change.ts';
import { StoreError } from '../errors.ts';
import { KeyMap } from '../key-map.ts';
import { valueBytes } from '../key.ts';
import { EMPTY } from '../paxos/change.ts';
import type { Cell } from '../paxos/messages.ts';

interface Waiter {
  readonly apply: Apply;
  /** Null means that it is the waiter's turn to lead. */
  readonly settle: (applied: Applied | null) => void;
}

export interface Combinable {
  /** Applies a function atomically. */
  write(apply: Apply): Promise<Applied>;
  /** Returns the error for all waiters if no write can succeed any more. */
  refusal(): Error | null;
}

/** These limit how long one attempt blocks the thread. */
const CHANGES_MAX = 256;
const BYTES_MAX = 1 << 20;

/** A queue exists while it has a leader. */
const queuesAt: WeakMap<Scheduler, Map<string, Waiter[]>> = new WeakMap();

/**
 * Resolves to the result of `apply`. Changes with the same `name` must have the same key and options, so that a
 * leader's deadline is never later than that of a waiter.
 */
export async function combine(at: Scheduler, name: string, apply: Apply, target: Combinable): Promise<Applied> {
  const queues = queuesAt.get(at) ?? new KeyMap<Waiter[]>();
  const known = queues.get(name);
  const queue = known ?? [];
  if (known === undefined) queuesAt.set(at, queues.set(name, queue));
  else {
    const applied = await new Promise<Applied | null>((settle) =>
      queue.push({ apply: AsyncResource.bind(apply), settle }),
    );
    if (applied !== null) return applied;
  }
  const passLead = (): void => {
    const error = queue.length === 0 ? null : target.refusal();
    if (error !== null) for (const { settle } of queue.splice(0)) settle({ kind: 'failed', error });
    if (queue.length === 0) queues.delete(name);
    else queue.shift()?.settle(null);
  };
  try {
    const applied = await (queue.length === 0 ? target.write(apply) : lead(apply, queue, target));
    // The callers get their results in the order of their changes.
    const [first = applied, ...others] = applied.parts ?? [];
    for (const [i, { settle }] of queue.splice(0, others.length).entries()) settle(others[i] as Applied);
    return first;
  } finally {
    // Callers that have just got their results can then join the next write.
    if (known === undefined && queue.length === 0) passLead();
    else at.env.endOfTurn(passLead);
  }
}

async function lead(own: Apply, queue: Waiter[], target: Combinable): Promise<Applied> {
  // A change that arrives later must not join, because the value may have been read before its call.
  const all = [own, ...queue.slice(0, CHANGES_MAX).map(({ apply }) => apply)];
  let offered = 0;
  try {
    return await target.write((cell) => {
      const combined = applyInOrder(all, cell);
      offered = Math.max(offered, combined.parts.length - 1);
      return combined;
    });
  } catch (error) {
    // A waiter can try again only if its change has certainly not been written.
    const isUnwritten = error instanceof StoreError && error.outcome === 'not-applied';
    if (!isUnwritten) for (const { settle } of queue.splice(0, offered)) settle({ kind: 'failed', error });
    throw error;
  }
}

/** A deletion is the last change of a write, because a key that is created again must not keep the earlier lifetime. */
function applyInOrder(all: readonly Apply[], cell: Cell | null): Applied & { readonly parts: readonly Applied[] } {
  const parts: Applied[] = [];
  let [present, bytes, writes] = [cell, 0, 0];
  for (const apply of all) {
    const applied = apply(present);
    const deletes = applied.kind === 'write' && applied.value === null;
    // A creation and a deletion together would write nothing, and a watch could not tell that it has missed them.
    if (deletes && cell?.live !== true && writes > 0) break;
    parts.push(applied);
    if (deletes) return { kind: cell?.live === true ? 'write' : 'keep', value: null, parts, isCombined: writes > 0 };
    if (applied.kind === 'write') [present, writes] = [{ ...EMPTY, live: true, value: applied.value }, writes + 1];
    if ((bytes += valueBytes(present)) > BYTES_MAX) break;
  }
  return {
    kind: present === cell ? 'keep' : 'write',
    value: present?.live === true ? (present.value as string) : null,
    parts,
    isCombined: writes > 1,
  };
}
