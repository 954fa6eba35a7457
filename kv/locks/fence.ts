/** A holder tells a key that it is there, before it writes anything. */
import { fenced, type HeldLock } from '../operations/holding.ts';
import { accepted, encodeKey } from '../key.ts';
import { holdingOptions, type RegisterOptions } from '../operations/kv-options.ts';
import type { Guard } from '../paxos/messages.ts';
import { plain } from '../operations/results.ts';
import { runRequest } from '../operations/run-request.ts';

export async function fenceKey(holding: HeldLock, key: unknown, options: RegisterOptions): Promise<void> {
  const of = 'Hold.fence';
  const { bucket, timeoutMs, guard } = holdingOptions(of, { ...options, holding });
  const request = { kind: 'fence', key: accepted(of, encodeKey(key)), guard: guard as Guard, timeoutMs } as const;
  const style = plain((outcome) => {
    if (outcome.kind === 'ok' && outcome.result === 'fenced') throw fenced(outcome.cell?.guard, guard);
  });
  await runRequest(bucket, request, options, style);
}
