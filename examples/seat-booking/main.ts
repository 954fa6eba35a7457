/**
 * Seat booking with one durable actor per show. Three customers on three nodes want the last two seats. Calls run one
 * at a time, so no seat is sold twice. A durable timer frees a seat that is not paid for within ten minutes.
 */
import { Actor, actors } from 'quorate';
import { onThreeNodes } from '../three-nodes.ts';

class Show extends Actor {
  state = { free: ['A1', 'A2'], held: new Map<string, string>(), sold: new Map<string, string>() };

  hold(customer: string): string | null {
    const seat = this.state.free.shift();
    if (seat === undefined) return null;
    this.state.held.set(seat, customer);
    this.after(seat, 600_000, 'release', seat);
    return seat;
  }

  confirm(seat: string, customer: string): void {
    if (this.state.held.get(seat) !== customer) throw new Error(`${customer} does not hold seat ${seat}`);
    this.cancelTimer(seat);
    this.state.held.delete(seat);
    this.state.sold.set(seat, customer);
  }

  release(seat: string): void {
    if (this.state.held.delete(seat)) this.state.free.push(seat);
  }
}

const shows = actors('show', Show);

await onThreeNodes(import.meta.url, async (_quorate, number) => {
  const customer = ['anna', 'bert', 'carl'][number - 1] as string;
  const show = shows.get('hamlet');
  const seat = await show.hold(customer);
  // The customer would pay here, while the actor serves other calls.
  if (seat !== null) await show.confirm(seat, customer);
  console.log(`${customer}: ${seat ?? 'sold out'}`);
});
