/** A schedule that random seeds do not find: a shard leaves its owner and returns while a reader keeps its map. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import type { Pid } from '../../../runtime/index.ts';
import { prefixOf } from '../../../kv/backends/registers.ts';
import type { AskHost } from '../../../kv/shards/committed-rows.ts';
import type { LogHolder } from '../../../kv/shards/shard-map.ts';
import type { ShardHost } from '../../../kv/shards/shard-owner.ts';
import { ROWS } from '../../../kv/shards/stored-rows.ts';
import { SMALL_LIMITS } from '../cluster/small-limits.ts';
import { loadSystem, type System } from '../cluster/system.ts';
import { ShardWorld, TYPE } from './world.ts';

const SHARD = new Map([[0, 1]]);

/** Resolves to what the reader finds in a deleted row, which a paused host has created again. */
async function readWithOldMap(world: ShardWorld): Promise<string | null> {
  const { CommittedRows, FollowedMap, ShardOwner } = world.system;
  const newHost = (): ShardHost => {
    const [{ at, life }, { signal }] = [world.startNode(() => undefined), new AbortController()];
    const pid = life.machine.name as unknown as Pid;
    return { at, pid, signal, type: TYPE, map: new FollowedMap(at, TYPE, signal), fail: world.fail };
  };
  const [first, paused] = [await ShardOwner.join(newHost()), await ShardOwner.join(newHost())];
  await first.acquire([0]);
  const reader = newHost();
  await reader.map.read();
  await first.release(SHARD);

  await paused.acquire([0]);
  const swap = paused.registers.swap.bind(paused.registers);
  const resume = await new Promise<() => Promise<unknown>>((resolve) => {
    paused.registers.swap = (key, ...rest) =>
      key.startsWith(prefixOf(ROWS)) ? new Promise(() => resolve(() => swap(key, ...rest))) : swap(key, ...rest);
    paused.rows.set('row', 'deleted', true);
    paused.rows.endTransaction();
    void paused.rows.whenApplied();
  });

  const successor = await ShardOwner.takeOver(newHost(), paused.map.logs[paused.log] as LogHolder);
  assert.ok(successor !== null);
  successor.rows.set('row', null);
  successor.rows.endTransaction();
  await successor.leave(SHARD, true);
  await resume();

  await first.acquire([0]);
  const ask: AskHost = (_host, request) => new Promise((resolve) => first.serveChanges(request, resolve));
  return new CommittedRows(world.system.registersAt(reader.at), TYPE, reader.map, ask).get(0, 'row');
}

async function run(system: System): Promise<unknown> {
  const world = new ShardWorld(system, 1, { errors: [0], stalls: [0], steps: [0], readers: 0 }, null);
  let result: unknown = 'no answer';
  readWithOldMap(world).then((value) => (result = value), world.fail);
  await world.clock.run(1000);
  return world.failure ?? result;
}

test('a reader with an old map does not see a row that a voided batch has brought back', async () => {
  assert.equal(await run(await loadSystem(SMALL_LIMITS)), null);
});

test("negative control: it sees the row if the owner ignores the epoch of the reader's map", async () => {
  const patch = { module: 'kv/shards/shard-owner', from: '<= request.epoch', to: '< Infinity' };
  assert.equal(await run(await loadSystem([...SMALL_LIMITS, patch])), 'deleted');
});
