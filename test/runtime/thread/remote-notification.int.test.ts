/** Tests that when a thread dies, remote links and monitors of its processes fire just as local ones do. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { setTimeout as delay } from 'node:timers/promises';
import {
  atom,
  Exit,
  isDown,
  isExit,
  isPid,
  isTagged,
  LocalNode,
  tuple,
  type Pid,
  type Ref,
  type Self,
} from '../../../runtime/index.ts';
import { freePort } from '../../kit/ports.ts';
import { hasErlang, startErlang, startNodeProgram } from '../../kit/programs.ts';
import { until } from '../../kit/wait.ts';

const cookie = 'lost-threads';
const TIMEOUT = { timeoutMs: 60_000 };
const OTHER = 'b@127.0.0.1';
const service = tuple(atom('service'), atom(OTHER));

const isThreadExit =
  (pattern: RegExp) =>
  (reason: unknown): void => {
    assert.ok(isTagged(reason, atom('thread_exit'), 2), String(reason));
    assert.match(String(reason[1]), pattern);
  };

const deaths: Readonly<Record<string, (reason: unknown) => void>> = {
  'process.exit': isThreadExit(/exit/i),
  uncaught: isThreadExit(/thrown from a timer/),
  loop: (reason) => assert.equal(reason, Exit.killed),
  memory: isThreadExit(/ERR_WORKER_OUT_OF_MEMORY/),
};

async function place(self: Self, exported: string, args: unknown[], options: object): Promise<Pid> {
  for (;;) {
    self.send(service, tuple(self.pid, ['place', exported, args, options]));
    const answer = await self.receive((message) => isTagged(message, atom('spawned'), 2), TIMEOUT);
    const result = (answer as readonly unknown[])[1];
    if (isPid(result)) return result;
    // The thread that died in the previous case is still being replaced.
    assert.equal(result, 'noconnection');
    await delay(50);
  }
}

async function watchDeath(self: Self, how: string, options: object): Promise<void> {
  const check = deaths[how] as (reason: unknown) => void;
  self.trapExit(true);
  const pid = await place(self, 'takeDownThread', [self.pid, how], { ...options, name: 'victim' });
  const aliasMessage = await self.receive((message) => isTagged(message, atom('alias'), 2), TIMEOUT);
  const victim = tuple(atom('victim'), atom(OTHER));
  const [byPid, byName, removed] = [self.monitor(pid), self.monitor(victim), self.monitor(pid)];
  self.demonitor(removed);
  const linker = self.spawn(async (other) => {
    other.trapExit(true);
    other.monitor(pid);
    other.link(pid);
    const first = await other.receive(TIMEOUT);
    other.send(self.pid, tuple(atom('saw'), isExit(pid)(first) ? first.reason : 'its DOWN came first'));
  });
  await until(async () => (await self.processInfo(linker))?.links.length === 1);
  self.send(pid, 'now');
  if (how === 'loop' && 'thread' in options) self.send(service, tuple(self.pid, ['killThread', 2]));
  else if (how === 'loop') self.exit(pid, Exit.kill);
  check((await self.receive(isDown(byPid), TIMEOUT)).reason);
  const named = await self.receive(isDown(byName), TIMEOUT);
  assert.deepEqual(named.object, victim);
  check(named.reason);
  check((await self.receive(isExit(pid), TIMEOUT)).reason);
  const saw = await self.receive((message) => isTagged(message, atom('saw'), 2), TIMEOUT);
  check((saw as readonly unknown[])[1]);
  await until(async () => (await self.processInfo(self.pid))?.monitoredBy.length === 0);

  // Late signals to the dead process are either answered or dropped.
  self.exit(pid, Exit.kill);
  self.send((aliasMessage as readonly unknown[])[1] as Ref, 'too late');
  const again = self.monitor(pid);
  assert.equal((await self.receive(isDown(again), TIMEOUT)).reason, Exit.noproc);
  assert.equal(await self.receive({ timeoutMs: 0, otherwise: 'nothing else' }), 'nothing else');
}

const places = { 'a worker thread': { thread: 2 }, 'an isolated process': { isolated: true, memoryLimitMb: 48 } };

for (const [what, options] of Object.entries(places)) {
  test(`when ${what} dies, the links and monitors of another node fire and are cleaned up`, async (t) => {
    const epmdPort = await freePort();
    const node = await LocalNode.start({ name: 'a@127.0.0.1', cookie, threads: 1, epmd: { port: epmdPort } });
    t.after(() => node.stop());
    await startNodeProgram(t, { name: OTHER, cookie, epmdPort, threads: 2, memoryLimitMb: 48 });
    for (const how of Object.keys(deaths)) {
      await t.test(`the cause of death is ${how}`, () => node.run((self) => watchDeath(self, how, options)));
    }
  });
}

test('the links and monitors of an Erlang process fire when a thread dies', async (t) => {
  if (!hasErlang(t)) return;
  const epmdPort = await freePort();
  const node = await LocalNode.start({ name: 'a@127.0.0.1', cookie, threads: 2, epmd: { port: epmdPort } });
  t.after(() => node.stop());
  const run = `
    process_flag(trap_exit, true), register(watcher, self()), pong = net_adm:ping('a@127.0.0.1'), io:format("ready~n"),
    Pid = receive {victim, P} -> P end, link(Pid), ByPid = monitor(process, Pid), ByName = monitor(process, {victim, 'a@127.0.0.1'}),
    Pid ! watched,
    receive {'DOWN', ByPid, _, Pid, R1} -> io:format("pid ~w~n", [R1]) end,
    receive {'DOWN', ByName, _, {victim, _}, R2} -> io:format("name ~w~n", [R2]) end,
    receive {'EXIT', Pid, R3} -> io:format("link ~w~n", [R3]) end, io:format("told~n").`;
  const erlang = startErlang(t, { name: 'e@127.0.0.1', cookie, epmdPort, run });
  await erlang.printed(/^ready$/m);
  await node.run(async (self) => {
    const placed = new URL('../../fixtures/placed.js', import.meta.url).href;
    const pid = await self.spawn(placed, 'echo', [self.pid], { thread: 2, name: 'victim' });
    self.send(tuple(atom('watcher'), atom('e@127.0.0.1')), tuple(atom('victim'), pid));
    await self.receive(TIMEOUT);
    node.killThread(2);
    await erlang.printed(/^told$/m);
    assert.match(erlang.output(), /^pid killed\nname killed\nlink killed$/m);
  });
});

test('a demonitor by name reaches the original thread after the name has moved to another thread', async (t) => {
  const epmd = { port: await freePort() };
  const a = await LocalNode.start({ name: 'a@127.0.0.1', cookie, epmd, threads: 0 });
  const b = await LocalNode.start({ name: OTHER, cookie, epmd, threads: 2 });
  t.after(() => Promise.all([a.stop(), b.stop()]));
  const placed = new URL('../../fixtures/placed.js', import.meta.url).href;
  for (const thread of [0, 1, 2]) {
    const name = `moving${thread}`;
    const spawnOn = (thread: number): Promise<Pid> =>
      b.run((own) => own.spawn(placed, 'waitFor', [], { thread, name }));
    const pid = await spawnOn(thread);
    const watchers = (): Promise<unknown> => b.run(async (own) => (await own.processInfo(pid))?.monitoredBy.length);
    await a.run(async (self) => {
      const ref = self.monitor(tuple(atom(name), atom(OTHER)));
      await until(async () => (await watchers()) === 1);
      await b.run((own) => own.unregister(name));
      await spawnOn((thread + 1) % 3);
      self.demonitor(ref);
      await until(async () => (await watchers()) === 0);
    });
  }
});
