/** A client may ask a hundred times a minute. It asks each of three nodes a hundred times, as fast as it can. */
import { onThreeNodes } from '../three-nodes.ts';
import { RateLimiter } from './rate-limiter.ts';

const limiter = new RateLimiter(100, 60_000);

await onThreeNodes(import.meta.url, async ({ node }) => {
  const answers = await Promise.all(Array.from({ length: 100 }, () => limiter.allows('anna')));
  console.log(`${node.name} let ${answers.filter(Boolean).length} of 100 pass`);
});
