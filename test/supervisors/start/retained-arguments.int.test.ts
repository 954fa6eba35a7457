/** What servers and their supervisors keep of a start: as on the BEAM, only what a restart needs. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { LocalNode } from '../../../runtime/index.ts';
import { DynamicSupervisor, GenServer, Next, Supervisor, type InitResult } from '../../../supervisors/index.ts';
import { memoryKept } from '../../kit/heap.ts';

/** Its argument is its first state. */
class Forgetful extends GenServer<unknown, never, never, unknown, unknown> {
  override init(bytes: unknown): InitResult<unknown> {
    return Next.ok(bytes, { continue: bytes });
  }
  override handleContinue(): ReturnType<typeof Next.noreply> {
    return Next.noreply(null);
  }
}

const COUNT = 20;

/** Of so many starts, how many arguments are still there. */
async function keptOf(start: (bytes: Uint8Array) => Promise<unknown>): Promise<number> {
  const before = memoryKept().arrayBuffers;
  for (let i = 0; i < COUNT; i++) await start(new Uint8Array(1e6));
  return Math.round((memoryKept().arrayBuffers - before) / 1e6);
}

test('arguments and first states are kept only for a restart', async (t) => {
  const node = await LocalNode.start({ threads: 0 });
  t.after(() => node.stop());
  const once = { restart: 'temporary' } as const;
  const dynamic = await DynamicSupervisor.startLink();
  const simple = await Supervisor.startLink({ strategy: 'simpleOneForOne', children: [Forgetful.childSpec(0, once)] });
  const kept = [
    await keptOf((bytes) => Forgetful.start(bytes)),
    await keptOf((bytes) => DynamicSupervisor.startChild(dynamic, Forgetful.childSpec(bytes, once))),
    await keptOf((bytes) => Supervisor.startDynamicChild(simple, [bytes])),
    await keptOf((bytes) => DynamicSupervisor.startChild(dynamic, Forgetful.childSpec(bytes))),
  ];
  assert.deepEqual(
    kept.map((count) => count > COUNT / 2),
    [false, false, false, true],
  );
});
