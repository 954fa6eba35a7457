/**
 * The rows that list the messages, tasks and timers which have failed and will run again. Only operators read them.
 * A row is written with each failure, and is deleted when its work succeeds, is parked or is discarded.
 */
import { termToText, textToTerm } from '../../../runtime/internal.ts';
import { shardOfActor } from '../../coordination/placement/choice.ts';
import { rangeOfPrefix } from '../../order.ts';
import type { CommittedRows } from '../../shards/committed-rows.ts';
import { scanRows } from '../../shards/pages.ts';
import type { Message } from '../message.ts';
import type { ActorRecord } from '../storage/record.ts';
import { FAILING, failingKey, tagOf } from '../storage/row-keys.ts';

export interface FailingWork {
  /** The key of the actor. */
  readonly key: string;
  readonly id: string;
  /** The name of a timer, or null for a message. */
  readonly timer: string | null;
  readonly method: string;
  /** The beginning of the latest error's message. */
  readonly error: string;
  readonly attempts: number;
  /** The system time of the next attempt. It has passed while that attempt runs. */
  readonly retryMs: number;
}

const ERROR_LENGTH_MAX = 1000;

export function listAsFailing(record: ActorRecord, work: Omit<FailingWork, 'key'>): void {
  const { id, timer, method, error, attempts, retryMs } = work;
  const fields = [record.key, id, timer, method, error.slice(0, ERROR_LENGTH_MAX), attempts, retryMs];
  record.rows.set(failingKey(record.tag, timer === null ? 'message' : 'timer', timer ?? id), termToText(fields));
}

/** Must be called when a message leaves the actor's queues permanently. The record does this for its timers. */
export function unlistAsFailing(record: ActorRecord, { id, attempts }: Message): void {
  if (attempts !== undefined) record.rows.set(failingKey(record.tag, 'message', id), null);
}

/** Lists the work of one actor, or of all. Rejects with a `StoreError`. */
export async function* listFailing(committed: CommittedRows, only?: string): AsyncGenerator<FailingWork, void> {
  const [shard, tag] = only === undefined ? [null, ''] : [shardOfActor(only), tagOf(only)];
  type Fields = [string, string, string | null, string, string, number, number];
  for await (const [, row] of scanRows((query) => committed.page(shard, query), rangeOfPrefix(FAILING + tag))) {
    const [key, id, timer, method, error, attempts, retryMs] = textToTerm(row) as Fields;
    yield { key, id, timer, method, error, attempts, retryMs };
  }
}
