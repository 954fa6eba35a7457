/** Raises the fencing token that a key remembers, without changing its value (kv/paxos/PROTOCOL.md, 10.7). */
import { unwrapChecked, encodeKey } from '../key.ts';
import { fenced, type HeldLock } from '../bucket/operations/holding.ts';
import { holdingOptions, type RegisterOptions } from '../bucket/operations/kv-options.ts';
import { plainStyle } from '../bucket/operations/results.ts';
import { runRequest } from '../bucket/operations/run-request.ts';
import type { FencingRecord } from '../paxos/messages.ts';

export type { HeldLock, HoldState } from '../bucket/operations/holding.ts';

export type FenceOptions = RegisterOptions;

export async function fenceKey(holding: HeldLock, key: unknown, options: FenceOptions): Promise<void> {
  const operation = 'Hold.fence';
  const { bucket, timeoutMs, guard } = holdingOptions(operation, { ...options, holding });
  const request = {
    kind: 'fence',
    key: unwrapChecked(operation, encodeKey(key)),
    guard: guard as FencingRecord,
    timeoutMs,
  } as const;
  const style = plainStyle((outcome) => {
    if (outcome.kind === 'ok' && outcome.result === 'fenced') throw fenced(outcome.cell?.fencing, guard);
  });
  await runRequest(bucket, request, options, style);
}
