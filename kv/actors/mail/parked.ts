/** Lists the parked messages of a type from any node. */
import type { Scheduler } from '../../../runtime/internal.ts';
import { listRegisters } from '../../backends/registers.ts';
import { registersAt } from '../../coordination/registers.ts';
import { decodeValue } from '../../key.ts';
import type { SortKey } from '../../order.ts';
import { MAIL, PARKED_SHARD, parseMailKey, rangeIn, type Address } from '../addresses.ts';
import { readCommitted } from '../committed.ts';
import { valueOf } from '../messages.ts';
import { PARKED, type ParkedRow } from '../rows/ledger.ts';

/** A message that has used up its attempts. Pass it to `Actors.retry` or `Actors.discard`. */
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
    const rows: (readonly [SortKey, ParkedRow])[] = await readCommitted(at, address, ({ ledger }) =>
      PARKED.list(ledger, ROWS_PER_READ, from),
    );
    for (const [sortKey, { id, method, args, outcome, attempts, parkedMs, isBlocking }] of rows) {
      const parkedAt = new Date(parkedMs);
      yield {
        key: address.key,
        id,
        method,
        args: decodeValue(args) as unknown[],
        error: valueOf(outcome),
        attempts,
        parkedAt,
        isBlocking,
      };
      after = sortKey;
    }
    if (rows.length < ROWS_PER_READ) return;
  }
}
