/** Calls that are easy to get wrong must either work as intended or fail with a clear error. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { Exit, isDown, tuple, type Pid } from '../../../runtime/index.ts';
import {
  Agent,
  DynamicSupervisor,
  GenServer,
  Next,
  Pg,
  Registry,
  Supervisor,
  Task,
} from '../../../supervisors/index.ts';
import type { CastResult, InitResult } from '../../../supervisors/index.ts';
import { startable, STARTABLE } from '../../../supervisors/start/start-class.ts';
import { createTestNode } from '../kit.ts';
import { badarg, errorWith } from '../../kit/errors.ts';
import * as placed from '../placed-counter.ts';

const node = createTestNode();

class Forwarder extends GenServer<Pid, never, never, unknown, Pid> {
  override init = (to: Pid): InitResult<Pid> => Next.ok(to, { continue: 'continued', timeoutMs: 1 });
  override handleContinue = (term: unknown, to: Pid): CastResult<Pid> => this.handleInfo(term, to);
  override handleInfo(message: unknown, to: Pid): CastResult<Pid> {
    this.self.send(to, message);
    return Next.noreply(to, message === Exit.timeout ? { continue: undefined, timeoutMs: 60_000 } : undefined);
  }
}

test('stop rejects an options object in place of the reason', () =>
  node.run(async () => {
    const agent = await Agent.start(() => 1);
    for (const options of [{ timeoutMs: 100 }, {}])
      await assert.rejects(Agent.stop(agent, options), { code: 'badarg' });
    await Agent.stop(agent, undefined, { timeoutMs: 60_000 });
  }));

test('a subclass does not inherit the module and export name of its base class', () =>
  node.run(async () => {
    class PlacedEcho extends placed.PlacedEcho {
      static readonly exported: string = 'PlacedEcho';
    }
    class Other extends PlacedEcho {}
    await assert.rejects(PlacedEcho.start(1, { thread: 0 }), badarg({ condition: 'class_without_module' }));
    assert.deepEqual(Object.keys(startable(Other)[STARTABLE] ?? {}), ['Other']);
  }));

test('Registry itself is rejected as a via module, although Elixir uses that form', () =>
  node.run(async () => {
    const name = { via: Registry, name: tuple('rooms', 'lobby') } as never;
    const refusal = badarg({ argument: 'via' });
    await assert.rejects(
      Agent.start(() => 1, { name }),
      refusal,
    );
    await assert.rejects(Agent.get(name, String), refusal);
    assert.throws(() => Agent.cast(name, String), refusal);
  }));

test('an outcome can request both a continuation and a timeout', () =>
  node.run(async (self) => {
    const server = await Forwarder.startLink(self.pid);
    assert.equal(await self.receive(), 'continued');
    assert.equal(await self.receive(), Exit.timeout);
    self.send(server, 'next');
    assert.equal(await self.receive(), 'next');
  }));

test("the string 'shutdown' at the start of a tuple reason is read as the atom", () =>
  node.run(async (self) => {
    const [, ref] = self.spawnMonitor((own) => own.exit(tuple('shutdown', 'done')));
    assert.deepEqual((await self.receive(isDown(ref))).reason, tuple(Exit.shutdown, 'done'));
  }));

test('the name of a supervisor is rejected where a registry or scope is expected', () =>
  node.run(async () => {
    await DynamicSupervisor.startLink({}, { name: 'rooms' });
    const refused = badarg({ condition: 'wrong_server_kind', name: 'rooms' });
    await assert.rejects(Registry.lookup('rooms', 1), refused);
    await assert.rejects(
      Agent.start(() => 1, { name: Registry.via('rooms', 1) }),
      refused,
    );
    await assert.rejects(Pg.whichGroups({ scope: 'rooms' }), refused);
  }));

test('a simpleOneForOne supervisor rejects a child spec', () =>
  node.run(async () => {
    const spec = Agent.childSpec(() => 1);
    const tree = await Supervisor.startLink({ strategy: 'simpleOneForOne', children: [spec] });
    await assert.rejects(Supervisor.startChild(tree, spec), badarg({ condition: 'needs_child_arguments' }));
  }));

test('a supervisor without a template rejects start arguments', () =>
  node.run(async () => {
    for (const tree of [await DynamicSupervisor.startLink({}), await Supervisor.startLink({ children: [] })])
      await assert.rejects(
        Supervisor.startDynamicChild(tree, ['lobby']),
        errorWith('start_failed', { condition: 'needs_child_spec' }),
      );
  }));

test('the name of a registry is rejected where a scope or supervisor is expected, and a scope is rejected as a registry', () =>
  node.run(async () => {
    await Registry.startLink({ name: 'names', keys: 'unique' });
    await Pg.startLink('groups');
    const mistakes = [
      () => Registry.register('groups', 1),
      () => Registry.lookup('groups', 1),
      () => Pg.getMembers(1, { scope: 'names' }),
      () => Supervisor.whichChildren('names'),
      () => Supervisor.countChildren('names'),
    ];
    for (const mistake of mistakes) await assert.rejects(mistake, { code: 'badarg' });
  }));

test('a task that exits with undefined is reported as an exit, not as a timeout', () =>
  node.run(async (self) => {
    self.trapExit(true);
    const begin = (): Task => Task.async((own) => own.exit(undefined));
    await assert.rejects(Task.await(begin()), { code: 'exit' });
    await assert.rejects(Task.awaitMany([begin()]), { code: 'exit' });
  }));

test('a continuation runs when timeoutMs is explicitly undefined', () =>
  node.run(async (self) => {
    class Untimed extends Forwarder {
      override init = (to: Pid): InitResult<Pid> =>
        Next.ok(to, { continue: 'continued', timeoutMs: undefined as never });
    }
    await Untimed.startLink(self.pid);
    assert.equal(await self.receive(), 'continued');
  }));
