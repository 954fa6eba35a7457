/** Lists the parked messages of a type from any node. */
import type { Scheduler } from '../../../runtime/internal.ts';
import { listRegisters } from '../../backends/registers.ts';
import { registersAt } from '../../coordination/registers.ts';
import { decodeValue } from '../../key.ts';
import type { SortKey } from '../../order.ts';
import { MAIL, PARKED_SHARD, parseMailKey, rangeIn, type Address } from '../addresses.ts';
import { readCommitted } from '../committed.ts';
import { valueOf } from '../messages.ts';
import type { Notes } from '../record.ts';
import { PARKED, RETRY, type ParkedRow } from '../rows/ledger.ts';
import type { Rows } from '../rows/rows.ts';

/**
 * A message that has used up its attempts, or has waited for a deploy for a minute. Pass it to `Actors.retry` or
 * `Actors.discard`.
 */
export interface ParkedMessage {
  /** The key of the actor. */
  readonly key: string;
  readonly id: string;
  readonly method: string;
  readonly args: readonly unknown[];
  /** What the last attempt threw. */
  readonly error: unknown;
  readonly attempts: number;
  readonly parkedAt: Date;
  /** Whether the later messages of the actor wait for it. */
  readonly isBlocking: boolean;
}

const ROWS_PER_READ = 64;
/** After this time, a message that waits for a deploy is reported like a parked one. Its method may be gone. */
export const OVERDUE_MS = 60_000;

/** The message that has waited too long for a deploy, in the form of a parked one. */
export async function overdueIn(ledger: Rows, notes: Readonly<Notes> | undefined): Promise<ParkedRow | null> {
  const message = notes?.isOverdue === true ? await RETRY.get(ledger, 0) : null;
  if (message?.awaitsDeploy === undefined) return null;
  const { sinceMs, outcome } = message.awaitsDeploy;
  return { ...message, outcome, parkedMs: sinceMs + OVERDUE_MS, isBlocking: true };
}

/** Lists the messages of one actor, or of all. Rejects with a `StoreError`. */
export async function* listParked(at: Scheduler, type: string, only?: string): AsyncGenerator<ParkedMessage, void> {
  if (only !== undefined) return yield* parkedOf(at, { type, key: only });
  let previous: string | undefined;
  for await (const mark of listRegisters(registersAt(at), rangeIn(MAIL, type, PARKED_SHARD), { valueBytes: 0 })) {
    const { key } = parseMailKey(mark.key);
    // An actor has two marks while one replaces the other.
    if (key !== previous) yield* parkedOf(at, { type, key: (previous = key) });
  }
}

async function* parkedOf(at: Scheduler, address: Address): AsyncGenerator<ParkedMessage, void> {
  for (let after: SortKey | null = null; ;) {
    const from: SortKey | null = after;
    const [rows, overdue]: [(readonly [SortKey, ParkedRow])[], ParkedRow | null] = await readCommitted(
      at,
      address,
      ({ stored, ledger }) => Promise.all([PARKED.list(ledger, ROWS_PER_READ, from), overdueIn(ledger, stored?.notes)]),
    );
    for (const [sortKey, row] of rows) {
      yield messageOf(address, row);
      after = sortKey;
    }
    if (rows.length === ROWS_PER_READ) continue;
    if (overdue !== null) yield messageOf(address, overdue);
    return;
  }
}

function messageOf({ key }: Address, row: ParkedRow): ParkedMessage {
  const { id, method, attempts, isBlocking } = row;
  const [args, error] = [decodeValue(row.args) as unknown[], valueOf(row.outcome)];
  return { key, id, method, args, error, attempts, parkedAt: new Date(row.parkedMs), isBlocking };
}
