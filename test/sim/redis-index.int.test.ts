/** A schedule for the index of Redis mode that random faults are too unlikely to produce. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import type { RedisBackend } from '../../kv/backends/redis/backend.ts';
import { ALL_KEYS } from '../../kv/order.ts';
import { loadSystem, type System } from './cluster/system.ts';
import { keyOf, RedisWorld, type Instance } from './redis/world.ts';

const KEY = keyOf('key');
const STEP_MS = 500;
const RECONNECT_MS = 5000;

/** Servers A and B accept a value, and A alone accepts its deletion. Then A and C list, and B and C read. */
async function listAndRead(system: System): Promise<{ listed: string | null; read: string | null }> {
  const world = new RedisWorld(system, 1, 3, null);
  const [a, b, c] = world.urls as [string, string, string];
  const [writer, lister, reader] = world.instances as [Instance, Instance, Instance];
  const partition = (instance: Instance, address: string): void => world.linkOf(instance, address).break(0, Infinity);
  const on = async <T>({ backend }: Instance, operation: (backend: RedisBackend) => Promise<T>): Promise<T | null> => {
    let result: T | null = null;
    world.clockwork.after(0, () => void operation(backend as RedisBackend).then((value) => (result = value)));
    await world.run(STEP_MS);
    return result;
  };
  for (const instance of world.instances) world.clockwork.after(0, () => world.start(instance));
  await world.run(RECONNECT_MS);
  partition(writer, c);
  partition(lister, b);
  partition(reader, a);
  await world.run(RECONNECT_MS);

  assert.ok((await on(writer, (backend) => backend.swap(KEY, 0, 'value')))?.isWritten);
  // The writer has reserved its next ballot, so the deletion begins with the request to accept it.
  world.linkOf(writer, b).delay('request', 1000 * STEP_MS);
  assert.equal(await on(writer, (backend) => backend.change(KEY, () => null)), null);
  world.crash(writer);

  const page = await on(lister, (backend) => backend.page(ALL_KEYS, 10));
  const state = await on(reader, (backend) => backend.read(KEY));
  for (const instance of world.instances) world.crash(instance);
  assert.ok(page !== null && state !== null);
  return { listed: page.registers[0]?.bytes ?? null, read: state.bytes };
}

test('a key that a page has left out does not return after an unfinished deletion', async () => {
  assert.deepEqual(await listAndRead(await loadSystem()), { listed: null, read: null });
});

test('negative control: the key returns if a server takes it out of its index before the deletion is chosen', async () => {
  const from = 'if isCreated then reindex(field, position, entry) end';
  const to = `${from} if startsWith(content, '0') then redis.call('ZREM', INDEX, position .. string.sub(field, 2)) end`;
  const system = await loadSystem([{ module: 'kv/backends/redis/scripts', from, to }]);
  assert.deepEqual(await listAndRead(system), { listed: null, read: 'value' });
});
