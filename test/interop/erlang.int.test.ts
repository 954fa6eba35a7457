/** Tests a quorate node and a real Erlang node in one cluster. Both sides ping, send, monitor and link. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { atom, Exit, isDown, isExit, isTagged, LocalNode, Pid, tuple, type Self } from '../../runtime/index.ts';
import { freePort } from '../kit/ports.ts';
import { hasErlang, startErlang } from '../kit/programs.ts';
import { SYSTEM_THREADS } from '../kit/soak.ts';

const cookie = 'interop-test';
const TIMEOUT = { timeoutMs: 60_000 };
const ERLANG = 'e@127.0.0.1';

/** An Erlang process that serves `{Pid, Request}`, and forwards any other message to the test as `{saw, Message}`. */
const ERLANG_SERVICE = `
  Loop = fun Loop() ->
    receive
      {From, spawn_waiter} -> From ! {spawned, spawn(fun() -> receive {exit, Reason} -> exit(Reason) end end)}, Loop();
      {From, {link, Pid}} -> process_flag(trap_exit, true), link(Pid), From ! linked, Loop();
      {From, {monitor, Target}} -> monitor(process, Target), From ! monitoring, Loop();
      {From, {ping, Node}} -> From ! {ping, net_adm:ping(Node)}, Loop();
      {From, {echo, Term}} -> From ! {echo, Term}, Loop();
      {forward_to, To} -> put(to, To), Loop();
      Other -> get(to) ! {saw, Other}, Loop()
    end
  end,
  register(service, spawn(Loop)),
  io:format("ready~n").`;

for (const threads of SYSTEM_THREADS) {
  test(`an Erlang node and a quorate node ping each other, and monitor and link each other's processes (threads: ${threads})`, async (t) => {
    if (!hasErlang(t)) return;
    const epmdPort = await freePort();
    const node = await LocalNode.start({ name: 'ts@127.0.0.1', cookie, threads, epmd: { port: epmdPort } });
    t.after(() => node.stop());
    const erlang = startErlang(t, { name: ERLANG, cookie, epmdPort, run: ERLANG_SERVICE });
    await erlang.printed(/ready/);
    const service = tuple(atom('service'), atom(ERLANG));

    await node.run(async (self) => {
      const ask = async (request: unknown): Promise<unknown> => {
        self.send(service, tuple(self.pid, request));
        return self.receive(TIMEOUT);
      };
      self.send(service, tuple(atom('forward_to'), self.pid));

      assert.deepEqual(await ask(tuple(atom('ping'), node.nodeAtom)), tuple(atom('ping'), atom('pong')));

      const ours = self.spawn(async (other) => other.exit(await other.receive()), { name: 'ours' });
      const qualifiedName = tuple(atom('ours'), node.nodeAtom);
      assert.equal(await ask(tuple(atom('monitor'), ours)), atom('monitoring'));
      assert.equal(await ask(tuple(atom('monitor'), qualifiedName)), atom('monitoring'));
      assert.equal(await ask(tuple(atom('link'), ours)), atom('linked'));
      self.send('ours', tuple(atom('why'), 1));
      await assertErlangSawExit(self, ours, qualifiedName);

      assert.equal(await ask(tuple(atom('monitor'), tuple(atom('nobody'), node.nodeAtom))), atom('monitoring'));
      const noproc = (await self.receive(TIMEOUT)) as readonly (readonly unknown[])[];
      assert.equal(noproc[1]?.[4], Exit.noproc);

      await assertSeesErlangExit(self, service);
      const mixed = { text: 'grüß', n: [1, -1, 2n ** 80n, 1.5], nested: tuple(atom('a'), new Map([[1, 'x']])) };
      assert.deepEqual(await ask(tuple(atom('echo'), mixed)), tuple(atom('echo'), mixed));

      const lost = self.monitor(service);
      self.monitorNode(ERLANG, true);
      erlang.kill('SIGKILL');
      assert.equal((await self.receive(isDown(lost), TIMEOUT)).reason, Exit.noconnection);
      assert.deepEqual(await self.receive(TIMEOUT), tuple(atom('nodedown'), atom(ERLANG)));
    });
  });
}

/** Asserts that the Erlang process received two DOWN messages and one EXIT message when `ours` exited. */
async function assertErlangSawExit(self: Self, ours: Pid, qualifiedName: unknown): Promise<void> {
  const reason = tuple(atom('why'), 1);
  const seen: unknown[][] = [];
  for (let i = 0; i < 3; i++) {
    const message = (await self.receive((m) => isTagged(m, atom('saw'), 2), TIMEOUT)) as readonly unknown[];
    seen.push([...(message[1] as unknown[])]);
  }
  const downs = seen.filter(([tag]) => tag === atom('DOWN'));
  assert.equal(downs.length, 2);
  for (const down of downs) assert.deepEqual(down[4], reason);
  assert.ok(downs.some((down) => ours.equals(down[3])));
  assert.ok(downs.some((down) => !(down[3] instanceof Pid) && assert.deepEqual(down[3], qualifiedName) === undefined));
  const exit = seen.find(([tag]) => tag === atom('EXIT'));
  assert.ok(ours.equals(exit?.[1]));
  assert.deepEqual(exit?.[2], reason);
}

async function assertSeesErlangExit(self: Self, service: ReturnType<typeof tuple>): Promise<void> {
  self.send(service as never, tuple(self.pid, atom('spawn_waiter')));
  const theirs = ((await self.receive(TIMEOUT)) as readonly unknown[])[1] as Pid;
  self.trapExit(true);
  self.link(theirs);
  const ref = self.monitor(theirs);
  self.send(theirs, tuple(atom('exit'), ['bye', 2]));
  assert.deepEqual((await self.receive(isDown(ref), TIMEOUT)).reason, ['bye', 2]);
  assert.deepEqual((await self.receive(isExit(theirs), TIMEOUT)).reason, ['bye', 2]);
  const again = self.monitor(theirs);
  assert.equal((await self.receive(isDown(again), TIMEOUT)).reason, Exit.noproc);
}

test('an Erlang node with a different cookie is rejected in both directions', async (t) => {
  if (!hasErlang(t)) return;
  const epmdPort = await freePort();
  const node = await LocalNode.start({ name: 'ts@127.0.0.1', cookie, threads: 0, epmd: { port: epmdPort } });
  t.after(() => node.stop());
  const run = `io:format("answer: ~p~n", [net_adm:ping('ts@127.0.0.1')]).`;
  const erlang = startErlang(t, { name: ERLANG, cookie: 'wrong', epmdPort, run });
  await erlang.printed(/answer: pang/);
  assert.equal(await node.connect(ERLANG), false);
});
