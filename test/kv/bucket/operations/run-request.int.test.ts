/**
 * Tests the behavior that all store operations share: deadlines, aborts, proposer restarts and calls from other
 * threads.
 */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { kv, PaxosKV, startQuorate, type Quorate, type StoreError } from '../../../../kv/index.ts';
import { runOnProposerThread } from '../../../../kv/bucket/client.ts';
import { localBucket } from '../../../../kv/bucket/context.ts';
import type { OperationRequest, Settled } from '../../../../kv/bucket/requests.ts';
import { canonicalKey } from '../../../../runtime/codec/canonical.ts';
import { hasCode } from '../../../../runtime/errors.ts';
import { scheduler } from '../../../../runtime/node/default-scheduler.ts';
import { Exit } from '../../../../runtime/term/exit-reason.ts';
import { isPid } from '../../../../runtime/term/pid.ts';
import { resume, suspend } from '../../../../supervisors/index.ts';
import { eventually, withCluster, type InProcessCluster } from '../../kit/in-process-cluster.ts';
import { assertResult } from '../../../kit/results.ts';
import { beforeTimer } from '../../../kit/wait.ts';
import { boundTo, startCaller } from '../../kit/bind-to-node.ts';

function startThree(cluster: InProcessCluster): Promise<[Quorate, Quorate, Quorate]> {
  return cluster.startSettled(1, 2, 3) as Promise<[Quorate, Quorate, Quorate]>;
}

/** Runs `fn` on one of three nodes. The other two nodes stay connected, but their acceptors are suspended. */
async function withSilentOthers(fn: (a: Quorate) => Promise<void>, prepare?: () => Promise<unknown>): Promise<void> {
  await withCluster(async (cluster) => {
    const [a, ...others] = await startThree(cluster);
    await prepare?.();
    for (const { node } of others) await node.run((self) => suspend('PaxosKV.Acceptor', { self }));
    assert.equal(localBucket(a.node.scheduler, 'PaxosKV')?.proposer?.hasQuorum(), true);
    await fn(a);
    for (const { node } of others) await node.run((self) => resume('PaxosKV.Acceptor', { self }));
  });
}

function fails(code: string, outcome: string): (error: unknown) => boolean {
  return (error) => hasCode(error, code) && (error as StoreError).outcome === outcome;
}

function failed(error: string, outcome: string): object {
  return { ok: false, error, outcome };
}

/** Runs a request the way that a caller on a different thread from the bucket does. */
function elsewhere(node: Quorate, request: OperationRequest): { outcome: Promise<Settled>; cancel: () => void } {
  let cancel: (() => void) | null = null;
  const outcome = node.node.run(
    () =>
      new Promise<Settled>((settle) => (cancel = runOnProposerThread(scheduler(), 'PaxosKV', request, true, settle))),
  );
  return { outcome, cancel: () => cancel?.() };
}

test('a put bound to a key has one deadline for its two steps', async () => {
  await withSilentOthers(
    async () => {
      const put = await beforeTimer(700, PaxosKV.put('child', 1, { key: 'parent', timeoutMs: 400 }));
      assertResult(put, { ok: false, error: 'no_quorum' });
    },
    () => PaxosKV.put('parent', 1),
  );
});

test('a put that times out after it was sent fails with unknown, and a get fails with no_quorum', async () => {
  await withSilentOthers(async () => {
    assertResult(await PaxosKV.put('key', 1, { timeoutMs: 50 }), failed('unknown', 'unknown'));
    assertResult(await PaxosKV.get('key', { timeoutMs: 50 }), { ok: false, error: 'no_quorum' });
  });
});

test('an aborted operation is canceled and removed from the proposer', async () => {
  await withSilentOthers(async (a) => {
    const engine = localBucket(a.node.scheduler, 'PaxosKV')?.proposer;
    for (const [start, outcome] of [
      [(signal: AbortSignal) => PaxosKV.get('key', { signal }), 'not-applied'],
      [(signal: AbortSignal) => PaxosKV.put('key', 1, { signal }), 'unknown'],
    ] as const) {
      const controller = new AbortController();
      const running = start(controller.signal);
      await eventually(() => engine?.runningCount === 1);
      controller.abort();
      await assert.rejects(running, fails('aborted', outcome));
      assert.equal(engine?.runningCount, 0);
    }
  });
});

test('canceling an operation from another thread reports whether it may have taken effect', async () => {
  await withSilentOthers(async (a) => {
    const engine = localBucket(a.node.scheduler, 'PaxosKV')?.proposer;
    const key = canonicalKey('key');
    const requests: OperationRequest[] = [
      { kind: 'get', key, timeoutMs: 10_000 },
      { kind: 'put', key, value: 'a\u0001', lifetime: null, guard: null, timeoutMs: 10_000 },
    ];
    const kinds: string[] = [];
    for (const request of requests) {
      const { outcome, cancel } = elsewhere(a, request);
      await eventually(() => engine?.runningCount === 1);
      cancel();
      kinds.push((await outcome).kind);
      assert.equal(engine?.runningCount, 0);
    }
    assert.deepEqual(kinds, ['no_quorum', 'unknown']);
  });
});

test('a change waits for an earlier change of the same key, and can time out or be aborted while it waits', async () => {
  await withSilentOthers(async (a) => {
    const engine = localBucket(a.node.scheduler, 'PaxosKV')?.proposer;
    // The first write of a key sends its value with the Prepare requests, so it may take effect.
    const first = assert.rejects(kv.set('key', 1, { timeoutMs: 1000 }), fails('unknown', 'unknown'));
    const second = kv.set('key', 2, { timeoutMs: 50 });
    await assert.rejects(second, fails('no_quorum', 'not-applied'), 'the second change never started');
    const controller = new AbortController();
    const third = kv.set('key', 3, { signal: controller.signal });
    assert.equal(engine?.runningCount, 2);
    controller.abort();
    await assert.rejects(third, fails('aborted', 'not-applied'));
    await first;
  });
});

test('callers wait for the new proposer while the proposer restarts', async () => {
  await withCluster(async (cluster) => {
    const [a] = await startThree(cluster);
    for (let i = 0; i < 4; i++) {
      const before = a.node.whereis('PaxosKV.Proposer');
      assert.ok(isPid(before));
      await a.node.run((self) => self.exit(before, Exit.kill));
      await eventually(() => a.node.whereis('PaxosKV.Proposer')?.equals(before) !== true);
      const signal = i % 2 === 0 ? {} : { signal: new AbortController().signal };
      assertResult(await PaxosKV.put(`key ${i}`, i, signal), { ok: true, value: i });
    }
  });
});

test('operations fail with no_bucket if the bucket was never started on this node or has stopped', async () => {
  await withCluster(async (cluster) => {
    const [a] = await startThree(cluster);
    assertResult(await PaxosKV.get('key', { bucket: 'Other' }), failed('no_bucket', 'not-applied'));
    assertResult(await PaxosKV.keys({ bucket: 'Other', strict: true }), failed('no_bucket', 'not-applied'));
    await assert.rejects(kv.get('key', { bucket: 'Other' }), fails('no_bucket', 'not-applied'));
    await assert.rejects(PaxosKV.keys({ bucket: 'Other' }), fails('no_bucket', 'not-applied'));
    const bucket = a.node.whereis('PaxosKV');
    assert.ok(isPid(bucket));
    await a.node.run((self) => self.exit(bucket, Exit.kill));
    await eventually(async () => {
      const found = await PaxosKV.get('key');
      return !found.ok && found.error === 'no_bucket';
    });
  });
});

test('operations in flight when the node stops fail with stopped and report whether they may have taken effect', async () => {
  await withSilentOthers(async (a) => {
    const caller = await startCaller(a.node);
    const [keys, registers] = [boundTo(caller, PaxosKV), boundTo(caller, kv)];
    const [put, get] = [keys.put('key', 1), keys.get('key')];
    const sent = assert.rejects(registers.set('other', 1), fails('stopped', 'unknown'));
    const waiting = assert.rejects(registers.set('other', 2), fails('stopped', 'not-applied'));
    const watching = keys.watch('key');
    const nextEvent = watching.next();
    await a.stop();
    assertResult(await put, failed('stopped', 'unknown'));
    assertResult(await get, failed('stopped', 'not-applied'));
    await Promise.all([sent, waiting]);
    assert.equal((await nextEvent).done, true);
  });
});

test('keys refuses invalid options like the other operations', async () => {
  await withCluster(async (cluster) => {
    await startThree(cluster);
    const bad = { bucket: 7 as unknown as string };
    await assert.rejects(PaxosKV.keys(bad), fails('invalid_value', 'not-applied'));
    const strict = await PaxosKV.keys({ ...bad, strict: true });
    assert.equal(!strict.ok && strict.error === 'invalid_value' && strict.path, 'options.bucket');
    await assert.rejects(PaxosKV.keys({ strict: 1 } as object), fails('invalid_value', 'not-applied'));
    await assert.rejects(PaxosKV.keys({ signal: AbortSignal.abort() }), fails('aborted', 'not-applied'));
  });
});

test('without a node, every operation fails with no_node and the outcome not-applied', async () => {
  const noNode = failed('no_node', 'not-applied');
  assertResult(await PaxosKV.put('key', 1), noNode);
  assertResult(await PaxosKV.get('key', { signal: new AbortController().signal }), noNode);
  assertResult(await PaxosKV.put('key', 1, { key: 'other' }), noNode);
  await assert.rejects(kv.set('key', 1), fails('no_node', 'not-applied'));
});

test('waitForBucket honors its timeout and abort signal while the members are unresponsive', async () => {
  await withSilentOthers(async () => {
    const waiting = PaxosKV.waitForBucket(undefined, { timeoutMs: 50 });
    await beforeTimer(5_000, assert.rejects(waiting, fails('timeout', 'not-applied')));
    const controller = new AbortController();
    const aborted = PaxosKV.waitForBucket(undefined, { signal: controller.signal });
    setTimeout(() => controller.abort(), 20);
    await beforeTimer(5_000, assert.rejects(aborted, fails('aborted', 'not-applied')));
  });
});

test('waitForBucket fails with stopped and the outcome not-applied when the node stops', async () => {
  await withCluster(async (cluster) => {
    const alone = await cluster.start(1);
    const waiting = assert.rejects(PaxosKV.waitForBucket(), fails('stopped', 'not-applied'));
    await alone.stop();
    await waiting;
  });
});

test('operations and aborts work from a different thread than the bucket', async () => {
  const node = await startQuorate({
    name: `run${process.pid}n1@127.0.0.1`,
    cookie: 'threads',
    clusterSize: 1,
    dataDir: null,
    bootstrap: 'new',
    logger: false,
  });
  try {
    await PaxosKV.waitForBucket();
    assertResult(await PaxosKV.put('key', 1), { ok: true, value: 1 });
    const { signal } = new AbortController();
    assertResult(await PaxosKV.get('key', { signal }), { ok: true, value: 1 });
    await assert.rejects(PaxosKV.get('key', { signal: AbortSignal.abort() }), fails('aborted', 'not-applied'));
    const controller = new AbortController();
    const put = PaxosKV.put('other', 1, { signal: controller.signal });
    controller.abort();
    // The put may complete before the abort arrives, and then it resolves normally.
    const settled = await put.then(
      (result) => result.ok,
      (error: unknown) => hasCode(error, 'aborted'),
    );
    assert.equal(settled, true);
    assertResult(await PaxosKV.get('key', { bucket: 'Other' }), failed('no_bucket', 'not-applied'));
  } finally {
    await node.stop();
  }
});
