/** Tests that a failure in one lock holder, job, singleton or callback does not affect the others. */
import assert from 'node:assert/strict';
import { getEventListeners } from 'node:events';
import { test } from 'node:test';
import { cron, kv, leader, PaxosKV, Paxtor, withLock } from '../../kv/index.ts';
import { forceRelease } from '../../kv/coordination/locks/query.ts';
import { runDiscovery } from '../../kv/node/discovery.ts';
import { findStart } from '../../kv/coordination/singletons/spec.ts';
import { simulate } from '../../kv/tools/testing/index.ts';
import { Exit } from '../../runtime/index.ts';
import { currentSelf } from '../../runtime/internal.ts';
import { innerOf } from '../../runtime/process/internal-self.ts';
import { GenServer, Task } from '../../supervisors/index.ts';

function cleanUpBadly({ signal }: { readonly signal: AbortSignal }): Promise<unknown> {
  return new Promise((resolve) =>
    signal.addEventListener('abort', () => resolve([Task.async((self) => self.exit('failed'))])),
  );
}

test('a failing abort listener of one hold does not affect the other locks of its thread', () =>
  simulate({ seed: 1 }, async (cluster) => {
    const [n1, n2] = cluster.nodes;
    const over: string[] = [];
    for (const [key, work] of Object.entries({ kept: () => new Promise(() => undefined), stolen: cleanUpBadly }))
      await n1.run(() => void Promise.allSettled([withLock(key, work)]).then(() => over.push(key)));
    await cluster.advance(500);
    await n2.run(() => withLock('stolen', { steal: true }, () => undefined));
    await cluster.advance(2000);
    assert.deepEqual(over, ['stolen']);
  }));

test('a lost leadership removes its listener from the signal of its process', () =>
  simulate({ nodes: 1 }, ({ nodes: [n1] }) =>
    n1.run(async (self) => {
      const before = getEventListeners(self.signal, 'abort').length;
      const { hold } = await leader.campaign('chief', 1);
      await forceRelease('leader', 'chief', 0, () => undefined);
      assert.deepEqual([hold.state, getEventListeners(self.signal, 'abort').length], ['lost', before]);
    }),
  ));

const FIRST_RUNS = {
  'has a listener that fails': cleanUpBadly,
  'is blocked in a receive while it holds a lock': () => withLock('db', () => currentSelf()?.receive(() => false)),
};

for (const [what, first] of Object.entries(FIRST_RUNS))
  test(`a schedule continues after a replaced run that ${what}`, () =>
    simulate({ seed: 1, nodes: 1 }, async (cluster) => {
      let [begun, done] = [0, 0];
      const next = (): Promise<number> => withLock('db', () => (done += 1));
      await cluster
        .node('n1')
        .run(() => void cron('job', 2000, (run) => (begun++ === 0 ? first(run) : next()), { overlap: 'replace' }));
      await cluster.advance(40_000);
      assert.ok(done > 5, `the number of runs is below the minimum: ${done}`);
    }));

const failInTask = (): Promise<never> => Task.await(Task.async(() => assert.fail('in a task')));

test('peer discovery continues after a task of the lookup fails, and logs the failure', () =>
  simulate({ nodes: 1 }, async (cluster) => {
    const seen: string[] = [];
    const find = (): Promise<never> => (seen.push('look'), failInTask());
    await cluster.nodes[0].run((self) =>
      self.spawn((own) =>
        runDiscovery(own, innerOf(own).scheduler.env, find, (event) => seen.push(JSON.stringify(event))),
      ),
    );
    await cluster.advance(12_000);
    assert.match(seen.join(), /^look,[^]*in a task[^]*,look,look$/);
  }));

test('the lookup is no longer called after the discovery process is killed', () =>
  simulate({ nodes: 1 }, async (cluster) => {
    let lookups = 0;
    const find = async (): Promise<string[]> => ((lookups += 1), []);
    const [n1] = cluster.nodes;
    const keeper = await n1.run((self) =>
      self.spawn((own) => runDiscovery(own, innerOf(own).scheduler.env, find, ({ code }) => assert.fail(code))),
    );
    await cluster.advance(1000);
    await n1.run((self) => self.exit(keeper, Exit.kill));
    await cluster.advance(12_000);
    assert.equal(lookups, 1);
  }));

export class Placed extends GenServer {
  static readonly module: string = import.meta.url;
}

test('Paxtor.whereis rejects with the error of a task that the placement function started', () =>
  simulate({ nodes: 1 }, ({ nodes: [n1] }) =>
    assert.rejects(
      n1.run(() => Paxtor.whereis(Paxtor.name('one', Placed, { placement: failInTask }))),
      /in a task/,
    ),
  ));

test('an async change function is refused, and a change function that aborts its own call gets an unknown outcome', () =>
  simulate({}, ({ nodes: [n1] }) =>
    n1.run(async () => {
      let calls = 0;
      await assert.rejects(
        kv.update<unknown>('key', async () => (calls += 1)),
        { code: 'invalid_value' },
      );
      const own = new AbortController();
      const changed = kv.update('key', () => (own.abort(), 7), { signal: own.signal });
      await assert.rejects(changed, { code: 'aborted', outcome: 'unknown' });
      assert.equal(calls, 0);
    }),
  ));

test('a change function runs as the calling process, so that nothing it starts can crash the proposer', () =>
  simulate({}, ({ nodes: [n1] }) =>
    n1.run(async (self) => assert.equal(await kv.update('key', () => currentSelf() === self), true)),
  ));

test('scan refuses timeoutMs, which it does not support', () => {
  assert.throws(() => PaxosKV.scan({ timeoutMs: 1 } as object), { code: 'invalid_value' });
});

test('a module that the node registers internally cannot be started as a singleton', () =>
  simulate({ nodes: 1 }, ({ nodes: [n1] }) =>
    assert.equal(findStart(n1.quorate.node.scheduler, { module: 'erpc', exported: 'execute_call' }), null),
  ));
