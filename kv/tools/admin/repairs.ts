/**
 * An operator's changes of an actor. An active actor makes the change in its own turn. The head of any other actor is
 * swapped at its version, which fences the repair like a claim, and works while the application is down.
 */
import type { Scheduler } from '../../../runtime/internal.ts';
import { wakeupKey, type Address, type Serial } from '../../actors/addresses.ts';
import { channelAt } from '../../actors/channels.ts';
import { encodeState } from '../../actors/encode-state.ts';
import { hasFields } from '../../actors/fields.ts';
import { labelOf, REPAIR, WAKE } from '../../actors/messages.ts';
import { actorIn, actorKey, ActorRecord, encodeActor, type StoredActor } from '../../actors/record.ts';
import { planRepair, type Repair } from '../../actors/repair.ts';
import { GARBAGE } from '../../actors/rows/ledger.ts';
import { isPageMissing, Pages } from '../../actors/rows/pages.ts';
import { create } from '../../actors/side-registers.ts';
import { bytesOf } from '../../backends/registers.ts';
import { registersAt } from '../../coordination/registers.ts';
import { decodeValue } from '../../key.ts';
import { pause } from '../../waiting.ts';
import { hostsOf } from './actors.ts';
import { adminError } from './error-messages.ts';

const CALL_MS = 30_000;
const WAKE_MS = 2000;
const HOSTS_POLL_MS = 500;

/** Rejects with what the method throws, and otherwise like a call of a stub. */
export function callActor(
  at: Scheduler,
  { type, key }: Address,
  method: string,
  args: readonly unknown[],
): Promise<unknown> {
  return channelAt(at, type).caller.call({ key, method, args: bytesOf(args) }, CALL_MS);
}

/** @throws `invalid_value` if the state cannot be stored */
export function replacement({ type, key }: Address, state: unknown, etag: string): Repair {
  return { kind: 'replace', state: encodeState(labelOf(type, key), state), etag };
}

const holdsObject = (state: string | null): boolean => hasFields(decodeValue(state));

/** Resolves to false if the repair does not apply. Rejects with a `StoreError`. */
export async function repairActor(
  at: Scheduler,
  address: Address,
  repair: Repair & { readonly by: string },
): Promise<boolean> {
  for (;;) {
    const head = await registersAt(at).read(actorKey(address.type, address.key));
    const stored = actorIn(head);
    if (stored === null) return false;
    if (repair.kind === 'replace' && holdsObject(stored.state) && !holdsObject(repair.state))
      throw adminError('state_not_object', {});
    if ((await hostsOf(at, address.type)).some(({ pid }) => pid.equals(stored.owner))) {
      const result = await whileHosted(at, address.type, callActor(at, address, REPAIR, [repair]));
      if (result === null) continue;
      return result as boolean;
    }
    const result = await repairAsleep(at, address, stored, head.version, repair).catch(async (error: unknown) => {
      const { version } = await registersAt(at).read(actorKey(address.type, address.key));
      return isPageMissing(error) && version !== head.version ? ('claimed' as const) : Promise.reject(error as Error);
    });
    if (result !== 'claimed') return result;
  }
}

/** Resolves to null if the last host has gone first. A host that has crashed is listed until its lease has expired. */
async function whileHosted(at: Scheduler, type: string, call: Promise<unknown>): Promise<unknown> {
  const ended = new AbortController();
  const untilUnhosted = async (): Promise<null> => {
    do await pause(at.env, HOSTS_POLL_MS, ended.signal);
    while (!ended.signal.aborted && (await hostsOf(at, type)).length > 0);
    return null;
  };
  return Promise.race([call, untilUnhosted()]).finally(() => ended.abort());
}

/** Leaves the garbage, the marks and the log line to the next host, and wakes the actor for that. */
async function repairAsleep(
  at: Scheduler,
  address: Address,
  stored: StoredActor,
  version: number,
  repair: Repair & { readonly by: string },
): Promise<boolean | 'claimed'> {
  const record = new ActorRecord(new Pages(at, address), stored);
  const apply = await planRepair(record, repair);
  if (apply === null) return false;
  apply();
  const { notes } = record;
  const nowMs = Math.ceil(at.env.systemTime());
  // An activation numbers its serials from 1.
  const serial: Serial = [version, 0];
  for (const { root } of record.dropped) if (root !== null) GARBAGE.add(record.ledger, serial, [[], [root]]);
  notes.choresMs = nowMs;
  notes.repairs = [...(notes.repairs ?? []).slice(-9), [repair.kind, repair.by]];
  record.touch(nowMs);
  const wakeup = wakeupKey(address, [nowMs, ...serial]);
  await create(registersAt(at), wakeup, bytesOf(0));
  const bytes = encodeActor(record.toStored(stored.owner, nowMs));
  if (!(await registersAt(at).swap(actorKey(address.type, address.key), version, bytes)).isWritten) return 'claimed';
  // The hosts find the wake-up by themselves too, but only within a minute.
  if ((await hostsOf(at, address.type).catch(() => [])).length > 0)
    await channelAt(at, address.type)
      .caller.call({ key: address.key, method: WAKE, args: wakeup }, WAKE_MS)
      .catch(() => null);
  return true;
}
