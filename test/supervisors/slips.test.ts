/** What is easily typed, and compiles, ends nobody and is not passed over in silence. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { Exit, isDown, tuple, type Pid } from '../../runtime/index.ts';
import { Agent, DynamicSupervisor, GenServer, Next, Pg, Registry, Supervisor } from '../../supervisors/index.ts';
import type { CastResult, InitResult } from '../../supervisors/index.ts';
import { createTestNode } from './kit.ts';

const node = createTestNode();

class Telling extends GenServer<Pid, never, never, unknown, Pid> {
  override init = (to: Pid): InitResult<Pid> => Next.ok(to, { continue: 'continued', timeoutMs: 1 });
  override handleContinue = (term: unknown, to: Pid): CastResult<Pid> => this.handleInfo(term, to);
  override handleInfo(message: unknown, to: Pid): CastResult<Pid> {
    this.self.send(to, message);
    return Next.noreply(to, message === Exit.timeout ? { continue: undefined, timeoutMs: 60_000 } : undefined);
  }
}

test('options in the place of the reason of a stop', () =>
  node.run(async () => {
    const agent = await Agent.start(() => 1);
    for (const options of [{ timeoutMs: 100 }, {}])
      await assert.rejects(Agent.stop(agent, options), { code: 'badarg' });
    await Agent.stop(agent, undefined, { timeoutMs: 60_000 });
  }));

test('a continuation and a timeout at once', () =>
  node.run(async (self) => {
    const server = await Telling.startLink(self.pid);
    assert.equal(await self.receive(), 'continued');
    assert.equal(await self.receive(), Exit.timeout);
    self.send(server, 'next');
    assert.equal(await self.receive(), 'next');
  }));

test('shutdown as a string in a tuple', () =>
  node.run(async (self) => {
    const [, ref] = self.spawnMonitor((own) => own.exit(tuple('shutdown', 'done')));
    assert.deepEqual((await self.receive(isDown(ref))).reason, tuple(Exit.shutdown, 'done'));
  }));

test('the name of a supervisor for that of a registry', () =>
  node.run(async () => {
    await DynamicSupervisor.startLink({}, { name: 'rooms' });
    const refused = { code: 'badarg', message: /rooms is a supervisor/ };
    await assert.rejects(Registry.lookup('rooms', 1), refused);
    await assert.rejects(
      Agent.start(() => 1, { name: Registry.via('rooms', 1) }),
      refused,
    );
    await assert.rejects(Pg.whichGroups({ scope: 'rooms' }), refused);
  }));

test('a child spec for a supervisor with a template', () =>
  node.run(async () => {
    const spec = Agent.childSpec(() => 1);
    const tree = await Supervisor.startLink({ strategy: 'simpleOneForOne', children: [spec] });
    await assert.rejects(Supervisor.startChild(tree, spec), { code: 'badarg', message: /startDynamicChild/ });
  }));
