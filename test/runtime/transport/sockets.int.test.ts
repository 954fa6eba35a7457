/**
 * Tests behavior that only real sockets have: a reset that discards sent data, an unanswered dial and a late `drain`.
 */
import assert from 'node:assert/strict';
import { once } from 'node:events';
import { connect } from 'node:net';
import { test, type TestContext } from 'node:test';
import { EpmdProxy } from '../../../runtime/dist/epmd-proxy.ts';
import { realEnv } from '../../../runtime/env.ts';
import { atom, LocalNode, tuple } from '../../../runtime/index.ts';
import { tcpTransport } from '../../../runtime/transport/tcp.ts';
import { makeCertificates, skipWithoutOpenssl } from '../../kit/certificates.ts';
import { testProgram } from '../../kit/package.ts';
import { freePort } from '../../kit/ports.ts';
import { startProgram, type Program } from '../../kit/programs.ts';
import { beforeTimer, until } from '../../kit/wait.ts';

const SINK = tuple(atom('sink'), atom('sink@127.0.0.1'));
const OPTIONS = { name: 'source@127.0.0.1', cookie: 'secret', threads: 0, logger: false } as const;

async function start(t: TestContext, options: object): Promise<LocalNode> {
  const node = await LocalNode.start({ ...OPTIONS, ...options });
  t.after(() => node.stop());
  return node;
}

async function withSink(t: TestContext, more: object): Promise<[LocalNode, Program]> {
  const options = { ...OPTIONS, epmd: { port: await freePort() }, ...more };
  const sink = startProgram(t, process.execPath, [testProgram('fixtures/sink-program.js'), JSON.stringify(options)]);
  await sink.printed(/ready/);
  const node = await start(t, options);
  assert.ok(await node.connect('sink@127.0.0.1'));
  return [node, sink];
}

for (const isTls of [false, true])
  test(
    `messages sent before stop reach a peer that is busy and replies (TLS: ${isTls})`,
    { skip: isTls && skipWithoutOpenssl() },
    async (t) => {
      const [node, sink] = await withSink(t, isTls ? { tls: makeCertificates(t).nodePaths } : {});
      await node.run((self) => {
        for (let i = 0; i < 600; i++) self.send(SINK, { from: self.pid, bytes: Buffer.alloc(1000) });
      });
      await node.stop();
      await sink.printed(/got \d+\./);
      assert.match(sink.output(), /got 600/);
    },
  );

test(
  'a sender resumes when the high-water mark is below that of the socket',
  { skip: skipWithoutOpenssl() },
  async (t) => {
    const [node] = await withSink(t, { tls: makeCertificates(t).nodePaths, limits: { highWaterBytes: 8192 } });
    const sent = node.run(async (self) => {
      for (let i = 0; i < 100; i++) {
        self.send(SINK, { from: self.pid, bytes: Buffer.alloc(1000) });
        await self.drained();
      }
    });
    await beforeTimer(20_000, sent);
  },
);

test(
  'stopping a node aborts a dial that gets no answer',
  { skip: process.platform !== 'linux' && 'needs Linux' },
  async (t) => {
    const address = { host: '127.0.0.1', port: await freePort() };
    const listens = `net.createServer().listen(${JSON.stringify({ ...address, backlog: 1 })}, () => {
    fs.writeSync(1, 'ready'); Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0); })`;
    await startProgram(t, process.execPath, ['-e', listens]).printed(/ready/);
    // Fill the listen backlog, after which Linux ignores new connections.
    for (let i = 0; i < 2; i++)
      await once(
        connect(address)
          .on('error', () => undefined)
          .unref(),
        'connect',
      );
    const isDialling = (): boolean => process.getActiveResourcesInfo().includes('ConnectWrap');
    await until(() => !isDialling());
    const node = await start(t, { resolve: () => address });
    void node.connect('silent@127.0.0.1');
    await until(isDialling);
    await node.stop();
    await until(() => !isDialling(), undefined, 5000);
  },
);

test('an EPMD proxy does not occupy the port of an EPMD server that listens on all interfaces', async (t) => {
  const address = { host: '0.0.0.0', port: await freePort() };
  const proxy = new EpmdProxy({ env: realEnv, transport: tcpTransport, address }, () => ['127.0.0.1']);
  t.after(() => proxy.close());
  await proxy.open();
  await start(t, { epmd: address });
});

test('a node starts with a silenceMs of Infinity', async (t) => {
  await start(t, { silenceMs: Infinity, resolve: () => null });
});
