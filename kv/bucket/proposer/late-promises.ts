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
import { ticketsOf } from '../../paxos/tickets.ts';

/** What came late in an earlier attempt, by epoch and member. */
const reported: WeakMap<Operation, Map<string, readonly Observation[]>> = new WeakMap();

/** As `stepReply`. What a promise tells of tickets after `marginMs` counts in the next attempt, which it begins. */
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
  if (!isAwaited || nowMs - erase.sentAtMs <= marginMs) return stepReply(core, reply, nowMs, out);
  const all = reported.get(erase) ?? new Map<string, readonly Observation[]>();
  const member = `${reply.epoch} ${reply.from}`;
  const before = all.get(member);
  if (before !== undefined)
    return stepReply(
      core,
      { ...reply, seen: reply.seen.filter(({ life }) => indexOfLife(before, life) >= 0) },
      nowMs,
      out,
    );
  reported.set(erase, all.set(member, reply.seen));
  attempt(core, erase, nowMs, out);
}
