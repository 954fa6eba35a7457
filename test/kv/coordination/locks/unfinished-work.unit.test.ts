/** A process comes to its end while work of it goes on under a lock. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { withLock, type StoreError } from '../../../../kv/index.ts';
import { simulate, type TestCluster } from '../../../../kv/testing/index.ts';
import type { Self } from '../../../../runtime/index.ts';
import { GenServer } from '../../../../supervisors/index.ts';

const never = (): Promise<never> => new Promise(() => undefined);

/** What has failed when the process has returned, and whether the lock is free then. */
async function leaving(cluster: TestCluster, work: (self: Self) => unknown): Promise<unknown> {
  const node = cluster.node('n1');
  const failed: string[] = [];
  const note = ({ code }: StoreError): number => failed.push(code);
  const leaves = async (self: Self): Promise<void> => {
    self.receive().catch(note);
    withLock('key', () => work(self)).catch(note);
    await new Promise((resolve) => setTimeout(resolve, 500));
  };
  await node.run((self) => self.spawn(leaves, { implicitSelf: true }));
  await cluster.advance(1000);
  return { failed, isFree: await node.run(() => withLock('key', { ifAvailable: true }, Boolean)) };
}

test('work that waits for an answer, which cannot come any more, loses its lock; nothing else fails', () =>
  simulate({ nodes: 1 }, async (cluster) => {
    const left = await leaving(cluster, (self) => GenServer.call(self.spawn(never), 1));
    assert.deepEqual(left, { failed: ['lock_lost'], isFree: true });
  }));

test('other work keeps it', () =>
  simulate({ nodes: 1 }, async (cluster) =>
    assert.deepEqual(await leaving(cluster, never), { failed: [], isFree: false }),
  ));

test('a process that is ended with normal while it waits in a receive loses it', () =>
  simulate({ nodes: 1 }, async (cluster) => {
    const left = await leaving(cluster, (self) => (self.exit(self.pid, 'normal'), never()));
    assert.deepEqual(left, { failed: ['lock_lost'], isFree: true });
  }));
