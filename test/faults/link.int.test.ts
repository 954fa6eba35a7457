/** The TCP proxy that injects connection faults. */
import assert from 'node:assert/strict';
import { once } from 'node:events';
import { connect, createServer, type AddressInfo, type Server, type Socket } from 'node:net';
import { test, type TestContext } from 'node:test';
import { until } from '../kit/wait.ts';
import { Random } from '../../kv/tools/testing/random.ts';
import { Link } from './link.ts';

interface Ends {
  readonly link: Link;
  readonly clientEnd: Socket;
  readonly serverEnd: Socket;
  /** The chunks that each end has received. */
  readonly atServer: Buffer[];
  readonly atClient: Buffer[];
}

async function connected(t: TestContext): Promise<Ends> {
  const random = new Random(1);
  const link = await Link.open(() => random.unit());
  const server: Server = createServer().listen(0, '127.0.0.1');
  await once(server, 'listening');
  link.setTarget((server.address() as AddressInfo).port);
  const clientEnd = connect(link.port, '127.0.0.1').on('error', () => undefined);
  const [serverEnd] = (await once(server, 'connection')) as [Socket];
  serverEnd.on('error', () => undefined);
  t.after(async () => {
    clientEnd.destroy();
    serverEnd.destroy();
    server.close();
    await link.close();
  });
  return { link, clientEnd, serverEnd, atServer: collect(serverEnd), atClient: collect(clientEnd) };
}

function collect(socket: Socket): Buffer[] {
  const chunks: Buffer[] = [];
  socket.on('data', (chunk: Buffer) => chunks.push(chunk));
  return chunks;
}

function textOf(chunks: readonly Buffer[]): string {
  return Buffer.concat(chunks).toString();
}

test('an open link forwards all bytes in order in both directions, and forwards the end of the connection', async (t) => {
  const { clientEnd, serverEnd, atServer, atClient } = await connected(t);
  const text = Array.from({ length: 200_000 }, (_, i) => `${i} `).join('');
  clientEnd.write(text);
  serverEnd.write('back');
  await until(() => textOf(atServer) === text && textOf(atClient) === 'back', 'all bytes');
  clientEnd.end();
  await once(serverEnd, 'end');
});

test('a silent link holds back the data in one direction, and delivers it when it opens', async (t) => {
  const { link, clientEnd, serverEnd, atServer, atClient } = await connected(t);
  clientEnd.write('before ');
  await until(() => textOf(atServer) === 'before ', 'the data from before the silence');
  link.set({ kind: 'silent', towards: 'there' });
  clientEnd.write('meanwhile');
  serverEnd.write('answer');
  await until(() => textOf(atClient) === 'answer', 'the data in the opposite direction');
  assert.equal(textOf(atServer), 'before ');
  link.set({ kind: 'open' });
  await until(() => textOf(atServer) === 'before meanwhile', 'the held data');
});

test('a silent link does not forward a reset until it opens', async (t) => {
  const { link, clientEnd, serverEnd } = await connected(t);
  link.set({ kind: 'silent', towards: 'both' });
  let isClosed = false;
  clientEnd.on('close', () => (isClosed = true));
  serverEnd.resetAndDestroy();
  await new Promise((resolve) => setTimeout(resolve, 50));
  assert.equal(isClosed, false);
  link.set({ kind: 'open' });
  await until(() => isClosed, 'the reset to be forwarded');
});

test('a cut link resets its connections and refuses new connections until it opens', async (t) => {
  const { link, clientEnd, serverEnd } = await connected(t);
  link.set({ kind: 'cut' });
  await until(() => clientEnd.destroyed && serverEnd.destroyed, 'both ends to be reset');
  const refused = connect(link.port, '127.0.0.1').on('error', () => undefined);
  await until(() => refused.destroyed, 'the new connection to be refused');
  link.set({ kind: 'open' });
  const again = connect(link.port, '127.0.0.1');
  await once(again, 'connect');
  again.destroy();
});

test('a slow link delays data and keeps its order', async (t) => {
  const { link, clientEnd, atServer } = await connected(t);
  link.set({ kind: 'slow', delayMs: 60, jitterMs: 40 });
  const from = performance.now();
  for (let i = 0; i < 5; i++) {
    clientEnd.write(`${i} `);
    await new Promise((resolve) => setTimeout(resolve, 5));
  }
  await until(() => textOf(atServer) === '0 1 2 3 4 ', 'all bytes');
  assert.ok(performance.now() - from >= 60);
});
