/** Compares the simulated Redis server with a real one, by replaying the scripts of a simulated run. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { SCRIPTS } from '../../kv/backends/redis/scripts.ts';
import { ALL_KEYS } from '../../kv/order.ts';
import { RedisServerProgram, skipWithoutRedis } from '../kit/redis-servers.ts';
import { loadSystem } from './cluster/system.ts';
import type { Value } from './redis/lua.ts';
import type { SimulatedRedis } from './redis/server.ts';
import { HASH, INDEX, keyOf, RedisWorld, type Instance } from './redis/world.ts';

interface Data {
  readonly hash: Record<string, string>;
  readonly index: string[];
}

interface Recorded {
  readonly name: string;
  readonly text: string;
  readonly args: readonly string[];
  readonly before: Data;
  readonly reply: Value;
  readonly after: Data;
}

class RecordingWorld extends RedisWorld {
  readonly recorded: Recorded[] = [];

  override execute(instance: Instance, server: SimulatedRedis, command: readonly string[]): Value {
    const data = (): Data => ({
      hash: Object.fromEntries(server.files.get(HASH) ?? []),
      index: [...(server.files.get(INDEX)?.keys() ?? [])].toSorted(),
    });
    const before = data();
    const reply = super.execute(instance, server, command);
    const [name, script] = Object.entries(SCRIPTS).find(([, one]) => Object.values(one).includes(command[1])) ?? [];
    // The order of a scan differs between servers.
    if (name === undefined || script === undefined || name === 'scan') return reply;
    const microseconds = name === 'status' ? String((reply as string[]).at(-1)) : '0';
    const text = script.text.replace(
      "redis.call('INFO', 'server')",
      `'run_id:${server.run} uptime_in_seconds:0 server_time_usec:${microseconds}'`,
    );
    this.recorded.push({ name, text, args: command.slice(2), before, reply, after: data() });
    return reply;
  }
}

test('a simulated Redis server answers as a real one does', { skip: skipWithoutRedis() }, async (t) => {
  const world = new RecordingWorld(await loadSystem(), 1, 3, null);
  const instance = world.instances[0] as Instance;
  const write = async (): Promise<void> => {
    await world.run(8000);
    for (const value of ['ä\0ÿ', null, '1']) void instance.backend?.change(keyOf(`key\0é${value}`), () => value);
    await world.run(1000);
    for (const limit of [1, 10])
      for (const isReverse of [false, true]) void instance.backend?.page(ALL_KEYS, limit, { isReverse });
    await world.run(1000);
  };
  world.clockwork.after(0, () => world.start(instance));
  await write();
  world.serverAt(world.urls[0] ?? '').restore(new Map());
  await write();
  world.serverAt(world.urls[1] ?? '').deleteHash(INDEX);
  await write();
  for (const server of world.servers.values()) server.begin();
  await write();

  const real = await (await RedisServerProgram.start(t, ['--appendonly', 'no'])).connect();
  for (const { name, text, args, before, reply, after } of world.recorded) {
    await real.del([HASH, INDEX]);
    if (Object.keys(before.hash).length > 0) await real.hSet(HASH, before.hash);
    for (const value of before.index) await real.zAdd(INDEX, { score: 0, value });
    assert.deepEqual(await real.sendCommand(['EVAL', text, ...args]), reply, name);
    assert.deepEqual({ hash: { ...(await real.hGetAll(HASH)) }, index: await real.zRange(INDEX, 0, -1) }, after, name);
  }
  const unused = Object.keys(SCRIPTS).filter((name) => world.recorded.every((one) => one.name !== name));
  assert.deepEqual(unused.toSorted(), ['clear', 'raise', 'scan', 'snapshot', 'upgrade']);
});
