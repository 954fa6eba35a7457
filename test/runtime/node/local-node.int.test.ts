/** Tests starting real nodes, and links, monitors and spawns between them. */
import assert from 'node:assert/strict';
import { once } from 'node:events';
import { createServer } from 'node:net';
import { test, type TestContext } from 'node:test';
import { setTimeout as delay } from 'node:timers/promises';
import { hasCode } from '../../../runtime/errors.ts';
import type { Pid } from '../../../runtime/index.ts';
import { atom, Exit, isDown, isExit, isTagged, LocalNode, spawn, tuple, type Self } from '../../../runtime/index.ts';
import { freePort } from '../../kit/ports.ts';
import { startNodeProgram } from '../../kit/programs.ts';
import { until } from '../../kit/wait.ts';
import { badarg, errorWith } from '../../kit/errors.ts';

const cookie = 'nodes-test';
const TIMEOUT = { timeoutMs: 60_000 };
const OTHER = 'b@127.0.0.1';
const service = tuple(atom('service'), atom(OTHER));

async function startNode(t: TestContext, epmdPort: number, threads: number, name = 'a@127.0.0.1'): Promise<LocalNode> {
  const node = await LocalNode.start({ name, cookie, threads, epmd: { port: epmdPort } });
  t.after(() => node.stop());
  return node;
}

async function spawnRemote(self: Self): Promise<Pid> {
  self.send(service, tuple(self.pid, 'spawn'));
  const answer = await self.receive((message) => isTagged(message, atom('spawned'), 2), TIMEOUT);
  return (answer as readonly unknown[])[1] as Pid;
}

for (const threads of [0, 1]) {
  const where = threads === 0 ? 'on one thread' : 'with a system thread';

  test(`SIGKILL of a node fires every link and monitor to it with noconnection, ${where}`, async (t) => {
    const epmdPort = await freePort();
    const node = await startNode(t, epmdPort, threads);
    const other = await startNodeProgram(t, { name: OTHER, cookie, epmdPort, threads });
    await node.run(async (self) => {
      self.trapExit(true);
      const remote = await spawnRemote(self);
      self.link(remote);
      const byPid = self.monitor(remote);
      const byName = self.monitor(service);
      self.monitorNode(OTHER, true);
      self.send(service, tuple(self.pid, 'sync'));
      await self.receive((message) => isTagged(message, atom('echo'), 2), TIMEOUT);
      assert.deepEqual(node.nodes(), [OTHER]);
      other.kill('SIGKILL');

      const down = await self.receive(isDown(byPid), TIMEOUT);
      assert.equal(down.reason, Exit.noconnection);
      assert.ok(remote.equals(down.object));
      const named = await self.receive(isDown(byName), TIMEOUT);
      assert.equal(named.reason, Exit.noconnection);
      assert.deepEqual(named.object, service);
      assert.equal((await self.receive(isExit(remote), TIMEOUT)).reason, Exit.noconnection);
      assert.deepEqual(await self.receive(TIMEOUT), tuple(atom('nodedown'), atom(OTHER)));
      assert.deepEqual(node.nodes(), []);
    });
  });

  test(`links, monitors and exits cross nodes with their reasons, ${where}`, async (t) => {
    const epmdPort = await freePort();
    const node = await startNode(t, epmdPort, threads);
    await startNodeProgram(t, { name: OTHER, cookie, epmdPort, threads });
    await node.run(async (self) => {
      self.trapExit(true);
      const [ends, killed, kept] = [await spawnRemote(self), await spawnRemote(self), await spawnRemote(self)];
      for (const pid of [ends, killed, kept]) self.link(pid);
      const ref = self.monitor(ends);
      self.unlink(kept);
      const reason = tuple(atom('why'), { because: ['x', 2n ** 70n] });
      self.send(ends, reason);
      const down = await self.receive(isDown(ref), TIMEOUT);
      assert.deepEqual(down.reason, reason);
      assert.equal(down.ref, ref, 'the reference keeps its identity, so it can be a Map key');
      assert.deepEqual((await self.receive(isExit(ends), TIMEOUT)).reason, reason);
      self.exit(killed, Exit.kill);
      assert.equal((await self.receive(isExit(killed), TIMEOUT)).reason, Exit.killed);
      const keptRef = self.monitor(kept);
      self.send(kept, atom('done'));
      assert.equal((await self.receive(isDown(keptRef), TIMEOUT)).reason, atom('done'));
      const again = self.monitor(kept);
      assert.equal((await self.receive(isDown(again), TIMEOUT)).reason, Exit.noproc);
      assert.equal(await self.receive({ timeoutMs: 0, otherwise: 'nothing else' }), 'nothing else');
    });
  });
}

test('another node can spawn only the functions that the application registered', async (t) => {
  const epmdPort = await freePort();
  const node = await startNode(t, epmdPort, 1);
  await startNodeProgram(t, { name: OTHER, cookie, epmdPort, threads: 1 });
  await node.run(async (self) => {
    const pid = await self.spawn('fixture', 'waitAndExit', [], { node: OTHER });
    assert.equal(pid.nodeAtom, atom(OTHER));
    const ref = self.monitor(pid);
    self.send(pid, atom('seen'));
    assert.equal((await self.receive(isDown(ref), TIMEOUT)).reason, atom('seen'));
    for (const [module, fn] of [
      ['fixture', 'constructor'],
      ['node:fs', 'rmSync'],
    ] as const) {
      await assert.rejects(self.spawn(module, fn, [], { node: OTHER }), (error) => hasCode(error, 'notsup'));
    }
    await assert.rejects(self.spawn('fixture', 'waitAndExit', [], { node: 'nobody@127.0.0.1' }), (error) =>
      hasCode(error, 'noconnection'),
    );
  });
});

test('net_kernel and rex are restarted after another node kills them', async (t) => {
  const epmdPort = await freePort();
  const [asker, asked] = [await startNode(t, epmdPort, 0), await startNode(t, epmdPort, 1, OTHER)];
  assert.ok(await asker.connect(OTHER));
  const requests = { net_kernel: tuple(atom('is_auth'), atom('a@127.0.0.1')), rex: tuple(atom('call'), 1, 2, [], 3) };
  for (const [name, request] of Object.entries(requests)) {
    for (let i = 0; i < 3; i++) {
      await asker.run(async (self) => {
        const find = async (): Promise<Pid | undefined> =>
          (await asked.processes()).find(({ registeredName }) => registeredName === atom(name))?.pid;
        await until(async () => (await find()) !== undefined);
        self.send(tuple(atom(name), atom(OTHER)), tuple(atom('$gen_call'), tuple(self.pid, atom('tag')), request));
        await self.receive((message) => isTagged(message, atom('tag'), 2), TIMEOUT);
        const pid = (await find()) as Pid;
        const isEnd = isDown(self.monitor(pid));
        self.exit(pid, Exit.kill);
        assert.equal((await self.receive(isEnd, TIMEOUT)).reason, Exit.killed);
      });
    }
  }
});

test('monitoring an unknown node or a node with a different cookie yields noconnection', async (t) => {
  const epmdPort = await freePort();
  const node = await startNode(t, epmdPort, 1);
  const stranger = await LocalNode.start({
    name: 'c@127.0.0.1',
    cookie: 'other',
    threads: 0,
    epmd: { port: epmdPort },
  });
  t.after(() => stranger.stop());
  const reasons: string[] = [];
  node.on('unreachable', (_name, reason) => reasons.push(reason));
  await node.run(async (self) => {
    for (const name of ['nobody@127.0.0.1', 'c@127.0.0.1']) {
      const ref = self.monitor(tuple(atom('x'), atom(name)));
      assert.equal((await self.receive(isDown(ref), TIMEOUT)).reason, Exit.noconnection);
    }
  });
  assert.equal(await node.connect('c@127.0.0.1'), false);
  assert.ok(reasons.includes('bad_cookie'), reasons.join());
  assert.deepEqual(node.nodes(), []);
});

test('a node fails to start with name_taken or port_in_use if its name or port is in use', async (t) => {
  const epmdPort = await freePort();
  const node = await startNode(t, epmdPort, 0);
  await assert.rejects(
    LocalNode.start({ name: 'a@127.0.0.1', cookie, threads: 1, epmd: { port: epmdPort } }),
    (error) => hasCode(error, 'name_taken'),
  );
  const listen = { port: node.port };
  await assert.rejects(
    LocalNode.start({ name: 'd@127.0.0.1', cookie, threads: 1, listen, epmd: { port: epmdPort } }),
    (error) => hasCode(error, 'port_in_use'),
  );
});

test('a starting node waits until its predecessor has released the name and the port', async (t) => {
  const epmdPort = await freePort();
  await startNode(t, epmdPort, 0);
  const predecessor = await startNodeProgram(t, { name: OTHER, cookie, epmdPort });
  const port = await freePort();
  const holder = createServer().listen(port, '127.0.0.1');
  await once(holder, 'listening');
  const options = { name: OTHER, cookie, threads: 0, epmd: { port: epmdPort }, listen: { port } };
  const starting = LocalNode.start(options);
  const early = await Promise.race([starting, delay(1_000, 'waits')]);
  assert.equal(early, 'waits');
  holder.close();
  assert.equal(await Promise.race([starting, delay(500, 'waits')]), 'waits');
  predecessor.kill();
  const node = await starting;
  t.after(() => node.stop());
  assert.equal(node.port, port);
});

test('nodes() is already up to date when nodeup and nodedown are emitted', async (t) => {
  const epmdPort = await freePort();
  const [node, other] = [await startNode(t, epmdPort, 1), await startNode(t, epmdPort, 0, OTHER)];
  const seen: boolean[] = [];
  node.on('nodeup', () => seen.push(node.nodes().includes(OTHER)));
  node.on('nodedown', () => seen.push(!node.nodes().includes(OTHER)));
  for (let round = 0; round < 20; round++) {
    await other.connect(node.name);
    await until(() => seen.length > 2 * round);
    await other.disconnect(node.name);
    await until(() => seen.length > 2 * round + 1);
  }
  assert.deepEqual(new Set(seen), new Set([true]));
});

test('a node refuses to listen on the port of EPMD', async () => {
  const port = await freePort();
  const options = { name: OTHER, cookie: 'secret', threads: 0, epmd: { port }, listen: { port } };
  await assert.rejects(LocalNode.start(options), badarg({ condition: 'port_of_epmd' }));
});

test('when the first of two nodes in a thread has stopped, the error says how to use the other', async (t) => {
  const port = await freePort();
  const [first, second] = [await startNode(t, port, 0), await startNode(t, port, 0, OTHER)];
  await first.stop();
  assert.throws(() => spawn(() => undefined), errorWith('no_node', { condition: 'default_node_stopped' }));
  assert.equal((await second.run(() => spawn(() => undefined))).node, OTHER);
  await second.stop();
  assert.throws(() => spawn(() => undefined), errorWith('no_node', { condition: 'node_was_stopped' }));
});
