/** Tests that a process that both links to and monitors another gets the EXIT before the DOWN, as on OTP 25. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { simulate } from '../../../kv/tools/testing/index.ts';
import { Exit, isDown, isExit } from '../../../runtime/index.ts';

for (const [where, how] of [
  ['n1', 'its exit'],
  ['n2', 'its exit'],
  ['n2', 'the loss of its node'],
] as const) {
  test(`n1 gets the EXIT of a process on ${where} before its DOWN, after ${how}`, () =>
    simulate({ nodes: 2 }, async (cluster) => {
      const pid = await cluster.node(where).run((self) => self.spawn((other) => other.receive()));
      const received = cluster.node('n1').run(async (self) => {
        self.trapExit(true);
        const ref = self.monitor(pid);
        self.link(pid);
        if (how === 'its exit') self.exit(pid, Exit.kill);
        return [isExit(pid)(await self.receive()), isDown(ref)(await self.receive())];
      });
      if (how !== 'its exit') await cluster.advance(100).then(() => cluster.crash(cluster.node(where)));
      assert.deepEqual(await received, [true, true]);
    }));
}
