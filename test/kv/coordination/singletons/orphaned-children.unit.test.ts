/** When a supervisor of a singleton is killed, none of its children runs concurrently with the next instance. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { Paxtor } from '../../../../kv/index.ts';
import { Exit, type Pid, type Self } from '../../../../runtime/index.ts';
import { DynamicSupervisor, Supervisor, type ChildSpec } from '../../../../supervisors/index.ts';
import { eventually } from '../../kit/in-process-cluster.ts';
import { ThreeNodes } from '../../kit/three-nodes.ts';

const { on } = new ThreeNodes();
const ignore = (): void => undefined;

/** A child that sends `running` when it starts, and `signaled` for each exit signal, which it ignores. */
function stubborn(to: Pid, isEverStarted = true): ChildSpec {
  const run = async (self: Self): Promise<void> => {
    child = self.signal;
    for (self.send(to, 'running'); ; self.send(to, 'signaled')) await self.receive();
  };
  const start = (self: Self): Pid | Promise<Pid> => {
    const pid = self.spawnLink(run, { trapExit: true });
    return isEverStarted ? pid : new Promise(ignore);
  };
  return { id: 'stubborn', start, shutdown: 'infinity' };
}
let child: AbortSignal;

const receiveEvent = (self: Self, event: string): Promise<unknown> => self.receive((message) => message === event);
const inner = (to: Pid): ChildSpec => Supervisor.childSpec({ children: [stubborn(to)] }, { shutdown: 'brutalKill' });

const MOMENTS: Record<string, (self: Self, top: Pid) => Promise<unknown>> = {
  'while it starts a child': (self, top) => {
    DynamicSupervisor.startChild(top, stubborn(self.pid, false)).catch(ignore);
    return receiveEvent(self, 'running');
  },
  'while it ends a child': async (self, top) => {
    const pid = await DynamicSupervisor.startChild(top, stubborn(self.pid));
    DynamicSupervisor.terminateChild(top, pid as Pid).catch(ignore);
    return receiveEvent(self, 'signaled');
  },
  'while it shuts down': async (self, top) => {
    await DynamicSupervisor.startChild(top, stubborn(self.pid));
    Supervisor.stop(top).catch(ignore);
    return receiveEvent(self, 'signaled');
  },
  'after it has killed a supervisor': async (self, top) => {
    await DynamicSupervisor.terminateChild(top, (await DynamicSupervisor.startChild(top, inner(self.pid))) as Pid);
    return receiveEvent(self, 'signaled');
  },
};

for (const [moment, reach] of Object.entries(MOMENTS))
  test(`no child survives a supervisor that is killed ${moment}`, () =>
    on(1, async (self) => {
      const name = Paxtor.name(moment, DynamicSupervisor, { placement: 'local' });
      const top = await Paxtor.whereis(name);
      self.link(top); // A link does not make this process a child.
      await reach(self, top);
      assert.equal(child.aborted, false);
      self.exit(top, Exit.kill);
      await eventually(async () => !(await Paxtor.whereis(name)).equals(top));
      assert.equal(child.aborted, true);
    }));

test('no child survives a start that has failed', () =>
  on(1, async (self) => {
    const children = [inner(self.pid), { id: 'fails', start: () => assert.fail('no luck') }];
    const spec = { id: 'top', start: () => Supervisor.startLink({ children }) };
    await assert.rejects(Paxtor.whereis(Paxtor.name('fails', spec, { placement: 'local' })), /no luck/);
    await receiveEvent(self, 'running');
    assert.equal(child.aborted, true);
  }));
