/**
 * All three nodes schedule the same job for every second, and each tick runs on only one of them. The example ends
 * after five ticks.
 */
import { setTimeout as delay } from 'node:timers/promises';
import { cron, kv } from 'quorate';
import { onThreeNodes } from '../three-nodes.ts';

const TIMES = 5;

await onThreeNodes(import.meta.url, async ({ node }) => {
  const job = cron('report', '* * * * * *', async ({ plannedAt }) => {
    const count = await kv.update<number>('reports', (before) => (before ?? 0) + 1);
    if (Number(count) <= TIMES) console.log(`report ${count} of ${plannedAt.toISOString()}: ${node.name}`);
  });
  while (((await kv.get<number>('reports')) ?? 0) < TIMES) await delay(100);
  await job.stop();
});
