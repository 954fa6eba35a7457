/**
 * Observations take a ticket out only if all were made by about the time at which they were asked for (PROTOCOL.md,
 * 10.14). Between an early promise and a late one the members may have changed, and the new ones vouch for its holder.
 */
import { attempt } from '../../paxos/attempt.ts';
import { sameBallot } from '../../paxos/ballot.ts';
import { indexOfLife } from '../../paxos/lives.ts';
import type { Observation, RegisterReply } from '../../paxos/messages.ts';
import type { Operation } from '../../paxos/operation.ts';
import type { Proposer, ProposerEffects } from '../../paxos/proposer-state.ts';
import { stepReply } from '../../paxos/proposer.ts';
import { quorumSize } from '../../paxos/quorum.ts';
import { ticketsOf } from '../../paxos/tickets.ts';

interface Reports {
  readonly epoch: number;
  /** What each other member has told last, by its place. */
  readonly seen: Map<number, readonly Observation[]>;
  isAskedAgain: boolean;
}

const reported: WeakMap<Operation, Reports> = new WeakMap();

/** As `stepReply`. What a promise tells of tickets after `marginMs` counts only in the next attempt. */
export function stepTimely(
  core: Proposer,
  reply: RegisterReply,
  nowMs: number,
  marginMs: number,
  out: ProposerEffects,
): void {
  if (reply.kind !== 'promise' || reply.seen.length === 0 || ticketsOf(reply.cell).length === 0)
    return stepReply(core, reply, nowMs, out);
  const erase = core.running.get(reply.ballot.round);
  const isAwaited = erase?.kind === 'erase' && erase.phase === 'preparing' && sameBallot(erase.ballot, reply.ballot);
  if (!isAwaited) return stepReply(core, reply, nowMs, out);
  const reports = reportsOf(erase);
  const before = reports.seen.get(reply.from);
  reports.seen.set(reply.from, reply.seen);
  if (nowMs - erase.sentAtMs <= marginMs) return stepReply(core, reply, nowMs, out);
  if (before !== undefined) {
    const seen = reply.seen.filter(({ life }) => indexOfLife(before, life) >= 0);
    return stepReply(core, { ...reply, seen }, nowMs, out);
  }
  // as if it were lost; but once they are a quorum with this node's member, nobody need wait for the attempt to end
  if (reports.isAskedAgain || reports.seen.size + 1 < quorumSize(erase.config?.size ?? 1)) return;
  reports.isAskedAgain = true;
  attempt(core, erase, nowMs, out);
}

function reportsOf(erase: Operation): Reports {
  const { epoch } = erase.ballot;
  let reports = reported.get(erase);
  if (reports?.epoch !== epoch) reported.set(erase, (reports = { epoch, seen: new Map(), isAskedAgain: false }));
  return reports;
}
