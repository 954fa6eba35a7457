/** The bank account of the transfer tests. The simulation and the OS processes run the same class. */
import type * as Library from '../../kv/index.ts';
import type { Actor, Actors, ActorsOptions } from '../../kv/index.ts';

/**
 * How a deposit travels. A `flaky` one often throws after its changes. A `relayed` one is sent by a task, with an
 * idempotency key. A `poisoned` one always throws, so it is parked and must have no effect.
 */
export type Route = 'direct' | 'delayed' | 'flaky' | 'relayed' | 'poisoned';

export interface Payment {
  readonly id: string;
  /** Null for money from outside the bank. */
  readonly from: string | null;
  readonly to: string;
  readonly amount: number;
  readonly route: Route;
  readonly delayMs: number;
}

/** A row of the history, and an event. A `closing` entry pays out the balance, and the history restarts empty. */
export interface Entry extends Payment {
  readonly side: 'debit' | 'credit' | 'closing';
  /** The balance after the entry. */
  readonly balance: number;
}

export interface Statement {
  readonly balance: number;
  readonly entries: number;
  readonly history: readonly Entry[];
  /** The keys of a collection that keeps only the latest entries. */
  readonly recent: readonly number[];
}

export interface Account extends Actor {
  transfer(payment: Payment): void;
  transferSlowly(payment: Payment): Promise<void>;
  transferAndThrow(payment: Payment): void;
  close(payment: Payment): void;
  deposit(payment: Payment): void;
  relay(payment: Payment): Promise<void>;
  statement(): Promise<Statement>;
  remove(): void;
}

export interface Surroundings {
  /** The simulation has its own copy of the library. */
  readonly library: Pick<typeof Library, 'Actor' | 'actors'>;
  /** The size of the filler in each row. */
  readonly fillerBytes: number;
  random(): number;
  sleep(ms: number): Promise<void>;
}

export const ACCOUNT_TYPE = 'account';
export const DECLINED = 'declined';
export const RECENT_ROWS = 3;
const OVERDRAFT = 300;

const declined = (): Error => Object.assign(new Error('The payment was declined.'), { code: DECLINED });

export function hostAccounts(surroundings: Surroundings, options: ActorsOptions): Actors<Account> {
  const { library, fillerBytes } = surroundings;
  const filler = 'x'.repeat(fillerBytes);

  class BankAccount extends library.Actor implements Account {
    state = { balance: 0, entries: 0 };
    readonly #history = this.storage<number, readonly [Entry, filler: string]>('history');
    readonly #recent = this.storage<number, string>('recent');

    transfer(payment: Payment): void {
      this.#pay('debit', payment);
      if (this.state.balance < -OVERDRAFT) throw declined();
    }

    /** It takes the balance from the history, so a wrong row changes the sum. */
    async transferSlowly(payment: Payment): Promise<void> {
      this.state.balance = (await this.#history.get(this.state.entries))?.[0].balance ?? 0;
      this.transfer(payment);
      await surroundings.sleep(20 * surroundings.random());
    }

    transferAndThrow(payment: Payment): void {
      this.transfer(payment);
      throw declined();
    }

    close(payment: Payment): void {
      this.#pay('closing', { ...payment, amount: this.state.balance });
      this.destroy();
    }

    deposit(payment: Payment): void {
      this.#book('credit', payment);
      if (payment.route === 'poisoned' || (payment.route === 'flaky' && surroundings.random() < 0.5)) throw declined();
    }

    async relay(payment: Payment): Promise<void> {
      await accounts.send(payment.to, { idempotencyKey: payment.id }).deposit(payment);
      if (surroundings.random() < 0.3) throw declined();
    }

    async statement(): Promise<Statement> {
      const history = (await this.#history.list({ limit: 10_000 })).map(({ value }) => value[0]);
      return { ...this.state, history, recent: (await this.#recent.list()).map(({ key }) => key) };
    }

    remove(): void {
      this.destroy();
    }

    #pay(side: Entry['side'], payment: Payment): void {
      const { to, route, delayMs } = payment;
      this.#book(side, payment);
      if (route === 'relayed') this.send(accounts, this.key).relay(payment);
      else this.send(accounts, to, { delayMs }).deposit(payment);
    }

    #book(side: Entry['side'], payment: Payment): void {
      const balance = (this.state.balance += side === 'credit' ? payment.amount : -payment.amount);
      const [number, entry] = [++this.state.entries, { ...payment, side, balance }];
      this.#history.set(number, [entry, filler]);
      this.#recent.set(number, filler);
      this.#recent.delete(number - RECENT_ROWS);
      this.emit(entry);
    }
  }

  const accounts: Actors<Account> = library.actors<Account>(ACCOUNT_TYPE, BankAccount, {
    attemptsMax: 2,
    retryMs: 50,
    timeoutMs: 300_000,
    ...options,
    readOnly: ['statement', 'relay'],
  });
  return accounts;
}
