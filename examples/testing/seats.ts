/** What is tested here: the seats of a train, which all instances of a service sell. */
import { cron, kv, withLock, type Scheduled } from 'quorate';

/**
 * The number of the seat. One after the other: whoever reads the list writes it before the next one reads it.
 * Rejects with `timeout` after five seconds, as on an instance that the others cannot reach.
 */
export function bookSeat(passenger: string): Promise<number> {
  return withLock('train', { timeoutMs: 5000 }, async () => {
    const passengers = (await kv.get<string[]>('passengers')) ?? [];
    await kv.set('passengers', [...passengers, passenger]);
    return passengers.length + 1;
  });
}

/** At midnight the next train stands there, which is empty. Every instance calls this when it starts. */
export function startTrains(): Scheduled {
  return cron('next train', '0 0 * * *', () => kv.delete('passengers'));
}
