/** Tests `Agent`, which holds a state and runs its callers' functions on it. */
import assert from 'node:assert/strict';
import { after, test } from 'node:test';
import { atom, LocalNode, tuple } from '../../../runtime/index.ts';
import { Exit } from '../../../runtime/term/exit-reason.ts';
import { Agent, GenServer, startable, Supervisor, type CallError } from '../../../supervisors/index.ts';
import { freePort } from '../../kit/ports.ts';

const node = await LocalNode.start({ threads: 1 });
after(() => node.stop());

test('get reads the state, update changes it, getAndUpdate does both, and cast does not wait', () =>
  node.run(async () => {
    const agent = await Agent.startLink(() => ({ count: 1 }));
    assert.equal(await Agent.get(agent, (state) => state.count), 1);
    await Agent.update(agent, (state) => ({ count: state.count + 1 }));
    assert.equal(await Agent.getAndUpdate(agent, (state) => [state.count, { count: 10 }]), 2);
    Agent.cast(agent, async (state) => ({ count: state.count + 5 }));
    assert.equal(await Agent.get(agent, (state) => state.count), 15);
    await Agent.stop(agent);
  }));

test('get returns a copy, so changing the result does not change the state', () =>
  node.run(async () => {
    const agent = await Agent.startLink(() => ({ list: [1] }));
    (await Agent.get(agent, (state) => state)).list.push(2);
    assert.deepEqual(await Agent.get(agent, (state) => state.list), [1]);
  }));

test('a function that throws crashes the agent and fails the call', () =>
  node.run(async (self) => {
    self.trapExit(true);
    const agent = await Agent.startLink(() => 0);
    const error = await Agent.get(agent, () => {
      throw new Error('boom');
    }).catch((thrown: CallError) => thrown);
    assert.equal((error as CallError).code, 'exit');
    assert.equal(self.isAlive(agent), false);
  }));

test('an agent awaits an async function before the next request, and a call that times out still takes effect', () =>
  node.run(async () => {
    const agent = await Agent.startLink(() => 0);
    let release = (): void => undefined;
    const slow = Agent.update(
      agent,
      async (state) => {
        await new Promise<void>((resolve) => (release = resolve));
        return state + 1;
      },
      { timeoutMs: 10 },
    );
    await assert.rejects(slow, { code: 'timeout' });
    release();
    assert.equal(await Agent.get(agent, (state) => state), 1);
  }));

test('a supervised agent is restarted under its name with a fresh state', () =>
  node.run(async (self) => {
    const spec = Agent.childSpec(() => 5, { id: 'agent', name: 'an_agent' });
    const tree = await Supervisor.startLink({ children: [spec] });
    await Agent.update('an_agent', (state: number) => state + 1);
    assert.equal(await Agent.get('an_agent', (state: number) => state), 6);
    const [child] = await Supervisor.whichChildren(tree);
    assert.ok(child?.pid !== undefined);
    self.exit(child.pid, Exit.kill);
    await Supervisor.whichChildren(tree);
    assert.equal(await Agent.get('an_agent', (state: number) => state), 5);
    await Supervisor.stop(tree);
  }));

test('start rejects if the initial function throws', () =>
  node.run(async () => {
    const failing = Agent.start(() => {
      throw new Error('boom');
    });
    await assert.rejects(failing, { code: 'start_failed' });
  }));

test('an agent on another thread rejects a closure and accepts an exported function', () =>
  node.run(async () => {
    await Agent.start(() => 20, { name: 'far_agent' });
    const doubled = await node.run(async (self) => {
      await self.spawn(import.meta.resolve('../placed-tasks.js'), 'askAgent', [self.pid], { thread: 1 });
      return self.receive({ timeoutMs: 5000 });
    });
    assert.deepEqual(doubled, ['badarg', 40]);
  }));

test("an agent does not pass its state to the library's own registered modules", async (t) => {
  const options = { name: 'agents@127.0.0.1', cookie: 'secret', epmd: { port: await freePort() }, threads: 0 };
  const named = await LocalNode.start({ ...options, logger: false, modules: startable(Supervisor) });
  t.after(() => named.stop());
  for (const [module, exported] of [
    ['erpc', 'execute_call'],
    ['$startable', 'Supervisor'],
  ])
    await named.run(async () => {
      const agent = await Agent.start(() => ({ exit: () => 'a method of the state' }));
      const asPeer = tuple(atom('get'), { module, exported, args: [1, atom('a'), atom('b'), []] });
      assert.equal(await GenServer.call(agent, asPeer), atom('$agent_not_registered'));
    });
});
