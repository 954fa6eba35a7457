/** What a host reads to find the timers that are due, and the records of format 1. */
import assert from 'node:assert/strict';
import { test, type TestContext } from 'node:test';
import { parseWakeupKey, wakeupKey } from '../../../kv/actors/addresses.ts';
import { actorKey, type StoredActor } from '../../../kv/actors/record.ts';
import { bytesOf, registerKey, type Page } from '../../../kv/backends/registers.ts';
import { currentScheduler } from '../../../kv/calls/scheduler.ts';
import { ACTOR_SHARDS, shardOfActor } from '../../../kv/coordination/placement/choice.ts';
import { registersAt } from '../../../kv/coordination/registers.ts';
import { Wakeups } from '../../../kv/actors/wakeups.ts';
import { sleep } from '../coordination/singletons/kit.ts';
import { countByLetter, Counter, keysUpTo, onOneNode, simulateActors, TYPE } from './kit.ts';

/** Searches the wake-ups once, as the host of the even shards. Resolves to the keys that it has woken and read. */
async function search(t: TestContext, type: string): Promise<{ woken: string[]; read: string[] }> {
  const [at, stop, woken] = [currentScheduler(), new AbortController(), [] as string[]];
  const { mock } = t.mock.method(registersAt(at), 'page');
  const wake = (key: string): Promise<number> => Promise.resolve(woken.push(key));
  const owns = (shard: number): boolean => shard % 2 === 0;
  void new Wakeups({ at, type, signal: stop.signal, owns, wakeupsPerSecond: 1000, wake }).patrol.run();
  await sleep(3000);
  stop.abort();
  const pages = await Promise.all(mock.calls.map(({ result }) => result as Promise<Page>));
  const keys = pages.flatMap(({ registers }) => registers.map(({ key }) => key));
  return { woken, read: keys.filter((key) => key.includes('$wakeup')).map((key) => parseWakeupKey(key).key) };
}

test('a host reads only the near future of its own shards', (t) =>
  onOneNode(Counter, {}, async (_, { registers }) => {
    const type = 'not hosted';
    const [own, foreign] = [0, 1].map(
      (shard) => keysUpTo(20 * ACTOR_SHARDS).find((key) => shardOfActor(key) === shard) as string,
    ) as [string, string];
    const store = (key: string, delayMs: number, count: number): Promise<unknown>[] =>
      Array.from({ length: count }, (_, i) =>
        registers.swap(wakeupKey({ type, key }, [Date.now() + delayMs, 1, i]), 0, bytesOf(0)),
      );
    await Promise.all([...store(own, 1000, 3), ...store(own, 3_600_000, 300), ...store(foreign, 1000, 300)]);
    const { woken, read } = await search(t, type);
    assert.deepEqual(woken, [own, own, own]);
    assert.ok(read.length <= 16, `${read.length} wake-ups were read.`);
  }));

test('the timers of format 1 run on time, and their wake-ups are replaced', () =>
  simulateActors(Counter, { nodes: 1, actors: { idleMs: 500 } }, async ({ cluster, subjects }) => {
    const [n1] = cluster.nodes;
    const dueMs = cluster.now.getTime() + 30_000;
    const timers = [{ name: 'old', method: 'add', args: bytesOf([5]), dueMs, firstDueMs: dueMs, failures: 0 }];
    const stored: StoredActor = { owner: null, state: null, timers, results: [[], 0, [], 0], purgeMs: null };
    await n1.run(async () => {
      const registers = registersAt(currentScheduler());
      await registers.swap(actorKey(TYPE, 'a'), 0, bytesOf(stored));
      await registers.swap(registerKey(TYPE, '$wakeup', TYPE, 'a'), 0, bytesOf(dueMs));
    });
    await cluster.stop(n1);
    await cluster.restart(n1);
    await n1.run(async () => {
      await sleep(dueMs - 500 - Date.now());
      assert.deepEqual([await subjects.peek('a'), await countByLetter()], [{ count: 0 }, { $actor: 1, $wakeup: 1 }]);
      await sleep(2000);
      assert.deepEqual([await subjects.peek('a'), await countByLetter()], [{ count: 5 }, { $actor: 1 }]);
    });
  }));
