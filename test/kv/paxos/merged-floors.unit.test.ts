/** A merge hands on that a key may have been forgotten, also to a member that keeps its own entry (3.13, 7.9). */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { nextConfig, type ConfigStep } from '../../../kv/membership/config.ts';
import { TOMBSTONE } from '../../../kv/paxos/change.ts';
import { createChange, createCollect, type Operation } from '../../../kv/paxos/operation.ts';
import { adopt, merge, serveSnapshot, sourcesOf } from '../../../kv/paxos/transfer.ts';
import { append, SmallCluster, type InFlight } from './small-cluster.ts';

function take(cluster: SmallCluster, step: ConfigStep): void {
  const { acceptors, proposers } = cluster;
  const config = (cluster.config = nextConfig(cluster.config, step));
  for (const acceptor of acceptors) adopt(acceptor, config);
  const states = acceptors.flatMap((acceptor) => serveSnapshot(acceptor, config) ?? []);
  for (const acceptor of acceptors) if (acceptor.place >= 0) merge(acceptor, states, sourcesOf(config).from, []);
  for (const proposer of proposers) Object.assign(proposer, { config, connected: (1 << config.members.length) - 1 });
}

function deliverBut(cluster: SmallCluster, isLost: (one: InFlight) => boolean): void {
  cluster.deliverAll((one) => !isLost(one));
  cluster.drop(isLost);
}

/** A change that these members accept, which its proposer does not hear. */
function unanswered(cluster: SmallCluster, accepting: readonly number[]): Operation {
  const change = cluster.start(2, append('a'));
  deliverBut(
    cluster,
    ({ message: { kind }, member }) => kind === 'accepted' || (kind === 'accept' && !accepting.includes(member)),
  );
  return change;
}

function forget(cluster: SmallCluster, key: string, unaware: number | null): void {
  cluster.finish(
    1,
    createChange(key, () => ({ draft: TOMBSTONE, result: null })),
  );
  cluster.start(1, createCollect(key));
  deliverBut(cluster, ({ message, member }) => message.kind === 'forget' && member === unaware);
}

test('a change is not applied again when those who have forgotten it lose their seats', () => {
  const cluster = new SmallCluster(3);
  const change = unanswered(cluster, [0, 1, 2]);
  forget(cluster, 'k', 0);
  cluster.start(1, append('b'));
  cluster.deliverAll(({ member }) => member !== 0);
  cluster.deliverAll();
  for (const name of ['n2', 'n1']) take(cluster, { kind: 'shrink', name });
  assert.deepEqual([cluster.retry(2, change).kind, cluster.cellAt(0, 'k')?.value], ['unknown', 'b']);
});

test('nor by force, when only a member is left that has promised it', () => {
  const cluster = new SmallCluster(3);
  const change = unanswered(cluster, [1, 2]);
  take(cluster, { kind: 'force', members: cluster.config.members.slice(0, 1) });
  assert.deepEqual([cluster.retry(2, change).kind, cluster.cellAt(0, 'k')], ['unknown', null]);
});

test('that another key was forgotten casts no doubt on a change', () => {
  const cluster = new SmallCluster(3);
  const change = unanswered(cluster, []);
  forget(cluster, 'other', null);
  take(cluster, { kind: 'shrink', name: 'n2' });
  assert.deepEqual([cluster.retry(2, change).kind, cluster.cellAt(0, 'k')?.value], ['ok', 'a']);
});
