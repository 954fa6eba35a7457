// @ts-nocheck
/** Finds the registers of the accounts that should have been deleted. It reads the store directly. */
import {
  MAIL,
  pageKey,
  PAGES,
  pagesBetween,
  parseWakeupKey,
  rangeIn,
  wakeupKey,
  WAKEUPS,
} from '../../kv/actors/addresses.ts';
import type { Address } from '../../kv/actors/address.ts';
import type { Serial } from '../../kv/actors/addresses.ts';
import { actorIn, actorRange, type StoredActor } from '../../kv/actors/record.ts';
import { pageIn } from '../../kv/actors/rows/pages.ts';
import type { Subtree } from '../../kv/actors/rows/tree.ts';
import { listRegisters, nameInKey, type RegisterState, type Registers } from '../../kv/backends/registers.ts';
import { sortKeyOf, type KeyRange } from '../../kv/order.ts';
import { ACCOUNT_TYPE } from './account.ts';

type Listed = Map<string, Pick<RegisterState, 'bytes'>>;

export interface Leftovers {
  /** The unfinished messages, and the pages and overdue wake-ups that no head names or is going to sweep. */
  readonly garbage: readonly string[];
  readonly all: readonly string[];
}

/** The listings are not a snapshot, so a busy account may seem to have garbage. Rejects with a `StoreError`. */
export async function findLeftovers(registers: Pick<Registers, 'page'>, nowMs: number): Promise<Leftovers> {
  const list = async (range: KeyRange): Promise<Listed> => {
    const listed: Listed = new Map();
    for await (const register of listRegisters(registers, range)) listed.set(register.key, register);
    return listed;
  };
  const listSpace = (space: string): Promise<Listed> => list(rangeIn(space, ACCOUNT_TYPE));
  const describe = (what: string, listed: Listed): string[] =>
    Array.from(listed.keys(), (key) => `the ${what} ${JSON.stringify(nameInKey(key))} is left`);
  const [mail, heads] = [await listSpace(MAIL), await list(actorRange(ACCOUNT_TYPE))];
  const [pages, wakeups] = [await listSpace(PAGES), await listSpace(WAKEUPS)];
  const describeRest = (): string[] => [
    ...describe('mail', mail),
    ...describe('page', pages),
    ...describe('wake-up', wakeups),
  ];
  const all = [...describe('head', heads), ...describeRest()];

  const held: string[] = [];
  const keepTree = (address: Address, [id, height]: Subtree): void => {
    const page = pages.get(pageKey(address, id));
    pages.delete(pageKey(address, id));
    if (page === undefined || height === 0) return;
    for (const child of pageIn(page.bytes as string)[1]) keepTree(address, [child as Serial, height - 1]);
  };
  for (const [key, head] of heads) {
    const address = { type: ACCOUNT_TYPE, key: nameInKey(key) as string };
    const { rows, ledger, notes } = actorIn(head) as StoredActor;
    if ((notes?.delayedMs ?? notes?.retryMs ?? notes?.tasks ?? notes?.parked) !== undefined)
      held.push(`${address.key} still holds a message`);
    for (const root of [rows?.[0], ledger?.[0]]) if (root != null) keepTree(address, root);
    for (const [after, epoch] of notes?.unswept ?? []) {
      const { from, to } = pagesBetween(address, after ?? undefined, epoch);
      for (const page of pages.keys()) if (sortKeyOf(page) >= from && sortKeyOf(page) < to) pages.delete(page);
    }
    if (notes?.wakeup !== undefined) wakeups.delete(wakeupKey(address, notes.wakeup));
  }
  // A wake-up whose commit has failed is deleted when it is due.
  for (const key of wakeups.keys()) if (parseWakeupKey(key).dueMs > nowMs) wakeups.delete(key);
  return { garbage: [...held, ...describeRest()], all };
}
