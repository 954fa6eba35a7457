/** Tests the system messages for state, status and suspension, from this thread, other threads and Erlang's `sys`. */
import assert from 'node:assert/strict';
import { Socket } from 'node:net';
import { after, test } from 'node:test';
import { atom, Exit, isDown, LocalNode, tuple, type Pid, type Self } from '../../../runtime/index.ts';
import { DEPTH_MAX } from '../../../runtime/term/sendable.ts';
import {
  Agent,
  GenServer,
  getState,
  getStatus,
  Next,
  replaceState,
  resume,
  Supervisor,
  suspend,
  trace,
} from '../../../supervisors/index.ts';
import { freePort } from '../../kit/ports.ts';
import { hasErlang, startErlang } from '../../kit/programs.ts';
import { until } from '../../kit/wait.ts';
import { Fragile, type FragileState } from '../fragile-server.ts';
import { errorWith } from '../../kit/errors.ts';

const node = await LocalNode.start({ threads: 1 });
after(() => node.stop());

const nested = (depth: number): unknown => (depth === 0 ? 0 : [nested(depth - 1)]);

for (const thread of [0, 1]) {
  test(`getStatus, getState and replaceState work on a server on thread ${thread}`, () =>
    node.run(async (self) => {
      const pid = await Fragile.start(undefined, { self, thread });
      const status = await getStatus(pid, { self });
      assert.deepEqual(
        [status.module, status.status, status.traced, status.state],
        ['Fragile', 'running', false, { count: 7 }],
      );
      const made = await replaceState<FragileState>(pid, ({ count }) => ({ count: count * 10 }), { self });
      assert.deepEqual([made, await getState(pid, { self })], [{ count: 70 }, { count: 70 }]);
    }));
}

test('inspecting a state that cannot be sent fails without crashing the server', () =>
  node.run(async (self) => {
    const pid = await Agent.start(() => ({ socket: new Socket() }));
    for (const inspect of [getState, getStatus])
      await assert.rejects(inspect(pid), { code: 'not_sendable', message: /socket/ });
    await Agent.update(
      pid,
      () => Object.defineProperty({}, 'peer', { enumerable: true, get: () => assert.fail('closed') }) as never,
    );
    await assert.rejects(getState(pid), { code: 'not_sendable', message: /closed/ });
    await Agent.update(pid, () => Object.defineProperty({}, 'now', { enumerable: true, get: Math.random }) as never);
    await assert.rejects(
      replaceState(pid, () => 1, { timeoutMs: 50 }),
      { code: 'timeout' },
    );
    assert.ok(self.isAlive(pid));
  }));

test('a supervisor describes values that cannot be sent, and restarts a child whose id is a class', () =>
  node.run(async (self) => {
    let starts = 0;
    const start = (own: Self) => (++starts === 2 ? assert.fail('not now') : Agent.startLink(() => 1, { self: own }));
    const pid = await Supervisor.startLink({ intensity: 5, children: [{ id: Fragile, start }] });
    const [child] = await Supervisor.whichChildren(pid);
    assert.match(String(child?.id), /Fragile/);
    self.exit(child?.pid as Pid, Exit.kill);
    await until(() => starts === 3);
    const failing = { id: 'url', start: () => ({ kind: 'error', reason: { at: new URL('http://here') } }) as const };
    await assert.rejects(Supervisor.startChild(pid, failing), /URL/);
    assert.throws(
      () => Supervisor.checkChildSpecs([{ id: [Fragile, 1], start }]),
      errorWith('bad_child_spec', { field: 'id' }),
    );
    await Supervisor.stop(pid);
  }));

test('concurrent replaceState calls and casts lose no update', () =>
  node.run(async (self) => {
    const pid = await Fragile.start(undefined, { self, thread: 1 });
    const changes = [...Array(20).keys()].map(() =>
      node.run((own) => replaceState<FragileState>(pid, ({ count }) => ({ count: count + 1 }), { self: own })),
    );
    for (let i = 0; i < 20; i++) GenServer.cast(pid, 'inc', { self });
    await Promise.all(changes);
    assert.deepEqual(await getState(pid, { self }), { count: 47 });
  }));

test('a suspended server reports its status and handles its queued messages after resume', () =>
  node.run(async (self) => {
    const pid = await Fragile.start(undefined, { self });
    await suspend(pid, { self });
    GenServer.cast(pid, 'inc', { self });
    assert.equal((await getStatus(pid, { self })).status, 'suspended');
    assert.deepEqual(await getState(pid, { self }), { count: 7 });
    await resume(pid, { self });
    assert.deepEqual(await getState(pid, { self }), { count: 8 });
  }));

test("Erlang's sys module can inspect, trace, suspend and resume a quorate server", async (t) => {
  if (!hasErlang(t)) return;
  const epmdPort = await freePort();
  const options = {
    name: 'sy@127.0.0.1',
    cookie: 'sys-test',
    threads: 0,
    epmd: { port: epmdPort },
    logger: false,
  } as const;
  const distributed = await LocalNode.start(options);
  t.after(() => distributed.stop());
  await distributed.run((self) => Fragile.start(undefined, { self, name: 'fragile' }));
  const run = `S = {fragile, 'sy@127.0.0.1'},
    io:format("state ~0p~n", [sys:get_state(S)]),
    {status, _, {module, M}, [_, Running, _, _, Misc]} = sys:get_status(S),
    io:format("status ~p ~p ~0p~n", [M, Running, lists:last(Misc)]),
    io:format("trace ~p~n", [sys:trace(S, true)]),
    io:format("suspend ~p~n", [sys:suspend(S)]), io:format("resume ~p~n", [sys:resume(S)]),
    io:format("unknown ~p~n", [sys:statistics(S, get)]), io:format("done~n").`;
  const erlang = startErlang(t, { name: 'ey@127.0.0.1', cookie: 'sys-test', epmdPort, run });
  for (const line of [
    /^state #\{<<"count">> => 7\}$/m,
    /^status 'Fragile' running \{data,\[\{.*<<"count">>/m,
    /^trace ok$/m,
    /^suspend ok$/m,
    /^resume ok$/m,
  ]) {
    await erlang.printed(line);
  }
  await erlang.printed(/^unknown .*unknown_system_msg/m);
});

test('a retire request stops only its server, even with malformed messages in the mailbox', () =>
  node.run(async (self) => {
    class Slow extends GenServer<null> {
      override init = () => Next.ok(null);
      override terminate = () => new Promise<void>(setImmediate);
    }
    for (const mail of [tuple(atom('$gen_call'), 1, 1), tuple(atom('$gen_cast'), nested(DEPTH_MAX - 1))]) {
      const { pid, ref } = await Slow.startMonitor();
      self.send(pid, tuple(atom('system'), tuple(self.pid, 1), atom('$retire')));
      self.send(pid, mail);
      await self.receive(isDown(ref), { timeoutMs: 10_000 });
    }
  }));

test("the exit reason of a failed system call lists its arguments, as in Erlang's sys", () =>
  node.run(async () => {
    const failed = (fn: string, ...given: unknown[]): object => ({
      reason: tuple(atom('noproc'), tuple(atom('sys'), atom(fn), [atom('nobody'), ...given])),
    });
    await assert.rejects(getState('nobody'), failed('get_state'));
    await assert.rejects(getState('nobody', { timeoutMs: Infinity }), failed('get_state', atom('infinity')));
    await assert.rejects(trace('nobody', true, { timeoutMs: 20 }), failed('trace', true, 20));
  }));
