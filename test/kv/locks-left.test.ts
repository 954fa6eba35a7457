/** A process comes to its end while work of it goes on under a lock. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { Paxtor } from '../../kv/index.ts';
import { simulate } from '../../kv/testing/index.ts';
import type { Self } from '../../runtime/index.ts';
import { GenServer } from '../../supervisors/index.ts';

test('work that waits for an answer, which cannot come any more, fails and frees its lock; other work keeps its', () =>
  simulate({ nodes: 1 }, async (cluster) => {
    const node = cluster.node('n1');
    const failed: string[] = [];
    const never = (): Promise<never> => new Promise(() => undefined);
    const leaves = async (self: Self): Promise<void> => {
      const silent = self.spawn(never);
      const works = { calls: () => GenServer.call(silent, 1), receives: () => self.receive(), other: never };
      for (const [key, work] of Object.entries(works)) Paxtor.withLock(key, work).catch(() => failed.push(key));
      await new Promise((resolve) => setTimeout(resolve, 500));
    };
    await node.run((self) => self.spawn(leaves, { implicitSelf: true }));
    await cluster.advance(1000);
    assert.deepEqual(failed.sort(), ['calls', 'receives']);
    const isFree = (key: string): Promise<boolean> => Paxtor.withLock(key, { ifAvailable: true }, Boolean);
    assert.deepEqual(await node.run(() => Promise.all(['calls', 'receives', 'other'].map(isFree))), [
      true,
      true,
      false,
    ]);
  }));
