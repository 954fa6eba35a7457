/** Every function rejects unknown options. */
import assert from 'node:assert/strict';
import { after, before, test } from 'node:test';
import { LocalNode, type Pid, type Self } from '../../runtime/index.ts';
import { Agent, Application, DynamicSupervisor, GenServer, GenStateMachine } from '../../supervisors/index.ts';
import { getState, Pg, Registry, Supervisor, Task, TaskSupervisor } from '../../supervisors/index.ts';
import { badarg } from '../kit/errors.ts';

let node: LocalNode;
before(async () => (node = await LocalNode.start({ threads: 0, logger: false })));
after(() => node.stop());

const id = 'child';
const start = (self: Self): Pid => self.spawnLink(() => undefined);
/** Bypasses the type checker, as a JavaScript caller would. */
const loose = (options: object): never => options as never;
const wrong = loose({ timeout: 5 });
const KNOWN = { self: undefined, timeoutMs: undefined };

const calls: readonly (readonly [what: string, call: (self: Self) => unknown])[] = [
  ['receive', (self) => self.receive(wrong)],
  ['receive', (self) => self.receive(() => true, wrong)],
  ['spawn', (self) => self.spawn(() => undefined, loose({ lnk: true }))],
  ['monitor', (self) => self.monitor(self.pid, wrong)],
  ['GenServer.call', () => GenServer.call(id, 1, wrong)],
  ['GenServer.cast', () => GenServer.cast(id, loose({}), wrong)],
  ['GenServer.stop', () => GenServer.stop(id, 'normal', wrong)],
  ['GenServer.multiCall', () => GenServer.multiCall(id, 1, wrong)],
  ['GenServer.start', () => GenServer.start(undefined, wrong)],
  ['GenStateMachine.call', () => GenStateMachine.call(id, 1, wrong)],
  ['Agent.start', () => Agent.start(() => 1, wrong)],
  ['getState', () => getState(id, wrong)],
  ['Task.async', () => Task.async(() => 1, wrong)],
  [
    'Task.await',
    async () =>
      Task.await(
        Task.async(() => 1),
        wrong,
      ),
  ],
  ['Task.asyncStream', () => Task.asyncStream([1], () => 1, loose({ concurrency: 5 }))],
  ['TaskSupervisor.startTask', () => TaskSupervisor.startTask(id, () => 1, wrong)],
  ['Pg', () => Pg.join('group', [], loose({ scop: 'x' }))],
  ['Registry.register', () => Registry.register('rooms', 'lobby', 1, wrong)],
  ['Application.start', () => Application.start([], loose({ signal: [] }))],
  ['Supervisor.startLink', () => Supervisor.startLink({ children: [] }, wrong)],
];

for (const [what, call] of calls) {
  test(`an unknown option is rejected by ${what}`, () =>
    node.run(async (self) => {
      const details = what === 'monitor' ? { argument: 'options' } : { condition: 'unknown_option' };
      await assert.rejects(async () => call(self), badarg({ operation: what, ...details }));
    }));
}

test('known options are accepted, even when they are undefined', () =>
  node.run(async () => {
    const agent = await Agent.start(() => 1, loose(KNOWN));
    assert.equal(await Agent.get(agent, (state) => state, loose(KNOWN)), 1);
    await Agent.stop(agent, undefined, loose(KNOWN));
  }));

test('an unknown supervisor flag or child spec field fails the start with a message that names it', () =>
  node.run(async (self) => {
    self.trapExit(true);
    const flags = { intensty: 5, children: [] };
    await assert.rejects(Supervisor.startLink(flags), /no field intensty; the fields are strategy, intensity, /);
    const children = [{ id, start, shutdownMs: 5 }];
    await assert.rejects(
      Supervisor.startLink({ children }),
      /no field shutdownMs; the fields are id, start, restart, shut/,
    );
    const dynamic = loose({ maxChilds: 5 });
    await assert.rejects(DynamicSupervisor.startLink(dynamic), /no field maxChilds; .*maxChildren/);
    const supervisor = await DynamicSupervisor.startLink();
    await assert.rejects(DynamicSupervisor.startChild(supervisor, children[0] as never), /no field shutdownMs/);
  }));
