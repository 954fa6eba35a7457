/** The client of the bank in one instance. It notes all that it asks for and sees, and books.ts checks the notes. */
import type { SqlQuery } from '../../kv/actors/transactions/open-transaction.ts';
import type { Actors, StoreError } from '../../kv/index.ts';
import { DECLINED, type Account, type Entry, type Payment, type Statement, type Surroundings } from './account.ts';
import type { Order } from './orders.ts';

export type Outcome = 'applied' | 'not-applied' | 'unknown';

/** An attempt is one teller's execution of an order. */
export type Note =
  | { readonly kind: 'began'; readonly attempt: string; readonly teller: string; readonly order: Order }
  | { readonly kind: 'ended'; readonly attempt: string; readonly outcome: Outcome; readonly statement?: Statement }
  | {
      readonly kind: 'event';
      readonly host: string;
      readonly key: string;
      readonly cursor: string;
      readonly entry: Entry;
    }
  | { readonly kind: 'unparked' }
  | { readonly kind: 'error'; readonly detail: string };

export interface Desk extends Pick<Surroundings, 'random' | 'sleep'> {
  /** It differs after each restart of the host. */
  readonly name: string;
  readonly host: string;
  readonly accounts: Actors<Account>;
  /** Its INSERT resolves when the transaction has committed. */
  readonly transaction?: SqlQuery;
  note(note: Note): void;
}

const EXPECTED_CODES = new Set([DECLINED, 'timeout', 'unknown', 'no_quorum', 'stopped', 'no_bucket', 'crashed']);
const PARKED_MS_MAX = 1500;

export class Teller {
  readonly #desk: Desk;
  #attempts = 0;

  constructor(desk: Desk) {
    this.#desk = desk;
  }

  /** Never rejects. */
  async perform(order: Order): Promise<void> {
    const desk = this.#desk;
    const attempt = `${desk.name}/${++this.#attempts}`;
    desk.note({ kind: 'began', attempt, teller: desk.name, order });
    await this.#start(order).then(
      (statement) => desk.note({ kind: 'ended', attempt, outcome: 'applied', ...(statement && { statement }) }),
      (error: StoreError) => {
        this.#onError(error);
        const isRefused = (error.code as string) === DECLINED || error.outcome === 'not-applied';
        desk.note({ kind: 'ended', attempt, outcome: isRefused ? 'not-applied' : 'unknown' });
      },
    );
  }

  /** Follows the events of an account from where this host's earlier notes end, and often reconnects. */
  async subscribe(key: string, earlier: readonly Note[], signal: AbortSignal): Promise<void> {
    const desk = this.#desk;
    const { host, accounts } = desk;
    const events = earlier.filter((note) => note.kind === 'event');
    let after = events.findLast((note) => note.host === host && note.key === key)?.cursor;
    try {
      while (!signal.aborted)
        for await (const { cursor, event } of accounts.events<Entry>(key, { after, signal })) {
          desk.note({ kind: 'event', host, key, cursor: (after = cursor), entry: event });
          if (desk.random() < 0.1) break;
        }
    } catch (error) {
      this.#onError(error);
    }
  }

  /** Discards the parked messages that can never succeed, and retries the others. */
  async unpark(signal: AbortSignal): Promise<void> {
    const desk = this.#desk;
    const { accounts } = desk;
    const unparkAll = async (): Promise<void> => {
      for (const message of await accounts.parked()) {
        const isPoisoned = (message.args[0] as Payment).route === 'poisoned';
        this.#onError(message.error);
        if (await (isPoisoned ? accounts.discard(message) : accounts.retry(message))) desk.note({ kind: 'unparked' });
      }
    };
    while (!signal.aborted) {
      await unparkAll().catch((error: unknown) => this.#onError(error));
      await desk.sleep(PARKED_MS_MAX * desk.random());
    }
  }

  async #start({ action, payment }: Order): Promise<Statement | void> {
    const { accounts, transaction } = this.#desk;
    const { id, from, to, delayMs } = payment;
    if (action === 'statement') return accounts.get(to).statement();
    if (action === 'send') return accounts.send(to, { delayMs }).deposit(payment);
    if (action === 'sendInTransaction')
      return accounts.send(to, { delayMs, ...(transaction && { transaction }) }).deposit(payment);
    if (action === 'sendWithKey') return accounts.send(to, { delayMs, idempotencyKey: id }).deposit(payment);
    return accounts.get(from as string)[action](payment);
  }

  #onError(error: unknown): void {
    const { code, stack } = error as StoreError;
    if (!EXPECTED_CODES.has(code)) this.#desk.note({ kind: 'error', detail: `${code}: ${stack}` });
  }
}
