/**
 * An operator's changes of an actor. Its host makes the change in the actor's turn. While the application is down, the
 * tool acquires the actor's shard itself.
 */
import type { Scheduler } from '../../../runtime/internal.ts';
import { labelOf, type Address } from '../../actors/address.ts';
import { REPAIR } from '../../actors/call.ts';
import { channelAt } from '../../actors/client/channel.ts';
import { eraseActor } from '../../actors/client/logs.ts';
import { readHead } from '../../actors/client/stored-actors.ts';
import { planRepair, type Repair } from '../../actors/hosting/repair.ts';
import { beginErasure, finishErasure } from '../../actors/messages/erasure.ts';
import { Intake } from '../../actors/messages/intake.ts';
import { whenMigrated } from '../../actors/migration/gate.ts';
import { withShards } from '../../actors/recovery/offline.ts';
import { encodeState } from '../../actors/state/encode-state.ts';
import { hasFields } from '../../actors/state/fields.ts';
import type { ActorRecord } from '../../actors/storage/record.ts';
import { bytesOf } from '../../backends/registers.ts';
import { shardOfActor } from '../../coordination/placement/choice.ts';
import { registersAt } from '../../coordination/registers.ts';
import { decodeValue } from '../../key.ts';
import { Mailboxes } from '../../shards/mailboxes.ts';
import { pause } from '../../waiting.ts';
import { hostsOf } from './actor-types.ts';
import { adminError } from './error-messages.ts';

type OperatorRepair = Repair & { readonly by: string };

const CALL_MS = 30_000;
const HOSTS_POLL_MS = 500;
/** The next host logs this many of the repairs that were made without it. */
const LOGGED_MAX = 10;

/** Rejects with what the method throws, and otherwise like a call of a stub. */
export function callActor(
  at: Scheduler,
  { type, key }: Address,
  method: string,
  args: readonly unknown[],
  signal?: AbortSignal,
): Promise<unknown> {
  return channelAt(at, type).caller.call({ key, method, args: bytesOf(args) }, CALL_MS, signal);
}

/** @throws `invalid_value` if the state cannot be stored */
export function replacement({ type, key }: Address, state: unknown, etag: string): Repair {
  return { kind: 'replace', state: encodeState(labelOf(type, key), state), etag };
}

const holdsObject = (state: string | null): boolean => hasFields(decodeValue(state));

/** Resolves to false if the repair does not apply. Rejects with a `StoreError`. */
export async function repairActor(at: Scheduler, address: Address, repair: OperatorRepair): Promise<boolean> {
  if (
    repair.kind === 'replace' &&
    !holdsObject(repair.state) &&
    holdsObject((await readHead(at, address))?.state ?? null)
  )
    throw adminError('state_not_object', {});
  await whenMigrated(at);
  if (repair.kind !== 'erase') return repairAnywhere(at, address, repair);
  await eraseActor(at, address, () => repairAnywhere(at, address, repair));
  return true;
}

async function repairAnywhere(at: Scheduler, address: Address, repair: OperatorRepair): Promise<boolean> {
  for (; ; await pause(at.env, HOSTS_POLL_MS)) {
    const result = await ((await isHosted(at, address)) ? repairOnHost : repairOffline)(at, address, repair);
    if (result !== null) return result;
  }
}

/** Another tool is a member too, but serves no calls. */
async function isHosted(at: Scheduler, { type }: Address): Promise<boolean> {
  return (await hostsOf(at, type)).some(({ data }) => data !== 0);
}

/** Resolves to null if the last host has gone first. A host that has crashed is listed until its lease has expired. */
function repairOnHost(at: Scheduler, address: Address, repair: OperatorRepair): Promise<boolean | null> {
  const ended = new AbortController();
  const untilUnhosted = async (): Promise<null> => {
    do await pause(at.env, HOSTS_POLL_MS, ended.signal);
    while (!ended.signal.aborted && (await isHosted(at, address)));
    return null;
  };
  const call = callActor(at, address, REPAIR, [repair], ended.signal) as Promise<boolean>;
  return Promise.race([call, untilUnhosted()]).finally(() => ended.abort());
}

/** Resolves to null if the shard has another owner. */
function repairOffline(at: Scheduler, { type, key }: Address, repair: OperatorRepair): Promise<boolean | null> {
  return withShards(at, type, [shardOfActor(key)], async (store, shards) => {
    const shard = shards.get(shardOfActor(key));
    if (shard === undefined) return null;
    const records = new Map<string, ActorRecord>();
    const load = async (one: string): Promise<boolean> => {
      if (!records.has(one)) records.set(one, await store.load(shard, one));
      return true;
    };
    await load(key);
    const record = records.get(key) as ActorRecord;
    if (repair.kind === 'erase') beginErasure(record, at.env.systemTime());
    // Messages may still be in the mailbox.
    if (repair.kind === 'discard' || record.isErasing) {
      const mailboxes = new Mailboxes(registersAt(at), type);
      await new Intake(
        { store, mailboxes, find: (one) => records.get(one), load, persist: (run) => run() },
        shard,
        () => true,
      ).drain();
    }
    if (record.isErasing) await finishErasure(record, type);
    const apply = repair.kind === 'erase' ? (): void => undefined : await planRepair(record, repair);
    if (apply === null) return false;
    apply();
    record.notes.repairs = [...(record.notes.repairs ?? []), [repair.kind, repair.by] as const].slice(-LOGGED_MAX);
    record.touch();
    return true;
  });
}
