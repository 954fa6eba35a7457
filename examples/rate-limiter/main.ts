/**
 * A fixed-window rate limiter with one durable actor per client. A client may make 100 requests a minute, and sends 100
 * to each of three nodes at once. Concurrent calls share one write, and a refused request writes nothing.
 */
import { Actor, actors } from 'quorate';
import { onThreeNodes } from '../three-nodes.ts';

const LIMIT = 100;
const WINDOW_MS = 60_000;

class RateLimiter extends Actor {
  state = { used: 0 };

  allow(): boolean {
    if (this.state.used >= LIMIT) return false;
    if (this.state.used === 0) this.after('window', WINDOW_MS, 'reset');
    this.state.used += 1;
    return true;
  }

  reset(): void {
    this.destroy();
  }
}

const limiters = actors('rate-limiter', RateLimiter);

await onThreeNodes(import.meta.url, async ({ node }) => {
  const answers = await Promise.all(Array.from({ length: 100 }, () => limiters.get('anna').allow()));
  console.log(`${node.name} let ${answers.filter(Boolean).length} of 100 pass`);
});
