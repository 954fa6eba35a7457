/** Draws what the customers of the bank ask for. */
import { shardOfActor } from '../../kv/coordination/placement/choice.ts';
import type { Random } from '../../kv/tools/testing/random.ts';
import type { Payment, Route } from './account.ts';

const ACTIONS = {
  transfer: 16,
  transferSlowly: 4,
  transferAndThrow: 3,
  close: 1,
  /** A send from outside any actor. */
  send: 8,
  /** A send with an idempotency key, which other tellers may repeat. */
  sendWithKey: 3,
  /** A send in a transaction of the application, where the teller has one. */
  sendInTransaction: 3,
  statement: 5,
} as const;

export type Action = keyof typeof ACTIONS;

export interface Order {
  readonly action: Action;
  /** A statement is about the account `to`. */
  readonly payment: Payment;
}

const ROUTES = { direct: 12, delayed: 2, flaky: 2 } as const;
const DELAY_MS_MAX = 1500;

function pickByWeight<Name extends string>(random: Random, weights: Readonly<Record<Name, number>>): Name {
  return random.pick(
    Object.entries<number>(weights).flatMap(([name, weight]) => Array<Name>(weight).fill(name as Name)),
  );
}

/** The accounts are in three shards, so that some of them share schedules and mailboxes. */
export function accountKeys(count: number): string[] {
  const keys: string[] = [];
  for (let i = 0; keys.length < count; i++)
    if (shardOfActor(`account${i}`) === keys.length % 3) keys.push(`account${i}`);
  return keys;
}

export function drawOrder(random: Random, id: string, keys: readonly string[], actions?: readonly Action[]): Order {
  const action = actions === undefined ? pickByWeight(random, ACTIONS) : random.pick(actions);
  const isOutside = action.startsWith('send') || action === 'statement';
  const route: Route = isOutside
    ? pickByWeight(random, { ...ROUTES, poisoned: 1 })
    : pickByWeight(random, { ...ROUTES, relayed: 2 });
  const [from, to] = [isOutside ? null : random.pick(keys), random.pick(keys)];
  const delayMs = route === 'delayed' ? 1 + random.below(DELAY_MS_MAX) : 0;
  return { action, payment: { id, from, to, amount: 1 + random.below(100), route, delayMs } };
}
