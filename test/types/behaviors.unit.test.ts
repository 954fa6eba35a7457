/**
 * Type tests for state machines, tasks, agents, registries and names. The compiler checks them; the functions never
 * run.
 */
import { test } from 'node:test';
import { Paxtor } from '../../kv/index.ts';
import type { Pid } from '../../runtime/term/pid.ts';
import {
  Action,
  Agent,
  Application,
  ChildStarter,
  DynamicSupervisor,
  GenServer,
  GenStateMachine,
  Pg,
  Registry,
  Task,
  TaskSupervisor,
  Transition,
  type AgentPid,
  type Call,
  type MachineEvent,
  type MachineInit,
  type ServerPid,
  type StepResult,
  type TaskOutcome,
} from '../../supervisors/index.ts';
import { setGlobalRegistry } from '../../supervisors/start/names.ts';

type Equal<A, B> = (<T>() => T extends A ? 1 : 2) extends <T>() => T extends B ? 1 : 2 ? true : false;
function assertType<_T extends true>(): void {
  return undefined;
}

type DoorCall = Call<'open', 'ok'> | Call<{ readonly code: number }, boolean>;
type DoorState = 'opened' | 'closed';

class Door extends GenStateMachine<DoorState, number, DoorCall, 'slam', unknown, { readonly code: number }> {
  override init(args: { readonly code: number }): MachineInit<DoorState, number> {
    return Transition.start('closed', args.code);
  }
  override handleEvent(
    event: MachineEvent<DoorCall, 'slam'>,
    _state: DoorState,
    data: number,
  ): StepResult<DoorState, number> {
    if (event.kind !== 'call') return Transition.keepAll();
    if (event.request === 'open') return Transition.next('opened', data, [Action.reply(event.from, 'ok')]);
    return Transition.keepAll([Action.reply(event.from, event.request.code === data)]);
  }
}

class Wrong extends GenStateMachine<DoorState, number, DoorCall> {
  override handleEvent(event: MachineEvent<DoorCall>, _state: DoorState, data: number): StepResult<DoorState, number> {
    // @ts-expect-error no such state
    if (event.kind === 'info') return Transition.next('ajar', data);
    // @ts-expect-error the data is a number
    if (event.kind === 'cast') return Transition.keep('many');
    // @ts-expect-error no such kind of event
    if (event.kind === 'shout') return Transition.keepAll();
    // @ts-expect-error the reply to open is 'ok'
    if (event.kind === 'call' && event.request === 'open') return Transition.keepAll([Action.reply(event.from, 5)]);
    return Transition.keepAll();
  }
  // @ts-expect-error the state 'closed' has no function
  override readonly states = { opened: (): StepResult<DoorState, number> => Transition.keepAll() };
}

export async function neverRunMachines(door: ServerPid<Door>): Promise<void> {
  const opened = await GenStateMachine.call(door, 'open');
  assertType<Equal<typeof opened, 'ok'>>();
  const right = await Door.call('a_name', { code: 5 });
  assertType<Equal<typeof right, boolean>>();
  const started = await Door.startLink({ code: 1 }, { name: { global: ['door', 1] } });
  assertType<Equal<typeof started, ServerPid<Door>>>();
  const monitored = await Door.startMonitor({ code: 1 });
  assertType<Equal<typeof monitored.pid, ServerPid<Door>>>();
  GenStateMachine.cast(door, 'slam');
  await Wrong.start();

  // @ts-expect-error no such request
  await GenStateMachine.call(door, 'close');
  // @ts-expect-error the code is a number
  await Door.call('a_name', { code: '5' });
  // @ts-expect-error not a cast of this machine
  Door.cast('a_name', 'kick');
  // @ts-expect-error the arguments of init are missing
  await Door.startLink();
}

export async function neverRunTasks(supervisor: Pid): Promise<void> {
  const task = Task.async(() => 5);
  const five = await Task.await(task);
  assertType<Equal<typeof five, number>>();
  const outcome = await Task.yield(Task.async(async () => 'text'));
  assertType<Equal<typeof outcome, TaskOutcome<string> | undefined>>();
  const both = await Task.awaitMany([Task.async(() => 1), Task.async(() => 'two')] as const);
  assertType<Equal<typeof both, readonly [number, string]>>();
  for await (const found of Task.asyncStream([1, 2], (item) => String(item))) {
    assertType<Equal<typeof found, TaskOutcome<string>>>();
  }
  const supervised = await TaskSupervisor.asyncNolink(supervisor, () => true);
  assertType<Equal<typeof supervised, Task<boolean>>>();

  // @ts-expect-error the result of this task is a number
  const text: string = await Task.await(task);
  // @ts-expect-error items are numbers
  Task.asyncStream([1, 2], (item: string) => item);
  // @ts-expect-error no such option
  Task.asyncStream([1], (item) => item, { concurrency: 2 });
  return void text;
}

export async function neverRunAgents(agent: AgentPid<{ readonly count: number }>): Promise<void> {
  const count = await Agent.get(agent, (state) => state.count);
  assertType<Equal<typeof count, number>>();
  const before = await Agent.getAndUpdate(agent, (state) => [state.count, { count: 2 }]);
  assertType<Equal<typeof before, number>>();
  // @ts-expect-error the state has no such field
  await Agent.get(agent, (state) => state.size);
  // @ts-expect-error the new state has the wrong type
  await Agent.update(agent, () => 5);
  // @ts-expect-error the function must return a pair
  await Agent.getAndUpdate(agent, (state) => state);
}

export async function neverRunOthers(plain: Pid): Promise<void> {
  await DynamicSupervisor.startLink({ maxChildren: 3 });
  // @ts-expect-error a dynamic supervisor supports only oneForOne
  await DynamicSupervisor.startLink({ strategy: 'oneForAll' });
  // @ts-expect-error a dynamic child is terminated by pid
  await DynamicSupervisor.terminateChild(plain, 'id');
  // @ts-expect-error keys must be 'unique' or 'duplicate'
  await Registry.startLink({ name: 'x', keys: 'many' });
  // @ts-expect-error only pids can join a group
  await Pg.join('group', 'name');
  // @ts-expect-error a registry needs whereis
  setGlobalRegistry({ register: () => true, unregister: () => true });
  // @ts-expect-error a tree needs a name
  await Application.start({ children: [] });
  // @ts-expect-error the values must be classes
  await ChildStarter.start({ counter: 5 });
  // @ts-expect-error a via name needs the field name
  await GenServer.whereis({ via: { whereis: () => undefined, register: () => true, unregister: () => true } });
}

test('the type tests for state machines, tasks, agents and registries compile', () => undefined);

async function singletons(): Promise<void> {
  // @ts-expect-error the init of Door takes an argument
  Paxtor.name('door', Door);
  const door = Paxtor.name('door', Door.childSpec({ code: 1 }));
  const _opened = await GenServer.call(door, 'open');
  assertType<Equal<typeof _opened, 'ok'>>();
  // @ts-expect-error Door has no such request
  await GenServer.call(door, 'knock');
}

test('a singleton that is defined by a child spec has the types of its class', () => void singletons);
