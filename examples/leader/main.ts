/** Leader election among three nodes. When the leader resigns, exits or is partitioned, the next candidate leads. */
import { setTimeout as delay } from 'node:timers/promises';
import { leader } from 'quorate';
import { onThreeNodes } from '../three-nodes.ts';

async function follow(name: string, signal: AbortSignal): Promise<void> {
  for await (const current of leader.observe<{ url: string }>('dispatcher', { signal }))
    if (current !== null) console.log(`${name} sends its orders to ${current.node}, ${current.value.url}`);
}

async function lead(name: string, url: string): Promise<void> {
  await using leadership = await leader.campaign('dispatcher', { url });
  console.log(`${name} leads`);
  // The signal aborts before another node can lead. Pass it to all work that only the leader may do.
  await delay(300, null, { signal: leadership.hold.signal });
}

await onThreeNodes(import.meta.url, async ({ node }, number) => {
  const over = new AbortController();
  const following = follow(node.name, over.signal);
  await lead(node.name, `http://10.0.0.${number}`);
  over.abort();
  await following;
});
