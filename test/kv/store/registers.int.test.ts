/**
 * Tests mutable registers: CASPaxos, last write wins and compare-and-set. Each runs on the bucket's thread (`here`) and
 * as it would on another thread (`elsewhere`), where changes use compare-and-swap.
 */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { CASPaxos, kv, PaxosKV, type StoreError } from '../../../kv/index.ts';
import { localBucket } from '../../../kv/bucket/context.ts';
import type { ProposerEngine } from '../../../kv/bucket/proposer/proposer-engine.ts';
import type { Operation } from '../../../kv/paxos/operation.ts';
import { hasCode } from '../../../runtime/errors.ts';
import { Exit } from '../../../runtime/term/exit-reason.ts';
import type { Pid } from '../../../runtime/term/pid.ts';
import { tuple } from '../../../runtime/term/tuple.ts';
import { eventually, InProcessCluster } from '../kit/in-process-cluster.ts';
import { ThreeNodes } from '../kit/three-nodes.ts';
import { assertResult } from '../../kit/results.ts';
import { readVersioned, VersionConflict, writeVersioned } from '../../kit/versioned.ts';

const cluster = new ThreeNodes();
const { on, newKey, withPath } = cluster;
const ways: readonly ('here' | 'elsewhere')[] = ['here', 'elsewhere'];

const add = (value: number | null): number => (value ?? 0) + 1;
const same = <T>(value: T): T => value;

function invalidAt(path: string): (error: unknown) => boolean {
  return (error) => hasCode(error, 'invalid_value') && (error as StoreError).details['path'] === path;
}

for (const way of ways) {
  test(`a change function gets the current value or null, and the query gets the new value (${way})`, async () => {
    const key = newKey();
    await withPath(way, async () => {
      assert.deepEqual(await CASPaxos.changeQuery<number>(key, add, same), 1);
      const double = await on(2, () => CASPaxos.changeQuery<number, string>(key, add, (value) => `now ${value}`));
      assert.deepEqual(double, 'now 2');
      assert.deepEqual(await on(3, () => CASPaxos.changeQuery(key, same, same)), 2);
    });
    assertResult(await PaxosKV.get(key), { ok: true, value: 2 });
  });

  test(`concurrent changes on all nodes are each applied once and return their own results (${way})`, async () => {
    const key = newKey();
    const results = await withPath(way, () =>
      Promise.allSettled(
        Array.from({ length: 30 }, (_, i) => on(1 + (i % 3), () => CASPaxos.changeQuery<number>(key, add, same))),
      ),
    );
    const confirmed = results.flatMap((r) => (r.status === 'fulfilled' ? [r.value] : []));
    const unknown = results.filter((r) => r.status === 'rejected' && hasCode(r.reason, 'unknown')).length;
    assert.equal(new Set(confirmed).size, confirmed.length, 'two changes returned the same result');
    assert.equal(confirmed.length + unknown, 30);
    const last = await PaxosKV.get<number>(key);
    assert.ok(
      last.ok && last.value >= confirmed.length && last.value <= 30,
      `${confirmed.length} changes were confirmed, but the key is ${JSON.stringify(last)}`,
    );
    assert.ok(confirmed.length >= 10, `${unknown} changes had an unknown outcome`);
  });

  test(`changes are applied at most once while proposers are killed (${way})`, async () => {
    const key = newKey();
    let isOver = false;
    const results: (number | 'unknown')[] = [];
    const clients = [1, 2, 3].map(async (n) => {
      while (!isOver) {
        const made = on(n, () => CASPaxos.changeQuery<number>(key, add, same, { timeoutMs: 5000 }));
        const result = await made.catch((error: unknown) => {
          assert.ok(hasCode(error, 'unknown'), String(error));
          return 'unknown' as const;
        });
        if (result === 'unknown') results.push(result);
        else results.push(Number(result));
      }
    });
    await withPath(way, async () => {
      for (const { node } of cluster.nodes) {
        const before = node.whereis('PaxosKV.Proposer');
        await node.run((self) => self.exit(before ?? self.pid, Exit.kill));
        await eventually(() => node.whereis('PaxosKV.Proposer')?.key !== before?.key);
        const count = results.length;
        await eventually(() => results.length > count + 10);
      }
      isOver = true;
      await Promise.all(clients);
    });
    const confirmed = results.filter((one) => one !== 'unknown');
    assert.equal(new Set(confirmed).size, confirmed.length, 'two changes returned the same result');
    const last = await PaxosKV.get<number>(key);
    assert.ok(last.ok && last.value >= confirmed.length && last.value <= results.length);
  });

  test(`an error from a change function is rethrown unchanged, and nothing is written (${way})`, async () => {
    const [key, fresh] = [newKey(), newKey()];
    const thrown = new RangeError('no');
    const refuse = (): never => {
      throw thrown;
    };
    await PaxosKV.put(key, 'kept');
    await withPath(way, async () => {
      await assert.rejects(CASPaxos.changeQuery(key, refuse, same), (error) => error === thrown);
      await assert.rejects(CASPaxos.changeQuery(fresh, refuse, same), (error) => error === thrown);
    });
    assertResult(await PaxosKV.get(key), { ok: true, value: 'kept' });
    assertResult(await PaxosKV.get(fresh), { ok: false, error: 'not_found' });
  });

  test(`a change function cannot mutate the stored value, because its argument and result are copied (${way})`, async () => {
    const key = newKey();
    const kept: string[] = ['a'];
    await withPath(way, async () => {
      await CASPaxos.changeQuery<string[]>(key, () => kept, same);
      kept.push('later');
      const seen = await CASPaxos.changeQuery<string[]>(key, same, (list) => list);
      seen?.push('mine');
      // Mutating the argument and returning it counts as a change.
      const inPlace = (list: string[] | null): string[] => (list?.push('b'), list ?? []);
      await CASPaxos.changeQuery<string[]>(key, inPlace, same);
    });
    assertResult(await PaxosKV.get(key), { ok: true, value: ['a', 'b'] });
  });

  test(`a change to null deletes a register or creates nothing, and undefined and promises are refused (${way})`, async () => {
    const [key, fresh] = [newKey(), newKey()];
    await withPath(way, async () => {
      assert.equal(await CASPaxos.changeQuery(fresh, same, same), null);
      assertResult(await PaxosKV.get(fresh), { ok: false, error: 'not_found' }, 'a read creates nothing');
      await CASPaxos.changeQuery(key, () => 1, same);
      for (const bad of [() => undefined as unknown as null, () => Promise.resolve(2), () => () => 2])
        await assert.rejects(CASPaxos.changeQuery<unknown>(key, bad, same), invalidAt('change()'));
      const deep = CASPaxos.changeQuery<unknown>(key, () => ({ a: [Symbol('no')] }), same);
      await assert.rejects(deep, invalidAt('change().a[0]'));
      assertResult(await PaxosKV.get(key), { ok: true, value: 1 });
      assert.equal(await CASPaxos.changeQuery<number>(key, () => null, same), null);
      assertResult(await PaxosKV.get(key), { ok: false, error: 'not_found' });
    });
    const nothing = newKey();
    await PaxosKV.put(nothing, undefined);
    assert.equal(await CASPaxos.changeQuery(nothing, same, same), undefined);
  });

  test(`a write-once key cannot be changed and a register cannot be put, but both can be read (${way})`, async () => {
    const [once, register] = [newKey(), newKey()];
    await PaxosKV.put(once, 1);
    await withPath(way, async () => {
      const refused = (error: unknown): boolean =>
        hasCode(error, 'write_once') && (error as StoreError).outcome === 'not-applied';
      await assert.rejects(CASPaxos.changeQuery<number>(once, add, same), refused);
      await assert.rejects(kv.set(once, 2), refused);
      await assert.rejects(kv.delete(once), refused);
      await assert.rejects(kv.touch(once, { until: PaxosKV.now() }), refused);
      assert.equal(await CASPaxos.changeQuery<number>(once, same, same), 1);
      assert.equal(await kv.get(once), 1);
      await kv.set(register, 'a');
      assertResult(await PaxosKV.put(register, 'b'), { ok: false, error: 'write_once', outcome: 'not-applied' });
      assertResult(await PaxosKV.get(register), { ok: true, value: 'a' });
    });
  });

  test(`a register keeps its lifetime when it is changed, and is erased when the lifetime ends (${way})`, async () => {
    const key = newKey();
    const owner = cluster.nodes[0].node;
    const pid = owner.spawn(async (self) => void (await self.receive()));
    await withPath(way, async () => {
      await kv.set(key, 1, { pid });
      assert.equal(await on(2, () => kv.update<number>(key, add)), 2);
      const found = await PaxosKV.pid(key);
      assert.ok(found.ok && pid.equals(found.value));
      owner.send(pid, 'end');
      await eventually(async () => (await kv.get(key)) === null);
      assert.equal(await kv.update<number>(key, add), 1);
    });
  });

  test(`touch replaces a lifetime, and the end of the old lifetime no longer erases the register (${way})`, async () => {
    const key = newKey();
    const { node } = cluster.nodes[0];
    const [old, next] = [1, 2].map(() => node.spawn(async (self) => void (await self.receive()))) as [Pid, Pid];
    await withPath(way, async () => {
      assert.equal(await kv.touch(key, { pid: next }), false, 'there is no such register');
      await kv.set(key, 'a', { pid: old });
      assert.equal(await on(2, () => kv.touch(key, { pid: next })), true);
      const bound = await PaxosKV.pid(key);
      assert.ok(bound.ok && next.equals(bound.value));
      node.send(old, 'end');
      const other = newKey();
      const short = node.spawn(async (self) => void (await self.receive()));
      await kv.set(other, 'b', { pid: short });
      node.send(short, 'end');
      await eventually(async () => (await kv.get(other)) === null);
      assert.equal(await kv.get(key), 'a');
      node.send(next, 'end');
      await eventually(async () => (await kv.get(key)) === null);
    });
  });

  test(`the last write wins, and set returns the value that it wrote (${way})`, async () => {
    const key = newKey();
    await withPath(way, async () => {
      assert.equal(await kv.get(key), null);
      assert.deepEqual(await kv.set(key, 'a'), 'a');
      assert.deepEqual(await on(2, () => kv.set(key, { b: 1 })), { b: 1 });
      assert.deepEqual(await on(3, () => kv.get(key)), { b: 1 });
    });
  });

  test(`a versioned write succeeds only at the expected version, and a conflict reports the current version (${way})`, async () => {
    const key = newKey();
    await withPath(way, async () => {
      assert.deepEqual(await readVersioned(key), { ver: 0, val: null });
      assert.deepEqual(await writeVersioned(key, 0, 'a'), { ver: 1, val: 'a' });
      assert.deepEqual(await on(2, () => writeVersioned(key, 1, 'b')), { ver: 2, val: 'b' });
      await assert.rejects(writeVersioned(key, 1, 'c'), (error) => {
        assert.deepEqual((error as VersionConflict<string>).current, { ver: 2, val: 'b' });
        return error instanceof VersionConflict;
      });
      assert.deepEqual(await readVersioned(key), { ver: 2, val: 'b' });
    });
  });
}

for (const way of ways) {
  test(`compareAndSet writes only if the current value is the expected value (${way})`, async () => {
    const key = newKey();
    await withPath(way, async () => {
      assert.equal(await kv.compareAndSet(key, null, { a: 1 }), true);
      assert.equal(await kv.compareAndSet(key, null, 'late'), false);
      assert.equal(await on(2, () => kv.compareAndSet(key, { a: 1 }, 'b')), true);
      assert.equal(await kv.compareAndSet(key, { a: 1 }, 'c'), false);
      assert.equal(await kv.get(key), 'b');
      assert.equal(await kv.delete(key), true);
      assert.equal(await kv.delete(key), false);
      assert.equal(await kv.get(key), null);
    });
  });
}

test('tokens increase with every change, even after a delete, and are the same on all nodes', async () => {
  const key = newKey();
  const tokens: number[] = [];
  for (let i = 0; i < 4; i++) {
    if (i === 2) await kv.delete(key);
    await on(1 + (i % 3), () => kv.set(key, i));
    const [here, there] = [await PaxosKV.get(key), await on(2, () => PaxosKV.get(key))];
    assert.ok(here.ok && there.ok && here.token === there.token);
    tokens.push(here.token);
  }
  assert.deepEqual(
    [...new Set(tokens)].sort((a, b) => a - b),
    tokens,
  );
  const once = newKey();
  const [first, second] = [await PaxosKV.put(once, 1), await on(2, () => PaxosKV.put(once, 2))];
  assert.ok(first.ok && second.ok && first.token === second.token);
});

test('exactly one of several writers that expect the same version succeeds', async () => {
  const key = newKey();
  for (const way of ways) {
    const ver = way === 'here' ? 0 : 1;
    const writes = await withPath(way, () =>
      Promise.allSettled([1, 2, 3, 1, 2, 3].map((n, i) => on(n, () => writeVersioned(key, ver, i)))),
    );
    assert.equal(writes.filter(({ status }) => status === 'fulfilled').length, 1);
    assert.ok(writes.every((w) => w.status === 'fulfilled' || w.reason instanceof VersionConflict));
  }
});

test('invalid arguments are refused with an error that names them', async () => {
  const key = newKey();
  await assert.rejects(CASPaxos.changeQuery(key, 7 as never, same), /change must be a function/);
  await assert.rejects(CASPaxos.changeQuery(key, same, 7 as never), /query must be a function/);
  await assert.rejects(CASPaxos.changeQuery(key, same, same, { pid: 1 } as object), invalidAt('options.pid'));
  await assert.rejects(CASPaxos.changeQuery(Symbol('no'), same, same), invalidAt('key'));
  await assert.rejects(
    kv.set(key, () => 1),
    invalidAt('value'),
  );
  await assert.rejects(kv.set(key, undefined), /undefined/);
  await assert.rejects(kv.compareAndSet(key, undefined, 1), /expected is undefined/);
  await assert.rejects(kv.get(key, { pid: 1 } as object), invalidAt('options.pid'));
});

test('if the query throws, the change is still applied and the error reports that', async () => {
  const key = newKey();
  const cause = new Error('cannot show');
  const failing = CASPaxos.changeQuery(key, add, () => {
    throw cause;
  });
  await assert.rejects(failing, (error) => {
    assert.equal((error as StoreError).cause, cause);
    return hasCode(error, 'query_failed') && (error as StoreError).outcome === 'applied';
  });
  assertResult(await PaxosKV.get(key), { ok: true, value: 1 });
});

test('a node gets a known outcome when it changes a key again after many changes by another node', async () => {
  for (const others of [1, 40]) {
    const key = newKey();
    await on(1, () => kv.set(key, 'first'));
    for (let i = 0; i < others; i++) await on(2, () => kv.set(key, i));
    assert.equal(await on(1, () => kv.set(key, 'again')), 'again');
    assertResult(await on(3, () => PaxosKV.get(key)), { ok: true, value: 'again' });
  }
});

test('a change fails with no_quorum without a quorum, or with aborted when it is aborted, and is not applied', async () => {
  const key = newKey();
  await assert.rejects(
    CASPaxos.changeQuery(key, add, same, { signal: AbortSignal.abort() }),
    (error) => hasCode(error, 'aborted') && (error as StoreError).outcome === 'not-applied',
  );
  const lonely = new InProcessCluster();
  try {
    const { node } = await lonely.start(1, { name: 'lonely1@127.0.0.1' });
    await node.run(async () => {
      await assert.rejects(kv.set(key, 1), (error) => hasCode(error, 'no_quorum'));
      await assert.rejects(kv.update<number>(key, add), (error) => hasCode(error, 'no_quorum'));
      const waiting = CASPaxos.changeQuery(key, add, same, { noQuorum: 'retry', timeoutMs: 120 });
      await assert.rejects(waiting, (error) => hasCode(error, 'timeout'));
    });
  } finally {
    await lonely.end();
  }
  assertResult(await PaxosKV.get(key), { ok: false, error: 'not_found' });
});

test('a repeated change of a key from another thread takes one request to the proposer and one round trip', async () => {
  const key = newKey();
  const { node } = cluster.nodes[0];
  const engine = localBucket(node.scheduler, 'PaxosKV')?.proposer as ProposerEngine;
  await withPath('elsewhere', () => CASPaxos.changeQuery(key, add, same));
  const { run } = engine;
  const started: Operation[] = [];
  engine.run = (operation) => (started.push(operation), run.call(engine, operation));
  try {
    await withPath('elsewhere', () => CASPaxos.changeQuery(key, add, same));
  } finally {
    engine.run = run;
  }
  assert.deepEqual(
    started.map(({ kind, attempts, isPrepared }) => ({ kind, attempts, isPrepared })),
    [{ kind: 'change', attempts: 1, isPrepared: true }],
  );
});

test('keys that differ only in property order or numeric type are the same key', async () => {
  const one = tuple('user', {
    name: 'x',
    at: new Map<unknown, unknown>([
      ['a', 1],
      [{ z: 1, y: 2 }, -0],
    ]),
  });
  const two = tuple('user', {
    at: new Map<unknown, unknown>([
      [{ y: 2, z: 1n }, 0],
      ['a', 1n],
    ]),
    name: 'x',
  });
  assertResult(await PaxosKV.put(one, 'first'), { ok: true, value: 'first' });
  assertResult(await on(2, () => PaxosKV.put(two, 'second')), { ok: true, value: 'first' });
  assert.deepEqual(await PaxosKV.put(-0, 'zero'), await on(3, () => PaxosKV.get(0)));
});
