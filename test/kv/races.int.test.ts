/** Tests races between two nearly simultaneous events, which only simulated time can reproduce reliably. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { setTimeout as sleep } from 'node:timers/promises';
import { once, PaxosKV, Paxtor } from '../../kv/index.ts';
import { simulate } from '../../kv/tools/testing/index.ts';
import { GenServer, Next, type Call, type CallResult, type InitResult } from '../../supervisors/index.ts';

test('once does not repeat work that finishes while its node stops', () =>
  simulate({}, async (cluster) => {
    const [n1, n2] = cluster.nodes;
    let runs = 0;
    const migrate = (): Promise<number> => once('migration', () => sleep(1000, ++runs));
    await n1.run(() => void migrate().catch(() => undefined));
    await cluster.until(() => runs === 1);
    await cluster.stop('n1');
    assert.equal(await n2.run(migrate), 1);
  }));

test('once counts work as done even if its result cannot be stored, and reports that to the caller', () =>
  simulate({}, async ({ nodes: [n1, n2] }) => {
    const migrate = (): Promise<unknown> => once('migration', () => ({ close: () => undefined }));
    await assert.rejects(n1.run(migrate), { code: 'invalid_value', outcome: 'applied', message: /is done.*close/ });
    assert.equal(await n2.run(migrate), null);
  }));

test('once: if a partitioned node stores its result first, the caller that took over returns that result too', () =>
  simulate({}, async (cluster) => {
    const [n1, n2, n3] = cluster.nodes;
    let runs = 0;
    const migrate = (ms: number): Promise<number> => once('migration', () => sleep(ms, ++runs));
    await n1.run(() => void migrate(100).catch(() => undefined));
    await cluster.until(() => runs === 1);
    cluster.cut('n1');
    let second: number | undefined;
    await n2.run(() => void migrate(30_000).then((value) => (second = value)));
    await cluster.until(() => runs === 2);
    cluster.heal();
    await cluster.advance(10_000);
    const third = await n3.run(() => migrate(0));
    await cluster.until(() => second !== undefined);
    assert.deepEqual([second, third, runs], [1, 1, 2]);
  }));

class Visits extends GenServer<number, Call<'visit', number>> {
  override init(): InitResult<number> {
    return Next.ok(0);
  }

  override handleCall(_visit: 'visit', _from: unknown, count: number): CallResult<number, number> {
    return Next.reply(count + 1, count + 1);
  }
}

test('a singleton that reaches its idle timeout during a move answers every call', () => {
  const program = () => Paxtor.name('visits', Visits, { idleMs: 20 });
  return simulate({ program }, ({ nodes: [n1] }) =>
    n1.run(async () => {
      const visits = program();
      for (let count = 1; count <= 60; count++) {
        assert.equal(await GenServer.call(visits, 'visit'), 1, 'each call reaches a new process');
        await sleep(count % 20);
        await Paxtor.move(visits);
      }
    }),
  );
});

test('keys rejects with timeout, instead of returning no keys, if the listing takes too long', () =>
  simulate({ latencyMs: [10, 10] }, ({ nodes: [n1] }) =>
    n1.run(async () => {
      await Promise.all(Array.from({ length: 5000 }, (_, key) => PaxosKV.put(key, 1)));
      await assert.rejects(PaxosKV.keys({ timeoutMs: 50 }), { code: 'timeout', message: /use scan/ });
      assert.equal((await PaxosKV.keys()).length, 5000);
      await assert.rejects(PaxosKV.scan({ prefix: 'none', signal: AbortSignal.abort() }).next(), { code: 'aborted' });
    }),
  ));
