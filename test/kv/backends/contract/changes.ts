/** The contract of `change`. */
import assert from 'node:assert/strict';
import { KEEP, MISSING, type RegisterChange, type Swapped } from '../../../../kv/backends/registers.ts';
import { appended, assertDeleted, checkAppends, increment, KEY, range, read, stateOf, write } from './store.ts';
import type { Check, Store } from './store.ts';

async function changesAtomically({ clients }: Store): Promise<void> {
  const results = await Promise.all(clients.flatMap((client) => range(10).map(() => client.change(KEY, increment))));
  const written = results.map(({ current }) => stateOf(current)).sort((a, b) => a.version - b.version);
  assert.deepEqual(
    written.map(({ bytes }) => Number(bytes)),
    range(30).map((i) => i + 1),
  );
  assert.deepEqual(await read(clients[0], KEY), written.at(-1));
}

function changesAtMostOnce(store: Store): Promise<void> {
  return checkAppends(store, async (client, id) => {
    const { isWritten } = await client.change(KEY, (current) => appended(current, id), { timeoutMs: 500 });
    return isWritten;
  });
}

async function keeps({ clients: [client, other] }: Store): Promise<void> {
  const keep = async (): Promise<Swapped> => {
    const { isWritten, current } = await client.change(KEY, () => KEEP);
    return { isWritten, current: stateOf(current) };
  };
  assert.deepEqual(await keep(), { current: MISSING, isWritten: false });
  const current = await write(other, KEY, 'kept');
  assert.deepEqual(await keep(), { current, isWritten: false });
  assert.deepEqual(await read(other, KEY), current);
}

async function decidesOnCurrentState({ clients: [client, other] }: Store): Promise<void> {
  const onOutdatedState: RegisterChange[] = [() => KEEP, () => assert.fail('the state is outdated'), () => null];
  for (const outdated of onOutdatedState) {
    await write(client, KEY, 'outdated');
    await write(other, KEY, 'current');
    const { current } = await client.change(KEY, (state) => (state.bytes === 'current' ? 'next' : outdated(state)));
    assert.equal(current.bytes, 'next');
  }
}

async function rejectsWithThrownError({ clients: [client, other] }: Store): Promise<void> {
  const current = await write(other, KEY, '1');
  const thrown = new RangeError('from the function');
  const fail = (): never => {
    throw thrown;
  };
  await assert.rejects(client.change(KEY, fail), (error) => error === thrown);
  assert.deepEqual(await read(other, KEY), current);
  assert.equal((await client.change(KEY, increment)).current.bytes, '2');
}

async function deletes({ clients: [client, other] }: Store): Promise<void> {
  await write(client, KEY, null);
  await write(other, KEY, '7');
  const deletion = await write(client, KEY, null);
  assertDeleted(await other.read(KEY), deletion);
  assert.equal((await other.change(KEY, increment)).current.bytes, '1');
}

async function overwritesUpToTag({ clients: [client, other] }: Store): Promise<void> {
  const overwrite = { bytes: '\x01new', tagMax: 2 };
  const change: RegisterChange = ({ bytes }) =>
    bytes === null || bytes.charCodeAt(0) <= overwrite.tagMax ? overwrite.bytes : `${bytes} changed`;
  const check = async (before: string | null, expected: string, replaced: number): Promise<void> => {
    const { isWritten, current } = await client.change(KEY, change, { overwrite });
    assert.deepEqual([isWritten, current.bytes], [true, expected], `after ${JSON.stringify(before)}`);
    assert.deepEqual(await read(other, KEY), stateOf(current));
    assert.ok([undefined, 0, replaced].includes(current.previous), `version ${current.previous} was not replaced`);
  };
  await check(null, overwrite.bytes, 0);
  for (const bytes of ['\0old', '\x02old'])
    await check(bytes, overwrite.bytes, (await write(other, KEY, bytes)).version);
  for (const bytes of ['\x03old', '\xffold'])
    await check(bytes, `${bytes} changed`, (await write(other, KEY, bytes)).version);
  await write(other, KEY, null);
  await check(null, overwrite.bytes, 0);
}

export const CHANGE_CHECKS: Readonly<Record<string, Check>> = {
  'concurrent changes from several clients are atomic': changesAtomically,
  'a change applies at most once, and its reported outcome is correct': changesAtMostOnce,
  'KEEP leaves the value and the version as they are': keeps,
  'the result of a change never comes from an outdated state': decidesOnCurrentState,
  'a change rejects with the error that its function throws': rejectsWithThrownError,
  'null deletes a register': deletes,
  'an overwrite replaces only a missing register or a tag up to tagMax': overwritesUpToTag,
};
