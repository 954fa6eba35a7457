/** Detects a member that runs on an older copy of its directory, and makes it start over (PROTOCOL.md, 8.8). */
import type { MemberId } from '../paxos/messages.ts';
import { memberIndexOf } from '../paxos/quorum.ts';
import { hasMember } from '../paxos/transfer.ts';
import { NO_VOTE, withoutTables } from '../storage/hard-state.ts';
import { hasStartedBehind, isOwnLogBehind, mergeMarks, type LogReport } from '../storage/log-marks.ts';
import type { NodeStatus, StatusMessage } from './messages.ts';
import type { Context, State } from './state.ts';

/** Takes over the marks of a peer, and the peer's own report if it is the member that the configuration lists. */
export function noteMarks(state: State, { status, marks }: StatusMessage): void {
  const { config } = state.hard;
  if (config === null) return;
  const isNeeded = ({ id }: { id: MemberId }): boolean => hasMember(config, id) || hasMember(config.prev ?? config, id);
  const isListed = memberIndexOf(config, status) >= 0 && !isOutdated(state, status);
  const reported = isListed && status.log !== null ? [status.log] : [];
  const merged = mergeMarks(state.marks, [...marks, ...reported].filter(isNeeded));
  state.marks = merged.every(isNeeded) ? merged : merged.filter(isNeeded);
}

export function isOutdated({ marks }: State, { log }: NodeStatus): boolean {
  return log !== null && hasStartedBehind(log, marks);
}

/** The report of the replica, unless the hard state has moved on to other tables. */
export function ownReport({ hard }: Pick<State, 'hard'>, { report }: Context): LogReport | null {
  return report?.id === hard.id && report.generation === hard.generation ? report : null;
}

export function isSelfOutdated(state: State, context: Context): boolean {
  const report = ownReport(state, context);
  return report !== null && isOwnLogBehind(report, state.marks);
}

/** The node may also have forgotten its vote on a configuration, so it continues with a new id (7.7). */
export function startOver(state: State, context: Context): void {
  const { hard } = state;
  state.hard = { ...withoutTables(hard), id: context.newId(), vote: NO_VOTE, lostEpoch: 0 };
  Object.assign(state, { isOpening: true, round: null, transfer: null });
  const event = { code: 'directory_outdated', peer: hard.name } as const;
  context.effects.push({ kind: 'cancelTransfer' }, { kind: 'openTables' }, { kind: 'log', event });
}

/** Has the status sent to the members again, because the log in it has grown. */
export function onSynced({ hard: { config }, peers }: State): void {
  for (const peer of peers.values())
    if (config !== null && peer.status !== null && hasMember(config, peer.status.id)) peer.summaryAndAnswer = '';
}
