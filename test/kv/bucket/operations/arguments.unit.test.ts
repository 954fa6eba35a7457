/**
 * Tests unusual arguments and calling patterns: invalid options, objects that throw or are mutated later, concurrent
 * calls from one process, and a shared abort signal.
 */
import assert from 'node:assert/strict';
import { after, before, test } from 'node:test';
import { CASPaxos, Cluster, kv, PaxosKV, Versions, type Quorate, type StoreError } from '../../../../kv/index.ts';
import { LearnerServer } from '../../../../kv/bucket/learner/learner-server.ts';
import { isLearnedTerm } from '../../../../kv/bucket/learner/feed-messages.ts';
import { localBucket } from '../../../../kv/bucket/context.ts';
import type { ProposerEngine } from '../../../../kv/bucket/proposer/proposer-engine.ts';
import type { Operation } from '../../../../kv/paxos/operation.ts';
import { canonicalKey } from '../../../../runtime/codec/canonical.ts';
import { hasCode } from '../../../../runtime/errors.ts';
import { atom, nameAtom } from '../../../../runtime/term/atom.ts';
import { tuple } from '../../../../runtime/term/tuple.ts';
import { InProcessCluster } from '../../kit/in-process-cluster.ts';
import { assertResult } from '../../../kit/results.ts';

const cluster = new InProcessCluster();
let node: Quorate['node'];

before(async () => {
  const [first] = await cluster.startSettled(1, 2, 3);
  ({ node } = first as Quorate);
});
after(() => cluster.end());

function fails(code: string, outcome: string): (error: unknown) => boolean {
  return (error) => hasCode(error, code) && (error as StoreError).outcome === outcome;
}

function engine(): ProposerEngine {
  return localBucket(node.scheduler, 'PaxosKV')?.proposer as ProposerEngine;
}

test('a process can make several calls at once, even while it waits for a message', async () => {
  await PaxosKV.put('there', 1);
  const [message, keys, status] = await node.run(async (self) => {
    const waiting = self.receive({ timeoutMs: 5000, otherwise: 'nothing' });
    const asked = await Promise.all([
      PaxosKV.keys(),
      PaxosKV.instanceStatus('there'),
      PaxosKV.waitForBucket(),
      PaxosKV.waitForBucket(),
      Cluster.status(),
      Cluster.status(),
    ]);
    self.send(self.pid, 'hello');
    return [await waiting, ...asked];
  });
  assert.equal(message, 'hello');
  assert.ok(keys.includes('there'));
  assert.equal(status.ok, true);
});

test('waitForBucket refuses invalid options like the other operations', async () => {
  const refused = fails('invalid_value', 'not-applied');
  await assert.rejects(PaxosKV.waitForBucket(7 as never), refused);
  for (const options of [{ timeoutMs: Number.NaN }, { timeoutMs: -1 }, { timeout: 1 }, { signal: {} }, null])
    await assert.rejects(PaxosKV.waitForBucket(undefined, options as object), refused);
});

test('many listings and watches can share one abort signal without a warning', async () => {
  const warnings: Error[] = [];
  const onWarning = (warning: Error): void => void warnings.push(warning);
  process.on('warning', onWarning);
  const controller = new AbortController();
  const { signal } = controller;
  await Promise.all(Array.from({ length: 20 }, () => PaxosKV.keys({ signal })));
  const watching = Array.from({ length: 20 }, () => PaxosKV.watch('nothing', { signal }).next());
  controller.abort();
  assert.ok((await Promise.all(watching)).every(({ done }) => done === true));
  await new Promise(setImmediate);
  process.off('warning', onWarning);
  assert.deepEqual(warnings, []);
});

test('an object with a throwing getter is refused and does not crash the proposer', async () => {
  const proposer = node.whereis('PaxosKV.Proposer');
  const bad = (field: string): object =>
    Object.defineProperty({}, field, {
      enumerable: true,
      get: () => {
        throw new Error('not to be read');
      },
    });
  const put = await PaxosKV.put('bad', bad('x'));
  assert.equal(!put.ok && put.error === 'invalid_value' && put.path, 'value');
  await assert.rejects(
    CASPaxos.changeQuery(
      'bad',
      () => bad('x'),
      () => null,
    ),
    fails('invalid_value', 'not-applied'),
  );
  await assert.rejects(
    CASPaxos.changeQuery(
      'bad',
      () => bad('then'),
      () => null,
    ),
    /not to be read/,
  );
  assertResult(await PaxosKV.get('bad'), { ok: false, error: 'not_found' });
  assert.equal(node.whereis('PaxosKV.Proposer'), proposer);
});

test('mutating a key or value during a call does not affect what is written', async () => {
  const value = { a: 1 };
  const key = ['mine'];
  const running = [kv.set('cas', value), Versions.set(key, 1, value), Versions.append(['own'], value)];
  value.a = 2;
  key[0] = 'yours';
  await Promise.all(running);
  assert.deepEqual(await kv.get('cas'), { a: 1 });
  assert.deepEqual(await Versions.get(['mine'], 1), { a: 1 });
  assert.deepEqual(await Versions.get(['own'], 1), { a: 1 });
});

test('an append that has written its version succeeds even if the cleanup after it is aborted', async () => {
  const headKey = tuple(atom('$versions'), 'long');
  for (let ver = 1; ver <= 9; ver++) {
    // Simulate writers that announced a version and then exited. The next append cleans up after them.
    await CASPaxos.changeQuery<{ done: number; open: readonly number[] }>(
      headKey,
      (head) => ({ done: -1, open: [...(head?.open ?? []), ver] }),
      () => null,
    );
  }
  const controller = new AbortController();
  const changes: Operation[] = [];
  const present = engine();
  const { run } = present;
  present.run = (operation) => {
    if (operation.kind === 'change' && changes.push(operation) === 2) controller.abort();
    run.call(present, operation);
  };
  try {
    const appended = await Versions.append('long', 'mine', { signal: controller.signal });
    assert.equal(controller.signal.aborted, true);
    assert.deepEqual(appended, { ver: 10, value: 'mine' });
  } finally {
    present.run = run;
  }
});

test('append is refused after the highest possible version', async () => {
  await Versions.set('highest', Number.MAX_SAFE_INTEGER, 1);
  await assert.rejects(Versions.append('highest', 2), fails('invalid_value', 'not-applied'));
});

test('a watcher that subscribes twice to the same learner receives each change once', async () => {
  const fed = await node.run(async (self) => {
    const selector = { kind: 'key', key: canonicalKey('fed') } as const;
    for (const id of [1, 2]) {
      const request = { kind: 'watch', pid: self.pid, id, selector, entriesMax: 10 } as const;
      await LearnerServer.call(nameAtom('PaxosKV.Learner'), request, { self });
    }
    await PaxosKV.put('fed', 1);
    const ids: number[] = [];
    for (;;) {
      const message: unknown = await self.receive({ timeoutMs: ids.length === 0 ? 5000 : 100, otherwise: null });
      if (message === null) return ids;
      if (isLearnedTerm(message)) ids.push(message[1]);
    }
  });
  assert.deepEqual(fed, [2]);
});
