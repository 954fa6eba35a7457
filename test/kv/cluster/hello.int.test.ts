import assert from 'node:assert/strict';
import { test } from 'node:test';
import { foundConfig, nextConfig } from '../../../kv/membership/config.ts';
import { createCluster, stepCluster } from '../../../kv/cluster/core.ts';
import { ownHello } from '../../../kv/cluster/evidence.ts';
import {
  chainOf,
  completeSince,
  createRecord,
  mergeSystem,
  NO_VOTE,
  type BootRecord,
} from '../../../kv/cluster/record/record.ts';
import type { ClusterEffect, ClusterInput, ClusterState } from '../../../kv/cluster/state.ts';
import { helloFor, type Hello } from '../../../kv/cluster/messages/hello.ts';
import type { Member } from '../../../kv/paxos/messages.ts';
import { Subscribers } from '../../../kv/cluster/subscribers.ts';
import { LocalNode } from '../../../runtime/index.ts';
import { assertLinearFar } from '../../supervisors/linear.ts';
import { configOf } from '../paxos/small-cluster.ts';

const NAMES = ['n1', 'n2', 'n3'];
const OPTIONS = { settings: { founders: NAMES, clusterSize: 3 }, mayFound: true, join: [], proposer: 1 };

function createNode(name: string): (input: ClusterInput, now?: number) => ClusterEffect[] {
  const state: ClusterState = createCluster({
    record: createRecord(name, `record of ${name}`),
    ...OPTIONS,
  });
  return (input, now = 0) => stepCluster(state, input, { now, random: () => 0.5, newId: () => 'id' });
}

function hellosTo(name: string, effects: readonly ClusterEffect[]): { readonly hello: Hello; readonly ask: boolean }[] {
  return effects.flatMap((effect) =>
    effect.kind === 'send' && effect.to === name && effect.message.kind === 'hello' ? [effect.message] : [],
  );
}

test('a Hello that waited for the connection is said again when things have changed meanwhile', () => {
  const [step, other] = [createNode('n1'), createNode('n2')];
  const early = hellosTo('n2', step({ kind: 'tick' }))[0];
  assert.equal(early?.hello.buckets['b'], undefined);
  step({ kind: 'bucketUp', bucket: 'b', boot: null });
  assert.ok(early);
  const answer = hellosTo('n1', other({ kind: 'message', from: 'n1', message: { kind: 'hello', ...early } }))[0];
  assert.ok(answer);
  const again = hellosTo('n2', step({ kind: 'message', from: 'n2', message: { kind: 'hello', ...answer } }));
  assert.deepEqual(
    again.map(({ hello, ask }) => [hello.buckets['b']?.running, ask]),
    [[true, false]],
  );
});

test('a Hello that is still true is not said twice', () => {
  const [step, other] = [createNode('n1'), createNode('n2')];
  const early = hellosTo('n2', step({ kind: 'tick' }))[0];
  assert.ok(early);
  const answer = hellosTo('n1', other({ kind: 'message', from: 'n1', message: { kind: 'hello', ...early } }))[0];
  assert.ok(answer);
  assert.deepEqual(hellosTo('n2', step({ kind: 'message', from: 'n2', message: { kind: 'hello', ...answer } })), []);
});

/** How often each node is said Hello to in that time, with a tick every 10 ms. */
function triesWithin(
  step: (input: ClusterInput, now: number) => ClusterEffect[],
  from: number,
  durationMs: number,
): Record<string, number> {
  const tries: Record<string, number> = {};
  for (let now = from; now < from + durationMs; now += 10) {
    for (const effect of step({ kind: 'tick' }, now))
      if (effect.kind === 'send') tries[effect.to] = (tries[effect.to] ?? 0) + 1;
  }
  return tries;
}

test('a client that left is tried a few times and forgotten; founders are tried for ever, less and less often', () => {
  const [step, client] = [createNode('n1'), createNode('client')];
  const early = hellosTo('n1', client({ kind: 'tick' }))[0];
  assert.ok(early);
  step({ kind: 'message', from: 'client', message: { kind: 'hello', ...early } });
  assert.equal(triesWithin(step, 0, 1000)['client'], undefined, 'it is connected');
  step({ kind: 'down', name: 'client' }, 1000);
  const soon = triesWithin(step, 1000, 10_000);
  assert.equal(soon['client'], 3);
  const later = triesWithin(step, 11_000, 60_000);
  assert.deepEqual(Object.keys(later).sort(), ['n2', 'n3']);
  assert.equal(later['n2'], 30);
});

test('a Hello has the configurations that its receiver lacks, however many there have been', () => {
  const all = Array.from({ length: 1000 }, (_, i) => ({ ...configOf(3), epoch: i + 1 }));
  const helloAt = (epoch: number): Hello => {
    const system = { configs: all.slice(0, epoch), vote: NO_VOTE };
    const buckets = { b: { configs: system.configs.slice(-8), vote: NO_VOTE, complete: epoch - 2 } };
    const record = { ...createRecord('n1', 'r'), system, buckets };
    return ownHello(createCluster({ record, ...OPTIONS }));
  };
  const countsFor = (theirs: Hello | null): unknown => {
    const { configs, buckets } = helloFor(helloAt(1000), theirs);
    return [configs.length, buckets['b']?.configs.length];
  };
  assert.deepEqual(countsFor(helloAt(1000)), [0, 0]);
  assert.deepEqual(countsFor(helloAt(999)), [1, 3], 'those of a bucket back to the complete one');
  assert.deepEqual(countsFor(helloAt(900)), [100, 8]);
  assert.deepEqual(countsFor({ ...helloAt(1000), cluster: 'another' }), [1000, 8]);
  assert.deepEqual(countsFor(null), [1000, 8]);
});

test('while a new member merges, one that stops does not make the configuration complete (7.11)', () => {
  const memberOf = (name: string): Member => ({ name, id: name, boot: 1 });
  const first = foundConfig({ cluster: 'c', clusterSize: 3, members: NAMES.map(memberOf), bucket: 'b' });
  const second = nextConfig(first, { kind: 'replace', member: { ...memberOf('n3'), boot: 2 } });
  const voting = (name: string, isStopping: boolean): ClusterState => {
    const record = { ...createRecord(name, name), buckets: { b: { configs: [first, second], vote: NO_VOTE } } };
    const here = { boot: 1, isKept: false, activeIn: 2, merged: 100, trouble: null };
    return { ...createCluster({ ...OPTIONS, record, running: new Map([['b', here]]) }), isStopping };
  };
  const completeWith = (isStopping: boolean): number => {
    const state = voting('n1', false);
    const message = { kind: 'hello', hello: ownHello(voting('n2', isStopping)), ask: false } as const;
    stepCluster(state, { kind: 'message', from: 'n2', message }, { now: 0, random: () => 0.5, newId: () => 'id' });
    return completeSince(chainOf(state.record, 'b'));
  };
  assert.deepEqual([completeWith(false), completeWith(true)], [2, 1]);
});

test('the process of a bucket that was started again is told a view that the one before had last', async (t) => {
  const node = await LocalNode.start({ threads: 0 });
  t.after(() => node.stop());
  await node.run(async (self) => {
    const state = createCluster({ record: createRecord('n1', 'its record'), ...OPTIONS });
    const subscribers = new Subscribers(self);
    for (const pid of [self.spawn(() => undefined), self.pid]) {
      subscribers.add(pid, 'b');
      subscribers.tellViews(state);
    }
    await self.receive((message) => JSON.stringify(message).includes('"view"'), { timeoutMs: 0 });
  });
});

test('nothing is founded while a node to join has not been heard of, for three seconds at most', () => {
  const foundedAt = (more: object, ...atOneSecond: ClusterInput[]): number => {
    const settings = { founders: ['n1'], clusterSize: 1 };
    const state = createCluster({ ...OPTIONS, record: createRecord('n1', 'r'), settings, ...more });
    for (let now = 0; now < 10_000; now += 100) {
      for (const input of now === 1000 ? atOneSecond : [{ kind: 'tick' } as const])
        stepCluster(state, input, { now, random: () => 0.5, newId: () => 'id' });
      if (state.record.system.configs.length > 0) return now;
    }
    return Infinity;
  };
  assert.equal(foundedAt({}), 0);
  assert.equal(foundedAt({ join: ['g1'] }), 3000);
  assert.equal(foundedAt({ join: ['g1'] }, { kind: 'unreachable', reasons: new Map([['g1', 'refused']]) }), 1000);
  for (const names of [[], ['n1'], ['g1']])
    assert.equal(foundedAt({ listensFirst: true }, { kind: 'discovered', names, failure: null }), 3000);
});

function recordWith(count: number): BootRecord {
  const members = NAMES.map((name) => ({ name, id: name, boot: 1 }));
  const chains = Array.from({ length: count }, (_, i) => {
    const configs = [foundConfig({ cluster: 'c', clusterSize: 3, members, bucket: `b${i}` })];
    return [`b${i}`, { configs, vote: NO_VOTE }] as const;
  });
  return { ...createRecord('n2', 'n2'), buckets: Object.fromEntries(chains) };
}

test('a Hello with many new buckets takes linear time', () =>
  assertLinearFar(300, async (count) => {
    const hello = ownHello(createCluster({ ...OPTIONS, record: recordWith(count) }));
    const effects = createNode('n1')({ kind: 'message', from: 'n2', message: { kind: 'hello', hello, ask: true } });
    assert.equal(Object.keys(hellosTo('n2', effects)[0]?.hello.buckets ?? {}).length, count);
  }));

test('a merge of many buckets takes linear time', () =>
  assertLinearFar(1500, async (count) => {
    const merged = mergeSystem(createRecord('n1', 'n1'), [recordWith(count).buckets]);
    assert.equal(Object.keys(merged.buckets).length, count);
  }));
