/** A holder on another thread than the lock server keeps its time itself. Here all are taken for such. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import type { Beaten } from '../../kv/bucket/beats.ts';
import type { Holds } from '../../kv/locks/holds.ts';
import { SlowWorld } from '../kv/kit/slow-world.ts';
import { loadSystem } from './cluster/system.ts';

const loaded = loadSystem([
  { module: 'kv/locks/heartbeat', from: 'pidThread(client) !== pidThread(this.#self.pid)', to: 'true' },
  { module: 'kv/locks/lock-client', from: 'pidThread(this.server) === pidThread(this.#pid)', to: 'false' },
]);

for (const unheardMs of [100, 350])
  test(`a member that has given it up does not add to its time; unheard by the other for ${unheardMs} ms`, async (t) => {
    const system = await loaded;
    const world = new SlowWorld(1, 1, 3, { clusterSize: 3 }, system);
    t.after(() => world.end());
    const pass = (ms: number): Promise<unknown> => world.run(world.nowMs + ms);
    await world.slowDownTo(1);
    const node = world.sites[0]?.quorate?.node;
    let lostMs = Infinity;
    const hold = ({ signal }: { readonly signal: AbortSignal }): Promise<void> =>
      new Promise(() => signal.addEventListener('abort', () => (lostMs = world.nowMs)));
    assert.ok(node);
    node.run(() => system.withLock('lock', hold)).catch(() => undefined);
    await pass(1000);
    const holds = system.localBucket(node.scheduler, system.LOCK_BUCKET)?.locks as Holds;
    const { heartbeat } = holds;
    world.network.block(0, 1);
    await pass(1500);
    world.network.block(0, 2);
    const cutMs = world.nowMs;
    await pass(unheardMs);
    // its thread stands still as soon as it has passed on a fresh answer of that member
    const onBeaten = heartbeat.onBeaten.bind(heartbeat);
    t.mock.method(holds, 'renew', () => ({ step: (tickets: unknown) => tickets, onDecided: () => undefined }));
    t.mock.method(heartbeat, 'onBeaten', (beaten: Beaten) => {
      onBeaten(beaten);
      if (heartbeat.leftMs({ sinceMs: -Infinity, doubters: null }) > 780) heartbeat.stop();
    });
    world.network.unblock(0, 1);
    await pass(3000);
    assert.ok(lostMs - cutMs <= 810, `it went on for ${lostMs - cutMs} ms`);
  });
