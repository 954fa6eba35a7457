/** Tests the built-in EPMD server on a machine that it shares with other users and applications. */
import assert from 'node:assert/strict';
import { once } from 'node:events';
import { connect, createServer, type AddressInfo, type Socket } from 'node:net';
import { test } from 'node:test';
import { distChannel, subscribe, type DistReport } from '../../../runtime/channels.ts';
import { askRegister } from '../../../runtime/dist/epmd-client.ts';
import { createEpmdDirectory } from '../../../runtime/dist/epmd-directory.ts';
import { EpmdProxy } from '../../../runtime/dist/epmd-proxy.ts';
import { encodeEpmdRequest, ourRegistration } from '../../../runtime/dist/epmd-messages.ts';
import { startEpmdServer } from '../../../runtime/dist/epmd-server.ts';
import { realEnv } from '../../../runtime/env.ts';
import { SocketConnection, tcpTransport, userOfSocket } from '../../../runtime/transport/tcp.ts';
import { MemoryNetwork } from '../../kit/memory-network.ts';
import { freePort } from '../../kit/ports.ts';
import { until } from '../../kit/wait.ts';
import { VirtualEnv } from './virtual-env.ts';
import { errorWith } from '../../kit/errors.ts';

const host = '127.0.0.1';

test('an EPMD proxy does not occupy the address of the EPMD server when its host is an alias of that address', async (t) => {
  const address = { host, port: await freePort() };
  const proxy = new EpmdProxy({ env: realEnv, transport: tcpTransport, address }, () => ['localhost']);
  t.after(() => proxy.close());
  await proxy.open();
  await (await tcpTransport.listen(address, () => assert.fail())).close();
});

test(
  'many concurrent lookups of socket owners cost little more than one lookup',
  { skip: process.platform !== 'linux' && 'only Linux reports the owner of a socket' },
  async (t) => {
    const server = createServer().listen(0, host);
    t.after(() => server.close());
    await once(server, 'listening');
    const { port } = server.address() as AddressInfo;
    for (let i = 0; i < 2000; i++) await once(connect(port, host).end(), 'close');
    const gone = (remotePort: number): Socket =>
      ({ remoteAddress: host, remotePort, localAddress: host, localPort: port }) as Socket;
    const costOf = async (count: number): Promise<number> => {
      const start = process.cpuUsage();
      await Promise.all(Array.from({ length: count }, (_, i) => userOfSocket(gone(i))));
      return process.cpuUsage(start).user / 1000;
    };
    const [one, many] = [await costOf(1), await costOf(10_000)];
    assert.ok(many < 5 * one + 400, `one takes ${one} ms, many ${many} ms`);
  },
);

test('a full EPMD server is reported as epmd_full and not as a taken name', async (t) => {
  const env = new VirtualEnv();
  const ask = { env, transport: new MemoryNetwork({ env }).transport(), address: { host, port: 4369 } };
  const directory = createEpmdDirectory({ ...ask, port: 4369, serve: false });
  const reports: string[] = [];
  t.after(subscribe(distChannel, ({ code, node }: DistReport) => void reports.push(`${code} ${node}`)));
  const first = await startEpmdServer(ask.transport, env, ask.address);
  await Promise.all([directory.register(`early@${host}`, 1, true), env.advance(100)]);
  await Promise.all([first.close(), env.advance(500)]);
  await startEpmdServer(ask.transport, env, ask.address);
  for (let i = 0; i < 600; i++) await Promise.all([askRegister(ask, `idle${i}`, 1, true), env.advance(1)]);
  await Promise.all([
    assert.rejects(directory.register(`late@${host}`, 1, true), errorWith('system_limit', { condition: 'epmd_full' })),
    assert.rejects(directory.register(`idle0@${host}`, 1, true), errorWith('name_taken', { short: 'idle0' })),
    env.advance(6000),
  ]);
  assert.match(reports.join(), /^epmd_name_refused early@/);
});

test('EPMD looks up no socket owner while it has capacity, and unregisters a client that keeps sending', async (t) => {
  const user = t.mock.method(SocketConnection.prototype, 'user');
  const server = await startEpmdServer(tcpTransport, realEnv, { host, port: 0 });
  t.after(() => server.close());
  const socket = connect(server.port, host).on('error', () => undefined);
  socket.write(encodeEpmdRequest({ kind: 'register', registration: ourRegistration('talker', 1, true) }));
  await once(socket, 'data');
  assert.deepEqual([server.names.length, user.mock.callCount()], [1, 0]);
  socket.write('more');
  await until(() => server.names.length === 0);
});
