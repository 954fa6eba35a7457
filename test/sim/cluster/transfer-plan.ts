/** Draws the orders of the transfer workload for a run, with their nodes and times. */
import type { Random } from '../../../kv/tools/testing/random.ts';
import type { Bank } from '../../transfers/books.ts';
import { accountKeys, drawOrder, type Action, type Order } from '../../transfers/orders.ts';
import type { MailFaults } from './mail-faults.ts';
import type { Parameters, Spec } from './parameters.ts';

export interface TransferParameters extends Pick<Bank, 'keys' | 'afterParking'> {
  readonly orders: number;
  readonly idleMs: number;
  readonly concurrency: number;
  readonly mailFaults: MailFaults | null;
  readonly actions: readonly Action[] | undefined;
}

export interface PlannedOrder {
  readonly id: number;
  readonly atMs: number;
  readonly place: number;
  readonly order: Order;
}

const BURST_MS = 400;

export function drawTransferParameters(
  random: Random,
  [least, most]: readonly [number, number],
  spec: Pick<Spec, 'mailFaults' | 'transferActions'>,
): TransferParameters {
  const mailFaults = spec.mailFaults ?? [null];
  return {
    orders: least + random.below(most - least + 1),
    keys: accountKeys(random.pick([2, 3, 5])),
    idleMs: random.pick([20, 200, 2500, 2500]),
    concurrency: random.pick([1, 256, 256]),
    // Hosts that are killed often can get any message parked, and only `wait` keeps the order then.
    afterParking: mailFaults[0] === null ? random.pick(['wait', 'wait', 'continue'] as const) : 'wait',
    mailFaults: random.pick<MailFaults | null>(mailFaults),
    actions: spec.transferActions,
  };
}

export function drawOrders(random: Random, { transfers, machines, busyMs }: Parameters): PlannedOrder[] {
  if (transfers === null) return [];
  return Array.from({ length: transfers.orders }, (_, i) => i + 1).flatMap((id) => {
    const order = drawOrder(random, `order${id}`, transfers.keys, transfers.actions);
    const drawnMs = random.between(0, busyMs);
    // Orders in a burst share writes and entries.
    const atMs = random.chance(0.4) ? drawnMs - (drawnMs % BURST_MS) : drawnMs;
    const first = { id, atMs, place: random.below(machines), order };
    if (order.action !== 'sendWithKey') return [first];
    return [
      first,
      { ...first, atMs: atMs + random.between(0, random.pick([10, 2000])), place: random.below(machines) },
    ];
  });
}

export function describeTransfers(parameters: TransferParameters): string {
  const { orders, keys, idleMs, concurrency, afterParking, mailFaults } = parameters;
  const faults = mailFaults === null ? '' : `, lost mail ${mailFaults.lostMail}, kills ${mailFaults.kills}`;
  return `${orders} orders for ${keys.length} accounts (idleMs ${idleMs}, concurrency ${concurrency}, afterParking ${afterParking}${faults})`;
}
