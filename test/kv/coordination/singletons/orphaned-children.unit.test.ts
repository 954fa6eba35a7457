/** Whatever a supervisor of a singleton does when it is killed, no child of it runs beside the next singleton. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { Paxtor } from '../../../../kv/index.ts';
import { Exit, isDown, type Pid, type Self } from '../../../../runtime/index.ts';
import { DynamicSupervisor, Supervisor, type ChildSpec } from '../../../../supervisors/index.ts';
import { eventually, PATIENT } from '../../kit/cluster-inside.ts';
import { ThreeNodes } from '../../kit/three-nodes.ts';

const { on, nodes } = new ThreeNodes(PATIENT);
const ignore = (): void => undefined;

/** Says `here` when it runs and `told` at each exit, and goes on. */
function stubborn(to: Pid, isEverStarted = true): ChildSpec {
  const run = async (self: Self): Promise<void> => {
    child = self.signal;
    for (self.send(to, 'here'); ; self.send(to, 'told')) await self.receive();
  };
  const start = (self: Self): Pid | Promise<Pid> => {
    const pid = self.spawnLink(run, { trapExit: true });
    return isEverStarted ? pid : new Promise(ignore);
  };
  return { id: 'stubborn', start, shutdown: 'infinity' };
}
let child: AbortSignal;

const hear = (self: Self, word: string): Promise<unknown> => self.receive((message) => message === word);
const inner = (to: Pid): ChildSpec => Supervisor.childSpec({ children: [stubborn(to)] }, { shutdown: 'brutalKill' });

const MOMENTS: Record<string, (self: Self, top: Pid) => Promise<unknown>> = {
  'while it starts a child': (self, top) => {
    DynamicSupervisor.startChild(top, stubborn(self.pid, false)).catch(ignore);
    return hear(self, 'here');
  },
  'while it ends a child': async (self, top) => {
    const pid = await DynamicSupervisor.startChild(top, stubborn(self.pid));
    DynamicSupervisor.terminateChild(top, pid as Pid).catch(ignore);
    return hear(self, 'told');
  },
  'while it ends all': async (self, top) => {
    await DynamicSupervisor.startChild(top, stubborn(self.pid));
    Supervisor.stop(top).catch(ignore);
    return hear(self, 'told');
  },
  'after it has killed a supervisor': async (self, top) => {
    await DynamicSupervisor.terminateChild(top, (await DynamicSupervisor.startChild(top, inner(self.pid))) as Pid);
    return hear(self, 'told');
  },
};

for (const [moment, reach] of Object.entries(MOMENTS))
  test(moment, () =>
    on(1, async (self) => {
      const name = Paxtor.name(moment, DynamicSupervisor, { placement: 'local' });
      const top = await Paxtor.whereis(name);
      self.link(top); // which makes it no child
      await reach(self, top);
      assert.equal(child.aborted, false);
      self.exit(top, Exit.kill);
      await eventually(async () => !(await Paxtor.whereis(name)).equals(top));
      assert.equal(child.aborted, true);
    }),
  );

test('nor after a start that has failed', () =>
  on(1, async (self) => {
    const children = [inner(self.pid), { id: 'fails', start: () => assert.fail('no luck') }];
    const spec = { id: 'top', start: () => Supervisor.startLink({ children }) };
    await assert.rejects(Paxtor.whereis(Paxtor.name('fails', spec, { placement: 'local' })), /no luck/);
    await hear(self, 'here');
    assert.equal(child.aborted, true);
  }));

test('the node of an orphan that has ended is not asked about it any more', (t) =>
  on(1, async (self) => {
    const far = nodes[1].node.spawn((own) => own.receive());
    const start = (own: Self): Pid => {
      own.link(far);
      return far;
    };
    const name = Paxtor.name('far', DynamicSupervisor, { placement: 'local' });
    const top = await Paxtor.whereis(name);
    const spec = Supervisor.childSpec({ children: [{ id: 'far', start }] }, { shutdown: 'brutalKill' });
    await DynamicSupervisor.terminateChild(top, (await DynamicSupervisor.startChild(top, spec)) as Pid);
    // two round trips: whoever else watches it has heard by then
    for (let i = 0; i < 2; i++) await self.receive(isDown(self.monitor(far)));
    const { mock } = t.mock.method(nodes[0].node.scheduler, 'route');
    await Supervisor.stop(top);
    await eventually(async () => !(await Paxtor.whereis(name)).equals(top));
    assert.ok(!mock.calls.some(({ arguments: [to] }) => far.equals(to)));
  }));
