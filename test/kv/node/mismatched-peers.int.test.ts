/**
 * Running nodes that cannot connect, because their cookies, names or TLS settings differ, or because an Erlang node
 * uses the name of a member.
 */
import assert from 'node:assert/strict';
import { once } from 'node:events';
import { createServer, type AddressInfo } from 'node:net';
import { test, type TestContext } from 'node:test';
import { startQuorate, type Quorate, type QuorateOptions } from '../../../kv/index.ts';
import { askRegister } from '../../../runtime/dist/epmd-client.ts';
import { realEnv } from '../../../runtime/env.ts';
import { LocalNode } from '../../../runtime/index.ts';
import { tcpTransport } from '../../../runtime/transport/tcp.ts';
import { ERL_MISSING, startErl } from '../../runtime/dist/erl-node.ts';
import { makeCertificates, skipWithoutOpenssl } from '../../kit/certificates.ts';
import { hasReason, LogRecorder } from '../../kit/log.ts';
import { freePort } from '../../kit/ports.ts';
import { until } from '../../kit/wait.ts';
import { withCluster } from '../kit/in-process-cluster.ts';

const [N1, N2] = ['n1@127.0.0.1', 'n2@127.0.0.1'] as const;
const COMMON = { dataDir: null, bootstrap: 'new', peers: [N1, N2], clusterSize: 2 } as const;

async function start(t: TestContext, options: QuorateOptions): Promise<Quorate> {
  const quorate = await startQuorate({ ...COMMON, name: N1, cookie: 'one', threads: 0, logger: false, ...options });
  t.after(() => quorate.stop());
  return quorate;
}

async function untilReported(quorate: Quorate, reason: string, peer: string = N2): Promise<void> {
  await until(
    () => hasReason(quorate, 'peer_unreachable', { peer, reason }),
    () => JSON.stringify(quorate.health().waits),
    60_000,
  );
}

for (const threads of [0, 1]) {
  test(`both nodes report different cookies in their status and once in the log (threads: ${threads})`, async (t) => {
    const epmd = { port: await freePort() };
    const log = new LogRecorder();
    const first = await start(t, { epmd, threads, logger: log.logger });
    const second = await start(t, { epmd, threads, logger: log.logger, name: N2, cookie: 'two' });
    for (const [quorate, peer] of [
      [first, N2],
      [second, N1],
    ] as const) {
      await untilReported(quorate, 'bad_cookie', peer);
      await assert.rejects(quorate.ready({ timeoutMs: 100 }), { code: 'timeout', message: /cookie/ });
      await until(() => log.has('bad_cookie', { peer }), log.describe);
      assert.equal(log.all('bad_cookie', { peer }).length, 1, log.describe());
    }
  });
}

test('a node behind NAT that dials with another cookie is reported until it is gone', async (t) => {
  const port = await freePort();
  const first = await start(t, { listen: { port }, resolve: () => null });
  const second = await start(t, { name: N2, cookie: 'two', resolve: () => ({ host: '127.0.0.1', port }) });
  await untilReported(first, 'dials_with_bad_cookie');
  await second.stop();
  await until(() => !hasReason(first, 'peer_unreachable'));
});

for (const others of [[], [3]])
  test(`log listeners learn of a wrong cookie ${others.length > 0 ? 'with' : 'without'} a quorum`, () =>
    withCluster(async (cluster) => {
      const [first] = await Promise.all([1, ...others].map((number) => cluster.start(number)));
      const log = new LogRecorder();
      first?.on('log', log.logger);
      await cluster.start(2, { cookie: 'another' });
      await until(() => log.has('peer_unreachable', { peer: N2, reason: 'bad_cookie' }), log.describe);
    }));

test('an Erlang node under the name of an initial member is refused and reported', { skip: ERL_MISSING }, async (t) => {
  const port = await freePort();
  const quorate = await start(t, { epmd: { port } });
  const erl = await startErl({ name: N2, cookie: 'one', epmdPort: port });
  t.after(() => erl.kill());
  assert.equal(await erl.eval(`net_kernel:connect_node('${N1}')`), 'false');
  await untilReported(quorate, 'reserved_name');
  const other = await startErl({ name: 'erl@127.0.0.1', cookie: 'one', epmdPort: port });
  t.after(() => other.kill());
  assert.equal(await other.eval(`net_adm:ping('${N1}')`), 'pong');
});

test('a node that answers under another name is reported', async (t) => {
  const epmd = { port: await freePort() };
  const quorate = await start(t, { epmd });
  const other = await LocalNode.start({ name: 'n2@localhost', cookie: 'one', epmd, threads: 0, logger: false });
  t.after(() => other.stop());
  await untilReported(quorate, 'bad_name');
});

test('a server that speaks another protocol is reported', async (t) => {
  const port = await freePort();
  const quorate = await start(t, { epmd: { port } });
  const server = createServer((socket) =>
    socket
      .on('error', () => undefined)
      .resume()
      .end('\0\x02no'),
  );
  t.after(() => server.close());
  await once(server.listen(0, '127.0.0.1'), 'listening');
  const ask = { transport: tcpTransport, env: realEnv, address: { host: '127.0.0.1', port } };
  const registered = await askRegister(ask, 'n2', (server.address() as AddressInfo).port, false);
  t.after(() => registered.kind === 'registered' && registered.close());
  await untilReported(quorate, 'protocol');
});

test('a node without TLS reports a peer that uses TLS', { skip: skipWithoutOpenssl() }, async (t) => {
  const epmd = { port: await freePort() };
  const quorate = await start(t, { epmd });
  const tls = makeCertificates(t).node;
  const other = await LocalNode.start({ name: N2, cookie: 'one', epmd, threads: 0, logger: false, tls });
  t.after(() => other.stop());
  await untilReported(quorate, 'closed');
});

test('a node that reaches itself at the address of a peer reports a refusal', async (t) => {
  await untilReported(await start(t, { epmd: false, listen: { port: await freePort() } }), 'refused_by_peer');
});
