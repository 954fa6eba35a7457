/**
 * Tests that an Erlang node with the cookie cannot make a node load a module that the application did not register.
 * Each attack names a module that creates a file when it is loaded. As a control, the node then names such modules
 * itself, and the files must appear.
 */
import assert from 'node:assert/strict';
import { mkdtemp, readdir, rm } from 'node:fs/promises';
import { test } from 'node:test';
import { LocalNode, type Self } from '../../runtime/index.ts';
import { Agent, ChildStarter, DynamicSupervisor, Registry, startable, Supervisor } from '../../supervisors/index.ts';
import { freePort } from '../kit/ports.ts';
import { hasErlang, startErlang } from '../kit/programs.ts';
import { until } from '../kit/wait.ts';
import { PlacedCounter } from '../supervisors/placed-counter.ts';
import { AnyTree } from './trust-worker.ts';

const cookie = 'trust';
const PARTS = new URL('./trust-worker.js', import.meta.url).href;

/** Returns the URL of a module that creates `file` when it is loaded. The URL is short enough for an atom. */
const trap = (directory: string, file: string): string =>
  `data:text/javascript,import{writeFileSync as w}from'node:fs';w('${directory}/${file}','');export const f=()=>1`;

/** The Erlang script. Its forged calls claim to come from a process on the target node, which gets the replies. */
const attack = (directory: string): string => `
  Node = 'tn@127.0.0.1',
  [Before, Behind] = string:split("${trap(directory, '|')}", "|"),
  Trap = fun(File) -> iolist_to_binary([Before, File, Behind]) end,
  Start = fun(File) -> #{<<"module">> => Trap(File), <<"exported">> => <<"f">>} end,
  Spec = fun(File) -> #{id => File, start => {binary_to_atom(Trap(File)), f, []}} end,
  Tree = fun(File) -> #{<<"children">> => [#{<<"id">> => 1, <<"start">> => Start(File)}]} end,
  Say = fun(What, V) -> io:format("~w: ~0P~n", [What, V, 12]) end,
  Call = fun(Name, Request) -> try gen_server:call({Name, Node}, Request, 20000) catch _:{Why, _} -> {exits, Why} end end,
  pong = net_adm:ping(Node),
  [{_, Own, _, _}] = supervisor:which_children({sup, Node}),
  Forged = fun(Name, Request) -> {Name, Node} ! {'$gen_call', {Own, make_ref()}, Request} end,

  Forged(sup, {start_child, Spec("child-forged")}),
  Forged(sup, {start_child, {'$js', local, Spec("child-local")}}),
  Forged(dynamic, {start_child, #{<<"id">> => 1, <<"start">> => Start("dynamic-forged"), 1 => 2}}),
  Say(child, Call(sup, {start_child, Spec("child")})),
  Say(dynamic, Call(dynamic, {start_child, Spec("dynamic")})),
  Say(many, element(1, Call(many, {start_child, [Tree("many")]}))),
  Say(many_there, element(1, Call(many_there, {start_child, [Tree("many-there")]}))),
  Say(starter, element(1, Call(starter, {start_link, tree, Tree("starter")}))),

  Forged(agent1, {get, Start("agent-forged")}),
  Say(agent2, Call(agent2, {get, {'$js', local, Start("agent-local")}})),
  Say(agent_there, Call(agent_there, {get, Start("agent-there")})),
  Say(registered, Call(agent3, {get, #{<<"module">> => <<"sums">>, <<"exported">> => <<"add">>, <<"args">> => [2]}})),
  Say(prototype, Call(agent3, {get, #{<<"module">> => <<"constructor">>, <<"exported">> => <<"keys">>}})),

  Spawn = fun(Class, Args, Name) ->
    Ref = make_ref(),
    {Pid, Mon} = spawn_monitor(Node, '$startable', Class, [Args, {self(), Ref, false}, Name]),
    receive {ack, Ref, Answer} -> Answer; {'DOWN', Mon, _, Pid, _} -> {down} after 20000 -> {none} end end,
  Name = fun(File, Exported, Key) ->
    #{<<"via">> => #{<<"module">> => Trap(File), <<"exported">> => Exported}, <<"name">> => Key} end,
  Say(startable, element(1, Spawn('AnyTree', Tree("startable"), undefined))),
  Say(via, element(1, Spawn('PlacedCounter', 1, Name("via", <<"f">>, 1)))),
  {ok, Named} = Spawn('PlacedCounter', 7, Name("names", <<"registryNames">>, [<<"rooms">>, <<"lobby">>, 1])),
  Say(named, gen_server:call(Named, <<"get">>)),

  Request = fun(Module, Fn, Args) ->
    Id = spawn_request(Node, Module, Fn, Args, [{reply, yes}]),
    receive {spawn_reply, Id, _, Result} -> Result after 20000 -> none end end,
  Say(thread, Request('$thread', spawn, [Trap("thread"), <<"f">>, [], undefined])),
  Say(by_module, Request(binary_to_atom(Trap("spawn")), f, [])),
  Say(constructor, Request(constructor, assign, [1])),
  Say(proto, Request('__proto__', toString, [])),
  Say(erpc, element(1, element(2, catch erpc:call(Node, binary_to_atom(Trap("erpc")), f, [])))),
  Say(rpc, element(1, rpc:call(Node, constructor, assign, [1]))),
  Say(code, catch sys:change_code({sup, Node}, binary_to_atom(Trap("code")), 1, [], 20000)),
  Rex = fun(Class, Args, Name) ->
    Ref = make_ref(),
    Call(rex, {call, '$startable', Class, [Args, {self(), Ref, false}, Name], group_leader()}),
    receive {ack, Ref, Answer} -> Answer after 0 -> {none} end end,
  Say(rex_args, element(1, Rex('AnyTree', Tree("rex-args"), undefined))),
  Say(rex_via, element(1, Rex('PlacedCounter', 1, Name("rex-via", <<"f">>, 1)))),
  Say(over, ok).`;

const ANSWERS = `
child: {error,notsup}
dynamic: {error,notsup}
many: error
many_there: error
starter: error
agent2: '$agent_not_registered'
agent_there: '$agent_not_registered'
registered: 42
prototype: '$agent_not_registered'
startable: down
via: down
named: 7
thread: notsup
by_module: notsup
constructor: notsup
proto: notsup`;

/** Starts every kind of server that accepts requests, under the names that the attack uses. */
async function startTargets(self: Self): Promise<void> {
  await Registry.startLink({ name: 'rooms', keys: 'unique' }, { self });
  await Supervisor.startLink({ children: [PlacedCounter.childSpec(1)] }, { self, name: 'sup' });
  await DynamicSupervisor.startLink({}, { self, name: 'dynamic' });
  for (const [name, place] of [
    ['many', {}],
    ['many_there', { thread: 1 }],
  ] as const) {
    const children = [AnyTree.childSpec({ children: [] }, place)];
    await Supervisor.startLink({ strategy: 'simpleOneForOne', children }, { self, name });
  }
  await ChildStarter.startLink({ tree: AnyTree }, { self, name: 'starter' });
  for (const name of ['agent1', 'agent2', 'agent3', 'agent4']) await Agent.start(() => 40, { self, name });
  await self.spawn(PARTS, 'holdAgent', ['agent_there'], { thread: 1 });
  await until(() => self.whereis('agent_there') !== undefined, 'the agent on the worker thread');
}

/** Loads modules from the local node, through requests that the remote node was refused. */
async function loadOwn(self: Self, directory: string): Promise<void> {
  const start = (file: string): { module: string; exported: string } => ({
    module: trap(directory, file),
    exported: 'f',
  });
  const tree = (file: string): object => ({ children: [{ id: 1, start: start(file) }] });
  assert.equal(await Agent.get('agent4', start('own-agent'), { self }), 1);
  await Supervisor.startChild('sup', { id: 2, start: start('own-child') }, { self }).catch(() => undefined);
  await Supervisor.startDynamicChild('many', [tree('own-many')], { self }).catch(() => undefined);
  await Supervisor.startDynamicChild('many_there', [tree('own-many-there')], { self }).catch(() => undefined);
}

test('no request, argument or name lets an Erlang node load a module that is not registered', async (t) => {
  if (!hasErlang(t)) return;
  const directory = await mkdtemp('/tmp/tn-');
  t.after(() => rm(directory, { recursive: true }));
  const epmdPort = await freePort();
  const node = await LocalNode.start({
    name: 'tn@127.0.0.1',
    cookie,
    epmd: { port: epmdPort },
    threads: 1,
    logger: false,
    modules: { ...startable(AnyTree, PlacedCounter), sums: { add: (state: number, more: number) => state + more } },
  });
  t.after(() => node.stop());
  const targets = node.spawn(async (self) => {
    self.trapExit(true);
    await startTargets(self);
    self.register('targets');
    await self.receive(() => false);
  });
  await until(() => node.whereis('targets')?.equals(targets) === true, 'the target servers to start');
  const erl = startErlang(t, { name: 'te@127.0.0.1', cookie, epmdPort, run: attack(directory) });
  await erl.printed(/^over: ok$/m, 300_000);
  assert.ok(erl.output().includes(ANSWERS.trim()), erl.output());
  assert.deepEqual(await readdir(directory), []);
  await node.run((self) => loadOwn(self, directory));
  assert.deepEqual((await readdir(directory)).sort(), ['own-agent', 'own-child', 'own-many', 'own-many-there']);
});
