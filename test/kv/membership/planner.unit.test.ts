/** Tests the planner, which derives the next membership step from the statuses of the connected nodes. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { nextConfig } from '../../../kv/membership/config.ts';
import type { NodeStatus } from '../../../kv/membership/messages.ts';
import { isProposal, planNext, type Facts, type Plan } from '../../../kv/membership/planner.ts';
import type { ClusterConfig } from '../../../kv/storage/hard-state.ts';
import { configOf, member } from './fixtures.ts';

type Changes = Partial<NodeStatus>;

/** The connected nodes by number, each with what distinguishes it from a healthy node. */
type Nodes = Readonly<Record<number, Changes>>;

const OK: Changes = {};
const STOPPING: Changes = { isStopping: true };
const FAILED: Changes = { trouble: { kind: 'failed', detail: '' } };
const DAMAGED: Changes = { trouble: { kind: 'damaged', detail: '' } };
const LOST: Changes = { syncedEpoch: 0, lostEpoch: 1 };
const BEHIND: Changes = { syncedEpoch: 0 };
const MISSES_3: Changes = { missing: ['n3'] };
const OVERDUE_3: Changes = { missing: ['n3'], overdue: ['n3'] };
const ONLY_N1: Changes = { initialMembers: ['n1'] };
const resize = (clusterSize: number): Changes => ({ request: { kind: 'resize', clusterSize } });
const replace = (leaving: string, joining: string): Changes => ({
  request: { kind: 'replaceMember', leaving, joining },
});

const TWO = configOf(2, 1, 2);
const THREE = configOf(3, 1, 2, 3);
const FOUR = configOf(4, 1, 2, 3, 4);
const VACANT = configOf(3, 1, 2);
const MEMORY: ClusterConfig = { ...THREE, storage: 'memory' };
const REPLACED = nextConfig(THREE, { kind: 'replace', id: 'id3', member: member(4) });
const SHRUNK = nextConfig(THREE, { kind: 'remove', id: 'id3' });

function statusOf(config: ClusterConfig | null, number: number, changes: Changes): NodeStatus {
  const hasTables = (config?.prev ?? config)?.members.some(({ id }) => id === (changes.id ?? `id${number}`));
  return {
    ...member(number),
    startedAt: 0,
    initialMembers: ['n1', 'n2', 'n3'],
    clusterSize: 3,
    mayBootstrap: true,
    storage: config?.storage ?? 'disk',
    cluster: config?.cluster ?? null,
    epoch: config?.epoch ?? 0,
    syncedEpoch: hasTables === true ? 1 : 0,
    lostEpoch: 0,
    log: null,
    trouble: null,
    isStopping: false,
    seesQuorum: true,
    missing: [],
    overdue: [],
    request: null,
    copiedKeys: 0,
    buckets: [],
    tables: [],
    question: 1,
    ...changes,
  };
}

/** Returns the plan that each node computes. */
function plansOf(config: ClusterConfig | null, nodes: Nodes, facts: Partial<Facts> = {}): Plan[] {
  const all = Object.entries(nodes).map(([number, changes]) => statusOf(config, Number(number), changes));
  const common = { config, join: [], looksUp: false, discoveryMs: 0, leaseMs: 1000, destroy: null, ...facts };
  return all.map((me) => planNext({ ...common, nodes: [me, ...all.filter((other) => other !== me)] }));
}

/** Formats a plan, for example as `n4: replace id3`, where n4 is the proposer, or as `no_quorum n2,n3`. */
function describe(plan: Plan | undefined): string {
  if (plan == null) return 'nothing';
  if (!isProposal(plan)) return `${plan.blocked} ${plan.nodes.join()}`.trim();
  const { step, proposer } = plan;
  const parts = [
    step.kind,
    'id' in step && step.id,
    'by' in step && step.by,
    'grows' in step && step.grows && 'new vote',
    'members' in step && step.members.map(({ name }) => name).join(),
  ];
  return `${proposer}: ${parts.filter(Boolean).join(' ')}`;
}

// prettier-ignore
const SITUATIONS: [title: string, config: ClusterConfig, nodes: Nodes, plan: string][] = [
  ['a healthy cluster with a non-voting node', THREE, { 1: OK, 2: OK, 3: OK, 4: OK }, 'nothing'],
  ['a non-voting node does not count for the quorum', THREE, { 1: OK, 4: OK }, 'no_quorum n2,n3'],
  ['a member with a failed disk does not count for the quorum', THREE, { 1: OK, 2: FAILED }, 'no_quorum n2,n3'],

  ['a missing member keeps its vote for a while', THREE, { 1: MISSES_3, 2: MISSES_3, 4: OK }, 'nothing'],
  ['an overdue member is replaced', THREE, { 1: OVERDUE_3, 2: OVERDUE_3, 4: OK }, 'n4: replace id3'],
  ['an overdue member keeps its vote without a successor', THREE, { 1: OVERDUE_3, 2: OVERDUE_3 }, 'nothing'],
  ['one broken link does not cost a vote', THREE, { 1: OVERDUE_3, 2: OK, 4: OK }, 'nothing'],
  ['a stopping member hands its vote over', THREE, { 1: OK, 2: STOPPING, 3: OK, 4: OK }, 'n4: replace id2'],
  ['a stopping member keeps its vote without a successor', THREE, { 1: OK, 2: STOPPING, 3: OK }, 'nothing'],
  ['a stopping node is not a successor', THREE, { 1: OK, 2: STOPPING, 4: STOPPING }, 'nothing'],
  ['a node with a failed disk is not a successor', THREE, { 1: OK, 2: STOPPING, 4: FAILED }, 'nothing'],
  ['a node without a quorum is not a successor', THREE, { 1: OK, 2: STOPPING, 4: { seesQuorum: false } }, 'nothing'],
  ['the node of a CLI command is not a successor', THREE, { 1: OK, 2: STOPPING, 4: { initialMembers: [] } }, 'nothing'],
  ['a memory node is not a successor in a disk cluster', THREE, { 1: OK, 2: STOPPING, 4: { storage: 'memory' } }, 'nothing'],
  ['the successor with the most buckets wins', THREE, { 1: OK, 2: STOPPING, 4: OK, 5: { buckets: ['a'] } }, 'n5: replace id2'],

  ['a vacant vote is filled', VACANT, { 1: OK, 2: OK, 4: OK }, 'n4: add'],
  ['a vacant vote is kept for an initial member', VACANT, { 1: MISSES_3, 2: MISSES_3, 4: OK }, 'nothing'],
  ['an initial member takes the vote that is kept for it', VACANT, { 1: MISSES_3, 2: MISSES_3, 3: OK, 4: OK }, 'n3: add'],
  ['an initial member does not wait for another one', VACANT, { 1: { missing: ['n5'] }, 2: OK, 3: OK }, 'n3: add'],
  ['a vacant vote is not kept for an overdue node', VACANT, { 1: OVERDUE_3, 2: OVERDUE_3, 4: OK }, 'n4: add'],

  ['a member that has lost its tables replaces itself', THREE, { 1: OK, 2: OK, 3: LOST }, 'n3: replace id3'],
  ['a member with damaged tables replaces itself', THREE, { 1: OK, 2: OK, 3: DAMAGED }, 'n3: replace id3'],
  ['a new directory replaces the member that had its name', THREE, { 1: OK, 2: OK, 3: { id: 'new' } }, 'n3: replace id3'],
  ['a renamed member replaces itself', THREE, { 1: OK, 2: OK, 7: { id: 'id3' } }, 'n7: replace id3'],
  ['a missing member may still hold the data that another member lost', THREE, { 1: OK, 2: LOST }, 'state_unavailable n3'],
  ['two of three members have lost their tables', THREE, { 1: OK, 2: LOST, 3: LOST }, 'state_lost n2,n3'],
  ['a disk cluster never starts empty', THREE, { 1: LOST, 2: LOST, 3: LOST }, 'state_lost n1,n2,n3'],
  ['a memory cluster starts empty when all have restarted', MEMORY, { 1: LOST, 2: LOST, 3: LOST }, 'n1: restart n1,n2,n3'],
  ['a memory cluster waits for the last member', MEMORY, { 1: LOST, 2: LOST }, 'state_unavailable n3'],
  ['a memory cluster does not start empty while one member has data', MEMORY, { 1: OK, 2: LOST, 3: LOST }, 'state_lost n2,n3'],
  ['no step is taken during a state transfer', REPLACED, { 1: STOPPING, 2: OK, 4: BEHIND, 5: OK }, 'catching_up n4'],
  ['a former member is a source for its successor', REPLACED, { 1: OK, 3: STOPPING, 4: BEHIND }, 'catching_up n4'],
  ['a former member is named if it is needed', REPLACED, { 1: OK, 4: BEHIND }, 'state_unavailable n2,n3'],
  ['all members resync after a shrink to two', SHRUNK, { 1: resize(1), 2: OK }, 'catching_up n1,n2'],

  ['growing adds a vacant vote', THREE, { 1: OK, 2: resize(4), 3: OK }, 'n2: resize 1'],
  ['growing gives the new vote to a waiting node', THREE, { 1: resize(4), 2: OK, 3: OK, 4: OK }, 'n4: add new vote'],
  ['growing must not cost the quorum', THREE, { 1: resize(4), 2: OK }, 'members_needed n3'],
  ['growing by vacant votes has a limit', configOf(5, 1, 2, 3), { 1: resize(6), 2: OK, 3: OK }, 'new_node_needed'],
  ['shrinking removes a vacant vote first', VACANT, { 1: resize(2), 2: OK }, 'n1: resize -1'],
  ['shrinking removes a missing member', FOUR, { 1: resize(3), 3: OK, 4: OK }, 'n1: remove id2'],
  ['shrinking goes before a handover', FOUR, { 1: resize(3), 2: STOPPING, 3: OK, 4: OK, 5: OK }, 'n1: remove id2'],
  ['shrinking waits for a member to stop', THREE, { 1: resize(2), 2: OK, 3: OK }, 'stop_needed n1,n2,n3'],
  ['shrinking to one keeps the node that was asked', TWO, { 1: OK, 2: resize(1) }, 'n2: remove id1'],
  ['the request of the lowest name goes first', THREE, { 1: resize(2), 2: resize(4) }, 'n1: remove id3'],
  ['a requested replacement', THREE, { 1: replace('n2', 'n5'), 2: OK, 4: OK, 5: OK }, 'n5: replace id2'],
  ['a replacement waits for its node', THREE, { 1: replace('n2', 'n5'), 2: OK, 4: OK }, 'replacement_unavailable n5'],
  ['a blocked request does not block a repair', THREE, { 1: resize(2), 2: OK, 3: LOST }, 'n3: replace id3'],
];

for (const [title, config, nodes, expected] of SITUATIONS) {
  test(`all nodes come to the same plan: ${title}`, () => {
    assert.deepEqual(new Set(plansOf(config, nodes).map(describe)), new Set([expected]));
  });
}

// prettier-ignore
const BOOTSTRAPS: [title: string, nodes: Nodes, planOfFirst: string][] = [
  ['one of three initial members waits', { 1: OK }, 'bootstrap_waiting n2,n3'],
  ['two of three initial members suffice', { 1: OK, 3: OK }, 'n1: bootstrap n1,n3'],
  ['other nodes do not count', { 1: OK, 4: OK, 5: OK }, 'bootstrap_waiting n2,n3'],
  ['a node that may only join does not count', { 1: OK, 2: { mayBootstrap: false } }, 'bootstrap_waiting n2,n3'],
  ['a node with a failed disk does not count', { 1: OK, 2: FAILED }, 'bootstrap_waiting n2,n3'],
  ['a node that may only join waits', { 1: { mayBootstrap: false }, 2: OK, 3: OK }, 'cluster_not_found n2,n3'],
  ['a node that is not listed waits', { 4: OK, 5: OK }, 'cluster_not_found n1,n2,n3'],
  ['the members must be a quorum of the size', { 1: { clusterSize: 5 }, 2: OK }, 'bootstrap_waiting n3'],
  ['a single initial member picks the others', { 1: ONLY_N1, 4: ONLY_N1, 5: ONLY_N1, 6: ONLY_N1 }, 'n1: bootstrap n1,n4,n5'],
];

for (const [title, nodes, expected] of BOOTSTRAPS) {
  test(`bootstrap: ${title}`, () => assert.equal(describe(plansOf(null, nodes)[0]), expected));
}

const proposalsOf = (...args: Parameters<typeof plansOf>) => plansOf(...args).filter(isProposal);

test('initial members bootstrap in turn, after an existing cluster has had time to contact them', () => {
  const [first, second] = proposalsOf(null, { 1: OK, 2: OK }, { discoveryMs: 3000 });
  assert.ok(first && second && first.delayMs >= 3000 && second.delayMs > first.delayMs);
});

test('a memory cluster starts empty only after lock holders have had time to stop', () => {
  assert.equal(proposalsOf(MEMORY, { 1: LOST, 2: LOST, 3: LOST }, { leaseMs: 7000 })[0]?.delayMs, 7000);
});

test('a new member copies the tables before its step, and a renamed member does not', () => {
  assert.equal(proposalsOf(VACANT, { 1: OK, 2: OK, 3: OK })[0]?.copiesFirst, true);
  assert.equal(proposalsOf(THREE, { 1: OK, 2: OK, 3: LOST })[0]?.copiesFirst, true);
  assert.equal(proposalsOf(THREE, { 1: OK, 2: OK, 7: { id: 'id3' } })[0]?.copiesFirst, false);
});
