/** One of three nodes leads, and the others see which. When it resigns, ends or is cut off, the next one leads. */
import { setTimeout as delay } from 'node:timers/promises';
import { leader } from 'quorate';
import { onThreeNodes } from '../three-nodes.ts';

async function follow(name: string, signal: AbortSignal): Promise<void> {
  for await (const { node, value } of leader.observe<{ url: string }>('dispatcher', { signal }))
    console.log(`${name} sends its orders to ${node}, ${value.url}`);
}

async function lead(name: string, url: string): Promise<void> {
  await using leadership = await leader.campaign('dispatcher', { url });
  console.log(`${name} leads`);
  // it aborts when somebody else may lead: what only one may do has to end then
  await delay(300, null, { signal: leadership.hold.signal });
}

await onThreeNodes(import.meta.url, async ({ node }, number) => {
  const over = new AbortController();
  const following = follow(node.name, over.signal);
  await lead(node.name, `http://10.0.0.${number}`);
  over.abort();
  await following;
});
