/** Tests an exit that many processes observe, and many simultaneous exits. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { atom, Exit, isDown, isExit } from '../../../runtime/index.ts';
import { Pid } from '../../../runtime/term/pid.ts';
import { Pg, resume, suspend, Task } from '../../../supervisors/index.ts';
import type { ProcessState } from '../../../runtime/process/process-state.ts';
import { inProcess } from '../../kit/scheduler.ts';
import { createTestNode } from '../kit.ts';
import { assertLinear8x } from '../linear.ts';

const node = createTestNode();

test(
  'each monitor, caller and link gets its own copy of the exit reason',
  inProcess(async (self, scheduler) => {
    self.trapExit(true);
    const pid = self.spawnLink((own) => own.exit([1, 2]));
    const refs = [
      self.monitor(pid),
      self.monitor(pid),
      scheduler.relations.monitorForCall(scheduler.find(self.pid) as ProcessState, pid),
    ];
    const reasons = [(await self.receive(isExit(pid))).reason];
    for (const ref of refs) reasons.push((await self.receive(isDown(ref))).reason);
    for (const reason of reasons) assert.deepEqual((reason as number[]).splice(0), [1, 2]);
  }),
);

test(
  'remote monitors on names that have since been unregistered are removed in linear time',
  inProcess((self, scheduler) =>
    assertLinear8x(4000, (count) => {
      const [far, name] = [new Pid(atom('far@host'), 1, 0, 1), atom('moving')];
      const watched = Array.from({ length: count }, () => {
        const [pid, ref] = [self.spawn((own) => own.receive(), { name }), self.makeRef()];
        scheduler.relations.onMonitor(far, name, ref);
        self.unregister(name);
        return { pid, ref };
      });
      for (const { pid, ref } of watched) {
        scheduler.relations.onDemonitor(name, ref);
        assert.equal(scheduler.find(pid)?.watchers?.size, 0);
        self.exit(pid, Exit.kill);
      }
      return Promise.resolve();
    }),
  ),
);

test('members that have just died leave a group in linear time', () =>
  assertLinear8x(6000, (count) =>
    node.run(async (self) => {
      const options = { scope: 'dying' };
      await Pg.startLink('dying');
      const pids = Array.from({ length: count }, () => self.spawn((own) => own.receive()));
      await Pg.join('group', pids, options);
      await suspend('dying');
      const left = Pg.leave('group', pids, options);
      for (const pid of pids.toReversed()) self.exit(pid, Exit.kill);
      await Promise.all([resume('dying'), left]);
      await Pg.stop(options);
    }),
  ));

test('stream tasks that all finish just after their timeout are discarded in linear time', () =>
  assertLinear8x(1000, (count) =>
    node.run(async () => {
      const late = (): Promise<void> => new Promise((resolve) => setTimeout(resolve, 105));
      const options = { maxConcurrency: count, timeoutMs: 100, onTimeout: 'killTask' } as const;
      let left = count;
      for await (const _ of Task.asyncStream(Array.from({ length: count }), late, options)) left--;
      assert.equal(left, 0);
    }),
  ));
