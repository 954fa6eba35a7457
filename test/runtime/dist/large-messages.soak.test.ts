/** Tests the latency of small messages while 64 MB messages are sent, on the same connection and on others. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { setTimeout as delay } from 'node:timers/promises';
import { atom, LocalNode, tuple } from '../../../runtime/index.ts';
import { freePort } from '../../kit/ports.ts';
import { ask, startGood, startPinging, startVictim, VICTIM } from '../../kit/wire.ts';
import { SYSTEM_THREADS } from '../../kit/soak.ts';

const COUNT = 4;
const BYTES = 64 * 1_048_576;
const RECEIVER = 'receiver@127.0.0.1';
/** The limit on the worst latency. Encoding and copying 64 MB blocks a thread, but delays only a few messages. */
const SLOWEST_MS = 8_000;
const MEDIAN_MS = 400;
/** To allow for a busy machine, both limits grow by this multiple of the median latency without large messages. */
const BASELINE_FACTOR = 20;

for (const threads of SYSTEM_THREADS) {
  test(`messages of 64 MB do not block small messages (threads: ${threads})`, async (t) => {
    const sender = await startVictim(t, { threads });
    await startVictim(t, { threads, name: RECEIVER }, sender.epmdPort);
    const node = await startGood(t, sender);
    const tally = tuple(atom('tally'), atom(RECEIVER));
    const receivedCount = (): Promise<unknown> =>
      node.run((self) => {
        self.send(tally, tuple(self.pid));
        return self.receive({ timeoutMs: 30_000 });
      });
    await ask(node, 'latency', tuple(atom('echo'), atom(RECEIVER)), 3);
    assert.equal(await receivedCount(), 0);
    const before = startPinging(node);
    await delay(1_000);
    const alone = await before.stop();
    const busyMs = BASELINE_FACTOR * (alone[Math.floor(alone.length / 2)] as number);
    const toSender = startPinging(node);
    const toReceiver = startPinging(node, 5, RECEIVER);
    let busy = true;
    const same: number[] = [];
    const sameConnection = (async () => {
      while (busy) same.push(...((await ask(node, 'latency', tuple(atom('echo'), atom(RECEIVER)), 10)) as number[]));
    })();
    const from = performance.now();
    node.spawn((self) => self.send(tuple(atom('pump'), atom(VICTIM)), tuple(self.pid, tally, COUNT, BYTES, true)));
    while ((await receivedCount()) !== COUNT)
      assert.ok(performance.now() - from < 240_000, 'the large messages take too long');
    const tookMs = performance.now() - from;
    busy = false;
    await sameConnection;
    const figures = {
      sender: await toSender.stop(),
      receiver: await toReceiver.stop(),
      same: same.sort((a, b) => a - b),
    };
    t.diagnostic(`${COUNT} messages of 64 MB took ${tookMs.toFixed(0)} ms`);
    for (const [where, latencies] of Object.entries(figures)) {
      const at = (share: number): number =>
        latencies[Math.min(latencies.length - 1, Math.floor(share * latencies.length))] as number;
      t.diagnostic(
        `small messages (${where}): ${latencies.length}, median ${at(0.5).toFixed(1)} ms, 95 % ${at(0.95).toFixed(0)} ms, slowest ${at(1).toFixed(0)} ms`,
      );
      assert.ok(latencies.length >= 10, `${where}: ${latencies.length} answers`);
      assert.ok(
        at(0.5) < MEDIAN_MS + busyMs && at(1) < SLOWEST_MS + busyMs,
        `${where}: median ${at(0.5)} ms, slowest ${at(1)} ms`,
      );
    }
  });
}

test('concurrent large messages all arrive even if together they exceed the reassembly limit', async (t) => {
  const port = await freePort();
  const limits = { frameBytesMax: 2_097_152 };
  const start = async (name: string): Promise<LocalNode> => {
    const node = await LocalNode.start({ name, cookie: 'large', threads: 0, epmd: { port }, limits });
    t.after(() => node.stop());
    return node;
  };
  const [from, to] = [await start('from@127.0.0.1'), await start('to@127.0.0.1')];
  await to.run(async (self) => {
    const payload = new Uint8Array(1_500_000);
    assert.equal(await from.connect(to.nodeAtom), true);
    for (let i = 0; i < 5; i++) from.spawn((sender) => sender.send(self.pid, [i, payload]));
    const arrived = [];
    while (arrived.length < 5) arrived.push(((await self.receive({ timeoutMs: 60_000 })) as unknown[])[0]);
    assert.deepEqual(arrived.sort(), [0, 1, 2, 3, 4]);
  });
});
