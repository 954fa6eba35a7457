/** Tests the size limit on exit reasons. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { Exit, isDown, LocalNode, tuple } from '../../../runtime/index.ts';
import { REASON_BYTES_MAX } from '../../../runtime/process/reason-limit.ts';
import { Agent, GenServer } from '../../../supervisors/index.ts';

test('an exit reason above the limit is truncated, unless it is the reply of an erpc call', async (t) => {
  const node = await LocalNode.start({ threads: 0, logger: false });
  t.after(() => node.stop());
  await node.run(async (self) => {
    const received = async (reason: unknown): Promise<unknown> => {
      const [, ref] = self.spawnMonitor((own) => own.exit(reason));
      return (await self.receive(isDown(ref))).reason;
    };
    const below = tuple(Exit.shutdown, 'x'.repeat(REASON_BYTES_MAX - 100));
    const above = tuple(Exit.shutdown, 'x'.repeat(REASON_BYTES_MAX));
    const reply = tuple(self.makeRef(), above);

    assert.deepEqual(await received(below), below);
    assert.deepEqual(await received(reply), reply);
    const [tag, description] = (await received(above)) as [unknown, string];
    assert.equal(tag, Exit.shutdown);
    assert.ok(description.length < 10_000);
    // `stop` compares the reason that it receives with the reason that it gave.
    await GenServer.stop(await Agent.start(() => 0), { reason: above });
  });
});
