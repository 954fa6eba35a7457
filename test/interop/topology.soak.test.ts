/**
 * Tests a quorate node in a mesh of real Erlang nodes. The loss of one node or connection must not disconnect any other
 * pair of nodes.
 */
import assert from 'node:assert/strict';
import { test, type TestContext } from 'node:test';
import type { Pid } from '../../runtime/index.ts';
import { atom, Exit, isDown, isTagged, LocalNode, tuple, type Self } from '../../runtime/index.ts';
import { freePort } from '../kit/ports.ts';
import { hasErlang, startErlang, type Program } from '../kit/programs.ts';
import { isSoak } from '../kit/soak.ts';
import { until } from '../kit/wait.ts';
import { COOKIE, OURS, startResponder } from './responder-kit.ts';

const TIMEOUT = { timeoutMs: 60_000 };
const A = 'a@127.0.0.1';
const B = 'b@127.0.0.1';

/** An Erlang process that applies any function on request. */
const SERVICE = `
  Loop = fun Loop() ->
    receive {From, Ref, M, F, A} -> From ! {Ref, apply(M, F, A)}, Loop() end
  end,
  register(service, spawn(Loop)), io:format("ready~n").`;

interface World {
  readonly node: LocalNode;
  readonly epmdPort: number;
  readonly programs: Readonly<Record<string, Program>>;
}

async function startWorld(t: TestContext, hidden: boolean): Promise<World> {
  const epmdPort = await freePort();
  const node = await LocalNode.start({ name: 'ts@127.0.0.1', cookie: COOKIE, hidden, epmd: { port: epmdPort } });
  t.after(() => node.stop());
  const programs: Record<string, Program> = {};
  for (const name of [A, B]) {
    programs[name] = startErlang(t, { name, cookie: COOKIE, epmdPort, run: SERVICE });
    await programs[name].printed(/ready/);
    assert.equal(await node.connect(name), true);
  }
  await node.run(async (self) => assert.equal(await call(self, A, 'net_adm', 'ping', [atom(B)]), atom('pong')));
  return { node, epmdPort, programs };
}

async function call(self: Self, where: string, module: string, fn: string, args: unknown[] = []): Promise<unknown> {
  const ref = self.makeRef();
  self.send(tuple(atom('service'), atom(where)), tuple(self.pid, ref, atom(module), atom(fn), args));
  const answer = await self.receive((m) => Array.isArray(m) && ref.equals(m[0]), TIMEOUT);
  return (answer as unknown[])[1];
}

const connected = async (self: Self, where: string): Promise<string[]> =>
  ((await call(self, where, 'erlang', 'nodes', [atom('connected')])) as { name: string }[])
    .map(({ name }) => name)
    .sort();

/** Waits for a condition, and then checks that it holds for one second, long enough for a wrong disconnect to show. */
async function settles(condition: () => Promise<boolean>): Promise<void> {
  await until(condition);
  for (const endsAt = Date.now() + 1000; Date.now() < endsAt;) {
    await new Promise((resolve) => setTimeout(resolve, 50));
    assert.ok(await condition(), `the condition stopped holding: ${condition.toString()}`);
  }
}

/** Nodes are hidden by default, so only the soak tier repeats these tests with a visible node. */
for (const hidden of isSoak ? [true, false] : [true]) {
  const kind = hidden ? 'hidden' : 'visible';

  test(`killing an Erlang node disconnects no other node (${kind})`, async (t) => {
    if (!hasErlang(t)) return;
    const { node, programs } = await startWorld(t, hidden);
    await node.run(async (self) => {
      const theirs = (await call(self, B, 'erlang', 'whereis', [atom('service')])) as Pid;
      const ref = self.monitor(theirs);
      programs[B]?.kill();
      assert.equal((await self.receive(isDown(ref), TIMEOUT)).reason, Exit.noconnection);
      await settles(async () => node.nodes().join() === A && (await connected(self, A)).join() === node.name);
    });
  });

  test(`an Erlang node that disconnects from the quorate node affects no other connection (${kind})`, async (t) => {
    if (!hasErlang(t)) return;
    const { node } = await startWorld(t, hidden);
    await node.run(async (self) => {
      // The disconnect is delayed, because a reply sent after it would reconnect the nodes.
      await call(self, A, 'timer', 'apply_after', [50, atom('erlang'), atom('disconnect_node'), [node.nodeAtom]]);
      await settles(async () => node.nodes().join() === B && (await connected(self, B)).includes(A));
      assert.deepEqual(await connected(self, B), [A, node.name]);
    });
  });

  test(`two Erlang nodes that disconnect from each other stay connected to the quorate node (${kind})`, async (t) => {
    if (!hasErlang(t)) return;
    const { node } = await startWorld(t, hidden);
    await node.run(async (self) => {
      assert.equal(await call(self, A, 'erlang', 'disconnect_node', [atom(B)]), true);
      await settles(async () => [...node.nodes()].sort().join() === `${A},${B}`);
      assert.ok((await connected(self, A)).includes(node.name));
      assert.ok((await connected(self, B)).includes(node.name));
    });
  });

  test(`global names and locks keep working on Erlang nodes that are connected to a quorate node (${kind})`, async (t) => {
    if (!hasErlang(t)) return;
    const { node } = await startWorld(t, hidden);
    await node.run(async (self) => {
      const service = (await call(self, A, 'erlang', 'whereis', [atom('service')])) as Pid;
      assert.equal(await call(self, A, 'global', 'register_name', [atom('the_name'), service]), atom('yes'));
      await settles(async () => service.equals(await call(self, B, 'global', 'whereis_name', [atom('the_name')])));
      const lock = tuple(atom('a_lock'), service);
      assert.equal(await call(self, A, 'global', 'set_lock', [lock, [atom(A), atom(B)], 2]), true);
      assert.equal(await call(self, B, 'global', 'del_lock', [lock, [atom(A), atom(B)]]), true);
    });
  });
}

test('a pid received through a third node is usable, and sending to it connects on demand', async (t) => {
  if (!hasErlang(t)) return;
  const { node, programs } = await startWorld(t, true);
  await node.run(async (self) => {
    const theirs = (await call(self, A, 'rpc', 'call', [
      atom(B),
      atom('erlang'),
      atom('whereis'),
      [atom('service')],
    ])) as Pid;
    assert.equal(theirs.nodeAtom, atom(B));
    await node.disconnect(B);
    const ref = self.makeRef();
    self.send(theirs, tuple(self.pid, ref, atom('erlang'), atom('node'), []));
    const answer = (await self.receive((m) => Array.isArray(m) && ref.equals(m[0]), TIMEOUT)) as unknown[];
    assert.equal(answer[1], atom(B));
    // The same holds for a local pid: B sends to a pid that it learned from A.
    const told = tuple(atom('told'), 1);
    await call(self, A, 'rpc', 'call', [atom(B), atom('erlang'), atom('send'), [self.pid, told]]);
    assert.ok(isTagged(await self.receive((m) => isTagged(m, atom('told')), TIMEOUT), atom('told')));
    programs[B]?.kill();
    await programs[B]?.ended();
    const gone = self.monitor(theirs);
    assert.equal((await self.receive(isDown(gone), TIMEOUT)).reason, Exit.noconnection);
  });
});

test('after an Erlang node restarts, its old pids are dead and its new pids work', async (t) => {
  if (!hasErlang(t)) return;
  const { node, programs, epmdPort } = await startWorld(t, true);
  await node.run(async (self) => {
    const old = (await call(self, B, 'erlang', 'whereis', [atom('service')])) as Pid;
    programs[B]?.kill();
    await programs[B]?.ended();
    const again = startErlang(t, { name: B, cookie: COOKIE, epmdPort, run: SERVICE });
    await again.printed(/ready/);
    const fresh = (await call(self, B, 'erlang', 'whereis', [atom('service')])) as Pid;
    assert.notEqual(fresh.creation, old.creation);
    self.send(old, tuple(self.pid, self.makeRef(), atom('erlang'), atom('node'), []));
    const ref = self.monitor(old);
    assert.equal((await self.receive(isDown(ref), TIMEOUT)).reason, Exit.noproc);
    await assert.rejects(self.receive({ timeoutMs: 200 }), 'a message to the old pid got a reply');
  });
});

test('Erlang sees noconnection when a quorate node is killed, and a new incarnation after it restarts', async (t) => {
  if (!hasErlang(t)) return;
  const epmdPort = await freePort();
  const epmdNode = await LocalNode.start({ name: 'k@127.0.0.1', cookie: COOKIE, threads: 0, epmd: { port: epmdPort } });
  t.after(() => epmdNode.stop());
  const first = await startResponder(t, { epmdPort });
  const run = `
    N = '${OURS}', process_flag(trap_exit, true),
    Ask = fun(To, Op) -> R = make_ref(), To ! {self(), R, Op}, receive {R, X} -> X after 5000 -> none end end,
    Old = Ask({conformance, N}, self), Ref = monitor(process, Old), link(Old), monitor_node(N, true),
    io:format("asked~n"),
    receive {'DOWN', Ref, process, Old, Why} -> io:format("down ~p~n", [Why]) end,
    receive {'EXIT', Old, Why2} -> io:format("exit ~p~n", [Why2]) end,
    receive {nodedown, N} -> io:format("nodedown~n") end,
    Wait = fun Wait() -> case net_adm:ping(N) of pong -> ok; pang -> timer:sleep(50), Wait() end end, Wait(),
    New = Ask({conformance, N}, self), Old ! {self(), make_ref(), ping},
    Ref2 = monitor(process, Old), receive {'DOWN', Ref2, process, Old, Why3} -> io:format("stale ~p~n", [Why3]) end,
    io:format("new ~p ~p~n", [New =/= Old, Ask(New, ping)]).`;
  const erlang = startErlang(t, { name: 'e@127.0.0.1', cookie: COOKIE, epmdPort, run });
  await erlang.printed(/^asked$/m);
  first.program.kill();
  await erlang.printed(/^nodedown$/m);
  await startResponder(t, { epmdPort });
  await erlang.printed(/^new true pong$/m);
  assert.match(erlang.output(), /^down noconnection\nexit noconnection\nnodedown\nstale noproc$/m);
});
