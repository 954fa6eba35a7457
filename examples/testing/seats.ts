/** The code under test: all instances of a service sell the seats of one train. */
import { cron, kv, withLock, type Scheduled } from 'quorate';

/**
 * Resolves to the number of the booked seat. The lock keeps other bookings from running between the read and the write.
 * Rejects with `timeout` after five seconds, for example on a partitioned instance.
 */
export function bookSeat(passenger: string): Promise<number> {
  return withLock('train', { timeoutMs: 5000 }, async () => {
    const passengers = (await kv.get<string[]>('passengers')) ?? [];
    await kv.set('passengers', [...passengers, passenger]);
    return passengers.length + 1;
  });
}

/** Clears the passenger list at midnight. Every instance calls this at startup. */
export function startTrains(): Scheduled {
  return cron('next train', '0 0 * * *', () => kv.delete('passengers'));
}
