/** The contract of `swap`. */
import assert from 'node:assert/strict';
import { MISSING, type Registers, type RegisterState } from '../../../../kv/backends/registers.ts';
import { appended, assertDeleted, checkAppends, KEY, range, read, stateOf, write } from './store.ts';
import type { Check, Store } from './store.ts';

/** Makes a swap that must write. */
async function swap(client: Registers, version: number, bytes: string | null): Promise<RegisterState> {
  const { isWritten, current } = await client.swap(KEY, version, bytes);
  assert.ok(isWritten, `the swap at version ${version} was refused`);
  assert.ok(current.bytes === bytes && current.version > version);
  return stateOf(current);
}

/** Makes a swap that must not write, and returns the state that it reports. */
async function conflict(client: Registers, version: number, bytes: string | null): Promise<RegisterState> {
  const { isWritten, current } = await client.swap(KEY, version, bytes);
  assert.ok(!isWritten, `the swap at version ${version} was written`);
  return stateOf(current);
}

async function swapsAtVersion({ clients: [client, other] }: Store): Promise<void> {
  const first = await write(other, KEY, 'first');
  const second = await swap(client, first.version, 'second');
  assert.deepEqual(await read(other, KEY), second);
  const third = await swap(other, second.version, 'third');
  for (const version of [first.version, second.version, third.version + 1])
    for (const bytes of ['refused', 'third', null]) assert.deepEqual(await conflict(client, version, bytes), third);
  assert.deepEqual(await read(other, KEY), third);
}

async function createsAtVersionZero({ clients: [client, other] }: Store): Promise<void> {
  assert.deepEqual(await conflict(client, 1, 'refused'), MISSING);
  const created = await swap(client, 0, 'created');
  for (const bytes of ['refused', null]) assert.deepEqual(await conflict(other, 0, bytes), created);
  assert.deepEqual(await read(other, KEY), created);
}

async function swapsDeletedRegister({ clients: [client, other] }: Store): Promise<void> {
  const live = await swap(other, 0, 'live');
  const deletion = await swap(client, live.version, null);
  assertDeleted(await other.read(KEY), deletion);
  assertDeleted(await conflict(other, live.version, 'refused'), deletion);
  const again = await swap(other, 0, 'created at version 0');
  assert.deepEqual(await conflict(client, deletion.version, 'refused'), again);

  const { version } = await swap(other, again.version, null);
  const { isWritten, current } = await client.swap(KEY, version, 'created at the version of the deletion');
  assert.ok(isWritten || current.version !== version, 'a swap may only fail if the deletion has been forgotten');
}

async function hasOneWinner({ clients }: Store): Promise<void> {
  let version = 0;
  for (const round of range(8)) {
    const racers = [...clients, ...clients];
    const results = await Promise.all(racers.map((client, i) => client.swap(KEY, version, `${round} ${i}`)));
    assert.equal(results.filter(({ isWritten }) => isWritten).length, 1);
    const winner = await read(clients[0], KEY);
    assert.equal(winner.bytes, `${round} ${results.findIndex(({ isWritten }) => isWritten)}`);
    for (const { current } of results) assert.deepEqual(stateOf(current), winner);
    version = winner.version;
  }
}

function swapsAtMostOnce(store: Store): Promise<void> {
  const known = new Map<Registers, RegisterState>();
  return checkAppends(store, async (client, id) => {
    const state = known.get(client) ?? MISSING;
    const { isWritten, current } = await client.swap(KEY, state.version, appended(state, id), { timeoutMs: 500 });
    known.set(client, current);
    return isWritten;
  });
}

export const SWAP_CHECKS: Readonly<Record<string, Check>> = {
  'a swap writes only at the current version, and a conflict returns the current state': swapsAtVersion,
  'a swap at version 0 creates a register, and never replaces one': createsAtVersionZero,
  'a deleted register can be swapped at version 0 and at the version of its deletion': swapsDeletedRegister,
  'exactly one of several racing swaps wins': hasOneWinner,
  'the reported outcome of a swap is correct': swapsAtMostOnce,
};
