/** Between the spawn on another thread and the first instruction, signals of other nodes are read. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { atom, LocalNode, tuple, type Pid } from '../../runtime/index.ts';
import { isLetIn } from '../../runtime/process/gate.ts';
import { innerOf } from '../../runtime/process/inner.ts';
import type { Resident } from '../../runtime/process/process-state.ts';
import { callServer } from '../../supervisors/index.ts';
import { until } from '../kit/wait.ts';

const MODULE = new URL('./gated-parent.js', import.meta.url).href;

for (const hasGate of [true, false]) {
  test(`what a process starts on another thread is shut until it has begun, if that has a gate: ${hasGate}`, async (t) => {
    const node = await LocalNode.start({ threads: 1 });
    t.after(() => node.stop());
    const begin = node.scheduler.begin.bind(node.scheduler);
    const seen: (readonly [Resident, wasShut: boolean])[] = [];
    t.mock.method(node.scheduler, 'begin', (process: Resident) => {
      if (process.start.name === 'child') seen.push([process, process.gate !== null]);
      begin(process);
    });
    await node.spawn(MODULE, 'parent', [hasGate], { thread: 1 });
    await until(() => seen.length > 0);
    assert.deepEqual(
      seen.map(([process, wasShut]) => [wasShut, process.gate]),
      [[hasGate, null]],
    );
  });
}

test('whatever a gate lets in, no other node answers a call that was made here', async (t) => {
  const node = await LocalNode.start({ threads: 0 });
  t.after(() => node.stop());
  await node.run(async (self) => {
    self.spawn((caller) => {
      innerOf(caller).gate = () => true;
      return callServer(caller, self.pid, 'asked').catch(() => undefined);
    });
    const [, [to, tag]] = (await self.receive()) as [unknown, [Pid, unknown]];
    const lets = (message: unknown): boolean =>
      isLetIn(node.scheduler, { kind: 'send', from: self.pid, to, message }, atom('far@host'));
    assert.deepEqual([lets(tuple(1, 'moved')), lets(tuple(tag, 'moved'))], [true, false]);
  });
});
