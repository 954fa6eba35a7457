/** Tests the EPMD client, the built-in EPMD server and the node directories. */
import assert from 'node:assert/strict';
import { once } from 'node:events';
import { connect, createServer, type AddressInfo, type Socket } from 'node:net';
import { after, test } from 'node:test';
import { listenForRequests } from '../../../runtime/dist/epmd-listener.ts';
import { realEnv } from '../../../runtime/env.ts';
import { hasCode } from '../../../runtime/errors.ts';
import { createResolveDirectory, type Registration } from '../../../runtime/dist/node-directory.ts';
import { askNames, askPort, askRegister } from '../../../runtime/dist/epmd-client.ts';
import { EPMD_PORT, encodeEpmdRequest, ourRegistration } from '../../../runtime/dist/epmd-messages.ts';
import type { EpmdClientOptions, EpmdRegisterResult, EpmdRegistered } from '../../../runtime/dist/epmd-client.ts';
import { createEpmdDirectory, epmdPortOf } from '../../../runtime/dist/epmd-directory.ts';
import { startEpmdServer } from '../../../runtime/dist/epmd-server.ts';
import { distChannel } from '../../../runtime/channels.ts';
import { nameAtom } from '../../../runtime/term/atom.ts';
import { tcpTransport, userOfSocket } from '../../../runtime/transport/tcp.ts';
import { MemoryNetwork } from '../../kit/memory-network.ts';
import { NO_EVENTS, type Connection, type Transport } from '../../../runtime/transport/transport.ts';
import { VirtualEnv } from './virtual-env.ts';
import { until } from '../../kit/wait.ts';
import { freePort } from '../../kit/ports.ts';
import { badarg } from '../../kit/errors.ts';

const linux = { skip: process.platform === 'linux' ? false : 'only Linux reports the owner of a socket' };
const cleanUps: (() => unknown)[] = [];
after(async () => {
  for (const cleanUp of cleanUps) await cleanUp();
});

async function tcpServer(): Promise<{ ask: EpmdClientOptions; close: () => Promise<void> }> {
  const server = await startEpmdServer(tcpTransport, realEnv, { host: '127.0.0.1', port: 0 });
  cleanUps.push(() => server.close());
  const ask: EpmdClientOptions = {
    transport: tcpTransport,
    env: realEnv,
    address: { host: '127.0.0.1', port: server.port },
  };
  return { ask, close: () => server.close() };
}

function registered(result: EpmdRegisterResult): EpmdRegistered {
  assert.equal(result.kind, 'registered');
  cleanUps.push(() => (result as EpmdRegistered).close());
  return result as EpmdRegistered;
}

test('the EPMD client registers, looks up and lists names at the built-in server', async () => {
  const { ask } = await tcpServer();
  const first = registered(await askRegister(ask, 'n1', 1001, true));
  assert.ok(first.creation > 3);
  registered(await askRegister(ask, 'n2', 1002, false));
  assert.equal((await askPort(ask, 'n1'))?.port, 1001);
  assert.equal((await askPort(ask, 'n1'))?.hidden, true);
  assert.equal(await askPort(ask, 'n3'), null);
  assert.deepEqual(await askNames(ask), [
    { name: 'n1', port: 1001 },
    { name: 'n2', port: 1002 },
  ]);
});

test('a name is taken while its socket is open, and gets a new creation when it is registered again', async () => {
  const { ask } = await tcpServer();
  const first = registered(await askRegister(ask, 'n1', 1001, true));
  assert.deepEqual(await askRegister(ask, 'n1', 1002, true), { kind: 'taken' });
  first.close();
  let again: EpmdRegisterResult = { kind: 'taken' };
  while (again.kind === 'taken') again = await askRegister(ask, 'n1', 1002, true);
  assert.notEqual(registered(again).creation, first.creation);
});

test('a request fails with epmd_unreachable if no server is listening', async () => {
  const address = { host: '127.0.0.1', port: await freePort() };
  const ask = { transport: tcpTransport, env: realEnv, address };
  await assert.rejects(askNames(ask), (error) => hasCode(error, 'epmd_unreachable'));
  assert.deepEqual(await askRegister(ask, 'n', 1, true), { kind: 'unreachable', reason: 'refused' });
});

test('the server accepts a request that arrives byte by byte, and drops invalid, oversized and stalled requests', async () => {
  const env = new VirtualEnv();
  const network = new MemoryNetwork({ env, chunkBytesMax: 1 });
  const transport = network.transport();
  const server = await startEpmdServer(transport, env, { host: 'h', port: 4369 });
  const ask: EpmdClientOptions = { transport, env, address: { host: 'h', port: 4369 } };
  const held = askRegister(ask, 'slow', 7, true);
  await env.advance(100);
  assert.equal((await held).kind, 'registered');
  const closes: string[] = [];
  const poke = (label: string, bytes: Uint8Array): void => {
    const connection = transport.dial(ask.address, {
      onOpen: () => connection.write(bytes),
      onBytes: () => undefined,
      onDrain: () => undefined,
      onClose: () => closes.push(label),
    });
  };
  poke('unknown request', new Uint8Array([0, 1, 99]));
  poke('too long', new Uint8Array([255, 255, 120]));
  poke('silent', new Uint8Array([0]));
  await env.advance(100);
  assert.deepEqual(closes.sort(), ['too long', 'unknown request']);
  await env.advance(6_000);
  assert.ok(closes.includes('silent'));
  assert.deepEqual(server.names, [{ name: 'slow', port: 7 }]);
});

test('names that are too long or could forge lines of the name list are rejected as the real epmd rejects them', async () => {
  const { ask } = await tcpServer();
  for (const bad of ['n\nname evil at port 1', 'two words', 'a@b', 'nul\0', 'x'.repeat(256)]) {
    assert.deepEqual(await askRegister(ask, bad, 1001, true), { kind: 'taken' }, bad);
  }
  // Erlang allows names that are not ASCII. Their UTF-8 bytes pass through unchanged.
  const polish = Buffer.from('wałek').toString('latin1');
  for (const good of [polish, 'x'.repeat(255)]) registered(await askRegister(ask, good, 1001, true));
  assert.deepEqual(
    (await askNames(ask)).map(({ name }) => name),
    [polish, 'x'.repeat(255)],
  );
});

test('a user who floods EPMD with names and idle connections cannot evict or lock out another user', async () => {
  const env = new VirtualEnv();
  const memory = new MemoryNetwork({ env }).transport();
  let user = 1000;
  const transport: Transport = {
    ...memory,
    listen: (at, accept) =>
      memory.listen(at, (connection) => {
        const from = user;
        return accept(Object.assign(connection, { user: () => Promise.resolve(from) }));
      }),
  };
  const server = await startEpmdServer(transport, env, { host: 'h', port: 4369 });
  const address = { host: 'h', port: 4369 };
  const idle = (bytes: Uint8Array): Connection => {
    const onOpen = (): void => void connection.write(bytes);
    const connection = transport.dial(address, { ...NO_EVENTS, onOpen });
    return connection;
  };
  const first = askRegister({ transport, env, address }, 'first', 7, true);
  await env.advance(100);
  assert.equal((await first).kind, 'registered');
  user = 1001;
  for (let i = 0; i < 1_100; i++) {
    idle(encodeEpmdRequest({ kind: 'register', registration: ourRegistration(`idle${i}`, 1, true) }));
    if (i % 100 === 0) await env.advance(100);
  }
  await env.advance(100);
  for (let i = 0; i < 300; i++) idle(new Uint8Array([0]));
  await env.advance(100);
  const own = server.names.length;
  assert.ok(own > 400 && own < 600, `the number of names is outside the expected range: ${own}`);
  user = 1000;
  const late = askRegister({ transport, env, address }, 'late', 7, true);
  await env.advance(100);
  assert.equal((await late).kind, 'registered');
  for (const name of ['first', 'late']) assert.ok(server.names.some((held) => held.name === name));
});

test('a local TCP connection reports the user id of its peer', linux, async () => {
  const users: Promise<number | null>[] = [];
  const accept = (connection: Connection): typeof NO_EVENTS => {
    users.push(connection.user?.() ?? Promise.resolve(null));
    return NO_EVENTS;
  };
  const { port, close } = await tcpTransport.listen({ host: '127.0.0.1', port: 0 }, accept);
  cleanUps.push(close);
  const dialled = [1, 2, 3].map(() => tcpTransport.dial({ host: '127.0.0.1', port }, NO_EVENTS));
  await until(() => users.length === 3, 'connections');
  assert.deepEqual(
    await Promise.all(users),
    [1, 2, 3].map(() => process.getuid?.()),
  );
  for (const connection of dialled) connection.destroy();
});

test('a connection that its peer has closed is not attributed to root', linux, async () => {
  const server = createServer({ allowHalfOpen: true }).listen(0, '127.0.0.1');
  await once(server, 'listening');
  const dialled = connect((server.address() as AddressInfo).port, '127.0.0.1');
  const [socket] = (await once(server, 'connection')) as [Socket];
  try {
    assert.equal(await userOfSocket(socket), process.getuid?.());
    dialled.destroy();
    await once(socket.resume(), 'end');
    assert.equal(await userOfSocket(socket), null);
  } finally {
    for (const end of [dialled, socket]) end.destroy();
    server.close();
  }
});

test('the user id of a peer is also found on ::1', linux, async (t) => {
  const server = createServer().listen(0, '::1');
  const listens = await once(server, 'listening').then(Boolean, () => false);
  if (!listens && process.env['CI'] !== 'true') return t.skip('no IPv6 here (with CI=true this is a failure)');
  assert.ok(listens, 'this machine has no IPv6');
  const dialled = connect((server.address() as AddressInfo).port, '::1');
  const [socket] = (await once(server, 'connection')) as [Socket];
  t.after(() => [dialled.destroy(), socket.destroy(), server.close()]);
  assert.equal(await userOfSocket(socket), process.getuid?.());
});

test('a directory serves EPMD itself when none runs, and a second one uses it', async () => {
  const port = await freePort();
  const options = { transport: tcpTransport, env: realEnv, port };
  const first = createEpmdDirectory(options);
  const second = createEpmdDirectory(options);
  cleanUps.push(
    () => first.close(),
    () => second.close(),
  );
  const one = await first.register('n1@127.0.0.1', 1001, true);
  const two = await second.register('n2@127.0.0.1', 1002, true);
  assert.deepEqual([first.serving, second.serving], [true, false]);
  assert.deepEqual(await first.lookup(nameAtom('n2@127.0.0.1')), { host: '127.0.0.1', port: 1002 });
  assert.equal(await first.lookup(nameAtom('n3@127.0.0.1')), 'unknown_node');
  assert.deepEqual(await second.names('127.0.0.1'), [
    { name: 'n1', port: 1001 },
    { name: 'n2', port: 1002 },
  ]);
  one.close();
  two.close();
});

test('a directory with serve disabled fails with epmd_unreachable if no EPMD runs', async () => {
  const port = await freePort();
  const directory = createEpmdDirectory({ transport: tcpTransport, env: realEnv, port, serve: false });
  await assert.rejects(directory.register('n1@127.0.0.1', 1, true), (error) => hasCode(error, 'epmd_unreachable'));
});

test('registering a taken name is retried for five seconds and then fails with name_taken', async () => {
  const env = new VirtualEnv();
  const network = new MemoryNetwork({ env });
  const options = { transport: network.transport(), env };
  const first = createEpmdDirectory(options);
  const registering = first.register('n1@127.0.0.1', 1, true);
  await env.advance(100);
  const held = await registering;
  const outcomes: string[] = [];
  const again = (label: string): void => {
    const directory = createEpmdDirectory(options);
    directory.register('n1@127.0.0.1', 2, true).then(
      () => outcomes.push(`${label} registered`),
      (error: { code: string }) => outcomes.push(`${label} ${error.code}`),
    );
  };
  again('early');
  await env.advance(4_500);
  assert.deepEqual(outcomes, []);
  await env.advance(1_000);
  assert.deepEqual(outcomes, ['early name_taken']);
  again('late');
  await env.advance(1_000);
  held.close();
  await env.advance(1_000);
  assert.deepEqual(outcomes, ['early name_taken', 'late registered']);
});

test('a restarted node waits until its killed predecessor has released the EPMD port', async () => {
  const env = new VirtualEnv();
  const transport = new MemoryNetwork({ env }).transport();
  const former = await transport.listen({ host: '127.0.0.1', port: EPMD_PORT }, (connection) => {
    connection.destroy();
    return NO_EVENTS;
  });
  const directory = createEpmdDirectory({ transport, env });
  let registration: Registration | undefined;
  void directory.register('n1@127.0.0.1', 1, true).then((given) => (registration = given));
  await env.advance(3_000);
  assert.equal(registration, undefined);
  await former.close();
  await env.advance(1_000);
  assert.ok(registration !== undefined && directory.serving);
});

test('when the node that serves EPMD stops, another takes over and all names are registered again', async () => {
  const env = new VirtualEnv();
  const network = new MemoryNetwork({ env });
  const options = { transport: network.transport(), env };
  const directories = [1, 2, 3].map(() => createEpmdDirectory(options));
  const creations: number[] = [];
  for (const [i, directory] of directories.entries()) {
    const registering = directory.register(`n${i}@127.0.0.1`, i, true);
    await env.advance(50);
    creations.push((await registering).creation);
  }
  assert.deepEqual(
    directories.map((directory) => directory.serving),
    [true, false, false],
  );
  await directories[0]?.close();
  await env.advance(3_000);
  assert.equal(directories.filter((directory) => directory.serving).length, 1);
  const asking = directories[1]?.names('127.0.0.1');
  await env.advance(50);
  assert.deepEqual((await asking)?.map(({ name }) => name).sort(), ['n0', 'n1', 'n2']);
  assert.equal(new Set(creations).size, 3);
});

test('a node reports epmd_name_taken if another node took its name after EPMD restarted', async (t) => {
  const { ask, close } = await tcpServer();
  const onReport = t.mock.fn((_report: unknown) => undefined);
  distChannel.subscribe(onReport);
  t.after(() => distChannel.unsubscribe(onReport));
  // The virtual clock stays paused until the other node has taken the name.
  const env = new VirtualEnv();
  const directory = createEpmdDirectory({ ...ask, env, port: ask.address.port, serve: false });
  const registration = await directory.register('n1@127.0.0.1', 1, true);
  t.after(() => registration.close());
  await close();
  const next = await startEpmdServer(tcpTransport, realEnv, ask.address);
  t.after(() => next.close());
  registered(await askRegister(ask, 'n1', 2, true));
  await until(async () => (await env.advance(50), onReport.mock.callCount() > 0));
  assert.match(JSON.stringify(onReport.mock.calls[0]?.arguments), /"code":"epmd_name_taken".*"node":"n1@127/);
});

test('another node takes over EPMD over real TCP when the serving node stops', async () => {
  const port = await freePort();
  const options = { transport: tcpTransport, env: realEnv, port };
  const first = createEpmdDirectory(options);
  const second = createEpmdDirectory(options);
  cleanUps.push(
    () => first.close(),
    () => second.close(),
  );
  const one = await first.register('n1@127.0.0.1', 1001, true);
  const two = await second.register('n2@127.0.0.1', 1002, true);
  one.close();
  await first.close();
  await until(() => second.serving, 'the second to serve');
  let names: readonly unknown[] = [];
  await until(async () => (names = await second.names('127.0.0.1')).length > 0, 'a name');
  assert.deepEqual(names, [{ name: 'n2', port: 1002 }]);
  two.close();
});

test('ERL_EPMD_PORT sets the port, and the default is 4369', () => {
  assert.equal(epmdPortOf({}), 4369);
  assert.equal(epmdPortOf({ ERL_EPMD_PORT: '5000' }), 5000);
  assert.equal(epmdPortOf({ ERL_EPMD_PORT: '' }), 4369);
  for (const wrong of ['x', '0', '65536'])
    assert.throws(() => epmdPortOf({ ERL_EPMD_PORT: wrong }), badarg({ variable: 'ERL_EPMD_PORT', received: wrong }));
});

test('a custom resolve function gets the full node name, and its errors mean unknown_node', async () => {
  const directory = createResolveDirectory((name) => {
    if (name === 'bad@h') throw new Error('no');
    return name === 'n1@h' ? { host: 'h', port: 5 } : null;
  });
  assert.deepEqual(await directory.lookup(nameAtom('n1@h')), { host: 'h', port: 5 });
  assert.equal(await directory.lookup(nameAtom('n2@h')), 'unknown_node');
  assert.equal(await directory.lookup(nameAtom('bad@h')), 'unknown_node');
  assert.equal((await directory.register('n1@h', 5, true)).creation, 0);
});

test('the server drops a client that does not read a long reply', async (t) => {
  const env = new VirtualEnv();
  let asked: Connection | undefined;
  const listener = await listenForRequests(tcpTransport, env, { host: '127.0.0.1', port: 0 }, (_, connection) => {
    asked = connection;
    return { bytes: new Uint8Array(50_000_000) };
  });
  const socket = connect(listener.port, '127.0.0.1')
    .pause()
    .on('error', () => undefined);
  t.after(() => (socket.destroy(), listener.close()));
  socket.write(encodeEpmdRequest({ kind: 'names' }));
  await until(() => (asked?.bufferedBytes ?? 0) > 0);
  await env.advance(6000);
  await until(() => asked?.bufferedBytes === 0);
});
