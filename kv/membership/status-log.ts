/** Decides which changes of the cluster status are logged. Short-lived states are not. */
import type { NodeName } from '../paxos/messages.ts';
import { CONDITIONS, type ClusterLogEvent, type Condition, type QuorumFields } from './log-messages.ts';
import { isAnswered, membersIn, type ClusterStatus } from './status.ts';

/** A healthy start reaches its quorum within this time, so the intermediate states are not logged. */
export const STARTUP_MS = 5000;
const PASSING_MS = 1000;

export class StatusLog {
  #startupEndsMs: number;
  /** When each current condition is due to be logged; Infinity once it has been. */
  #dueAtMs: Map<string, number> = new Map();
  #logged: ClusterStatus | null = null;
  #passingSinceMs: number | null = null;

  constructor(nowMs: number) {
    this.#startupEndsMs = nowMs + STARTUP_MS;
  }

  linesFor(status: ClusterStatus, nowMs: number): ClusterLogEvent[] {
    // In local mode every reload changes the voter. The gap is treated like a start, and is logged only if it lasts.
    if (status.isLocal && isAnswered(status)) this.#startupEndsMs = nowMs + STARTUP_MS;
    return [...this.#quorumLines(status, nowMs), ...this.#conditionLines(status, nowMs)];
  }

  #conditionLines({ conditions, warnings, isLocal }: ClusterStatus, nowMs: number): Condition[] {
    const before = this.#dueAtMs;
    this.#dueAtMs = new Map();
    return [...conditions, ...warnings].filter((condition) => {
      // In local mode, such a step is an ordinary start or reload, however slow the disk is.
      if (isLocal && condition.code === 'step_pending') return false;
      const key = JSON.stringify({ ...condition, copiedKeys: 0, detail: '' });
      const isUrgent = CONDITIONS[condition.code].level === 'error';
      const dueAtMs = before.get(key) ?? (isUrgent ? nowMs : Math.max(nowMs + PASSING_MS, this.#startupEndsMs));
      this.#dueAtMs.set(key, nowMs >= dueAtMs ? Infinity : dueAtMs);
      return nowMs >= dueAtMs;
    });
  }

  #quorumLines(status: ClusterStatus, nowMs: number): ClusterLogEvent[] {
    const before = this.#logged;
    const [worked, works] = [before !== null && isAnswered(before), isAnswered(status)];
    const changes = changesBetween(before, status);
    // One line can report both that a node has arrived and that it votes.
    const mayPass = works ? !status.isSettled && changes.left.length === 0 : status.hasQuorum;
    this.#passingSinceMs = mayPass ? (this.#passingSinceMs ?? nowMs) : null;
    if (nowMs < (this.#passingSinceMs ?? -Infinity) + PASSING_MS && (worked || !works)) return [];
    if (!works && (!worked || status.isLocal) && nowMs < this.#startupEndsMs) return [];
    this.#logged = status;
    const { connected, clusterSize } = status;
    const hasSameCounts = before?.connected === connected && before.clusterSize === clusterSize;
    if (hasSameCounts && works === worked && Object.values(changes).flat().length === 0) return [];
    // In local mode, a start that works is not news.
    if (status.isLocal && (before === null ? works : works === worked && changes.promoted.length === 0)) return [];
    const code = works === worked ? 'cluster_changed' : works ? 'quorum_reached' : 'quorum_lost';
    return [
      { code, hasQuorum: works, connected, clusterSize, ...changes, ...(status.isLocal ? { isLocal: true } : {}) },
    ];
  }
}

type Changes = Pick<QuorumFields, 'joined' | 'left' | 'promoted' | 'demoted'>;

function changesBetween(before: ClusterStatus | null, now: ClusterStatus): Changes {
  const [were, are] = [before === null ? [] : peersIn(before), peersIn(now)];
  // The first configuration is not a change.
  const members = before?.configuration == null ? now.members : before.members;
  return {
    joined: onlyIn(are, were),
    left: onlyIn(were, are),
    promoted: onlyIn(now.members, members),
    demoted: onlyIn(members, now.members),
  };
}

function peersIn({ node, configuration, nonVoters }: ClusterStatus): NodeName[] {
  return onlyIn([...membersIn(configuration, 'voting', 'catching_up', 'failed'), ...nonVoters], [node]).sort();
}

function onlyIn(these: readonly string[], those: readonly string[]): string[] {
  return these.filter((name) => !those.includes(name));
}
