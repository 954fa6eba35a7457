/** Reads one key with its lifetimes. */
import { liveCell } from '../../bucket/operations/lifetime.ts';
import { runRequest } from '../../bucket/operations/run-request.ts';
import { decodeKey, decodeValue } from '../../key.ts';
import type { Key } from '../../paxos/messages.ts';

export interface InspectedKey {
  readonly value: unknown;
  readonly isWriteOnce: boolean;
  /** Only the lifetimes that the key has are present. */
  readonly lifetimes: {
    readonly pid?: string;
    readonly node?: string;
    readonly key?: unknown;
    readonly until?: number;
  };
}

/** Resolves to null if the key does not exist. Rejects with a `StoreError`. */
export async function inspectKey(bucket: string, encoded: Key, timeoutMs: number): Promise<InspectedKey | null> {
  const cell = await runRequest(bucket, { kind: 'get', key: encoded, timeoutMs }, {}, liveCell);
  if (cell === null) return null;
  const { pid, node, key, until = null } = cell.bind ?? {};
  return {
    value: decodeValue(cell.value),
    isWriteOnce: cell.once,
    lifetimes: {
      ...(pid && { pid: pid.toString() }),
      ...(node && { node }),
      ...(key && { key: decodeKey(key.key) }),
      ...(until !== null && { until }),
    },
  };
}
