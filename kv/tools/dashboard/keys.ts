/** Reads the keys of a bucket for the dashboard, and the value, lifetimes and replicas of a single key. */
import { describeValue, currentEnv } from '../../../runtime/internal.ts';
import { decodeKey, decodeValue } from '../../key.ts';
import { PaxosKV } from '../../store/paxos-kv.ts';
import { liveCell } from '../../bucket/operations/lifetime.ts';
import { runRequest } from '../../bucket/operations/run-request.ts';
import type { Cell } from '../../paxos/messages.ts';
import type { KeyResponse, KeysResponse } from './api-types.ts';
import { describeName, encodedOfId, isTooLong, keyId, keyOfId, TOO_LONG_TEXT } from './key-ids.ts';
import { matcher } from './coordination.ts';

const SHOWN_MAX = 200;
const VALUE_MAX = 20_000;
const TIMEOUT_MS = 2500;

/** Resolves to the sorted keys, or to an error message. Must be called in a process. */
export async function allKeys(bucket: string): Promise<readonly (readonly [name: string, key: unknown])[] | string> {
  const found = await PaxosKV.keys({ bucket, strict: true, timeoutMs: TIMEOUT_MS });
  if (!found.ok) return found.message;
  return found.value.map((key) => [describeName(key), key] as const).sort(([a], [b]) => (a < b ? -1 : 1));
}

export function observeKeys(bucket: string, all: Awaited<ReturnType<typeof allKeys>>, find: string): KeysResponse {
  if (typeof all === 'string') return { bucket, problem: all, total: 0, shown: [] };
  const fits = matcher(find);
  const found = all.filter(([name]) => fits(name));
  const shown = found.slice(0, SHOWN_MAX).map(([name, key]) => ({ id: keyId(key), name }));
  return { bucket, problem: null, total: found.length, shown };
}

export async function observeKey(bucket: string, id: string): Promise<KeyResponse> {
  const unnamed = { bucket, id, name: '', value: null, isOnce: false, until: [], members: [] };
  if (isTooLong(id)) return { ...unnamed, problem: TOO_LONG_TEXT };
  const key = keyOfId(id);
  const none = { ...unnamed, name: describeName(key) };
  const options = { bucket, timeoutMs: TIMEOUT_MS };
  // Postgres and Redis mode have no replicas to list, so a failure is ignored. The read below reports an outage.
  const members = await PaxosKV.instanceStatus(key, options);
  const shown = [...(members.ok ? members.value : [])].map(([node, { kind }]) => ({ node, state: kind }));
  try {
    const request = { kind: 'get', key: encodedOfId(id), timeoutMs: TIMEOUT_MS } as const;
    const cell = await runRequest(bucket, request, {}, liveCell);
    if (cell === null) return { ...none, members: shown, problem: null };
    const value = describeValue(decodeValue(cell.value), VALUE_MAX);
    return { ...none, members: shown, problem: null, value, isOnce: cell.once, until: lifetimesOf(cell) };
  } catch (error) {
    return { ...none, members: shown, problem: (error as Error).message };
  }
}

function lifetimesOf({ bind }: Cell): KeyResponse['until'] {
  if (bind === null) return [];
  const { pid, node, key, until } = bind;
  const leftMs = until === null ? 0 : until - currentEnv().systemTime();
  return [
    ...(pid === null ? [] : [{ kind: 'process', what: pid.toString() } as const]),
    ...(node === null ? [] : [{ kind: 'node', what: node } as const]),
    ...(key === null ? [] : [{ kind: 'key', what: describeName(decodeKey(key.key)) } as const]),
    ...(until === null ? [] : [{ kind: 'time', what: String(Math.max(0, leftMs)) } as const]),
  ];
}
