/** `PaxosKV.instanceStatus`: shows the state of a key's Paxos instance on each member, for teaching and debugging. */
import { runningScheduler } from '../../runtime/internal.ts';
import { collectInstance } from '../bucket/list-keys.ts';
import { encodeKey } from '../key.ts';
import { readStatusOptions, type StatusOptions } from '../bucket/operations/kv-options.ts';
import { asFailed, type Failed, type Refused } from '../bucket/operations/results.ts';
import { entryStatus, type InstanceStatus } from './roles/roles.ts';
import { refuseUnanswered } from '../bucket/operations/run-request.ts';
import { refuseNoNode } from '../calls/scheduler.ts';
import { within } from '../waiting.ts';

/**
 * The state of a key on one member. `nil` means that the member holds no value, `accepted` that it has accepted one,
 * and `committed` that it knows its value to be chosen.
 */
export type ReplicaStatus =
  | Omit<Exclude<InstanceStatus, { readonly kind: 'nil' }>, 'value'>
  | { readonly kind: 'nil' }
  /** The member is not connected, or does not answer. */
  | { readonly kind: 'unknown' };

/** The result of `PaxosKV.instanceStatus`. The map is keyed by node name. */
export type StatusResult = { readonly ok: true; readonly value: ReadonlyMap<string, ReplicaStatus> } | Failed | Refused;

/**
 * Returns the state of a key on every member, by node name. Each member reports its local state, so the result is not
 * linearizable and needs no quorum.
 *
 * ```ts
 * console.log(await PaxosKV.instanceStatus('leader'));
 * ```
 *
 * The result is the error `no_quorum` if this node does not know the members yet or the timeout expires. The call
 * rejects only with `aborted`.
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
