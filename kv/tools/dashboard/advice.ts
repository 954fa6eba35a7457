/** The problems that the dashboard shows first: missing members, and the conditions that the node reports. */
import type { Condition } from '../../membership/log-messages.ts';
import { listNames } from '../../membership/list-names.ts';
import type { Advice, ObservedCondition, ObservedNode, StoreStatus } from './api-types.ts';

/** These conditions end without an operator. */
const TRANSIENT: readonly string[] = ['catching_up', 'step_pending'] satisfies Condition['code'][];

/** The result is empty for a healthy cluster. */
export function adviceFor(status: StoreStatus | null, nodes: readonly ObservedNode[], nowAtMs: number): Advice[] {
  if (status === null) return [];
  const conditions = status.conditions.map((condition) => conditionAdvice(condition, status.hasQuorum));
  return [...missingVoterAdvice(status, nodes, nowAtMs), ...conditions];
}

function conditionAdvice({ code, text }: ObservedCondition, hasQuorum: boolean): Advice {
  const level = !hasQuorum ? 'error' : TRANSIENT.includes(code) ? 'info' : 'warning';
  const [title = '', ...rest] = text.split(/(?<=\.) /);
  return { code, level, title, text: rest.join(' '), command: null };
}

/**
 * Warns about missing voters while there is still a quorum. A node reports them as a condition only after the quorum is
 * lost.
 */
function missingVoterAdvice(status: StoreStatus, nodes: readonly ObservedNode[], nowAtMs: number): Advice[] {
  if (status.mode !== 'paxos' || !status.hasQuorum || status.configuration === null) return [];
  const { members, quorum } = status.configuration;
  const missing = members.filter(({ state }) => state === 'missing').map(({ name }) => name);
  if (missing.length === 0) return [];
  const names = listNames(missing);
  const downMs = nowAtMs - lastDownAtMs(missing, nodes);
  const since = Number.isFinite(downMs) ? ` (for ${durationText(downMs)})` : '';
  const title = `${names} ${missing.length === 1 ? 'is' : 'are'} down${since}.`;
  const spare = members.filter(({ state }) => state === 'voting').length - quorum;
  const risk =
    spare > 0
      ? `The cluster tolerates ${spare} more ${spare === 1 ? 'failure' : 'failures'}.`
      : 'One more failure would make the store unavailable.';
  const [successor] = status.nonVoters;
  const text = `${risk} Start ${names}${successor === undefined ? '' : `, or give the vote to ${successor}`}.`;
  const command = successor === undefined ? null : `quorate replace ${missing[0]} ${successor}`;
  return [{ code: 'members_missing', level: 'warning', title, text, command }];
}

/** The last time that a node lost its connection to a missing voter, or -Infinity if no event log has such an entry. */
function lastDownAtMs(missing: readonly string[], nodes: readonly ObservedNode[]): number {
  const events = nodes.flatMap(({ report }) => report?.events ?? []);
  const downs = events.filter(({ kind, subject }) => kind === 'down' && missing.includes(subject));
  return Math.max(...downs.map(({ atMs }) => atMs));
}

function durationText(ms: number): string {
  const seconds = Math.max(1, Math.round(ms / 1000));
  if (seconds < 60) return `${seconds} s`;
  const minutes = Math.floor(seconds / 60);
  if (minutes < 60) return `${minutes} min`;
  const hours = Math.floor(minutes / 60);
  return hours < 48 ? `${hours} h ${minutes % 60} min` : `${Math.floor(hours / 24)} days`;
}
