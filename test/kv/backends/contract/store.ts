/** The store that a check of the contract runs on, and the steps that the checks share. */
import assert from 'node:assert/strict';
import {
  registerKey,
  type RegisterKey,
  type Registers,
  type RegisterState,
} from '../../../../kv/backends/registers.ts';
import { StoreError } from '../../../../kv/errors.ts';

/** An empty store. */
export interface Store {
  /** Independent connections to the store. The first client is the one that the contract examines most. */
  readonly clients: readonly [Registers, Registers, Registers];
  /** Waits on the store's clock, which may be simulated. */
  sleep(ms: number): Promise<void>;
  /** Interrupts the operations that are in flight, and resolves when the store is available again. */
  disrupt(): Promise<void>;
}

export type Check = (store: Store) => Promise<void>;

export const keyOf = (name: unknown, kind = 'a'): RegisterKey => registerKey('test', '$test', kind, name);
export const KEY: RegisterKey = keyOf('key');
export const range = (length: number): number[] => Array.from({ length }, (_, i) => i);
export const increment = ({ bytes }: RegisterState): string => String(Number(bytes) + 1);

/** Leaves out the fields that a backend may add. */
export const stateOf = ({ bytes, version }: RegisterState): RegisterState => ({ bytes, version });

export async function read(client: Registers, key: RegisterKey): Promise<RegisterState> {
  return stateOf(await client.read(key));
}

export async function write(client: Registers, key: RegisterKey, bytes: string | null): Promise<RegisterState> {
  const { current, isWritten } = await client.change(key, () => bytes);
  assert.ok(isWritten && current.bytes === bytes, 'the result of a write must have the written bytes');
  return stateOf(current);
}

/** A backend may forget the version of a deletion at any time. */
export function assertDeleted({ bytes, version }: RegisterState, deletion: RegisterState): void {
  assert.equal(bytes, null);
  assert.ok(version === 0 || version >= deletion.version, `version ${version} is older than the deletion`);
}

/** Tries to append the id to the list in `KEY`, and resolves with whether it has done so. */
type Append = (client: Registers, id: number) => Promise<boolean>;

export const appended = ({ bytes }: RegisterState, id: number): string => `${bytes ?? ''}${id},`;

/** All clients append while the store is disrupted. The final list must agree with the reported outcomes. */
export async function checkAppends(store: Store, append: Append): Promise<void> {
  const outcomes = new Map<number, string>();
  let isDisrupting = true;
  const outcomeOf = (error: unknown): string => (assert.ok(error instanceof StoreError, String(error)), error.outcome);
  const appendMany = async (client: Registers, first: number): Promise<void> => {
    for (let id = first; isDisrupting; id += 3) {
      outcomes.set(id, await append(client, id).then((isWritten) => (isWritten ? 'applied' : 'conflict'), outcomeOf));
      if (outcomes.get(id) !== 'applied') await store.sleep(20);
    }
  };
  const disruptOften = async (): Promise<void> => {
    for (let i = 0; i < 6; i++) await store.sleep(100).then(() => store.disrupt());
    isDisrupting = false;
  };
  await Promise.all([disruptOften(), ...store.clients.map(appendMany)]);

  const { bytes } = await store.clients[0].read(KEY);
  const ids = (bytes ?? '').split(',').slice(0, -1).map(Number);
  const seen = new Set(outcomes.values());
  assert.ok(seen.has('applied'), 'some writes must succeed');
  assert.ok(seen.has('unknown') || seen.has('not-applied'), 'the disruptions must make some writes fail');
  for (const [id, outcome] of outcomes)
    if (outcome !== 'unknown') assert.equal(ids.includes(id), outcome === 'applied', `write ${id} was ${outcome}`);
  for (const client of range(3)) {
    const own = ids.filter((id) => id % 3 === client);
    assert.ok(
      own.every((id, i) => id > (own[i - 1] ?? -1)),
      `a write took effect twice, or after a later one: ${own.join()}`,
    );
  }
}
