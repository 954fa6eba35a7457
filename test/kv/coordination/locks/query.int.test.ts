/** `Paxtor.query`: the holders and waiters of all locks in the cluster. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { kv, locks, Paxtor, withLock } from '../../../../kv/index.ts';
import { simulate } from '../../../../kv/tools/testing/index.ts';
import { tuple } from '../../../../runtime/index.ts';
import { holding, never, request, TIMES } from '../../kit/lock-requests.ts';

test('a lock is listed with its holders, and with its waiters in their order', () =>
  simulate({}, async (cluster) => {
    const [n1, n2, n3] = cluster.nodes;
    const startedMs = cluster.now.getTime();
    const first = await holding(n1, 'a');
    await request(n2, 'a', { mode: 'shared' });
    await cluster.advance(200);
    await request(n1, 'a', { permits: 3 });
    await cluster.advance(200);
    const [before] = await n3.run(() => Paxtor.query());
    assert.deepEqual([before?.key, before?.holders.length], ['a', 1]);
    const all = [...(before?.holders ?? []), ...(before?.waiters ?? [])];
    assert.deepEqual(
      all.map(({ node, permits, token, leaseMs }) => [node, permits, token, leaseMs]),
      [
        ['n1@127.0.0.1', 1, first.hold?.token, TIMES.leaseMs],
        ['n2@127.0.0.1', null, null, TIMES.leaseMs],
        ['n1@127.0.0.1', 3, null, TIMES.leaseMs],
      ],
    );
    assert.ok(all.every(({ sinceMs }) => sinceMs >= startedMs && sinceMs <= cluster.now.getTime()));
    await n1.run(first.finish);
    await cluster.advance(200);
    const [after] = await n3.run(() => Paxtor.query());
    assert.deepEqual(
      after?.holders.map(({ token }) => Number(token) > Number(first.hold?.token)),
      [true, true],
    );
  }));

test('the lock of a process is listed with its pid, by prefix, and apart from the keys of the store', () =>
  simulate({}, ({ nodes: [n1] }) =>
    n1.run(async (self) => {
      await kv.set(tuple('job', 1), 'value');
      const { token } = await Paxtor.lock(tuple('job', 1));
      await Paxtor.lock(tuple('work', 1));
      const found = await Paxtor.query({ prefix: tuple('job') });
      assert.deepEqual(
        found.map(({ key, holders }) => [key, holders.map((one) => [one.pid.equals(self.pid), one.token])]),
        [[tuple('job', 1), [[true, token]]]],
      );
      assert.equal((await Paxtor.query()).length, 2);
      assert.deepEqual([await kv.get(tuple('job', 1)), await kv.get(tuple('work', 1))], ['value', null]);
    }),
  ));

test('locks.query sees the requests and aborts that its caller made just before', () =>
  simulate({ nodes: 4, clusterSize: 3, seeds: 5, latencyMs: [0.1, 20] }, async (cluster) => {
    const count = async (name: string): Promise<number> => {
      const { held, pending } = await locks.query();
      return [...held, ...pending].filter((one) => one.name === name).length;
    };
    for (const [i, node] of cluster.nodes.entries())
      await node.run(async () => {
        for (const name of ['contended', node.name]) {
          locks.request(name, never).catch(String);
          assert.equal(await count(name), name === 'contended' ? i + 1 : 1);
        }
        const controller = new AbortController();
        locks.request('contended', { signal: controller.signal }, never).catch(String);
        assert.equal(await count('contended'), i + 2);
        controller.abort();
        assert.equal(await count('contended'), i + 1);
        await withLock('brief', () => undefined);
        assert.equal(await count('brief'), 0);
      });
  }));

test('a query rejects with invalid options, when it is aborted, and without a quorum', () =>
  simulate({}, async (cluster) => {
    const query = (options?: object): Promise<unknown> => cluster.nodes[0].run(() => Paxtor.query(options));
    for (const options of [{ prefix: 7 }, { timeoutMs: -1 }, { bucket: 'PaxosKV' }, { signal: {} }])
      await assert.rejects(query(options), { code: 'invalid_value' }, JSON.stringify(options));
    await assert.rejects(query({ signal: AbortSignal.abort() }), { code: 'aborted' });
    for (const name of ['n2', 'n3']) cluster.crash(name);
    await assert.rejects(query(), { code: 'no_quorum' });
  }));
