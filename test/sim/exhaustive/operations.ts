/** Helpers that copy and serialize the operations of the cores, assign their rounds, and convert their outcomes. */
import { sameBallot } from '../../../kv/paxos/ballot.ts';
import { ballotText, cellText } from './intern.ts';
import type { Change } from '../../../kv/paxos/change.ts';
import type { Offer, Outcome } from '../../../kv/paxos/decide.ts';
import type { Cell } from '../../../kv/paxos/messages.ts';
import type { Operation } from '../../../kv/paxos/operation.ts';
import type { Proposer, ProposerEffect } from '../../../kv/paxos/proposer-state.ts';
import type { Value } from '../linearizable.ts';
import type { OperationPlan } from './scenario.ts';
import type { Answer } from './intern-tables.ts';

export function isForget(effect: ProposerEffect): boolean {
  return effect.kind === 'hint' && effect.message.kind === 'purge';
}

/** Whether the Accept that was just sent carries the operation's own change. */
export function isOwn({ offer, ballot: b }: Operation): boolean {
  return offer !== null && sameBallot(offer.ballot, b);
}

export function copyOperation(operation: Operation): Operation {
  const { offers, promises, states } = operation;
  return { ...operation, offers: [...offers], promises: [...promises], states: [...states] };
}

/** Returns a change that appends `slot` to the list. It creates a missing list only if `creates` is true. */
export function appending(slot: number, creates: boolean): Change {
  return (cell) => {
    const isLive = cell !== null && cell.live;
    if (!isLive && !creates) return { draft: null, result: null };
    const value = [...(isLive ? (cell.value as readonly number[]) : []), slot];
    return { draft: { live: true, value, bind: isLive ? cell.bind : null }, result: value };
  };
}

export function answerOf(plan: OperationPlan, outcome: Outcome): Answer {
  if (outcome.kind === 'applied') return { kind: 'applied', result: outcome.result as Value, created: null };
  if (outcome.kind !== 'ok') return { kind: outcome.kind, result: undefined, created: null };
  const cell = outcome.cell !== null && outcome.cell.live ? outcome.cell : null;
  const created = cell === null ? null : cell.created;
  switch (plan.kind) {
    case 'put':
    case 'change':
    case 'extend':
      return { kind: 'ok', result: outcome.result as Value, created: outcome.result === null ? null : created };
    case 'read':
    case 'settle':
      return { kind: 'ok', result: cell === null ? null : (cell.value as readonly number[]), created };
    case 'erase':
    case 'collect':
      return { kind: 'ok', result: null, created: null };
  }
}

export function operationText(o: Operation, drawn: readonly number[]): string {
  const offer = ({ ballot: b, result }: Offer): string => `${ballotText(b)}=${String(result)}`;
  const outcome = o.outcome === null ? '' : outcomeText(o.outcome);
  return [
    o.kind,
    o.phase,
    o.config?.epoch,
    ballotText(o.ballot),
    o.offers.map(offer).join(),
    o.isExposed,
    o.offer === null ? '' : offer(o.offer),
    cellOrNone(o.fastCell),
    o.okCount,
    o.isPrepared,
    cellOrNone(o.cell),
    o.next === null ? '' : ballotText(o.next),
    outcome,
    o.tag,
    drawn.join(),
  ].join(';');
}

function outcomeText(outcome: Outcome): string {
  return outcome.kind === 'ok' ? `ok ${String(outcome.result)} ${cellText(outcome.cell)}` : outcome.kind;
}

function cellOrNone(cell: Cell | null): string {
  return cell === null ? '' : cellText(cell);
}

/**
 * Replaces the proposer's clock, so that its next ballot has the round `next` however far the proposer advances the
 * clock. Returns a function that counts the advances.
 */
export function planClock(proposer: Proposer, next: number): () => number {
  let draws = 0;
  const get = (): number => next - 1 + draws;
  const set = (moved: number): void => {
    if (moved > get()) draws += 1;
  };
  Object.defineProperty(proposer, 'clock', { configurable: true, enumerable: true, get, set });
  return () => draws;
}
