/**
 * Tests the loss of the system thread, which owns the connections. The node must register and connect again, and its
 * other processes must see nothing worse than `noconnection`.
 */
import assert from 'node:assert/strict';
import { createServer, type AddressInfo } from 'node:net';
import { test, type TestContext } from 'node:test';
import { atom, Exit, isDown, isExit, isTuple, LocalNode, Pid, tuple, type Self } from '../../../runtime/index.ts';
import { freePort } from '../../kit/ports.ts';
import { hasErlang, startErlang } from '../../kit/programs.ts';
import { until } from '../../kit/wait.ts';

const cookie = 'system-thread';
const TIMEOUT = { timeoutMs: 60_000 };

async function start(t: TestContext, name: string, port: number, threads: number): Promise<LocalNode> {
  const node = await LocalNode.start({ name, cookie, threads, epmd: { port } });
  t.after(() => node.stop());
  return node;
}

/** Copies a pid, as if it had been received from another node. */
const asRemote = ({ nodeAtom, id, serial, creation }: Pid): Pid => new Pid(nodeAtom, id, serial, creation);

/** Records the node's connection events from now on. */
function eventsOf(node: LocalNode): string[] {
  const events: string[] = [];
  node.on('nodeup', () => events.push('up'));
  node.on('nodedown', () => events.push('down'));
  node.on('unreachable', (_name, reason) => events.push(reason));
  return events;
}

for (const served of ['by another node', 'by the thread that dies']) {
  test(`a node registers and reconnects after its system thread dies, with EPMD served ${served}`, async (t) => {
    const port = await freePort();
    const names = ['quiet@127.0.0.1', 'loud@127.0.0.1'];
    if (served === 'by the thread that dies') names.reverse();
    const nodes = [];
    for (const name of names) nodes.push(await start(t, name, port, name.startsWith('loud') ? 2 : 0));
    const [quiet, loud] = (served === 'by another node' ? nodes : nodes.reverse()) as [LocalNode, LocalNode];
    const echo = loud.spawn(
      async (self) => {
        for (;;) {
          const [from, what] = (await self.receive(isTuple)) as unknown as [Pid, unknown];
          self.send(from, what);
        }
      },
      { name: 'echo' },
    );
    const isUp = new Promise((resolve) => loud.on('nodeup', resolve));
    await quiet.run(async (self) => {
      self.send(tuple(atom('echo'), loud.nodeAtom), tuple(self.pid, 'before'));
      assert.equal(await self.receive(TIMEOUT), 'before');
      // The message can arrive before the nodeup event, and the node redials only peers for which it emitted that
      // event.
      await isUp;
      const ref = self.monitor(echo);
      const events = [quiet, loud].map(eventsOf);
      loud.killThread(1);
      assert.equal((await self.receive(isDown(ref), TIMEOUT)).reason, Exit.noconnection);
      // The node redials only once, possibly before the other node has registered with the new EPMD.
      if (served === 'by the thread that dies') await until(() => loud.connect(quiet.nodeAtom));
      const isBack = (): boolean => events.every((own) => /down.*up/.test(own.join()));
      await until(isBack, 'both nodes to reconnect', TIMEOUT.timeoutMs).catch(() =>
        assert.fail(JSON.stringify(events)),
      );
      self.send(echo, tuple(self.pid, 'after, by the same pid'));
      assert.equal(await self.receive(TIMEOUT), 'after, by the same pid');
      assert.equal(await quiet.disconnect(loud.nodeAtom), true);
      assert.equal(await quiet.connect(loud.nodeAtom), true, 'the node is registered with EPMD again');
    });
  });
}

test('an Erlang node can reconnect to a node whose system thread died', async (t) => {
  if (!hasErlang(t)) return;
  const port = await freePort();
  const epmdNode = await start(t, 'keeper@127.0.0.1', port, 0);
  const loud = await start(t, 'loud@127.0.0.1', port, 1);
  const run = `
    Ping = fun Ping(0) -> pang; Ping(N) -> case net_adm:ping('loud@127.0.0.1') of pong -> pong; pang -> timer:sleep(100), Ping(N - 1) end end,
    pong = Ping(50), monitor_node('loud@127.0.0.1', true), io:format("up~n"),
    receive {nodedown, _} -> io:format("down~n") end, pong = Ping(100), io:format("up again~n").`;
  const erlang = startErlang(t, { name: 'e@127.0.0.1', cookie, epmdPort: port, run });
  await erlang.printed(/^up$/m);
  loud.killThread(1);
  await erlang.printed(/^up again$/m);
  assert.match(erlang.output(), /^down$/m);
  assert.ok(epmdNode.nodeAtom);
});

test('a link created before its thread learns of a lost connection does not leak onto the next connection', async (t) => {
  const port = await freePort();
  const [busy, other] = [await start(t, 'busy@127.0.0.1', port, 1), await start(t, 'other@127.0.0.1', port, 0)];
  const remote = asRemote(
    other.spawn(async (own) => {
      for (;;) own.send((await own.receive()) as Pid, tuple(own.processInfo().links.length));
    }),
  );
  await busy.run(async (self) => {
    self.trapExit(true);
    assert.equal(await busy.connect(other.nodeAtom), true);
    // The link signal follows this request to the system thread, long before this thread reads the reply.
    const ended = busy.disconnect(other.nodeAtom);
    self.link(remote);
    assert.equal((await self.receive(isExit(remote), TIMEOUT)).reason, Exit.noconnection);
    await ended;
    for (const links of [0, 1]) {
      self.send(remote, self.pid);
      assert.deepEqual(await self.receive(isTuple, TIMEOUT), tuple(links));
      self.link(remote);
    }
  });
});

test('a thread that starts later knows the connected nodes, and loses them when the system thread dies', async (t) => {
  const port = await freePort();
  const [other, node] = [await start(t, 'other@127.0.0.1', port, 0), await start(t, 'late@127.0.0.1', port, 1)];
  const remote = asRemote(other.spawn((self) => self.receive()));
  assert.equal(await node.connect(other.nodeAtom), true);
  await node.run(async (self) => {
    const placed = new URL('../../fixtures/placed.js', import.meta.url).href;
    await self.spawn(placed, 'monitorRemote', [remote, self.pid], { isolated: true });
    assert.equal(await self.receive(TIMEOUT), atom('seen'));
    node.killThread(1);
    assert.equal(await self.receive(TIMEOUT), Exit.noconnection);
  });
});

test('a monitor that waits for a pending connection fires when the system thread dies', async (t) => {
  const silent = createServer((socket) => socket.on('error', () => undefined).resume());
  await new Promise<void>((resolve) => silent.listen(0, '127.0.0.1', resolve));
  t.after(() => silent.close());
  const address = { host: '127.0.0.1', port: (silent.address() as AddressInfo).port };
  const node = await LocalNode.start({ name: 'dials@127.0.0.1', cookie, resolve: () => address, logger: false });
  t.after(() => node.stop());
  await node.run(async (self) => {
    const ref = self.monitor(tuple(atom('anybody'), atom('silent@127.0.0.1')));
    await new Promise((resolve) => silent.once('connection', resolve));
    node.killThread(1);
    assert.equal((await self.receive(isDown(ref), TIMEOUT)).reason, Exit.noconnection);
  });
});

test('processes that exit because a connection closed do not trigger a reconnect', async (t) => {
  const port = await freePort();
  const [other, node] = [await start(t, 'other@127.0.0.1', port, 0), await start(t, 'linked@127.0.0.1', port, 0)];
  const remote = [1, 2].map(() => asRemote(other.spawn((self) => self.receive(() => false), { trapExit: true })));
  const linkToAll = async (self: Self): Promise<void> => {
    for (const pid of remote) self.link(pid);
    await self.receive();
  };
  await node.run(async (self) => {
    const [, ref] = self.spawnMonitor((own) => (own.spawnLink(linkToAll), linkToAll(own)));
    assert.equal(await node.connect(other.nodeAtom), true);
    await node.disconnect(other.nodeAtom);
    assert.equal((await self.receive(isDown(ref), TIMEOUT)).reason, Exit.noconnection);
    assert.deepEqual([await node.connecting(), node.nodes()], [[], []]);
  });
});
