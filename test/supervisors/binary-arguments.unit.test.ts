/** A binary that is passed where an object is expected must be rejected, not treated as one field per byte. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { atom, LocalNode, tuple } from '../../runtime/index.ts';
import { isOtpOption } from '../../runtime/process/spawn/spawner.ts';
import { DynamicSupervisor, Supervisor } from '../../supervisors/index.ts';
import { callServer } from '../../supervisors/server/call.ts';

const BYTES = Uint8Array.of(255, 254);

test('a binary is rejected as a child spec and as the flags of a dynamic supervisor', async (t) => {
  const node = await LocalNode.start({ threads: 0, logger: false });
  t.after(() => node.stop());
  const supervisor = await Supervisor.startLink({ children: [] });
  const answer = await node.run((self) => callServer(self, supervisor, tuple(atom('start_child'), BYTES)));
  assert.match(String(answer), /notsup/);
  await assert.rejects(DynamicSupervisor.startLink(BYTES as never), ({ reason }: { reason: unknown }) =>
    /bad_return/.test(String(reason)),
  );
});

test('a binary is rejected as the max_heap_size option', () => {
  assert.deepEqual(
    [BYTES, [], {}].map((value) => isOtpOption(tuple(atom('max_heap_size'), value))),
    [false, false, true],
  );
});
