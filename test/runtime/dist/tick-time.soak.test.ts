/**
 * Tests peers that are paused with SIGSTOP, in every pairing of quorate and OTP nodes. A short pause is tolerated.
 * After a long pause the peer must be down within 0.75 to 1.25 tick times, as kernel(6) specifies for `net_ticktime`.
 * Only the upper bound has a margin for a busy machine.
 */
import assert from 'node:assert/strict';
import { test, type TestContext } from 'node:test';
import { setTimeout as delay } from 'node:timers/promises';
import { LocalNode } from '../../../runtime/index.ts';
import { ERL_MISSING, startErl, type ErlNode } from './erl-node.ts';
import { until } from '../../kit/wait.ts';
import { COOKIE, startGood, startPinging, startVictim, VICTIM } from '../../kit/wire.ts';
import { freePort } from '../../kit/ports.ts';
import { SYSTEM_THREADS } from '../../kit/soak.ts';

const TICKTIME_MS = 4_000;
const EARLIEST_MS = 0.75 * TICKTIME_MS;
/** 1.25 tick times, plus a margin for a busy machine. The tests of distribution.ts check the exact time. */
const LATEST_MS = 1.25 * TICKTIME_MS + 10_000;
const ERL = 'erl@127.0.0.1';

interface Downs {
  readonly seen: { readonly node: string; readonly reason: string; readonly at: number }[];
}

function watchDowns(node: LocalNode): Downs {
  const seen: Downs['seen'] = [];
  node.on('nodedown', (name, reason) => seen.push({ node: name, reason, at: performance.now() }));
  return { seen };
}

/**
 * Pauses an OS process for a quarter of the tick time, and then until it is reported down. Asserts that only the second
 * pause closes its connection.
 */
async function checkFreezes(t: TestContext, pid: number, name: string, downs: Downs): Promise<void> {
  process.kill(pid, 'SIGSTOP');
  await delay(TICKTIME_MS / 4);
  process.kill(pid, 'SIGCONT');
  await delay(1.5 * TICKTIME_MS);
  assert.equal(downs.seen.length, 0, 'a short pause closed the connection');
  const from = performance.now();
  process.kill(pid, 'SIGSTOP');
  await until(() => downs.seen.length > 0, 'the connection to end');
  process.kill(pid, 'SIGCONT');
  const [down] = downs.seen;
  const tookMs = (down?.at ?? Infinity) - from;
  t.diagnostic(
    `${name} was down ${tookMs.toFixed(0)} ms after it was paused, ${(tookMs / TICKTIME_MS).toFixed(2)} tick times`,
  );
  assert.deepEqual([down?.node, down?.reason], [name, 'net_tick_timeout']);
  assert.ok(tookMs >= EARLIEST_MS && tookMs <= LATEST_MS, `down after ${tookMs} ms`);
}

async function startErlang(t: TestContext, epmdPort: number): Promise<ErlNode> {
  const args = ['-kernel', 'net_ticktime', String(TICKTIME_MS / 1000)];
  const erl = await startErl({ name: ERL, cookie: COOKIE, epmdPort, args });
  t.after(() => {
    // A paused node cannot exit by itself.
    erl.kill();
  });
  return erl;
}

for (const threads of SYSTEM_THREADS) {
  const concurrency = { concurrency: 4 };
  test(`paused peers time out (threads: ${threads})`, concurrency, async (t) => {
    await Promise.all([
      t.test('a paused quorate node is down within its tick time', async (inner) => {
        const victim = await startVictim(inner, { netTicktimeMs: TICKTIME_MS });
        const node = await startGood(inner, victim, { threads, netTicktimeMs: TICKTIME_MS });
        assert.equal(await node.connect(VICTIM), true);
        await checkFreezes(inner, victim.program.child.pid as number, VICTIM, watchDowns(node));
      }),
      t.test('a paused OTP node is down within its tick time', { skip: ERL_MISSING }, async (inner) => {
        const epmdPort = await freePort();
        const node = await LocalNode.start({
          name: 'good@127.0.0.1',
          cookie: COOKIE,
          threads,
          epmd: { port: epmdPort },
          netTicktimeMs: TICKTIME_MS,
        });
        inner.after(() => node.stop());
        const erl = await startErlang(inner, epmdPort);
        assert.equal(await node.connect(ERL), true);
        await checkFreezes(inner, erl.process.pid as number, ERL, watchDowns(node));
      }),
      t.test(
        'an OTP node reports a paused quorate node down within its tick time',
        { skip: ERL_MISSING },
        async (inner) => {
          const victim = await startVictim(inner, { threads, netTicktimeMs: TICKTIME_MS });
          const erl = await startErlang(inner, victim.epmdPort);
          assert.equal(await erl.eval(`net_adm:ping('${VICTIM}')`), 'pong');
          await erl.eval(`erlang:monitor_node('${VICTIM}', true)`);
          const from = performance.now();
          process.kill(victim.program.child.pid as number, 'SIGSTOP');
          assert.equal(await erl.eval(`receive {nodedown, N} -> N after ${2 * LATEST_MS} -> late end`), `'${VICTIM}'`);
          const tookMs = performance.now() - from;
          process.kill(victim.program.child.pid as number, 'SIGCONT');
          inner.diagnostic(`OTP reported the node down after ${tookMs.toFixed(0)} ms`);
          assert.ok(tookMs >= EARLIEST_MS && tookMs <= LATEST_MS, `down after ${tookMs} ms`);
        },
      ),
      t.test('a connection lasts for many tick times, whether it is idle or active', async (inner) => {
        const victim = await startVictim(inner, { netTicktimeMs: 1_000 });
        const node = await startGood(inner, victim, { threads, netTicktimeMs: 1_000 });
        const downs = watchDowns(node);
        assert.equal(await node.connect(VICTIM), true);
        await delay(4_000);
        const pinging = startPinging(node, 200);
        await delay(3_000);
        await pinging.stop();
        assert.deepEqual(downs.seen, []);
      }),
    ]);
  });
}
