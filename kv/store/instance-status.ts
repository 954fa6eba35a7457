/**
 * How far a key is on each member of its bucket, for those who want to see the protocol at work, or why an operation
 * waits.
 */
import { runningScheduler } from '../../runtime/internal.ts';
import { collectInstance } from '../bucket/collect-keys.ts';
import { encodeKey } from '../key.ts';
import { readStatusOptions, type StatusOptions } from '../bucket/operations/kv-options.ts';
import { asFailed, type Failed, type Refused } from '../bucket/operations/results.ts';
import { entryStatus, type InstanceStatus } from './roles/roles.ts';
import { refuseUnanswered } from '../bucket/operations/run-request.ts';
import { refuseNoNode } from '../common/scheduler.ts';
import { within } from '../common/waiting.ts';

export type ReplicaStatus =
  | Omit<Exclude<InstanceStatus, { readonly kind: 'nil' }>, 'value'>
  | { readonly kind: 'nil' }
  /** The member is not connected, or does not answer. */
  | { readonly kind: 'unknown' };

export type StatusResult = { readonly ok: true; readonly value: ReadonlyMap<string, ReplicaStatus> } | Failed | Refused;

/**
 * The status of a key on every member, by node name, each as that member sees it now: no agreement is made or awaited.
 * `no_quorum` when this node does not know the members yet, or time is up. Rejects with `aborted`.
 *
 * ```ts
 * console.log(await PaxosKV.instanceStatus('leader'));
 * ```
 */
export function instanceStatus(key: unknown, options: StatusOptions = {}): Promise<StatusResult> {
  return findStatus(key, options).catch(asFailed);
}

async function findStatus(key: unknown, options: StatusOptions): Promise<StatusResult> {
  const read = readStatusOptions(options);
  if (!read.ok) return read;
  const encoded = encodeKey(key);
  if (!encoded.ok) return encoded;
  const { bucket, timeoutMs } = read.value;
  const at = runningScheduler() ?? (await refuseNoNode());
  const held = await within(collectInstance(at, bucket, encoded.value), at.env, timeoutMs, options.signal);
  if (held === null) return refuseUnanswered(at, bucket);
  const all = [...held].map(([name, entry]): readonly [string, ReplicaStatus] => {
    if (entry === null) return [name, { kind: 'unknown' }];
    const { value: _value, ...status } = { value: null, ...entryStatus(entry) };
    return [name, status];
  });
  return { ok: true, value: new Map(all) };
}
