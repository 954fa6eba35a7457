/** Whatever ends a thread, its end is told, and the program goes on. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { describeTerm, isDown, LocalNode, offload } from '../../runtime/index.ts';
import { ODD } from '../fixtures/odd-throws.ts';

const odd = new URL('../fixtures/odd-throws.js', import.meta.url).href;

for (const kind of Object.keys(ODD))
  test(kind, async (t) => {
    const node = await LocalNode.start({ threads: 1, logger: false });
    t.after(() => node.stop());
    await node.run(async (self) => {
      for (const place of [{ isolated: true }, { thread: 1 }]) {
        const pid = await self.spawn(odd, 'throwWhenTold', [], place);
        const ref = self.monitor(pid);
        self.send(pid, kind);
        assert.match(describeTerm((await self.receive(isDown(ref))).reason), /thread_exit.*(odd|object|shown)/);
      }
      await assert.rejects(offload(odd, 'throwLater', [kind]), { code: 'thread_ended' });
    });
  });
