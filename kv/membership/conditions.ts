/** Turns the plan and the node statuses into the conditions that a node reports. It decides nothing itself. */
import { LOCALLY_BLOCKED, isOutOfDescriptors } from '../../runtime/internal.ts';
import type { NodeName } from '../paxos/messages.ts';
import { quorumSize } from '../paxos/quorum.ts';
import { DIAL_HINTS, type Condition } from './log-messages.ts';
import type { NodeStatus } from './messages.ts';
import { refusalOf } from './peers.ts';
import { bootstrapQuorum, isProposal, type Blocked, type Proposal } from './planner.ts';
import { isGuest, namesOf, type Roster } from './roster.ts';
import { rosterOf, type State } from './state.ts';

const REASON_GROUPS: readonly (readonly [hint: string, reasons: readonly string[]])[] = [
  ['protocol', ['missing_flags', 'bad_handshake', 'bad_frame']],
  ['blocked', LOCALLY_BLOCKED],
  ['timeout', ['setup_timeout', 'unreachable']],
];

/** A host that is switched off causes the same errors, so these hints are reported only while there is no quorum. */
const NETWORK_HINTS = ['blocked', 'host_unknown', 'host_silent', 'timeout'];

/** What the cluster is waiting for, and what is wrong with its nodes. */
export function clusterConditions(state: State): Condition[] {
  const { nodes, peers, discoveryFailure } = state;
  const isolated = !nodes[0].seesQuorum;
  return [
    ...(state.plan === null ? [] : [planCondition(state, state.plan)]),
    ...nodes.flatMap(troubleConditions),
    ...[...peers.values()].flatMap(({ status }) => (status === null ? [] : refusalConditions(state, status))),
    ...[...state.unreachable].flatMap(([peer, reason]) => dialConditions(state, peer, reason, isolated)),
    ...(isolated && discoveryFailure !== null ? [{ code: 'discovery_empty', detail: discoveryFailure } as const] : []),
  ];
}

function planCondition(state: State, plan: Proposal | Blocked): Condition {
  const { settings, hard } = state;
  const nodes = isProposal(plan) ? [plan.proposer] : plan.nodes;
  const copiedKeys = Math.max(0, ...state.nodes.map((node) => (nodes.includes(node.name) ? node.copiedKeys : 0)));
  if (isProposal(plan)) return { code: 'step_pending', nodes, step: plan.step.kind, copiedKeys };
  const code = plan.blocked;
  const failed = namesOf(state.nodes.filter(({ name, trouble }) => trouble?.kind === 'failed' && nodes.includes(name)));
  const lacksVoter = (code === 'no_quorum' && failed.length === 0) || code === 'cluster_not_found';
  if (settings.isLocal && lacksVoter) return { code: 'voter_unavailable' };
  switch (code) {
    case 'bootstrap_waiting': {
      const needed = Math.max(quorumSize(settings.clusterSize), bootstrapQuorum(state.nodes[0], settings.looksUp));
      return { code, nodes, needed };
    }
    case 'no_quorum': {
      const roster = rosterOf(state) as Roster;
      const joining = namesOf(roster.nodes.filter((node) => roster.standingOf(node) === null && !isGuest(node)));
      const counts = { available: roster.electorate.length, needed: roster.quorum };
      return { code, nodes, ...counts, joining, ...(failed.length > 0 ? { failed } : {}) };
    }
    case 'state_lost':
      return { code, nodes, storage: hard.config?.storage ?? hard.storage };
    case 'catching_up':
      return { code, nodes, copiedKeys };
    default:
      return { code, nodes };
  }
}

function troubleConditions({ name: peer, trouble }: NodeStatus): Condition[] {
  if (trouble === null) return [];
  const { kind, detail } = trouble;
  if (kind === 'copied') return [{ code: 'directory_copied', peer, original: detail }];
  return [{ code: kind === 'failed' ? 'disk_failed' : 'data_damaged', peer, detail }];
}

function refusalConditions(state: State, status: NodeStatus): Condition[] {
  const code = refusalOf(state, status);
  const { name: peer, initialMembers, clusterSize, storage } = status;
  if (code === 'bootstrap_mismatch') return [{ code, peer, initialMembers, clusterSize, storage }];
  return code === null ? [] : [{ code, peer }];
}

function dialConditions({ peers }: State, peer: NodeName, given: string, isolated: boolean): Condition[] {
  const group = REASON_GROUPS.find(([, reasons]) => reasons.includes(given))?.[0];
  const reason = given.startsWith('tls_') ? 'tls' : isOutOfDescriptors(given) ? 'files' : (group ?? given);
  const isAbsent = peers.get(peer)?.status === null || reason === 'name_twice';
  const isWorthReporting = Object.hasOwn(DIAL_HINTS, reason) && (isolated || !NETWORK_HINTS.includes(reason));
  return isAbsent && isWorthReporting ? [{ code: 'peer_unreachable', peer, reason }] : [];
}

/** Why a bucket that runs on this node cannot answer, although the cluster can. */
export function bucketConditions(state: State, roster: Roster, bucket: string): Condition[] {
  const { voters, quorum } = roster;
  if (voters.length < quorum) return [];
  if (state.buckets.get(bucket)?.isServing === false)
    return [{ code: 'ephemeral_bucket_waiting', bucket, nodes: namesOf(roster.membersThatAre('missing')) }];
  const idle = voters.filter(({ buckets }) => !buckets.includes(bucket));
  return voters.length - idle.length >= quorum ? [] : [{ code: 'bucket_without_quorum', bucket, nodes: namesOf(idle) }];
}

/** Reports settings that differ from the cluster's. They do not block anything. */
export function warnings({ settings }: State, { config, nodes }: Roster): Condition[] {
  const found: Condition[] = [];
  if (![config.size, config.goal].includes(settings.clusterSize) && settings.takesAnySize !== true)
    found.push({ code: 'cluster_size_differs', configuredSize: settings.clusterSize, clusterSize: config.size });
  const inMemory = nodes.filter((node) => node.storage === 'memory' && !isGuest(node));
  if (config.storage === 'disk' && inMemory.length > 0 && !settings.isLocal)
    found.push({ code: 'storage_differs', nodes: namesOf(inMemory) });
  return found;
}
