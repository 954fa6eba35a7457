/**
 * Floods a node with connections that stay silent or stall in the handshake, over TCP and TLS, with and without a
 * system thread. The node must close all but the newest at once, and those after the handshake timeout. Memory must
 * stay bounded, and a legitimate node must be able to connect in the meantime.
 */
import assert from 'node:assert/strict';
import { connect, type Socket } from 'node:net';
import { test, type TestContext } from 'node:test';
import { connect as connectTls } from 'node:tls';
import { ourFlags } from '../../../runtime/codec/flags.ts';
import { withLength16 } from '../../../runtime/dist/byte-fields.ts';
import { encodeName } from '../../../runtime/dist/handshake-messages.ts';
import { LocalNode, type TlsOptions } from '../../../runtime/index.ts';
import { until } from '../../kit/wait.ts';
import { makeCertificates, skipWithoutOpenssl } from '../../kit/certificates.ts';
import { underAttack } from '../../kit/under-attack.ts';
import { COOKIE, VICTIM, withLength32, type Victim } from '../../kit/wire.ts';
import { SYSTEM_THREADS } from '../../kit/soak.ts';

const MB = 1_000_000;
/** The default of `handshakesMax`, the limit on concurrent handshakes. */
const HANDSHAKES_MAX = 64;
/** The number of connections to open at a time, small enough for the OS to accept all of them. */
const BATCH_SIZE = 50;
/** Just under the handshake timeout of 7 s, which can pass during the test on a busy machine. */
const HANDSHAKE_MS = 6_000;

interface Flood {
  readonly size: number;
  closed: number;
  /** The time at which the last connection was opened. */
  openedAt: number;
  /** The number of bytes received on all connections. */
  received: number;
}

/** Opens `size` connections, and calls `speak` for each one once it is established. */
async function openFlood(
  t: TestContext,
  size: number,
  open: () => Socket,
  speak: (socket: Socket, i: number) => void,
): Promise<Flood> {
  const flood: Flood = { size, closed: 0, openedAt: 0, received: 0 };
  const sockets: Socket[] = [];
  t.after(() => sockets.forEach((socket) => socket.destroy()));
  for (let i = 0; i < size; i++) {
    const socket = open();
    socket.on('error', () => undefined).on('close', () => (flood.closed += 1));
    // A socket notices that it was closed only if it reads.
    socket.on('data', (bytes) => (flood.received += bytes.length));
    socket.once('authorized' in socket ? 'secureConnect' : 'connect', () => speak(socket, i));
    sockets.push(socket);
    flood.openedAt = performance.now();
    if (i % BATCH_SIZE === BATCH_SIZE - 1) await new Promise((resolve) => setTimeout(resolve, 5));
  }
  return flood;
}

/**
 * Asserts that all but the newest connections close at once, that a node can connect, and that the rest close later.
 */
async function assertFloodClosed(
  t: TestContext,
  flood: Flood,
  victim: Victim,
  tls: TlsOptions | undefined,
): Promise<void> {
  await until(() => flood.closed >= flood.size - HANDSHAKES_MAX, 'all but the newest to be closed');
  const isInTime = performance.now() - flood.openedAt < HANDSHAKE_MS;
  if (isInTime) assert.ok(flood.closed < flood.size, 'the newest connections stay open until the timeout');
  const late = await LocalNode.start({
    name: 'late@127.0.0.1',
    cookie: COOKIE,
    threads: 0,
    epmd: { port: victim.epmdPort },
    ...(tls === undefined ? {} : { tls }),
  });
  t.after(() => late.stop());
  assert.equal(await late.connect(VICTIM), true);
  await until(() => flood.closed === flood.size, 'all to be closed');
}

/** Sends a name message. Over TLS, handshake messages have a four-byte length, as in OTP. */
const sendName =
  (withLength: (body: Uint8Array) => Uint8Array) =>
  (socket: Socket, i: number): void => {
    const claim = { name: `half${i}@h`, flags: ourFlags({ hidden: true }), creation: 99, hello: new Uint8Array(0) };
    socket.write(withLength(encodeName(claim)));
  };
const nothing = (): void => undefined;

for (const threads of SYSTEM_THREADS) {
  const where = threads === 0 ? 'on one thread' : 'with a system thread';
  const overTls = { skip: skipWithoutOpenssl() };

  test(`a flood of 1,000 silent connections is closed, uses little memory and locks no node out, ${where}`, async (t) => {
    await underAttack(t, { threads, grownMax: 80 * MB }, async (victim) => {
      const flood = await openFlood(t, 1_000, () => connect(victim.port, '127.0.0.1'), nothing);
      await assertFloodClosed(t, flood, victim, undefined);
      assert.equal(flood.received, 0);
    });
  });

  test(`a flood of 1,000 connections that never start the TLS handshake is closed, ${where}`, overTls, async (t) => {
    const { node: tls } = makeCertificates(t);
    await underAttack(t, { threads, tls, grownMax: 120 * MB }, async (victim) => {
      const flood = await openFlood(t, 1_000, () => connect(victim.port, '127.0.0.1'), nothing);
      await assertFloodClosed(t, flood, victim, tls);
      assert.equal(flood.received, 0);
    });
  });

  test(
    `a flood of 150 connections that stay silent after a valid TLS handshake is closed, ${where}`,
    overTls,
    async (t) => {
      const { node: tls } = makeCertificates(t);
      await underAttack(t, { threads, tls, grownMax: 150 * MB }, async (victim) => {
        const open = (): Socket => connectTls({ ...tls, host: '127.0.0.1', port: victim.port } as object);
        const flood = await openFlood(t, 150, open, nothing);
        await assertFloodClosed(t, flood, victim, tls);
      });
    },
  );

  test(`a flood of 1,000 handshakes that stall after the name is closed and locks no node out, ${where}`, async (t) => {
    await underAttack(t, { threads, grownMax: 80 * MB }, async (victim) => {
      const flood = await openFlood(t, 1_000, () => connect(victim.port, '127.0.0.1'), sendName(withLength16));
      await assertFloodClosed(t, flood, victim, undefined);
      assert.ok(flood.received > 0, 'the node sent a challenge');
      assert.doesNotMatch(victim.program.output(), /event up half/);
    });
  });

  test(`a flood of 150 handshakes over TLS that stall after the name is closed, ${where}`, overTls, async (t) => {
    const { node: tls } = makeCertificates(t);
    await underAttack(t, { threads, tls, grownMax: 150 * MB }, async (victim) => {
      const open = (): Socket => connectTls({ ...tls, host: '127.0.0.1', port: victim.port } as object);
      const flood = await openFlood(t, 150, open, sendName(withLength32));
      await assertFloodClosed(t, flood, victim, tls);
      assert.ok(flood.received > 0, 'the node sent a challenge');
      assert.doesNotMatch(victim.program.output(), /event up half/);
    });
  });
}
