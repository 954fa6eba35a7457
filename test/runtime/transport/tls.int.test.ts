/** Tests distribution over TLS between quorate nodes, with OTP nodes, and with peers that must be rejected. */
import assert from 'node:assert/strict';
import { once } from 'node:events';
import { rmSync, writeFileSync } from 'node:fs';
import { connect, type Socket } from 'node:net';
import { devNull } from 'node:os';
import { join } from 'node:path';
import { test, type TestContext } from 'node:test';
import { connect as connectTls, Server, type ConnectionOptions, type TLSSocket } from 'node:tls';
import { inspect } from 'node:util';
import { tlsOf } from '../../../kv/node/settings.ts';
import { hasCode } from '../../../runtime/errors.ts';
import {
  atom,
  Exit,
  isDown,
  LocalNode,
  tuple,
  type NodeOptions,
  type Pid,
  type QuorateError,
} from '../../../runtime/index.ts';
import { ourFlags } from '../../../runtime/codec/flags.ts';
import { withLength } from '../../../runtime/dist/byte-fields.ts';
import { encodeName } from '../../../runtime/dist/handshake-messages.ts';
import { ERL_MISSING, startErl } from '../dist/erl-node.ts';
import { until } from '../../kit/wait.ts';
import { makeCertificates, skipWithoutOpenssl, type Certificates } from '../../kit/certificates.ts';
import { freePort } from '../../kit/ports.ts';
import { SYSTEM_THREADS, unlessSoak } from '../../kit/soak.ts';
import { errorWith } from '../../kit/errors.ts';
import { LogRecorder } from '../../kit/log.ts';

const options = { skip: skipWithoutOpenssl() };
const withErl = { skip: skipWithoutOpenssl() || ERL_MISSING };
const cookie = 'tls-test';
const A = 'a@127.0.0.1';
const B = 'b@127.0.0.1';
/** OTP compares the host of a node's name with the DNS names in its certificate. */
const LOCAL = 'a@localhost';
const TIMEOUT = { timeoutMs: 60_000 };

interface ObservedNode {
  readonly node: LocalNode;
  readonly refused: QuorateError[];
  readonly unreachable: string[];
}

async function start(t: TestContext, name: string, more: NodeOptions): Promise<ObservedNode> {
  const node = await LocalNode.start({ name, cookie, threads: 0, ...more });
  t.after(() => node.stop());
  const observed: ObservedNode = { node, refused: [], unreachable: [] };
  node.on('refused', (error) => observed.refused.push(error));
  node.on('unreachable', (_peer, reason) => observed.unreachable.push(reason));
  return observed;
}

/** Answers every `{From, Message}` with the message. */
function startEcho(node: LocalNode): void {
  node.spawn(
    async (self) => {
      for (;;) {
        const [from, message] = (await self.receive()) as readonly [Pid, unknown];
        self.send(from, message);
      }
    },
    { name: 'echo' },
  );
}

for (const threads of SYSTEM_THREADS) {
  test(
    `two nodes with certificates from the same CA communicate over TLS (threads: ${threads})`,
    options,
    async (t) => {
      const { node: pem, nodePaths } = makeCertificates(t);
      const epmd = { port: await freePort() };
      const a = await start(t, A, { tls: pem, threads, epmd });
      const b = await start(t, B, { tls: nodePaths, threads, epmd });
      startEcho(b.node);
      await a.node.run(async (self) => {
        const echo = tuple(atom('echo'), atom(B));
        const ref = self.monitor(echo);
        const large = 'x'.repeat(3_000_000);
        self.send(echo, tuple(self.pid, large));
        assert.equal(await self.receive(TIMEOUT), large);
        for (let i = 0; i < 2_000; i++) self.send(echo, tuple(self.pid, i));
        for (let i = 0; i < 2_000; i++) assert.equal(await self.receive(TIMEOUT), i);
        await b.node.stop();
        assert.equal((await self.receive(isDown(ref), TIMEOUT)).reason, Exit.noconnection);
      });
    },
  );
}

test('a TLS node rejects a plaintext handshake without revealing its name', options, async (t) => {
  const { node: pem } = makeCertificates(t);
  const epmd = { port: await freePort() };
  const a = await start(t, A, { tls: pem, epmd });
  const seen: Buffer[] = [];
  // A plaintext handshake message gets only a TLS alert in reply.
  const socket = connect(a.node.port, '127.0.0.1', () => socket.write(Buffer.from([0, 5, 0x4e, 0, 0, 0, 0])));
  socket.on('data', (bytes) => seen.push(bytes));
  const closed = new Promise((resolve) => socket.on('close', resolve));
  await closed;
  assert.ok(!Buffer.concat(seen).includes('127.0.0.1'));
  assert.equal(a.refused.at(-1)?.code, 'tls_failed');
});

interface Refusal {
  readonly label: string;
  readonly dialler: (certificates: Certificates) => NodeOptions;
  readonly target: (certificates: Certificates) => NodeOptions;
  /** The reason that the dialer reports. `accepted` is the acceptor's error code, or null if it is not checked. */
  readonly dialled: string;
  readonly accepted: string | null;
}

const refusals: readonly Refusal[] = [
  {
    label: 'a dialer with a certificate from another CA',
    dialler: ({ untrusted }) => ({ tls: untrusted }),
    target: ({ node }) => ({ tls: node }),
    dialled: 'tls_refused',
    accepted: 'tls_bad_certificate',
  },
  {
    label: 'an acceptor with a certificate from another CA',
    dialler: ({ node }) => ({ tls: node }),
    target: ({ untrusted }) => ({ tls: untrusted }),
    dialled: 'tls_bad_certificate',
    accepted: null,
  },
  {
    label: 'an acceptor whose certificate is for another host',
    dialler: ({ node }) => ({ tls: node }),
    target: ({ wrongHost }) => ({ tls: wrongHost }),
    dialled: 'tls_wrong_host',
    accepted: null,
  },
  {
    label: 'a plaintext node that dials a TLS node',
    dialler: () => ({}),
    target: ({ node }) => ({ tls: node }),
    dialled: 'closed',
    accepted: 'tls_failed',
  },
  {
    label: 'a TLS node that dials a plaintext node',
    dialler: ({ node }) => ({ tls: node }),
    target: () => ({}),
    dialled: 'tls_failed',
    accepted: 'tls_unexpected',
  },
];

for (const { label, dialler, target, dialled, accepted } of refusals) {
  for (const threads of SYSTEM_THREADS) {
    test(`the connection fails and the reason is reported for ${label} (threads: ${threads})`, options, async (t) => {
      const certificates = makeCertificates(t);
      const epmd = { port: await freePort() };
      const a = await start(t, A, { ...dialler(certificates), threads, epmd });
      const b = await start(t, B, { ...target(certificates), threads, epmd });
      assert.equal(await a.node.connect(B), false);
      await until(() => a.unreachable.length > 0, 'the dialer to report the reason');
      assert.deepEqual(a.unreachable, [dialled]);
      assert.deepEqual([...a.node.nodes(), ...b.node.nodes()], []);
      if (accepted === null) return;
      await until(() => b.refused.length > 0, 'the acceptor to report the reason');
      assert.equal(b.refused[0]?.code, accepted);
      assert.match(b.refused[0]?.message ?? '', /127\.0\.0\.1:\d+/);
    });
  }
}

test('a client without a certificate is rejected before the distribution handshake', options, async (t) => {
  const { node: pem } = makeCertificates(t);
  const b = await start(t, B, { tls: pem, epmd: { port: await freePort() } });
  const socket = connectTls({ host: '127.0.0.1', port: b.node.port, ca: pem.ca });
  const bytes: Buffer[] = [];
  socket.on('data', (chunk: Buffer) => bytes.push(chunk));
  socket.on('error', () => undefined);
  // Send a complete name message immediately.
  socket.on('secureConnect', () =>
    socket.write(Buffer.from('\0\x15N\0\0\0\x0d\x07\xdf\x7f\xbc\0\0\0\x09\0\x03x@h', 'latin1')),
  );
  await new Promise((resolve) => socket.on('close', resolve));
  await until(() => b.refused.length > 0, 'the refusal');
  assert.equal(b.refused[0]?.code, 'tls_no_certificate');
  assert.equal(Buffer.concat(bytes).length, 0);
});

test('a socket error after a connection was rejected does not crash the OS process', options, async (t) => {
  const { node: pem } = makeCertificates(t);
  const accepted: TLSSocket[] = [];
  const emit = Reflect.get(Server.prototype, 'emit') as (this: Server, ...event: unknown[]) => boolean;
  t.mock.method(Server.prototype, 'emit', function (this: Server, ...event: unknown[]) {
    // Simulate Node.js before 20.20, which has no error listener of its own at this point.
    if (event[0] === 'secureConnection') accepted.push((event[1] as TLSSocket).removeAllListeners('error'));
    return emit.apply(this, event);
  });
  const b = await start(t, B, { tls: pem, threads: 0, epmd: { port: await freePort() } });
  await introduce(b.node.port as number, { ca: pem.ca });
  assert.deepEqual(
    accepted.map((socket) => socket.emit('error', new Error('bad record mac'))),
    [true],
  );
});

test(
  'the system thread is replaced even if the certificate files are no longer readable',
  { ...options, skip: unlessSoak || options.skip },
  async (t) => {
    const { node: pem, nodePaths } = makeCertificates(t);
    const epmd = { port: await freePort() };
    const log = new LogRecorder();
    const a = await start(t, A, { tls: pem, epmd });
    const b = await start(t, B, { tls: nodePaths, threads: 1, epmd, logger: log.logger });
    assert.equal(await a.node.connect(B), true);
    rmSync(nodePaths.key);
    b.node.killThread(1);
    await until(() => a.node.nodes().length === 0);
    await until(() => a.node.connect(B));
    await until(() => log.has('tls_unreadable', { detail: /tls.key/ }));
  },
);

/** Sends a name message over TLS, and disconnects once it has both a reply and a TLS session. */
async function introduce(port: number, more: ConnectionOptions) {
  const socket = connectTls({ host: '127.0.0.1', port, ...more });
  const seen: { session: Buffer | null; answered: boolean } = { session: null, answered: false };
  const closed = new Promise((resolve) => socket.on('close', resolve));
  socket.on('session', (given: Buffer) => (seen.session = given));
  socket.on('data', () => (seen.answered = true));
  socket.on('error', () => undefined);
  const claim = { name: 'x@h', flags: ourFlags({ hidden: true }), creation: 9, hello: new Uint8Array(0) };
  socket.on('secureConnect', () => socket.write(withLength(encodeName(claim), 4)));
  await until(() => socket.destroyed || (seen.answered && seen.session !== null), 'a reply or a disconnect');
  socket.destroy();
  await closed;
  return seen;
}

test('a client that resumes a TLS session still needs a certificate and key', options, async (t) => {
  const { node: pem } = makeCertificates(t);
  const b = await start(t, B, { tls: pem, epmd: { port: await freePort() } });
  const { session, answered } = await introduce(b.node.port, pem);
  assert.ok(answered && session !== null);
  const resumed = await introduce(b.node.port, { ca: pem.ca, session });
  assert.equal(resumed.answered, false);
  await until(() => b.refused.length > 0, 'the refusal');
  assert.equal(b.refused[0]?.code, 'tls_no_certificate');
});

test('a certificate for another host is accepted if verifyHost is false', options, async (t) => {
  const { node: pem, wrongHost } = makeCertificates(t);
  const epmd = { port: await freePort() };
  const a = await start(t, A, { tls: { ...pem, verifyHost: false }, epmd });
  await start(t, B, { tls: wrongHost, epmd });
  assert.equal(await a.node.connect(B), true);
});

test('the cookie is also required over TLS', options, async (t) => {
  const { node: pem } = makeCertificates(t);
  const epmd = { port: await freePort() };
  const a = await start(t, A, { tls: pem, cookie: 'another', epmd });
  const b = await start(t, B, { tls: pem, epmd });
  assert.equal(await a.node.connect(B), false);
  assert.deepEqual(a.unreachable, ['bad_cookie']);
  await until(() => b.refused.length > 0, 'the refusal');
  assert.equal(b.refused[0]?.code, 'bad_cookie');
});

test(
  'a missing or empty file, an invalid certificate and a mismatched key fail with bad_certificate',
  options,
  async (t) => {
    const { node: pem, untrusted } = makeCertificates(t);
    const wrong = [
      { ...pem, cert: '/nowhere/cert.pem' },
      { ...pem, cert: '-----BEGIN CERTIFICATE-----\nrubbish\n-----END CERTIFICATE-----\n' },
      { ...pem, key: untrusted.key },
      { ...pem, ca: pem.key },
      ...['cert', 'key', 'ca'].map((option) => ({ ...pem, [option]: devNull })),
    ];
    const epmd = { port: await freePort() };
    for (const threads of SYSTEM_THREADS) {
      for (const tls of wrong) {
        const started = LocalNode.start({ name: A, cookie, threads, epmd, tls });
        await assert.rejects(started, (error) => hasCode(error, 'bad_certificate'));
      }
    }
  },
);

/** Returns the `erl` arguments for TLS distribution with the certificate `name`. */
function erlTls(directory: string, name: string): readonly string[] {
  const own = `{cacertfile,"${directory}/authority.pem"},{certfile,"${directory}/${name}.pem"},{keyfile,"${directory}/${name}.key"},{verify,verify_peer}`;
  const file = join(directory, `${name}.conf`);
  writeFileSync(file, `[{server,[${own},{fail_if_no_peer_cert,true}]},{client,[${own}]}].\n`);
  return ['-proto_dist', 'inet_tls', '-ssl_dist_optfile', file];
}

for (const threads of SYSTEM_THREADS) {
  test(`an OTP node can connect, ping and exchange messages over TLS (threads: ${threads})`, withErl, async (t) => {
    const certificates = makeCertificates(t);
    const epmdPort = await freePort();
    const a = await start(t, LOCAL, { tls: certificates.node, threads, epmd: { port: epmdPort } });
    startEcho(a.node);
    const args = erlTls(certificates.directory, 'node');
    const erl = await startErl({ name: 'erl@localhost', cookie, epmdPort, shortNames: true, args });
    t.after(() => erl.kill());
    assert.equal(await erl.eval(`net_adm:ping('${LOCAL}')`), 'pong');
    const asked = `{echo, '${LOCAL}'} ! {self(), {hello, 1, <<"text">>}}, receive M -> M after 5000 -> late end`;
    assert.equal(await erl.eval(asked), '{hello,1,<<"text">>}');
    const large = `{echo, '${LOCAL}'} ! {self(), binary:copy(<<1>>, 5000000)}, receive L -> {byte_size(L), binary:at(L, 4999999)} after 9000 -> late end`;
    assert.equal(await erl.eval(large), '{5000000,1}');
  });

  test(`a node connects to an OTP node over TLS and detects its death (threads: ${threads})`, withErl, async (t) => {
    const certificates = makeCertificates(t);
    const epmdPort = await freePort();
    const a = await start(t, LOCAL, { tls: certificates.node, threads, epmd: { port: epmdPort } });
    const args = erlTls(certificates.directory, 'node');
    const erl = await startErl({ name: 'erl@localhost', cookie, epmdPort, shortNames: true, args });
    t.after(() => erl.kill());
    await erl.eval('register(echo, spawn(fun Loop() -> receive {F, M} -> F ! M, Loop() end end))');
    await a.node.run(async (self) => {
      const echo = tuple(atom('echo'), atom('erl@localhost'));
      const ref = self.monitor(echo);
      self.send(echo, tuple(self.pid, 'over tls'));
      assert.equal(await self.receive(TIMEOUT), 'over tls');
      erl.kill();
      assert.equal((await self.receive(isDown(ref), TIMEOUT)).reason, Exit.noconnection);
    });
  });
}

test(
  'connections with an OTP node whose certificate is from another CA fail in both directions',
  withErl,
  async (t) => {
    const certificates = makeCertificates(t);
    const epmdPort = await freePort();
    const a = await start(t, LOCAL, { tls: certificates.node, epmd: { port: epmdPort } });
    const erl = await startErl({
      name: 'erl@localhost',
      cookie,
      epmdPort,
      shortNames: true,
      args: erlTls(certificates.directory, 'stranger'),
    });
    t.after(() => erl.kill());
    assert.equal(await erl.eval(`net_adm:ping('${LOCAL}')`), 'pang');
    assert.equal(await a.node.connect('erl@localhost'), false);
    assert.deepEqual(a.unreachable, ['tls_bad_certificate']);
  },
);

test('a dial fails with tls_refused if an OTP node rejects the certificate', withErl, async (t) => {
  const certificates = makeCertificates(t);
  const epmdPort = await freePort();
  const a = await start(t, LOCAL, { tls: certificates.untrusted, epmd: { port: epmdPort } });
  const erl = await startErl({
    name: 'erl@localhost',
    cookie,
    epmdPort,
    shortNames: true,
    args: erlTls(certificates.directory, 'node'),
  });
  t.after(() => erl.kill());
  assert.equal(await a.node.connect('erl@localhost'), false);
  assert.deepEqual(a.unreachable, ['tls_refused']);
});

test(
  'two connections from the same port to different addresses of a node are handled separately',
  options,
  async (t) => {
    if (process.platform !== 'linux') return t.skip('there is no 127.0.0.2');
    const { node: tls } = makeCertificates(t);
    const [port, localPort] = [await freePort(), await freePort()];
    const a = await start(t, A, { tls, epmd: { port: await freePort() }, listen: { host: '0.0.0.0', port } });
    const open = async (host: string): Promise<Socket> => {
      const socket = connect({ host, port, localAddress: '127.0.0.1', localPort }).on('error', () => undefined);
      t.after(() => socket.destroy());
      await once(socket, 'connect');
      return socket;
    };
    for (const [i, socket] of [await open('127.0.0.1'), await open('127.0.0.2')].entries()) {
      connectTls({ socket, rejectUnauthorized: false }).on('error', () => undefined);
      await until(() => a.refused.length > i, 'its refusal', TIMEOUT.timeoutMs);
      assert.equal(a.refused[i]?.code, 'tls_no_certificate');
    }
  },
);

test('a key can be a Buffer, and a key that is mistaken for a path never appears in an error', options, async (t) => {
  const { node: pem } = makeCertificates(t);
  const epmd = { port: await freePort() };
  const start = (key: string | Buffer) => LocalNode.start({ name: A, cookie, epmd, tls: { ...pem, key } });
  await (await start(Buffer.from(pem.key))).stop();
  const secret = btoa(pem.key);
  const isSilent = (error: unknown): boolean => !inspect(error).includes(secret.slice(40, 80));
  await assert.rejects(start(secret), isSilent);
  assert.throws(() => tlsOf({ QUORATE_TLS_KEY_FILE: `/${secret.slice(0, 80)}` }), isSilent);
  await assert.rejects(
    start('certs/key.pem'),
    errorWith('bad_certificate', { source: /certs.key.pem/, errno: 'ENOENT' }),
  );
});
