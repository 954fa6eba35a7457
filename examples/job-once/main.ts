/**
 * A job that all three nodes have in their schedule, every second, and that runs once each time. After five times they
 * stop.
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
