/** Tests that the queries an application may make for every message take constant time. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { Paxtor } from '../../../../kv/index.ts';
import { isDown, LocalNode, type Self } from '../../../../runtime/index.ts';
import { GenServer, Registry } from '../../../../supervisors/index.ts';
import { assertLinear8x } from '../../../supervisors/linear.ts';

async function assertCheap(count: number, work: (self: Self, count: number) => Promise<void>): Promise<void> {
  const node = await LocalNode.start({ threads: 0, logger: false });
  await assertLinear8x(count, (n) => node.run((self) => work(self, n))).finally(() => node.stop());
}

const withBacklog = (ask: (self: Self, left: number) => void): Promise<void> =>
  assertCheap(4000, async (self, count) => {
    for (let i = 0; i < count; i++) self.send(self.pid, i);
    for (let left = count; left > 0; left--) {
      ask(self, left);
      await self.receive();
    }
  });

test('reading the length of a mailbox takes constant time', () =>
  withBacklog((self, left) => assert.equal(self.messageQueueLen, left)));

test('Paxtor.hold takes constant time in a process with a long mailbox', () =>
  withBacklog(() => assert.equal(Paxtor.hold(), undefined)));

test('Registry.count takes constant time and excludes a process that has just exited', () =>
  assertCheap(1000, async (self, count) => {
    const registry = await Registry.startLink({ name: 'rooms', keys: 'unique' });
    const counts: number[] = [];
    const [, ref] = self.spawnMonitor(async (own) => {
      for (let i = 0; i < count; i++) {
        await Registry.register('rooms', i, null, { self: own });
        counts.push(await Registry.count('rooms', { self: own }));
      }
    });
    await self.receive(isDown(ref));
    assert.deepEqual([counts.at(-1), await Registry.count('rooms')], [count, 0]);
    await GenServer.stop(registry);
  }));

for (const code of ['timeout', 'noproc'])
  test(`concurrent calls that fail with ${code} take linear time in a process with a long mailbox`, () =>
    assertCheap(2000, async (self, count) => {
      const server = self.spawn((own) => own.receive(() => false));
      const fill = (): void => {
        for (let i = 0; i < 10 * count; i++) self.send(self.pid, i);
      };
      if (code === 'noproc') self.exit(server, 'kill');
      fill();
      const calls = Array.from({ length: count }, () => GenServer.call(server, 0, { timeoutMs: 1 }));
      fill();
      await Promise.all(calls.map((call) => assert.rejects(call, { code })));
    }));
