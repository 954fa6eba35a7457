/** A lease survives disks that suddenly become slow and stay slow. Time is simulated. */
import assert from 'node:assert/strict';
import { test, type TestContext } from 'node:test';
import { FaultyDisk } from '../../../../kv/tools/testing/faulty-disk.ts';
import type { Directory } from '../../../../runtime/index.ts';
import { withWorld } from '../../kit/lease-world.ts';

const SYNC_MS = 1000;

/** Makes each sync of a file wait for `delay` first. */
function delaySyncs(context: TestContext, delay: (disk: FaultyDisk) => Promise<void> | undefined): void {
  const open = Reflect.get(FaultyDisk.prototype, 'open');
  context.mock.method(FaultyDisk.prototype, 'open', function (this: FaultyDisk, wait: () => Promise<unknown>) {
    const directory = open.call(this, wait);
    const create: Directory['create'] = async (...args) => {
      const file = await directory.create(...args);
      return { ...file, sync: () => Promise.resolve(delay(this)).then(() => file.sync()) };
    };
    return { ...directory, create };
  });
}

for (const slow of [
  [2, 3],
  [1, 2],
])
  test(`a new lease survives syncs of 1 s on the voters ${slow.join(' and ')}`, async (context) => {
    let delay: Parameters<typeof delaySyncs>[1] = () => undefined;
    delaySyncs(context, (disk) => delay(disk));
    const lostAfter: number[] = [];
    for (const [seed, afterMs] of [0, 500, 990, 1500, 2500].entries())
      await withWorld({ seed: seed + 1 }, async (world) => {
        const holder = await world.hold(1, 'key');
        world.request(2, 'key');
        await world.advance(afterMs);
        const disks = slow.flatMap((node) => [...world.site(node).directories.values()]);
        delay = (disk) =>
          disks.includes(disk) ? new Promise((resolve) => world.clockwork.after(SYNC_MS, resolve)) : undefined;
        await world.advance(20_000);
        if (holder.abortedAtMs !== null) lostAfter.push(afterMs);
      });
    assert.deepEqual(lostAfter, []);
  });
