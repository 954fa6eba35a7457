/** As on OTP 25: who has heard the DOWN of a process that he is linked to has its EXIT already. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { simulate } from '../../../kv/tools/testing/index.ts';
import { Exit, isDown, isExit } from '../../../runtime/index.ts';

for (const [where, how] of [
  ['n1', 'its end'],
  ['n2', 'its end'],
  ['n2', 'the loss of its node'],
] as const) {
  test(`n1 hears of a process on ${where} by link and then by monitor, at ${how}`, () =>
    simulate({ nodes: 2 }, async (cluster) => {
      const pid = await cluster.node(where).run((self) => self.spawn((other) => other.receive()));
      const heard = cluster.node('n1').run(async (self) => {
        self.trapExit(true);
        const ref = self.monitor(pid);
        self.link(pid);
        if (how === 'its end') self.exit(pid, Exit.kill);
        return [isExit(pid)(await self.receive()), isDown(ref)(await self.receive())];
      });
      if (how !== 'its end') await cluster.advance(100).then(() => cluster.crash(cluster.node(where)));
      assert.deepEqual(await heard, [true, true]);
    }));
}
