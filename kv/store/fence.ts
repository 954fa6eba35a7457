/** Raises the fencing token that a key remembers, without changing its value (kv/paxos/PROTOCOL.md, 10.7). */
import { accepted, encodeKey } from '../key.ts';
import { fenced, type HeldLock } from '../bucket/operations/holding.ts';
import { holdingOptions, type RegisterOptions } from '../bucket/operations/kv-options.ts';
import { plain } from '../bucket/operations/results.ts';
import { runRequest } from '../bucket/operations/run-request.ts';
import type { Guard } from '../paxos/messages.ts';

export type { HeldLock, HoldState } from '../bucket/operations/holding.ts';

export type FenceOptions = RegisterOptions;

export async function fenceKey(holding: HeldLock, key: unknown, options: FenceOptions): Promise<void> {
  const operation = 'Hold.fence';
  const { bucket, timeoutMs, guard } = holdingOptions(operation, { ...options, holding });
  const request = {
    kind: 'fence',
    key: accepted(operation, encodeKey(key)),
    guard: guard as Guard,
    timeoutMs,
  } as const;
  const style = plain((outcome) => {
    if (outcome.kind === 'ok' && outcome.result === 'fenced') throw fenced(outcome.cell?.guard, guard);
  });
  await runRequest(bucket, request, options, style);
}
