/** Nodes that run and cannot be connected: cookies, names or TLS differ, or an Erlang node has a name of ours. */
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
import { freePort } from '../../kit/ports.ts';
import { until } from '../../kit/wait.ts';
import { withInside } from '../kit/cluster-inside.ts';

const [N1, N2] = ['n1@127.0.0.1', 'n2@127.0.0.1'] as const;
const PATIENCE_MS = 60_000;

interface Started {
  readonly quorate: Quorate;
  readonly lines: string[];
}

async function start(t: TestContext, name: string, cookie: string, port: number, threads: number): Promise<Started> {
  const lines: string[] = [];
  const record = { dataDir: null, bootstrap: 'new', founders: [N1, N2], clusterSize: 2 } as const;
  const logger = (_level: string, text: string, { code }: { code: string }): void =>
    void lines.push(`${code}: ${text}`);
  const quorate = await startQuorate({ name, cookie, epmd: { port }, threads, logger, globalNames: false, ...record });
  t.after(() => quorate.stop());
  return { quorate, lines };
}

function waitsOf({ quorate }: Started): string {
  return quorate.status?.waits.join('\n') ?? '';
}

for (const threads of [0, 1]) {
  test(`both nodes say that the cookies differ, in the log once and in the status, threads ${threads}`, async (t) => {
    const port = await freePort();
    const nodes = [await start(t, N1, 'one', port, threads), await start(t, N2, 'two', port, threads)];
    for (const [i, node] of nodes.entries()) {
      const other = [N2, N1][i] as string;
      const expected = `${other} runs with another cookie: start all nodes with the same one`;
      await until(
        () => waitsOf(node).includes(expected),
        () => waitsOf(node),
        PATIENCE_MS,
      );
      assert.doesNotMatch(waitsOf(node), /; start n/, 'it runs already');
      await assert.rejects(node.quorate.ready({ timeoutMs: 100 }), { message: /runs with another cookie/ });
      const about = (): string[] => node.lines.filter((line) => line.includes('bad_cookie'));
      await until(() => about().length > 0, 'the line in the log', PATIENCE_MS);
      assert.equal(about().length, 1, about().join('\n'));
      assert.match(about()[0] ?? '', new RegExp(`^bad_cookie: .*${other}`));
    }
  });
}

test('nor is one to be started that can dial and cannot be dialled, as behind NAT, until it is gone', async (t) => {
  const port = await freePort();
  const common = { dataDir: null, bootstrap: 'new', founders: [N1, N2], clusterSize: 2, threads: 0 } as const;
  const startAs = async (name: string, options: Partial<QuorateOptions>): Promise<Quorate> => {
    const quorate = await startQuorate({
      name,
      cookie: name,
      logger: false,
      globalNames: false,
      ...common,
      ...options,
    });
    t.after(() => quorate.stop());
    return quorate;
  };
  const first = await startAs(N1, { listen: { port }, resolve: () => null });
  const second = await startAs(N2, { resolve: () => ({ host: '127.0.0.1', port }) });
  const waits = (): string => waitsOf({ quorate: first, lines: [] });
  await until(() => waits().includes(`what calls itself ${N2} dials with another cookie`), waits, PATIENCE_MS);
  assert.doesNotMatch(waits(), /; start n/);
  await second.stop();
  await until(() => /; start n2/.test(waits()) && !waits().includes('cookie'), waits, PATIENCE_MS);
});

for (const others of [[], [3]])
  test(`who listens to the log of the store hears of it, ${others.length > 0 ? 'with' : 'without'} a quorum`, () =>
    withInside(async (cluster) => {
      const [first] = await Promise.all([1, ...others].map((number) => cluster.start(number)));
      const heard: string[] = [];
      first?.on('log', (_level, text) => void heard.push(text));
      await cluster.start(2, { cookie: 'another' });
      const lines = (): string => heard.join('\n');
      await until(() => lines().includes(`${N2} runs with another cookie`), lines, PATIENCE_MS);
    }));

test('nor is a founder to be started whose seat is kept while it runs with another cookie', () =>
  withInside(async (cluster) => {
    await Promise.all([cluster.start(1), cluster.start(2), cluster.start(3, { cookie: 'another' })]);
    const client = await cluster.start(4);
    const words = /a seat is kept for the founder n3.*runs with another cookie.*quorate replace/;
    await until(() => client.status?.waits.some((text) => words.test(text)) === true);
  }));

test('an Erlang node under the name of a founder is refused, and named', { skip: ERL_MISSING }, async (t) => {
  const port = await freePort();
  const node = await start(t, N1, 'one', port, 0);
  const erl = await startErl({ name: N2, cookie: 'one', epmdPort: port });
  t.after(() => erl.kill());
  assert.equal(await erl.eval(`net_kernel:connect_node('${N1}')`), 'false');
  const expected = `what runs as ${N2} is no node of quorate`;
  await until(
    () => waitsOf(node).includes(expected),
    () => waitsOf(node),
    PATIENCE_MS,
  );
  const other = await startErl({ name: 'erl@127.0.0.1', cookie: 'one', epmdPort: port });
  t.after(() => other.kill());
  assert.equal(await other.eval(`net_adm:ping('${N1}')`), 'pong');
});

test('a node that answers under another name is not said to be down', async (t) => {
  const port = await freePort();
  const node = await start(t, N1, 'one', port, 0);
  const other = await LocalNode.start({
    name: 'n2@localhost',
    cookie: 'one',
    epmd: { port },
    threads: 0,
    logger: false,
  });
  t.after(() => other.stop());
  await until(
    () => waitsOf(node).includes(`${N2} has another name`),
    () => waitsOf(node),
    PATIENCE_MS,
  );
  assert.doesNotMatch(waitsOf(node), /; start n/);
});

test('what answers for a node in another protocol is said not to fit, and not to be down', async (t) => {
  const port = await freePort();
  const node = await start(t, N1, 'one', port, 0);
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
  await until(
    () => waitsOf(node).includes(`what answers for ${N2} does not fit (bad_handshake)`),
    () => waitsOf(node),
    PATIENCE_MS,
  );
  assert.doesNotMatch(waitsOf(node), /; start n/);
});

test('a node without TLS says that the other may have it', { skip: skipWithoutOpenssl() }, async (t) => {
  const port = await freePort();
  const node = await start(t, N1, 'one', port, 0);
  const tls = makeCertificates(t).node;
  const other = await LocalNode.start({ name: N2, cookie: 'one', epmd: { port }, threads: 0, logger: false, tls });
  t.after(() => other.stop());
  await until(
    () => waitsOf(node).includes('do both use TLS'),
    () => waitsOf(node),
    PATIENCE_MS,
  );
  assert.match(waitsOf(node), /start n2[^(]*\(n2\S*: something answers and hangs up/);
});

test('a node that dials itself for another does not ask for that to be started', async (t) => {
  const port = await freePort();
  const record = { dataDir: null, bootstrap: 'new', founders: [N1, N2], clusterSize: 2 } as const;
  const quorate = await startQuorate({
    name: N1,
    cookie: 'one',
    epmd: false,
    listen: { port },
    logger: false,
    ...record,
  });
  t.after(() => quorate.stop());
  const waits = (): string => waitsOf({ quorate, lines: [] });
  await until(() => waits().includes(`what answers for ${N2} does not let this node in`), waits, PATIENCE_MS);
  assert.doesNotMatch(waits(), /; start n/);
});
