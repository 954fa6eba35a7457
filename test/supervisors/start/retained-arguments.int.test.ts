/** As on the BEAM, servers and supervisors retain start arguments only if a restart needs them. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { LocalNode } from '../../../runtime/index.ts';
import { DynamicSupervisor, GenServer, Next, Supervisor, type InitResult } from '../../../supervisors/index.ts';
import { retainedMemory } from '../../kit/heap.ts';

/** Uses its argument as the initial state and then discards it. */
class Forgetful extends GenServer<unknown, never, never, unknown, unknown> {
  override init(bytes: unknown): InitResult<unknown> {
    return Next.ok(bytes, { continue: bytes });
  }
  override handleContinue(): ReturnType<typeof Next.noreply> {
    return Next.noreply(null);
  }
}

const COUNT = 20;

/** Starts `COUNT` servers and returns how many of their 1 MB arguments are still in memory. */
async function countRetained(start: (bytes: Uint8Array) => Promise<unknown>): Promise<number> {
  const before = retainedMemory().arrayBuffers;
  for (let i = 0; i < COUNT; i++) await start(new Uint8Array(1e6));
  return Math.round((retainedMemory().arrayBuffers - before) / 1e6);
}

test('start arguments and initial states are retained only for restarts', async (t) => {
  const node = await LocalNode.start({ threads: 0 });
  t.after(() => node.stop());
  const once = { restart: 'temporary' } as const;
  const dynamic = await DynamicSupervisor.startLink();
  const simple = await Supervisor.startLink({ strategy: 'simpleOneForOne', children: [Forgetful.childSpec(0, once)] });
  const kept = [
    await countRetained((bytes) => Forgetful.start(bytes)),
    await countRetained((bytes) => DynamicSupervisor.startChild(dynamic, Forgetful.childSpec(bytes, once))),
    await countRetained((bytes) => Supervisor.startDynamicChild(simple, [bytes])),
    await countRetained((bytes) => DynamicSupervisor.startChild(dynamic, Forgetful.childSpec(bytes))),
  ];
  assert.deepEqual(
    kept.map((count) => count > COUNT / 2),
    [false, false, false, true],
  );
});
