/** Reads the keys of a bucket for the dashboard, and the value, lifetimes and replicas of a single key. */
import { currentEnv } from '../../../runtime/internal.ts';
import { bytesOf } from '../../backends/registers.ts';
import { PaxosKV } from '../../store/paxos-kv.ts';
import { inspectKey, type InspectedKey } from '../admin/keys.ts';
import type { KeyResponse, ListedKey, Paged } from './api-types.ts';
import { describeName, encodedOfId, keyId, keyOfId } from './key-ids.ts';
import { searchPage, type Search } from './search.ts';
import { fullTextOf } from './values.ts';

const TIMEOUT_MS = 2500;

export async function findKeys(bucket: string, search: Search, signal: AbortSignal): Promise<Paged<ListedKey>> {
  const { shown, next } = await searchPage(search, async function* (range) {
    for await (const key of PaxosKV.scan({ ...range, bucket, signal })) yield [key, null];
  });
  return { shown: shown.map(([key]) => ({ id: keyId(key), name: describeName(key) })), next };
}

export async function observeKey(bucket: string, id: string): Promise<KeyResponse> {
  const key = keyOfId(id);
  const [found, replicas] = await Promise.all([
    inspectKey(bucket, encodedOfId(id), TIMEOUT_MS),
    PaxosKV.instanceStatus(key, { bucket, timeoutMs: TIMEOUT_MS }),
  ]);
  return {
    name: describeName(key),
    value: found && { fullText: fullTextOf(found.value), bytes: bytesOf(found.value).length },
    isOnce: found?.isWriteOnce ?? false,
    until: found === null ? [] : lifetimesOf(found),
    // Postgres and Redis mode have no replicas to list.
    members: [...(replicas.ok ? replicas.value : [])].map(([node, { kind }]) => ({ node, state: kind })),
  };
}

function lifetimesOf({ lifetimes: { pid, node, key, until } }: InspectedKey): KeyResponse['until'] {
  const leftMs = Math.max(0, (until ?? 0) - currentEnv().systemTime());
  return [
    ...(pid === undefined ? [] : [{ kind: 'process', what: pid } as const]),
    ...(node === undefined ? [] : [{ kind: 'node', what: node } as const]),
    ...(key === undefined ? [] : [{ kind: 'key', what: describeName(key) } as const]),
    ...(until === undefined ? [] : [{ kind: 'time', what: String(leftMs) } as const]),
  ];
}
