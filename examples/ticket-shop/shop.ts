/**
 * The actors of the ticket shop. A purchase is a saga: the customer pays, and the show either books the seat or has the
 * payment refunded. Each step commits together with the message for the next step, so a crash loses no money or seat.
 */
import { Actor, actors } from 'quorate';

export const SHOW = 'Hamlet';
export const SEATS = 24;
export const PRICE = 20;

class Customer extends Actor {
  /** `seats` are paid for and not refunded. */
  state = { credit: 3 * PRICE, seats: [] as number[] };

  buy(seat: number): void {
    if (!Number.isInteger(seat) || seat < 1 || seat > SEATS) throw new RangeError('There is no such seat.');
    // Two tabs place two different orders, so the idempotency key cannot prevent a second payment.
    if (this.state.seats.includes(seat)) throw new RangeError(`You have already paid for seat ${seat}.`);
    if (this.state.credit < PRICE) throw new RangeError('You have no credit left.');
    this.state.credit -= PRICE;
    this.state.seats.push(seat);
    this.emit(`You paid for seat ${seat}. Your credit is €${this.state.credit}.`);
    this.send(shows, SHOW).book(seat, this.key);
  }

  confirm(seat: number): void {
    this.emit(`Seat ${seat} is yours.`);
    this.send(customers, this.key).mailTicket(seat);
  }

  refund(seat: number): void {
    this.state.credit += PRICE;
    this.state.seats = this.state.seats.filter((paid) => paid !== seat);
    this.emit(`Seat ${seat} was already sold. Your credit is €${this.state.credit} again.`);
  }

  /** This method is read-only, so a slow mail service would not delay the customer's next purchase. */
  mailTicket(seat: number): void {
    console.log(`mail to ${JSON.stringify(this.key)}: your ticket for seat ${seat}`);
  }
}

class Show extends Actor {
  state = { sold: 0 };
  owners = this.storage<number, string>('owners');

  async book(seat: number, customer: string): Promise<void> {
    if ((await this.owners.get(seat)) !== undefined) return this.send(customers, customer).refund(seat);
    this.owners.set(seat, customer);
    this.state.sold += 1;
    this.send(customers, customer).confirm(seat);
  }

  soldSeats(): Promise<{ key: number; value: string }[]> {
    return this.owners.list({ limit: SEATS });
  }
}

export const customers = actors('customer', Customer, { readOnly: ['mailTicket'] });
export const shows = actors('show', Show, { readOnly: ['soldSeats'] });
