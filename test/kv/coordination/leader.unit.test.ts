/** Leader election has one leader at a time, and observers see every change. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { listLocks, forceRelease } from '../../../kv/coordination/locks/query.ts';
import { leader, type LeaderInfo, type Leadership } from '../../../kv/index.ts';
import { simulate, type TestNode } from '../../../kv/tools/testing/index.ts';
import { Exit } from '../../../runtime/index.ts';
import { sleep, TIMES } from '../kit/lock-requests.ts';

type Observed = LeaderInfo<string> | null;

const lead = (node: TestNode, value: string): Promise<Leadership<string>> =>
  node.run(() => leader.campaign('job', value));

const currentOn = (node: TestNode): Promise<Observed> => node.run(() => leader.current<string>('job'));

const valuesOf = (events: Observed[]): (string | null)[] => events.map((event) => event?.value ?? null);

/** Resolves after the first event, to an array that keeps growing. */
function observeOn(node: TestNode): Promise<Observed[]> {
  const events: Observed[] = [];
  return node.run(
    (self) =>
      new Promise((resolve) => {
        self.spawn(async () => {
          for await (const event of leader.observe<string>('job')) resolve((events.push(event), events));
        });
      }),
  );
}

test('one candidate leads at a time, and every node observes the leaders and their values in the same order', () =>
  simulate({ seeds: 3 }, async (cluster) => {
    const observed = await Promise.all(cluster.nodes.map(observeOn));
    const expected: Observed[] = [];
    let leaders = 0;
    const campaign = async (node: string, name: string): Promise<void> => {
      await using leadership = await leader.campaign('job', name);
      assert.equal(++leaders, 1);
      const { token } = leadership.hold;
      assert.ok(token > (expected.at(-1)?.token ?? 0));
      expected.push({ value: name, node, token }, { value: `${name} again`, node, token });
      await sleep(200);
      await leadership.proclaim(`${name} again`);
      await sleep(200);
      leaders -= 1;
    };
    const campaigns = cluster.nodes.flatMap((node) =>
      ['a', 'b', 'c'].map((name) => node.run((self) => campaign(self.node, `${node.name} ${name}`))),
    );
    await Promise.all(campaigns);
    await cluster.advance(200);
    for (const events of observed) assert.deepEqual(events, [null, ...expected, null]);
  }));

test('concurrent proclamations take effect in the order of the calls', () =>
  simulate({ seeds: 3 }, async ({ nodes: [n1, n2] }) => {
    const leadership = await lead(n1, 'first');
    await n1.run(() => Promise.all(['second', 'third', 'last'].map((value) => leadership.proclaim(value))));
    assert.equal((await currentOn(n2))?.value, 'last');
  }));

test('an observer starts with the current leader and its latest value', () =>
  simulate({}, async ({ nodes: [n1, n2, n3] }) => {
    await n1.run((await lead(n1, 'former')).resign);
    const leadership = await lead(n3, 'outdated');
    await n3.run(() => leadership.proclaim('latest'));
    const expected = { value: 'latest', node: 'n3@127.0.0.1', token: leadership.hold.token };
    assert.deepEqual([await currentOn(n2), ...(await observeOn(n2))], [expected, expected]);
  }));

test('an election without candidates has no leader', () =>
  simulate({}, async ({ nodes: [n1] }) => {
    assert.deepEqual([await currentOn(n1), ...(await observeOn(n1))], [null, null]);
  }));

for (const end of ['resigns', 'is killed', 'crashes with its node', 'stops with its node'] as const)
  test(`the vacancy is reported when the only leader ${end}`, () =>
    simulate({ nodes: 4, clusterSize: 3 }, async (cluster) => {
      const [n1, n2] = cluster.nodes;
      const observers = [n2, cluster.node('n4')];
      const { pid, resign } = await n1.run(async (self) => ({ pid: self.pid, ...(await leader.campaign('job', 'a')) }));
      const observed = await Promise.all(observers.map(observeOn));
      if (end === 'resigns') await n1.run(resign);
      else if (end === 'is killed') await n2.run((self) => self.exit(pid, Exit.kill));
      else if (end === 'crashes with its node') cluster.crash(n1);
      else await cluster.stop(n1);
      await cluster.advance(end.endsWith('its node') ? 1.2 * TIMES.leaseMs : 200);
      for (const node of observers) assert.equal(await currentOn(node), null);
      assert.deepEqual(valuesOf(await observeOn(n2)), [null]);
      await lead(n2, 'b');
      await cluster.advance(200);
      for (const events of observed) assert.deepEqual(valuesOf(events), ['a', null, 'b']);
    }));

test('the next candidate leads when the node of the leader crashes', () =>
  simulate({}, async (cluster) => {
    const [n1, n2, n3] = cluster.nodes;
    await lead(n3, 'first');
    const next = lead(n1, 'second');
    const events = await observeOn(n2);
    cluster.crash(n3);
    await next;
    await cluster.until(() => events.at(-1)?.node === 'n1@127.0.0.1', { withinMs: 200 });
  }));

test('a leader that has lost its leadership sees its signal abort, and cannot proclaim', () =>
  simulate({}, async ({ nodes: [n1, n2] }) => {
    const leadership = await lead(n1, 'first');
    await n2.run(() => forceRelease('leader', 'job', 200, () => undefined));
    assert.equal(leadership.hold.signal.aborted, true);
    await n1.run(() => assert.rejects(leadership.proclaim('too late'), { code: 'lock_lost' }));
    await n1.run(leadership.resign);
  }));

test('an observer keeps running while an operator takes the leadership away', () =>
  simulate({}, async (cluster) => {
    const [n1, n2, n3] = cluster.nodes;
    await lead(n1, 'first');
    const events = await observeOn(n3);
    const taken = n2.run(() => forceRelease('leader', 'job', 1000, () => undefined));
    await cluster.advance(500);
    assert.equal(await currentOn(n3), null);
    await taken;
    await lead(n2, 'second');
    await cluster.advance(200);
    assert.deepEqual([...new Set(valuesOf(events))], ['first', null, 'second']);
  }));

test('a timeout or an invalid value leaves no candidate behind', () =>
  simulate({}, async ({ nodes: [n1, n2] }) => {
    const leadership = await n1.run(() => leader.campaign<unknown>('job', 'first'));
    await n1.run(() => assert.rejects(leadership.proclaim(sleep), { code: 'invalid_value' }));
    await n2.run(async () => {
      await assert.rejects(leader.campaign('job', 1, { timeoutMs: 100 }), { code: 'timeout' });
      await assert.rejects(leader.campaign('job', 'x'.repeat(20_000)), { code: 'invalid_value', message: /16384/ });
    });
    await n1.run(leadership.resign);
    assert.deepEqual(await n2.run(() => listLocks('leader')), []);
  }));

test('an observer that awaits an event ends with return or with its signal', () =>
  simulate({ nodes: 1 }, ({ nodes: [n1] }) =>
    n1.run(async () => {
      const controller = new AbortController();
      const [returned, aborted] = [leader.observe('job'), leader.observe('job', { signal: controller.signal })];
      await Promise.all([returned.next(), aborted.next()]);
      const pending = [returned.next(), aborted.next()];
      await returned.return?.();
      controller.abort();
      for (const next of pending) assert.deepEqual(await next, { done: true, value: undefined });
    }),
  ));
