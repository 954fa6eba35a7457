/** Helpers for defining the scenarios of the exhaustive checker. */
import { firstConfig, type Step } from '../../../kv/membership/config.ts';
import type { ClusterConfig } from '../../../kv/storage/hard-state.ts';
import { memberName, memberOf } from './names.ts';
import type { Replacement } from '../cores.ts';
import type { OperationPlan, PrefixStep, Variant } from './scenario.ts';

export type Kind = OperationPlan['kind'];
type More = Partial<OperationPlan>;

/** An operation of this proposer in a scenario with one configuration. */
export function op(kind: Kind, p: number, rounds: readonly number[], more: More = {}): OperationPlan {
  return { kind, p, rounds: [rounds], ...more };
}

/**
 * An operation over several epochs, with the rounds of each. They count from a base that is above the rounds of the
 * epoch before, because members refuse a round below their acceptance (3.18).
 */
export function across(kind: Kind, p: number, rounds: readonly (readonly number[])[], more: More = {}): OperationPlan {
  return { kind, p, rounds: rounds.map((own, epoch) => own.map((round) => 10 * epoch + round)), ...more };
}

export function only(operations: readonly OperationPlan[], rest: Partial<Variant> = {}): readonly Variant[] {
  return [{ name: 'one', first: initialConfig(3), operations, ...rest }];
}

/** The first configuration, with the members 0, 1, and so on. */
export function initialConfig(members: number, size: number = members): ClusterConfig {
  return firstConfig('search', size, count(members).map(memberOf), 'memory');
}

export const fill = (m: number): Step => ({ kind: 'add', member: memberOf(m), grows: false });
export const grow = (m: number): Step => ({ kind: 'add', member: memberOf(m), grows: true });
export const remove = (m: number): Step => ({ kind: 'remove', id: memberName(m) });
export const replace = (old: number, m: number): Step => ({
  kind: 'replace',
  id: memberName(old),
  member: memberOf(m),
});
export const resize = (by: 1 | -1): Step => ({ kind: 'resize', by });
export const restart = (m: number): Step => ({ kind: 'restart', members: [memberOf(m)] });

/** Patches the cores to keep this many ballots in the history of a cell. */
export function history(kept: number): readonly Replacement[] {
  return [{ module: 'change', from: 'HISTORY_MAX = 16', to: `HISTORY_MAX = ${kept}` }];
}

/** Returns the member numbers from 0 to `members - 1`. */
export function count(members: number): readonly number[] {
  return Array.from({ length: members }, (_, m) => m);
}

/** A prefix in which operation 0 creates the key at these members, and all of them observe the end of its lifetime. */
export function createdAndEnded(members: readonly number[]): readonly PrefixStep[] {
  return [
    { operation: 0, members },
    { does: 'observe', members },
  ];
}

export type Draft = Omit<OperationPlan, 'rounds' | 'p'> & { readonly draws: number };

/** Returns one variant for each interleaving of the operations' ballots. */
export function everyOrder(drafts: readonly Draft[], rest: Omit<Variant, 'operations' | 'name'>): readonly Variant[] {
  return ordersOf(drafts.map(({ draws }) => draws)).map((slots) => {
    const operations = drafts.map(({ draws: _, ...plan }, slot): OperationPlan => {
      return op(plan.kind, slot + 1, roundsOf(slots, slot), plan);
    });
    return { ...rest, name: slots.join(''), operations };
  });
}

function roundsOf(slots: readonly number[], slot: number): number[] {
  return slots.flatMap((other, i) => (other === slot ? [i + 1] : []));
}

/** Returns all interleavings of the operations' draws. `draws` has the number of ballots of each operation. */
function ordersOf(draws: readonly number[]): number[][] {
  if (draws.every((count) => count === 0)) return [[]];
  return draws.flatMap((count, slot) => {
    if (count === 0) return [];
    const rest = draws.map((other, i) => (i === slot ? other - 1 : other));
    return ordersOf(rest).map((order) => [slot, ...order]);
  });
}
