/** The locks of a node that shuts down gracefully. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { Paxtor, withLock, type Hold, type StoreError } from '../../../../kv/index.ts';
import { simulate } from '../../../../kv/tools/testing/index.ts';
import { holding, request, sleep, TIMES } from '../../kit/lock-requests.ts';

const aborted = ({ signal }: Hold): Promise<StoreError> =>
  new Promise((resolve) => signal.addEventListener('abort', () => resolve(signal.reason as StoreError)));

test('during a shutdown, a function is signaled and may finish, even with another lock, before the next holder starts', () =>
  simulate({}, async (cluster) => {
    const [n1, n2] = cluster.nodes;
    const events: string[] = [];
    const work = async (hold: Hold): Promise<string> => {
      events.push((await aborted(hold)).code);
      await withLock('cleanup', () => sleep(1000));
      events.push(hold.state);
      return 'result';
    };
    await n1.run(() => void withLock('a', work).then((result) => events.push(result)));
    await cluster.advance(200);
    const next = await request(n2, 'a');
    await cluster.advance(200);
    const stoppedMs = cluster.now.getTime();
    await cluster.stop(n1);
    await cluster.until(() => next.hold !== null);
    assert.deepEqual(events, ['stopped', 'held', 'result']);
    const afterMs = next.grantedMs - stoppedMs;
    assert.ok(afterMs >= 1000 && afterMs < 1500, `after ${afterMs} ms`);
  }));

test('a function that never ends keeps its lock until its OS process is gone', () =>
  simulate({}, async (cluster) => {
    const [n1, n2] = cluster.nodes;
    const { hold } = await holding(n1, 'a');
    const next = await request(n2, 'a');
    await cluster.stop(n1);
    assert.deepEqual([hold?.state, next.hold], ['held', null]);
    await cluster.until(() => next.hold !== null, { withinMs: 1.1 * TIMES.leaseMs });
  }));

test('the lock of a process is free when its node has stopped', () =>
  simulate({}, async (cluster) => {
    const [n1, n2] = cluster.nodes;
    const hold = await n1.run(() => Paxtor.lock('a'));
    await cluster.stop(n1);
    assert.deepEqual([hold.state, hold.signal.aborted], ['lost', true]);
    assert.equal(await n2.run(() => withLock('a', { ifAvailable: true }, Boolean)), true);
  }));

test('a waiter is rejected with stopped, and has left the queue when its node has stopped', () =>
  simulate({ nodes: 4, clusterSize: 3 }, async (cluster) => {
    const [n1, n4] = [cluster.node('n1'), cluster.node('n4')];
    const countWaiters = async (): Promise<unknown> => (await n1.run(() => Paxtor.query()))[0]?.waiters.length;
    await holding(n1, 'a');
    const waiter = await request(n4, 'a');
    await cluster.advance(200);
    assert.equal(await countWaiters(), 1);
    await cluster.stop(n4);
    assert.deepEqual([waiter.result, await countWaiters()], ['stopped', 0]);
  }));

test('the next holder starts promptly if a node crashes directly after a release', () =>
  simulate({ nodes: 4, clusterSize: 3, seeds: 5 }, async (cluster) => {
    const n4 = cluster.node('n4');
    const first = await holding(n4, 'a');
    const next = await request(cluster.node('n1'), 'a');
    await cluster.advance(200);
    await n4.run(first.finish);
    await cluster.until(() => first.result === 'done');
    cluster.crash(n4);
    await cluster.until(() => next.hold !== null, { withinMs: 2500 });
  }));

test('nodes that stop together do not wait long for a quorum, and their locks are free after the restart', () =>
  simulate({ seeds: 4 }, async (cluster) => {
    const first = await cluster.node('n1').run(() => Paxtor.lock('job'));
    const startedMs = cluster.now.getTime();
    await Promise.all(cluster.nodes.map((node) => cluster.stop(node)));
    const tookMs = cluster.now.getTime() - startedMs;
    assert.ok(tookMs < TIMES.stopMs + TIMES.renewMs + 500, `the duration is above the limit: ${tookMs} ms`);
    await Promise.all(cluster.nodes.map((node) => cluster.restart(node)));
    const second = await cluster.node('n2').run(() => Paxtor.lock('job', { timeoutMs: TIMES.leaseMs / 2 }));
    assert.ok(second.token > first.token);
  }));
