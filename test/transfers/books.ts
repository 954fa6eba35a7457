/**
 * Checks the notes of all tellers, which are in the order of real time. The event log of an account is the reference:
 * every subscriber, statement and acknowledgment must agree with it, and each debit must have one credit.
 */
import { isDeepStrictEqual } from 'node:util';
import { Violation } from '../sim/invariants.ts';
import { RECENT_ROWS, type Entry, type Payment, type Statement } from './account.ts';
import type { Order } from './orders.ts';
import type { Note, Outcome } from './teller.ts';

export interface Bank {
  readonly keys: readonly string[];
  readonly hosts: readonly string[];
  readonly afterParking: 'wait' | 'continue';
}

interface Attempt extends Order {
  readonly teller: string;
  /** The indexes of its notes. */
  readonly began: number;
  ended: number;
  outcome: Outcome;
  statement?: Statement | undefined;
}

const nameOf = ({ side, id }: Pick<Entry, 'side' | 'id'>): string =>
  `the ${side === 'credit' ? side : 'debit'} of ${id}`;
const changeOf = ({ side, amount }: Entry): number => (side === 'credit' ? amount : -amount);
const sumOf = (amounts: readonly number[]): number => amounts.reduce((sum, amount) => sum + amount, 0);

/**
 * `closing` has a statement of each account, from a time after all orders. Returns what has not happened yet.
 *
 * @throws `Violation`
 */
export function checkBooks(bank: Bank, notes: readonly Note[], closing: readonly Statement[]): string[] {
  const books = new Books(bank, notes);
  books.checkOrigins();
  books.checkOrder();
  books.checkStatements();
  books.checkClosing(closing);
  return books.missing;
}

class Books {
  readonly missing: string[] = [];
  readonly #bank: Bank;
  readonly #logs = new Map<string, Entry[]>();
  /** By the name of an entry, its index in its log, and the index of the first note that shows it. */
  readonly #places = new Map<string, { readonly index: number; shown: number }>();
  /** By the id of the payment. */
  readonly #attempts = new Map<string, Attempt[]>();

  constructor(bank: Bank, notes: readonly Note[]) {
    this.#bank = bank;
    const open = new Map<string, Attempt>();
    const counts = new Map<string, number>();
    for (const key of bank.keys) this.#logs.set(key, []);
    for (const [at, note] of notes.entries()) {
      if (note.kind === 'error') throw new Violation(`an unexpected error: ${note.detail}`);
      if (note.kind === 'began') {
        const { order, teller } = note;
        const attempt: Attempt = { ...order, teller, began: at, ended: Infinity, outcome: 'unknown' };
        open.set(note.attempt, attempt);
        this.#attempts.set(order.payment.id, [...this.#attemptsOf(order.payment), attempt]);
      } else if (note.kind === 'ended') {
        const { outcome, statement } = note;
        Object.assign(open.get(note.attempt) as Attempt, { ended: at, outcome, statement });
      } else if (note.kind === 'event') {
        const index = counts.get(`${note.host} ${note.key}`) ?? 0;
        counts.set(`${note.host} ${note.key}`, index + 1);
        this.#onEvent(note.key, index, note.entry, at);
      }
    }
    for (const [key, { length }] of this.#logs)
      for (const host of bank.hosts)
        if ((counts.get(`${host} ${key}`) ?? 0) < length)
          this.missing.push(`the subscriber of ${key} on ${host} is behind`);
  }

  /** An entry needs an order that was not refused, an acknowledged order needs its entry, and a debit its credit. */
  checkOrigins(): void {
    for (const [id, attempts] of this.#attempts) {
      const { action, payment } = attempts[0] as Attempt;
      if (action === 'statement') continue;
      const [debit, credit] = (['debit', 'credit'] as const).map((side) => this.#places.get(nameOf({ side, id })));
      const isVoid = payment.route === 'poisoned' || attempts.every(({ outcome }) => outcome === 'not-applied');
      if (isVoid && (debit ?? credit) !== undefined) throw new Violation(`${id} was rolled back, but has an entry`);
      const first = payment.from === null ? credit : debit;
      const applied = attempts.find(({ outcome }) => outcome === 'applied');
      if (!isVoid && applied !== undefined && first === undefined) this.missing.push(`${id} has no entry`);
      if (payment.from !== null && (debit === undefined) !== (credit === undefined))
        this.missing.push(`${id} has only a ${debit === undefined ? 'credit' : 'debit'}`);
      if (debit !== undefined && applied !== undefined) debit.shown = Math.min(debit.shown, applied.ended);
    }
  }

  /** The credits from one account follow its debits, and those from one teller follow its acknowledged sends. */
  checkOrder(): void {
    const latest = new Map<string, { readonly id: string; readonly index: number }>();
    const follow = (sender: string, { id, to, route }: Payment, mustFollow: boolean, mustPrecede: boolean): void => {
      const index = this.#places.get(nameOf({ side: 'credit', id }))?.index;
      const isOrdered = route === 'direct' || (route === 'flaky' && this.#bank.afterParking === 'wait');
      if (index === undefined) return;
      const before = latest.get(`${sender} ${to}`) ?? { id, index: -1 };
      if (mustFollow && index < before.index && route !== 'relayed')
        throw new Violation(`${id} has overtaken ${before.id} on the way from ${sender} to ${to}`);
      if (isOrdered && mustPrecede && index > before.index) latest.set(`${sender} ${to}`, { id, index });
    };
    for (const [key, log] of this.#logs)
      for (const entry of log) if (entry.side !== 'credit') follow(key, entry, true, true);
    // Another teller may have sent the same idempotency key earlier.
    const sends = this.#allAttempts().filter(({ payment }) => payment.from === null);
    for (const { action, teller, payment, outcome } of sends)
      if (action !== 'sendInTransaction') follow(teller, payment, action === 'send', outcome === 'applied');
    // A send in a transaction is ordered only with the sends that do not overlap with it.
    const steps = sends.flatMap((send) => [[send.began, send] as const, [send.ended, send] as const]);
    for (const [at, { action, teller, payment, outcome, began }] of steps.sort(([a], [b]) => a - b))
      follow(`${teller} in turn`, payment, at === began && action !== 'sendWithKey', at > began && outcome === 'applied');
  }

  /** A statement shows all entries that any teller had seen before it asked. */
  checkStatements(): void {
    for (const { payment, statement, began } of this.#allAttempts()) {
      if (statement === undefined) continue;
      const next = this.#logOf(payment.to)[this.#lengthAt(payment.to, statement) ?? Infinity];
      if (next !== undefined && (this.#places.get(nameOf(next))?.shown as number) < began)
        throw new Violation(`the statement ${payment.id} of ${payment.to} is stale: it lacks ${nameOf(next)}`);
    }
  }

  checkClosing(statements: readonly Statement[]): void {
    for (const [i, key] of this.#bank.keys.entries())
      if (this.#lengthAt(key, statements[i] as Statement) !== this.#logOf(key).length)
        this.missing.push(`the history and the events of ${key} end differently`);
    if (this.missing.length > 0) return;
    const entries = [...this.#logs.values()].flat();
    const paidIn = sumOf(entries.filter(({ from }) => from === null).map(changeOf));
    const total = sumOf(statements.map(({ balance }) => balance));
    if (total !== paidIn) throw new Violation(`the balances add up to ${total}, but ${paidIn} was paid in`);
  }

  #onEvent(key: string, index: number, entry: Entry, at: number): void {
    const log = this.#logOf(key);
    if (index < log.length) {
      if (isDeepStrictEqual(log[index], entry)) return;
      throw new Violation(`two subscribers disagree on event ${index + 1} of ${key}`);
    }
    if (this.#places.has(nameOf(entry))) throw new Violation(`${nameOf(entry)} was booked twice`);
    if (this.#attemptsOf(entry).length === 0) throw new Violation(`no order explains ${nameOf(entry)}`);
    if (entry.balance !== (log.at(-1)?.balance ?? 0) + changeOf(entry))
      throw new Violation(`the events of ${key} do not match its balance at ${nameOf(entry)}`);
    this.#places.set(nameOf(entry), { index, shown: at });
    log.push(entry);
  }

  /** The length of the log at the time of a statement, or null if no subscriber has come that far. */
  #lengthAt(key: string, { balance, entries, history, recent }: Statement): number | null {
    const log = this.#logOf(key);
    const expected = history.map((_, i) => i + 1).slice(-RECENT_ROWS);
    if (history.length !== entries || sumOf(history.map(changeOf)) !== balance || !isDeepStrictEqual(recent, expected))
      throw new Violation(`the history of ${key} does not match its balance ${balance} after ${entries} entries`);
    const last = history.at(-1);
    const startBefore = (end: number): number => log.slice(0, end).findLastIndex(({ side }) => side === 'closing') + 1;
    if (last === undefined) return startBefore(log.length);
    const index = this.#places.get(nameOf(last))?.index;
    if (index === undefined) return (this.missing.push(`${nameOf(last)} has no event`), null);
    if (!isDeepStrictEqual(history, log.slice(startBefore(index), index + 1)))
      throw new Violation(`the history of ${key} does not match its events up to ${nameOf(last)}`);
    return index + 1;
  }

  #logOf(key: string): Entry[] {
    return this.#logs.get(key) as Entry[];
  }

  #attemptsOf({ id }: Payment): readonly Attempt[] {
    return this.#attempts.get(id) ?? [];
  }

  #allAttempts(): Attempt[] {
    return [...this.#attempts.values()].flat().sort((a, b) => a.began - b.began);
  }
}
