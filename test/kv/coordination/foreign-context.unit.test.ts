/** A shared queue can run a job in the async context of a process or a lock holder that has nothing to do with it. */
import assert from 'node:assert/strict';
import { AsyncResource } from 'node:async_hooks';
import { test } from 'node:test';
import { cron, kv, leader, withLock } from '../../../kv/index.ts';
import { simulate } from '../../../kv/tools/testing/index.ts';
import { Exit, isDown } from '../../../runtime/index.ts';
import { sleep } from '../kit/lock-requests.ts';

const STREAMS: Readonly<Record<string, () => AsyncIterableIterator<unknown, undefined>>> = {
  'kv.watch': () => kv.watch('key'),
  'leader.observe': () => leader.observe('election'),
};

for (const [name, open] of Object.entries(STREAMS)) {
  test(`${name} works in the context of a cron run that has ended`, () =>
    simulate({ nodes: 1 }, ({ nodes: [node] }) =>
      node.run(async () => {
        let context: AsyncResource | undefined;
        cron('job', 1e9, () => void (context = new AsyncResource('queue')));
        await Promise.all([cron.run('job'), kv.set('key', 1)]);
        await sleep(100);
        const stream = context?.runInAsyncScope(open) ?? assert.fail();
        assert.equal((await stream.next()).done, false);
        await stream.return?.();
      }),
    ));

  test(`${name} throws in the context of a process that was killed, instead of ending without an event`, () =>
    simulate({ nodes: 1 }, ({ nodes: [node] }) =>
      node.run(async (self) => {
        let context: AsyncResource | undefined;
        const pid = self.spawn((own) => ((context = new AsyncResource('queue')), own.exit(own.pid, Exit.kill)));
        await self.receive(isDown(self.monitor(pid)));
        assert.throws(() => context?.runInAsyncScope(open), { code: 'noproc' });
      }),
    ));
}

test('withLock in the context of the holder waits for its turn', () =>
  simulate({ nodes: 1 }, ({ nodes: [node] }) =>
    node.run(async () => {
      const order: string[] = [];
      let queued: Promise<unknown> | undefined;
      await withLock('key', async () => {
        queued = withLock('key', () => order.push('stranger'));
        await sleep(100);
        order.push('holder');
      });
      await queued;
      assert.deepEqual(order, ['holder', 'stranger']);
    }),
  ));
