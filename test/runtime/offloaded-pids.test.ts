import assert from 'node:assert/strict';
import { test } from 'node:test';
import { atom, LocalNode, offload, type Pid } from '../../runtime/index.ts';
import { givenBy } from '../../runtime/term/pid.ts';

test('a pid that somebody else gave remembers that through an offloaded call, as result and thrown', async (t) => {
  const node = await LocalNode.start({ threads: 0, logger: false });
  t.after(() => node.stop());
  const module = 'data:text/javascript,export const back = (x) => x, thrown = (x) => { throw x; };';
  await node.run(async (self) => {
    const given = givenBy(atom('peer@host'), self.pid);
    assert.notEqual(given.giver, null);
    for (const fn of ['back', 'thrown']) {
      const pids = (await offload(module, fn, [[given, self.pid]]).catch((thrown: unknown) => thrown)) as Pid[];
      assert.deepEqual(
        pids.map(({ giver }) => giver),
        [given.giver, null],
      );
    }
  });
});
